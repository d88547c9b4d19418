//! A gateway that asks the card for more than it may.

use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use rustls::{ServerConnection, StreamOwned};
use warifu_client::clock::now;
use warifu_protocol::limits::HOUR_MILLIS;
use warifu_protocol::{ClusterId, Statement};

use super::hospital::{CLINIC, Hospital, PHARMACY};
use super::*;
use crate::cluster::lies::relay::server_tls;

pub(super) fn are_refused(run: &Running, holder: &Holder) -> anyhow::Result<()> {
    let hospital = Hospital::configure(run, "forger", &run.cluster.url())?;
    let usual =
        warifu_testkit::statement(run.cluster.genesis().cluster(), holder.credential, holder.terminal.public(), now());
    let not_after = usual.not_before.plus(HOUR_MILLIS);
    let good = Statement { facility: CLINIC.parse()?, not_after, max_signatures: 10, ..usual };
    let offered = Arc::new(Mutex::new(good.clone()));
    serve(&hospital, Arc::clone(&offered))?;
    let offer = |statement: Statement| *offered.lock().expect("no panic") = statement;
    let (_machine, pin, mut browser) = (hospital.start_machine()?, hospital.insert(holder)?, hospital.fresh.clone());
    let query = format!("gateway={}&facility={CLINIC}&ticket={}", hospital.url, "0".repeat(64));
    browser.get(&format!("{}/gateway/login?{query}", hospital.agent_url))?;
    let url = format!("{}/gateway/pin?{query}", hospital.agent_url);
    let next_week = good.not_before.plus(7 * 24 * HOUR_MILLIS);
    let later = Statement { not_before: next_week, not_after: next_week.plus(HOUR_MILLIS), ..good.clone() };
    hospital.without_signature(&pin, || {
        for (forged, reason) in [
            (Statement { cluster: ClusterId::new([1; 32]), ..good.clone() }, "another cluster"),
            (Statement { facility: PHARMACY.parse()?, ..good.clone() }, "another facility"),
            (Statement { not_after: good.not_before.plus(19 * HOUR_MILLIS), ..good.clone() }, "exceed the policy"),
            (Statement { max_signatures: 2001, ..good.clone() }, "exceed the policy"),
            (later, "would not begin now"),
        ] {
            // The PIN is refused too, even from a form that claims to have shown these fields.
            offer(good.clone());
            let form = browser.get(&url)?.with_field("shown", &forged.session().to_string())?;
            offer(forged);
            for page in [browser.get(&url)?, browser.submit(&form, &pin)?] {
                page.must_refuse("fields-refused")?;
                page.must_say(reason)?;
            }
        }
        // The page shows one hour, and then the gateway asks for two.
        offer(good.clone());
        let page = browser.get(&url)?;
        offer(Statement { not_after: good.not_before.plus(2 * HOUR_MILLIS), ..good.clone() });
        browser.submit(&page, &pin)?.must_refuse("fields-refused")
    })
}

/// Answers every request at the gateway's address with the offered statement.
fn serve(hospital: &Hospital, offered: Arc<Mutex<Statement>>) -> anyhow::Result<()> {
    let listener = TcpListener::bind(hospital.url.trim_start_matches("https://"))?;
    let tls = server_tls(&hospital.directory.join("https.crt"), &hospital.directory.join("https.key"))?;
    std::thread::spawn(move || -> anyhow::Result<()> {
        loop {
            let mut stream = StreamOwned::new(ServerConnection::new(Arc::clone(&tls))?, listener.accept()?.0);
            http::Message::read(&mut stream)?;
            let statement = offered.lock().expect("no panic").clone();
            let fields = json!({ "signer": { "credential": statement.credential }, "statement": statement, "application": "ehr" });
            let body = json!({ "Ok": { "sign": fields } }).to_string();
            stream.write_all(&http::response(200, &[], body.as_bytes()))?;
        }
    });
    Ok(())
}
