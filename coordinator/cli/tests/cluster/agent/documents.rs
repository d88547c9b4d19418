//! Every way to submit a document, and the errors for bad ones.

use std::os::unix::fs::PermissionsExt as _;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn every_interface_signs_documents_or_explains_refusal() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let doctor = run.holder("dr-1", "Medical Doctor").await?;
    let config = configure(&run, "machine", &run.clinic, &[(&doctor, true)])?;
    let agent = Agent::start(&config, None)?;
    ensure!(agent.log_in("dr-1")?.0 == 200);

    // A batch: each with its own outcome, in order, and one document twice.
    let mut bad = document("dr-1", "b-2");
    bad["csv"] = json!(BASE64.encode("SJ1\r\n1,2\r\n"));
    let batch =
        json!({ "documents": [document("dr-1", "b-1"), bad, document("dr-1", "b-3"), document("dr-1", "b-1")] });
    let (status, answer) = agent.call("POST", "/v1/sign-batch", &batch)?;
    let results = answer["results"].as_array().context("results")?;
    ensure!(status == 200 && results.len() == 4, "{answer}");
    ensure!(
        results[1]["code"] == "csv-not-lf" && results[0]["xml"] == results[3]["xml"] && results[2]["id"] == "b-3",
        "{answer}"
    );
    agent.must_be_at("dr-1", 3, "two documents were signed")?;
    let signature =
        BASE64.decode(agent.session("dr-1")?.1.context("a request")?["signature"].as_str().unwrap_or_default())?;
    ensure!(signature.len() > ed25519_dalek::SIGNATURE_LENGTH, "the requests of one call are signed together");

    // A command, for software that can call nothing else.
    let file = |name: &str| run.directory.path().join(name);
    std::fs::write(file("in.csv"), sample::prescription_data())?;
    std::fs::write(file("bad.csv"), "\u{feff}SJ1\n")?;
    let sign = |from: &str, to: &str, more: &[&str]| {
        let mut command = Command::new(WARIFU);
        command.current_dir(run.directory.path()).env("WARIFU_AGENT", config_of(&agent));
        command.args(["terminal", "sign", from, to, "--holder", "dr-1"]).args(more).output()
    };
    let done = sign("in.csv", "out.xml", &["--reference", "b-1"])?;
    ensure!(done.status.code() == Some(0), "{done:?}");
    ensure!(BASE64.encode(std::fs::read(file("out.xml"))?) == results[0]["xml"], "the same document by another way");
    ensure_eq!(std::fs::metadata(file("out.xml"))?.permissions().mode() & 0o077, 0, "it names a patient");
    let refused = sign("bad.csv", "bad.xml", &[])?;
    let output = String::from_utf8_lossy(&refused.stderr);
    ensure!(refused.status.code() == Some(1) && output.contains("UTF-8") && output.contains("文字コード"), "{output}");
    ensure!(!file("bad.xml").exists(), "nothing is replaced");
    ensure_eq!(sign("in.csv", "out.xml", &[])?.status.code(), Some(1), "nothing is replaced");
    ensure!(sign("in.csv", "x.xml", &["--session", "session.json"])?.status.code() == Some(2));
    let sign_with_room = |from: &str, blocks: u8| {
        let mut command = Command::new("sh");
        command.arg("-c").arg(format!("trap '' XFSZ; ulimit -f {blocks}; exec \"$0\" \"$@\""));
        command.args([WARIFU, "terminal", "sign", from, "half.xml", "--holder", "dr-1"]);
        command.current_dir(run.directory.path()).env("WARIFU_AGENT", config_of(&agent)).output()
    };
    let full = sign_with_room("in.csv", 1)?;
    ensure!(full.status.code() == Some(1) && !file("half.xml").exists(), "no half a document: {full:?}");
    let number = agent.next_number("dr-1")?;
    std::fs::write(file("new.csv"), sample::prescription_data().replace("試験", "新規"))?;
    let nowhere = sign("new.csv", "missing/out.xml", &[])?;
    ensure!(nowhere.status.code() == Some(1), "{nowhere:?}");
    ensure_eq!(sign_with_room("new.csv", 0)?.status.code(), Some(1), "the disk is full");
    agent.must_be_at("dr-1", number, "nothing is signed in vain")?;
    std::fs::write(file("long.csv"), vec![b'1'; 10 * 1024 * 1024])?;
    let long = sign("long.csv", "long.xml", &[])?;
    ensure!(
        long.status.code() == Some(1) && String::from_utf8_lossy(&long.stderr).contains("大きすぎます"),
        "{long:?}"
    );

    // A folder.
    let folder = config.with_file_name("folder");
    wait_for("the folder is made", || folder.join("files.html").exists().then_some(()))?;
    hand_in(&folder.join("req/visit.csv"), sample::prescription_data())?;
    hand_in(&folder.join("req/b-1.csv"), sample::prescription_data())?;
    hand_in(&folder.join("req/broken.csv"), "")?;
    hand_in(&folder.join("req/long.csv"), vec![b'1'; 10 * 1024 * 1024])?;
    wait_for("the answer", || folder.join("res/visit.xml").exists().then_some(()))?;
    wait_for("the refusal", || folder.join("res/broken.refused.csv").exists().then_some(()))?;
    let is_empty = || std::fs::read_dir(folder.join("req")).is_ok_and(|mut left| left.next().is_none());
    wait_for("nothing is left to sign", || is_empty().then_some(()))?;
    ensure!(BASE64.encode(std::fs::read(folder.join("res/b-1.xml"))?) == results[0]["xml"], "it was signed before");
    let refusal: Value = serde_json::from_slice(&std::fs::read(folder.join("res/broken.err.json"))?)?;
    ensure!(refusal["code"] == "csv-empty", "{refusal}");
    ensure_contains!(std::fs::read_to_string(folder.join("res/long.err.json"))?, "csv-too-large", "a long file");

    // Unauthorized and malformed requests.
    let number = agent.next_number("dr-1")?;
    let (host, token) = (format!("host: {}", agent.address), format!("authorization: Bearer {}", agent.token));
    let call = |headers: &[&str], body: &str| agent.raw("POST", "/v1/sign", headers, body);
    let good = document("dr-1", "b-4").to_string();
    for (headers, code) in [
        (vec![host.as_str()], "application-unknown"),
        (vec![host.as_str(), "authorization: Bearer 00"], "application-unknown"),
        (vec!["host: clinic.example:18750", token.as_str()], "page-refused"),
        (vec![host.as_str(), token.as_str(), "origin: https://evil.example"], "page-refused"),
    ] {
        let (status, output) = call(&headers, &good)?;
        ensure!(status >= 400 && output.contains(code) && !output.contains("dr-1"), "{headers:?}: {output}");
    }
    for body in [
        "",
        "{",
        "[]",
        "{\"holder\":\"dr-1\"}",
        "{\"holder\":\"dr-1\",\"csv\":\"%\"}",
        "{\"holder\":\"dr-1\",\"xml\":\"\",\"csv\":\"\"}",
    ] {
        let (status, output) = call(&[&host, &token], body)?;
        ensure!(status == 400 && output.contains("\"malformed\""), "{body}: {output}");
    }
    let (shift_jis, _, _) = encoding_rs::SHIFT_JIS.encode(sample::prescription_data());
    let (long, xml) = (vec![b'a'; 10 * 1024 * 1024], sample::new_prescription());
    let cut = &sample::prescription_data().as_bytes()[..5];
    let table: [(&[u8], &str); 6] = [
        (b"", "csv-empty"),
        (&shift_jis, "csv-not-utf8"),
        (&long, "csv-too-large"),
        (xml.as_bytes(), "csv-is-xml"),
        (b"CJ1\n", "csv-wrong-record"),
        (cut, "csv-bad-line"),
    ];
    for (data, code) in table {
        let body = json!({ "holder": "dr-1", "csv": BASE64.encode(data) });
        must_fail_with(&agent.call("POST", "/v1/sign", &body)?, code, "no")?;
    }
    agent.must_be_at("dr-1", number, "nothing of it used a number")?;

    let (_, output) = agent.call("GET", "/v1/diagnostics", &Value::Null)?;
    let output = output.to_string();
    ensure!(
        output.contains("\"signed_today\":4") && !output.contains(agent.token.trim()) && !output.contains("試験"),
        "{output}"
    );
    give_up(&agent)?;

    // A network that swallows everything: the status says so before a call would give up.
    let silent = std::net::TcpListener::bind("127.0.0.1:0")?;
    let text =
        std::fs::read_to_string(&config)?.replace(&run.cluster.url(), &format!("https://{}", silent.local_addr()?));
    let lonely = config.with_file_name("lonely.toml");
    std::fs::write(&lonely, text.replace("/state\"", "/lonely-state\""))?;
    let unreadable = config.with_file_name("lonely-state/sessions/of-dr-1");
    std::fs::create_dir_all(&unreadable)?;
    std::fs::write(unreadable.join("broken.json"), "{}")?;
    let lonely = Agent::start_with(&lonely, "lonely-state", None)?;
    ensure_contains!(
        std::fs::read_to_string(config.with_file_name("lonely.log"))?,
        "skipping an unreadable session file"
    );
    let (_, output) = lonely.call("GET", "/v1/status", &Value::Null)?;
    ensure!(
        output["cluster"]["reachable"] == false && output.to_string().contains("no coordinator responded"),
        "{output}"
    );

    let page = agent.page_when_well().await?;
    ensure!(page.contains("b-3"), "{page}");

    // A request that is too old for the sites, though not by this machine's clock, gives way to a new one.
    if faketime().is_some() {
        drop(agent);
        let slow = Agent::start(&config, Some(-6))?;
        // Without an open connection, the agent would know that it has sent nothing.
        signed(&slow.sign("dr-1", "in-time")?)?;
        must_fail_with(&without_answer(&run, &slow, "late")?, "outcome-unknown", "same")?;
        hand_in(&folder.join("req/late.csv"), sample::prescription_data())?;
        let by_folder = wait_for("the late document", || std::fs::read(folder.join("res/late.xml")).ok())?;
        ensure!(signed(&slow.sign("dr-1", "late")?)? == by_folder, "a file takes over the request that has its name");
    }
    Ok(())
}

/// A program that does not wait for its document finds it signed when it asks again.
fn give_up(agent: &Agent) -> anyhow::Result<()> {
    let signed_today = || anyhow::Ok(agent.call("GET", "/v1/diagnostics", &Value::Null)?.1["signed_today"].as_u64());
    let (number, before) = (agent.next_number("dr-1")?, signed_today()?);
    let body = document("dr-1", "given-up").to_string();
    let stream = agent.begin_signing(&body)?;
    let end = Instant::now() + READY;
    // As soon as the document is on its way.
    while agent.next_number("dr-1")? == number {
        ensure!(Instant::now() < end, "the request gets no number");
    }
    drop(stream);
    wait_for("the document is signed", || signed_today().ok().filter(|signed| *signed > before))?;
    signed(&agent.sign("dr-1", "given-up")?)?;
    agent.must_be_at("dr-1", number + 1, "it is signed once")?;
    Ok(())
}
