//! The examples of the vendors' guides, run in the sandbox as they are printed.

use std::fs;

use rustix::process::Signal;

use super::sandbox::Sandbox;
use super::web::Browser;
use super::*;

const WALKTHROUGH: &str = "sandbox.md";

#[test]
#[ignore = "needs python3, java with Gson, node, curl, jq and libfaketime"]
fn guide_examples_run_in_sandbox_across_crash_or_pause() -> anyhow::Result<()> {
    let place = warifu_testkit::cluster_directory()?;
    let mut first = Sandbox::start(place.path(), 0)?;
    let languages: [(_, _, &[&str]); 4] = [
        ("python", "sign.py", &["python3"]),
        ("java", "Sign.java", &["java", "-XX:TieredStopAtLevel=1", "-cp", "/usr/share/java/gson.jar"]),
        ("typescript", "sign.mjs", &["node"]),
        ("sh", "sign.sh", &["sh"]),
    ];
    sign_past_a_proxy(&first, &languages)?;
    follow_a_prescription(&first)?;
    rehearse_the_revoked_doctor(&first)?;
    rehearse_errors(&first)?;
    rehearse_mistakes(&first)?;
    ensure_contains!(codes(&verdict_on_the_other_cas_doctor(&first)?), "issuer-unknown");
    log_the_pharmacist_in_at_the_gateway(&first)?;
    ensure_contains!(first.refusal()?, "already running");

    let identity = first.identity()?;
    first.end(Signal::KILL)?;
    let _ports = first.reserve_ports()?;
    let trust = format!("[trust]\n{}", blocks(&first, WALKTHROUGH, "toml")?);
    let settings = first.directory.join("pharmacy/agent.toml");
    let others = fs::read_to_string(&settings)?.replace("\nanchors = []", "").replace("\ncrls = []", "");
    fs::write(settings, others.replace("[trust]\n", &trust))?;
    let mut later = Sandbox::start(place.path(), 40)?;
    let doctor = verdict_on_the_other_cas_doctor(&later)?;
    ensure!(
        doctor["valid"] == true && doctor["warnings"] == json!([]) && doctor["signer"]["name"] == "他院　医師",
        "{doctor}"
    );
    ensure_eq!(later.identity()?, identity);
    follow_a_prescription(&later)?;
    rehearse_the_revoked_doctor(&later)?;
    ensure_eq!(later.end(Signal::INT)?, Some(0));

    for server in ["/pharmacy/agent", "/coordinator/url"] {
        let address = later.address(server)?;
        let _taken = std::net::TcpListener::bind(address)?;
        ensure_contains!(later.refusal()?, &format!("cannot listen on {address}; stop the program"));
    }
    Ok(())
}

/// Only from version 10 on does .NET run a file without a project around it.
#[test]
#[ignore = "needs .NET 10"]
fn the_guides_example_in_csharp_signs_past_a_proxy() -> anyhow::Result<()> {
    let place = warifu_testkit::cluster_directory()?;
    let sandbox = Sandbox::start(place.path(), 0)?;
    sign_past_a_proxy(&sandbox, &[("csharp", "Sign.cs", &["dotnet", "run", "-p:PublishAot=false"])])
}

fn page(name: &str) -> anyhow::Result<String> {
    Ok(fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../facility/agent").join(name))?)
}

/// Joins a page's blocks in one language, with the sandbox's addresses in the place of the usual ones.
fn blocks(sandbox: &Sandbox, name: &str, language: &str) -> anyhow::Result<String> {
    let mut text = page(name)?;
    for (port, server) in [(18750, "/clinic/agent"), (18751, "/pharmacy/agent"), (18752, "/gateway/url")] {
        text = text.replace(&format!("127.0.0.1:{port}"), &sandbox.address(server)?.to_string());
    }
    let code: String = text.split("```").filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect();
    ensure!(!code.is_empty(), "{name} has no {language}");
    Ok(code)
}

fn follow_a_prescription(sandbox: &Sandbox) -> anyhow::Result<()> {
    let printed = sandbox.run("python3", &["-c", &blocks(sandbox, WALKTHROUGH, "python")?])?;
    ensure_eq!(printed, blocks(sandbox, WALKTHROUGH, "text")?);
    let printed = sandbox.run("sh", &["-ec", &blocks(sandbox, WALKTHROUGH, "sh")?])?;
    must_contain(&printed, &["revocation passed", "\"xml\":"])
}

/// Checks each row of the guide's table.
fn rehearse_the_revoked_doctor(sandbox: &Sandbox) -> anyhow::Result<()> {
    let guide = page(WALKTHROUGH)?;
    let rows = Vec::from_iter(guide.lines().filter(|line| line.starts_with("| `pharmacy/revoked")));
    ensure_eq!(rows.len(), 3);
    for row in rows {
        let [_, file, _, revocation, _, code, _] = Vec::from_iter(row.split('`'))[..] else { anyhow::bail!("{row}") };
        let xml = json!(BASE64.encode(fs::read(sandbox.directory.join(file))?));
        let verdict = sandbox.call("pharmacy", "POST /v1/verify", &json!({ "xml": xml }))?;
        ensure!(verdict["signatures"][0]["checks"]["revocation"] == revocation, "{file}: {verdict}");
        ensure_eq!(codes(&dispense(sandbox, &xml)?).replace("period-ended", ""), code);
    }
    let login = sandbox.call("clinic", "POST /v1/sessions", &json!({ "holder": "dr-revoked" }))?;
    ensure!(login["retry"] == "paper", "{login}");
    Ok(())
}

fn verdict_on_the_other_cas_doctor(sandbox: &Sandbox) -> anyhow::Result<Value> {
    let xml = BASE64.encode(fs::read(sandbox.directory.join("pharmacy/other-ca.xml"))?);
    Ok(sandbox.call("pharmacy", "POST /v1/verify", &json!({ "xml": xml }))?["signatures"][0].take())
}

/// Switches on each code of the table in the guide to errors.
fn rehearse_errors(sandbox: &Sandbox) -> anyhow::Result<()> {
    let guide = page("../../api/errors.md")?;
    let table = guide.split("<!-- codes of the agent -->").nth(1).and_then(|rest| rest.split("<!--").next());
    let all = Vec::from_iter(
        table.context("the table")?.lines().filter_map(|row| row.strip_prefix("| `")?.split('`').next()),
    );
    ensure_eq!(all.len(), warifu_agent::Code::ALL.len());
    let document = json!({ "holder": "dr-1", "csv": BASE64.encode(sandbox.read("/clinic/csv")?) });
    let sign = || anyhow::Ok(codes(&sandbox.call("clinic", "POST /v1/sign", &document)?));
    let [lasting, once] = ["error", "next-error"].map(|name| sandbox.directory.join(name));
    for code in all {
        fs::write(&lasting, format!("{code}\r\n"))?;
        let login = sandbox.call("pharmacy", "POST /v1/sessions", &json!({ "holder": "ph-1" }))?;
        ensure_eq!([sign()?, codes(&login)], [code; 2]);
    }
    fs::rename(lasting, once)?;
    ensure_eq!([sign()?, sign()?], ["gateway-unreachable", ""]);
    Ok(())
}

fn rehearse_mistakes(sandbox: &Sandbox) -> anyhow::Result<()> {
    let sign = |from: &str, to: &str, waive: Option<[&str; 1]>| {
        let csv = BASE64.encode(sandbox.read("/clinic/csv")?.replace(from, to));
        sandbox.call("clinic", "POST /v1/sign", &json!({ "holder": "dr-1", "csv": csv, "waive": waive }))
    };
    ensure_eq!(codes(&sign("試験　医師", "別人　太郎", None)?), "document-refused");
    let of_another = sign("試験　医師", "別人　太郎", Some(["doctor"]))?;
    ensure_eq!(codes(&of_another), "signer-differs");
    ensure_eq!(codes(&dispense(sandbox, &of_another["xml"])?), "prescription-unverified");
    ensure_eq!(codes(&sign(",0000001,", ",0000009,", Some(["doctor"]))?), "document-refused");
    sandbox.call("clinic", "DELETE /v1/sessions/dr-1", &Value::Null)?;
    ensure_eq!(codes(&sign("", "", None)?), "login-needed");
    Ok(())
}

fn log_the_pharmacist_in_at_the_gateway(sandbox: &Sandbox) -> anyhow::Result<()> {
    let mut browser = Browser::new(Path::new(sandbox.printed("/gateway/ca")?), None)?;
    let session = format!("{}/v1/sessions/ph-1", sandbox.printed("/gateway/url")?);
    let token = bearer(&sandbox.read("/pharmacy/gateway_token_file")?);
    ensure_eq!(browser.send("DELETE", &session, &[&token], "")?.status, 204);
    let refusal: Value = serde_json::from_str(&browser.send("GET", &session, &[&token], "")?.body)?;
    let from = format!("referer: {}/", sandbox.printed("/gateway/origin")?);
    let page = browser.open(refusal["login_url"].as_str().context("a URL")?, &[&from])?;
    page.must_say("試験薬局")?;
    browser.finish_login(&page, &sandbox.read("/pharmacy/pin_file")?)?.must_say("You are logged in.")
}

fn dispense(sandbox: &Sandbox, prescription: &Value) -> anyhow::Result<Value> {
    let csv = BASE64.encode(sandbox.read("/pharmacy/csv")?);
    let record = json!({ "holder": "ph-1", "kind": "dispensing", "csv": csv, "prescription": prescription });
    sandbox.call("pharmacy", "POST /v1/sign", &record)
}

/// Returns the code of an error, or those of the warnings.
fn codes(answer: &Value) -> String {
    let all = answer["warnings"].as_array().into_iter().flatten().chain([answer]);
    all.filter_map(|one| one["code"].as_str()).collect()
}

/// Runs the examples of the agent's guide in these languages, each with its file and interpreter. All get the same
/// document after an unknown outcome, and print its warning. After a refusal, each prints the reason and leaves no file.
fn sign_past_a_proxy(sandbox: &Sandbox, languages: &[(&str, &str, &[&str])]) -> anyhow::Result<()> {
    let csv = sandbox.read("/clinic/csv")?.replace("試験　医師", "●●　●●");
    let mut documents = std::collections::BTreeSet::new();
    // A proxy that hangs up, named in each language's way.
    let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    let port = listener.local_addr()?.port();
    std::thread::spawn(move || listener.incoming().for_each(drop));
    let proxy = [
        ("http_proxy", format!("http://127.0.0.1:{port}")),
        ("NODE_USE_ENV_PROXY", "1".to_owned()),
        ("JAVA_TOOL_OPTIONS", format!("-Dhttp.proxyHost=127.0.0.1 -Dhttp.proxyPort={port} -Dhttp.nonProxyHosts=")),
    ];
    for (language, file, program) in languages.iter().copied() {
        let lines = blocks(sandbox, "README.md", language)?;
        let directory = sandbox.directory.join(language);
        fs::create_dir_all(&directory)?;
        fs::write(directory.join(file), lines)?;
        fs::write(directory.join("ehr.token"), sandbox.read("/clinic/token_file")?)?;
        let mut command = Command::new(program[0]);
        command.args(&program[1..]).arg(file).current_dir(&directory);
        command.envs(proxy.clone()).env_remove("no_proxy").env_remove("NO_PROXY");
        fs::write(directory.join("prescription.csv"), "")?;
        Ended::of(&mut command)?.says("csv-empty").context(language.to_owned())?;
        ensure!(!directory.join("signed.xml").exists(), "{language}");
        fs::write(directory.join("prescription.csv"), &csv)?;
        fs::write(sandbox.directory.join("next-error"), "outcome-unknown")?;
        command.ends(0)?.says("not-compared").context(language.to_owned())?;
        documents.insert(fs::read(directory.join("signed.xml")).with_context(|| language.to_owned())?);
    }
    ensure_eq!(documents.len(), 1, "one document for all");
    ensure!(documents.iter().all(|document| document.starts_with(b"<?xml")), "one document for all");
    Ok(())
}
