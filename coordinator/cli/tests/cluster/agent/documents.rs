//! Every way to submit a document, and the errors for bad ones.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use super::*;
use crate::support::command::warifu;

#[tokio::test(flavor = "multi_thread")]
async fn every_interface_signs_documents_or_explains_refusal() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let doctor = run.holder("dr-1", "Medical Doctor").await?;
    let config = configure(&run, "machine", &[(&doctor, true)])?;
    check_doubtful_settings(&run, &config)?;
    let agent = Agent::start(&config, None)?;
    check_without_login(&agent)?;
    ensure!(agent.log_in("dr-1")?.0 == 200);

    // A batch: each with its own outcome, in order, and one document twice.
    let bad = document_of("SJ1\r\n1,2\r\n", "dr-1", "b-2");
    let batch =
        json!({ "documents": [document("dr-1", "b-1"), bad, document("dr-1", "b-3"), document("dr-1", "b-1")] });
    let (status, answer) = agent.call("POST /v1/sign-batch", &batch)?;
    let results = answer["results"].as_array().context("results")?;
    ensure!(status == 200 && results.len() == 4, "{answer}");
    ensure_eq!([&results[1]["code"], &results[2]["id"]], ["csv-not-lf", "b-3"]);
    ensure_eq!(results[0]["xml"], results[3]["xml"]);
    agent.must_be_at("dr-1", 3, "two documents were signed")?;
    let signature =
        BASE64.decode(agent.session("dr-1")?.1.context("a request")?["signature"].as_str().unwrap_or_default())?;
    ensure!(signature.len() > ed25519_dalek::SIGNATURE_LENGTH, "the requests of one call are signed together");

    // A command, for software that can call nothing else.
    run.write("in.csv", sample::prescription_data())?;
    run.write("bad.csv", "\u{feff}SJ1\n")?;
    // The command reads the agent's port from a configuration.
    let found = config.with_file_name("agent-found.toml");
    fs::write(&found, fs::read_to_string(&config)?.replace("127.0.0.1:0", &agent.address.to_string()))?;
    let sign = |code, line: &str| {
        warifu(run.directory.path(), &format!("terminal sign {line} --holder dr-1"))
            .env("WARIFU_AGENT", &found)
            .ends(code)
    };
    sign(0, "in.csv out.xml --reference b-1")?;
    ensure!(BASE64.encode(run.read("out.xml")?) == results[0]["xml"], "the same document by another way");
    ensure_eq!(run.path("out.xml").metadata()?.permissions().mode() & 0o077, 0, "it names a patient");
    must_contain(&sign(1, "bad.csv bad.xml")?.err, &["UTF-8", "文字コード"])?;
    ensure!(!run.path("bad.xml").exists(), "nothing is replaced");
    sign(1, "in.csv out.xml").context("nothing is replaced")?;
    sign(2, "in.csv x.xml --session session.json")?;
    let fails_with_room = |from: &str, blocks: u8| {
        let mut command = Command::new("sh");
        command.arg("-c").arg(format!("trap '' XFSZ; ulimit -f {blocks}; exec \"$0\" \"$@\""));
        command.args([WARIFU, "terminal", "sign", from, "half.xml", "--holder", "dr-1"]);
        command.current_dir(run.directory.path()).env("WARIFU_AGENT", &found).ends(1)
    };
    fails_with_room("in.csv", 1)?;
    ensure!(!run.path("half.xml").exists(), "no half a document");
    let number = agent.next_number("dr-1")?;
    run.write("new.csv", sample::prescription_data().replace("試験", "新規"))?;
    sign(1, "new.csv missing/out.xml")?;
    fails_with_room("new.csv", 0).context("the disk is full")?;
    agent.must_be_at("dr-1", number, "nothing is signed in vain")?;
    run.write("long.csv", vec![b'1'; 10 * 1024 * 1024])?;
    sign(1, "long.csv long.xml")?.err_has("大きすぎます")?;

    // A folder.
    let folder = config.with_file_name("folder");
    wait_for_file(&folder.join("files.html"))?;
    hand_in(&folder.join("req/visit.csv"), sample::prescription_data())?;
    hand_in(&folder.join("req/b-1.csv"), sample::prescription_data())?;
    hand_in(&folder.join("req/broken.csv"), "")?;
    hand_in(&folder.join("req/long.csv"), vec![b'1'; 10 * 1024 * 1024])?;
    wait_for_file(&folder.join("res/visit.xml"))?;
    wait_for_file(&folder.join("res/broken.refused.csv"))?;
    let is_empty = || fs::read_dir(folder.join("req")).is_ok_and(|mut left| left.next().is_none());
    wait_for("nothing is left to sign", || is_empty().then_some(()))?;
    ensure!(BASE64.encode(fs::read(folder.join("res/b-1.xml"))?) == results[0]["xml"], "it was signed before");
    ensure_eq!(run.read_json("machine/folder/res/broken.err.json")?["code"], "csv-empty");
    ensure_contains!(fs::read_to_string(folder.join("res/long.err.json"))?, "csv-too-large", "a long file");

    // Unauthorized and malformed requests.
    let number = agent.next_number("dr-1")?;
    let (token, good) = (bearer(&agent.token), document("dr-1", "b-4").to_string());
    for (headers, code) in [
        (vec![], "application-unknown"),
        (vec!["authorization: Bearer 00"], "application-unknown"),
        (vec!["host: clinic.example:18750", token.as_str()], "page-refused"),
        (vec![token.as_str(), "origin: https://evil.example"], "page-refused"),
    ] {
        let http::Response { status, body: output, .. } = agent.send("POST /v1/sign", &headers, &good)?;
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
        let http::Response { status, body: output, .. } = agent.send("POST /v1/sign", &[&token], body)?;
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
        must_fail_with(&agent.call("POST /v1/sign", &body)?, code, "no")?;
        if code != "csv-too-large" {
            let inside = json!({ "holder": "dr-1", "xml": BASE64.encode(warifu_document::prescription_of_data(data)) });
            must_fail_with(&agent.call("POST /v1/sign", &inside)?, code, "no")?;
        }
    }
    agent.must_be_at("dr-1", number, "nothing of it used a number")?;

    let output = agent.call("GET /v1/diagnostics", &Value::Null)?.1.to_string();
    ensure_contains!(output, "\"signed_today\":4");
    ensure!(!output.contains(agent.token.trim()) && !output.contains("試験"), "{output}");
    give_up(&agent)?;

    // A network that swallows everything: the status says so before a call would give up.
    let silent = std::net::TcpListener::bind("127.0.0.1:0")?;
    let text = fs::read_to_string(&config)?.replace(&run.cluster.url(), &format!("https://{}", silent.local_addr()?));
    let lonely = config.with_file_name("lonely.toml");
    fs::write(&lonely, text.replace("/state\"", "/lonely-state\""))?;
    let unreadable = config.with_file_name("lonely-state/sessions/of-dr-1");
    fs::create_dir_all(&unreadable)?;
    fs::write(unreadable.join("broken.json"), "{}")?;
    let lonely = Agent::start_with(&lonely, "lonely-state", None)?;
    ensure_contains!(run.read("machine/lonely.log")?, "skipping an unreadable session file");
    let (_, output) = lonely.call("GET /v1/status", &Value::Null)?;
    ensure_eq!(output["cluster"]["reachable"], false);
    ensure_contains!(output.to_string(), "no coordinator responded");

    ensure_contains!(agent.page_when_well().await?, "b-3");

    // A request that is too old for the sites, though not by this machine's clock, gives way to a new one.
    if faketime::library().is_ok() {
        drop(agent);
        let slow = Agent::start(&config, Some(-6))?;
        // Without an open connection, the agent would know that it has sent nothing.
        signed(&slow.sign("dr-1", "in-time")?)?;
        must_fail_with(&without_answer(&run, &slow, "late")?, "outcome-unknown", "same")?;
        hand_in(&folder.join("req/late.csv"), sample::prescription_data())?;
        let by_folder = wait_for("the late document", || fs::read(folder.join("res/late.xml")).ok())?;
        ensure!(signed(&slow.sign("dr-1", "late")?)? == by_folder, "a file takes over the request that has its name");
    }
    Ok(())
}

fn check_doubtful_settings(run: &Running, config: &Path) -> anyhow::Result<()> {
    run.write("machine/jpki.der", run.cluster.jpki.certificate_der())?;
    let trust = "[trust]\ncrls = ['ldap://crl.example/cn=CA']\ntimestamp_anchors = ['jpki.der']\n";
    run.write("machine/doubtful.toml", fs::read_to_string(config)? + trust)?;
    let said = run.ends(0, "terminal serve --check --config machine/doubtful.toml")?.err;
    must_contain(&said, &["folder` does not exist", "cn=CA, which cannot be fetched", "is a CA of cards"])
}

fn check_without_login(agent: &Agent) -> anyhow::Result<()> {
    let today = sample::prescription_data_on(warifu_client::clock::now());
    let check = |data: &str| agent.call("POST /v1/check", &json!({ "csv": BASE64.encode(data) }));
    ensure_eq!(check(&today)?, (200, json!({ "warnings": [] })));
    ensure_eq!(check(sample::prescription_data())?.1["warnings"][0]["code"], "issue-date-differs");
    let shifted = check(&today.replace(",3,1,", ",1,000,1,"))?;
    must_fail_with(&shifted, "csv-bad-line", "no")?;
    must_contain(&shifted.1.to_string(), &["レコード201、第10項目", "record 201, field 10"])?;
    let xml = sample::new_prescription().replace(&BASE64.encode(sample::prescription_data()), "System.Byte[]");
    must_fail_with(&agent.call("POST /v1/check", &json!({ "xml": BASE64.encode(xml) }))?, "csv-not-base64", "no")
}

/// A program that does not wait for its document finds it signed when it asks again.
fn give_up(agent: &Agent) -> anyhow::Result<()> {
    let signed_today = || anyhow::Ok(agent.call("GET /v1/diagnostics", &Value::Null)?.1["signed_today"].as_u64());
    let (number, before) = (agent.next_number("dr-1")?, signed_today()?);
    let stream = agent.begin("POST /v1/sign", document("dr-1", "given-up"))?;
    let end = Instant::now() + READY;
    // As soon as the document is on its way.
    while agent.next_number("dr-1")? == number {
        ensure!(Instant::now() < end, "the request gets no number");
    }
    drop(stream);
    wait_for("the document is signed", || signed_today().ok().filter(|signed| *signed > before))?;
    signed(&agent.sign("dr-1", "given-up")?)?;
    agent.must_be_at("dr-1", number + 1, "it is signed once")
}
