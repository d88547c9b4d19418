//! The vendor guide's examples, run as they are printed.

use super::*;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs python3, java, node and curl"]
async fn the_guides_examples_sign_past_a_proxy() -> anyhow::Result<()> {
    run_the_guides_examples(&[
        ("python", "sign.py", &["python3"]),
        ("java", "Sign.java", &["java"]),
        ("typescript", "sign.mjs", &["node"]),
        ("sh", "sign.sh", &["sh"]),
    ])
    .await
}

/// Only from version 10 on does .NET run a file without a project around it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs .NET 10"]
async fn the_guides_example_in_csharp_signs_past_a_proxy() -> anyhow::Result<()> {
    run_the_guides_examples(&[("csharp", "Sign.cs", &["dotnet", "run", "-p:PublishAot=false"])]).await
}

/// Runs the examples of the vendor guide in these languages, each with its file and interpreter. Each has at most ten
/// lines, and all get the same document. After a refusal, each prints the reason and leaves no file.
async fn run_the_guides_examples(languages: &[(&'static str, &str, &[&str])]) -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let doctor = run.holder("dr-1", "Medical Doctor").await?;
    let agent = Agent::start(&configure(&run, "machine", &run.clinic, &[(&doctor, true)])?, None)?;
    ensure!(agent.log_in("dr-1")?.0 == 200);
    let guide = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../facility/agent/README.md"))?;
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
        let lines = guide
            .split(&format!("```{language}\n"))
            .nth(1)
            .and_then(|rest| rest.split("```").next())
            .context(language)?;
        ensure!(lines.lines().count() <= 10, "{language}");
        let directory = run.directory.path().join(language);
        std::fs::create_dir_all(&directory)?;
        std::fs::write(directory.join(file), lines.replace("127.0.0.1:18750", &agent.address.to_string()))?;
        std::fs::write(directory.join("ehr.token"), &agent.token)?;
        let run = || -> anyhow::Result<_> {
            let mut command = Command::new(program[0]);
            command.envs(proxy.clone()).env_remove("no_proxy").env_remove("NO_PROXY");
            let ended = command.args(&program[1..]).arg(file).current_dir(&directory).output()?;
            let output = [ended.stdout, ended.stderr].concat();
            Ok((ended.status, String::from_utf8_lossy(&output).into_owned()))
        };
        std::fs::write(directory.join("prescription.csv"), "")?;
        let (_, output) = run()?;
        ensure!(output.contains("csv-empty") && !directory.join("signed.xml").exists(), "{language}: {output}");
        std::fs::write(directory.join("prescription.csv"), sample::prescription_data())?;
        let (status, output) = run()?;
        ensure!(status.success(), "{language}: {output}");
        documents.insert(std::fs::read(directory.join("signed.xml")).with_context(|| language.to_owned())?);
    }
    ensure_eq!(documents.len(), 1, "one document for all");
    ensure!(documents.iter().all(|document| document.starts_with(b"<?xml")), "one document for all");
    Ok(())
}
