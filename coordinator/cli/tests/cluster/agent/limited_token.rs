//! A token that is limited to one holder.

use warifu_agent::ApplicationEntry;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_limited_token_neither_acts_for_another_holder_nor_learns_of_her() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let (own, other) = (run.holder("dr-1", DOCTOR).await?, run.holder("dr-2", DOCTOR).await?);
    let config = configure(&run, "machine", &[(&own, true), (&other, true)])?;
    let limited = ApplicationEntry::ForOneHolder { name: "room".parse()?, holder: "dr-2".parse()? };
    reconfigure(&config, |config| config.applications.push(limited))?;
    let agent = Agent::start(&config, None)?;
    let token = run.read("machine/state/tokens/room.token")?;
    let call = |request: &str, body: Value| call_at(agent.address, &token, request, &body);
    ensure_eq!(agent.log_in("dr-1")?.0, 200);
    ensure_eq!(call("POST /v1/sessions", json!({ "holder": "dr-2" }))?.0, 200);

    for holder in ["dr-1", "nobody"] {
        for (request, body) in [
            ("POST /v1/sign".to_owned(), document(holder, "a")),
            ("POST /v1/sessions".to_owned(), json!({ "holder": holder })),
            (format!("GET /v1/sessions/{holder}"), Value::Null),
            (format!("DELETE /v1/sessions/{holder}"), Value::Null),
            ("GET /v1/diagnostics".to_owned(), Value::Null),
        ] {
            must_fail_with(&call(&request, body)?, "holder-refused", "no").context(request)?;
        }
    }
    let (_, batch) =
        call("POST /v1/sign-batch", json!({ "documents": [document("dr-1", "a"), document("dr-2", "a")] }))?;
    ensure_eq!([&batch["results"][0]["code"], &batch["results"][1]["id"]], ["holder-refused", "a"]);
    let status = call("GET /v1/status", Value::Null)?.1;
    ensure_eq!(status["sessions"][0]["holder"], "dr-2");
    ensure_lacks!(status.to_string(), "dr-1");
    agent.must_be_at("dr-1", 1, "she is still logged in, and nothing was signed for her")?;

    drop(agent);
    std::fs::copy(run.path("machine/state/tokens/ehr.token"), run.path("machine/state/tokens/room.token"))?;
    run.ends(1, "terminal serve --config machine/agent.toml")?.err_has("one token for different holders")?;
    Ok(())
}
