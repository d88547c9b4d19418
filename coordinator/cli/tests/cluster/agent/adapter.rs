//! The national adapter's three calls, made by curl. `chaos-tests/browser/adapter.py` makes them from a web page.

use std::fs;

use warifu_daemon::ports::free_address;

use super::*;

const HOST: &str = "hpkicardless-clientadapter-server";
const EHR: &str = "https://ehr.example";

struct Software {
    ca: PathBuf,
    ports: [u16; 2],
}

impl Software {
    /// Returns the head and the body of the response.
    fn send(&self, port: u16, path: &str, options: &[&str]) -> anyhow::Result<(String, Value)> {
        let mut curl = Command::new("curl");
        curl.args(["-isS", "--noproxy", "*", "--resolve", &format!("{HOST}:{port}:127.0.0.1"), "--cacert"])
            .arg(&self.ca);
        let printed = curl.args(options).arg(format!("https://{HOST}:{port}{path}")).ends(0)?.out;
        let (head, body) = printed.split_once("\r\n\r\n").context("a response")?;
        Ok((head.to_owned(), serde_json::from_str(body).unwrap_or_default()))
    }

    fn token(&self, id: &str, origin: &str) -> anyhow::Result<(String, Value)> {
        self.send(self.ports[0], &format!("/token?secondarycert-id={id}"), &["-H", &format!("origin: {origin}")])
    }

    fn sign(&self, token: &Value, data: &str, origin: &str) -> anyhow::Result<Value> {
        let body = json!({ "token": token, "csvData": BASE64.encode(data), "unknown": 1 }).to_string();
        let options = ["-H", &format!("origin: {origin}"), "--data-binary", &body];
        Ok(self.send(self.ports[1], "/signature/prescription/sign", &options)?.1)
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs curl and openssl"]
async fn the_three_calls_sign_for_one_holder_during_her_session() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let (doctor, other) = (run.holder("dr-1", DOCTOR).await?, run.holder("dr-2", DOCTOR).await?);
    let config = configure(&run, "machine", &[(&doctor, false), (&other, true)])?;
    reconfigure(&config, |config| config.origins = vec![EHR.to_owned()])?;
    let prepare = "terminal prepare-adapter --config machine/agent.toml --certificate-only";
    run.ends(1, prepare)?.err_has("has no [adapter]")?;
    let ports @ [token_port, sign_port] = [(); 2].map(|()| free_address().expect("a free port").port());
    let holders = "holders = { main = 'dr-1', second = 'dr-2' }";
    let section = format!("[adapter]\n{holders}\ntoken_port = {token_port}\nsign_port = {sign_port}\n");
    fs::write(&config, fs::read_to_string(&config)? + &section)?;
    run.ends(0, &format!("{prepare} --dry-run"))?.out_has("adapter.key")?;
    run.ends(1, prepare).context("nobody has confirmed it")?;
    run.ends(1, "terminal serve --check --config machine/agent.toml")?.err_has("prepare-adapter")?;
    run.ends(0, &format!("{prepare} --yes"))?;
    let software = Software { ca: run.path("machine/adapter-ca.pem"), ports };
    let shown = Command::new("openssl").args(["x509", "-noout", "-text", "-in"]).arg(&software.ca).ends(0)?.out;
    must_contain(&shown, &["pathlen:0", "Name Constraints: critical", &format!("DNS:{HOST}"), "IP:0.0.0.0/0.0.0.0"])?;
    let mut agent = Agent::start(&config, None)?;

    let (_, refused) = software.token("main", EHR)?;
    ensure_eq!([&refused["result"], &refused["code"]], [&json!(false), &json!("login-needed")]);
    ensure_eq!(software.token("third", EHR)?.1["code"], "holder-unknown");
    let (head, _) = software.send(token_port, "/auth/login?secondarycert-id=main", &[])?;
    ensure_contains!(head, &format!("location: http://{}/login?holder=dr-1", agent.address));
    agent.type_pin("dr-1", &fs::read_to_string(&doctor.pin_file)?)?;
    let (head, issued) = software.token("main", EHR)?;
    ensure_contains!(head, &format!("access-control-allow-origin: {EHR}"));
    let (token, data) = (&issued["source"], sample::prescription_data());

    let (head, foreign) = software.token("main", "https://other.example")?;
    ensure!(!head.contains("allow-origin") && foreign["code"] == "page-refused", "{head} {foreign}");
    ensure_eq!(software.sign(token, data, "https://other.example")?["code"], "page-refused");
    ensure_eq!(software.sign(&json!(agent.token), data, EHR)?["code"], "login-needed");
    let cut = software.sign(token, &data[..data.len() - 8], EHR)?;
    ensure_eq!([&cut["isSuccess"], &cut["code"]], [&json!(false), &json!("csv-bad-line")]);
    let answer = software.sign(token, data, EHR)?;
    ensure_eq!(answer["isSuccess"], true);
    run.must_be_valid(BASE64.decode(answer["signedXmlData"].as_str().context("a document")?)?)?;
    agent.kill_and_start()?;
    ensure_eq!(software.sign(token, data, EHR)?["signedXmlData"], answer["signedXmlData"]);
    agent.must_be_at("dr-1", 2, "the same data is signed once")?;

    ensure_eq!(agent.log_in("dr-2")?.0, 200);
    software.sign(&software.token("second", EHR)?.1["source"], data, EHR)?;
    agent.must_be_at("dr-2", 2, "her token signs as her")?;
    agent.call("DELETE /v1/sessions/dr-1", &Value::Null)?;
    agent.type_pin("dr-1", &fs::read_to_string(&doctor.pin_file)?)?;
    ensure_eq!(software.token("main", EHR)?.1["result"], true);
    ensure_eq!(software.sign(token, data, EHR)?["code"], "login-needed", "a token ends with its session");
    Ok(())
}
