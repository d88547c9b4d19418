//! The coordinator follows the orders about clients, and relays the requests of new terminals.

use warifu_api::{TerminalShown, paths};
use warifu_protocol::clients::{ClientAction, ClientChange, OrderedRole};
use warifu_protocol::facts::Answer;
use warifu_protocol::transport::spki_hash;
use warifu_protocol::{OrderCommand, SpkiHash};
use warifu_testkit::{name, session_key, until};

use super::support::{Fault, Fixture, code, must_signing_fixture};

fn key_of(fixture: &Fixture, client: &str) -> SpkiHash {
    spki_hash(&pem::parse(fixture.identity(client).0).unwrap().into_contents().into()).unwrap()
}

fn admission(fixture: &Fixture, client: &str, role: OrderedRole) -> ClientChange {
    let action = ClientAction::Admit { role, key: key_of(fixture, client), facilities: Vec::new() };
    ClientChange { client: name(client), action }
}

fn order(fixture: &Fixture, client: &str, action: ClientAction) {
    let command = OrderCommand::ChangeClient(ClientChange { client: name(client), action });
    fixture.sites.change(|world| world.must_order(command));
}

fn admit(fixture: &Fixture, client: &str, role: OrderedRole) {
    order(fixture, client, admission(fixture, client, role).action);
}

fn terminal(facility: &str) -> TerminalShown {
    TerminalShown { facility: name(facility), terminal: [7; 16].into(), key: session_key().public() }
}

async fn can_connect(fixture: &Fixture, client: &str) -> bool {
    fixture.caller(client).call("GET", paths::STATUS, None, &[]).await.is_ok()
}

async fn acts_for(fixture: &Fixture, client: &str, facility: &str) -> bool {
    fixture.client(client).request_terminal(&terminal(facility)).await.is_ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ordered_platform_is_served_until_its_removal_and_outlasts_a_reload() {
    let fixture = must_signing_fixture("").await;
    admit(&fixture, "stranger", OrderedRole::Platform);
    order(&fixture, "stranger", ClientAction::AddFacilities { facilities: vec![name("clinic-1")] });
    until("it is served", async || Ok(acts_for(&fixture, "stranger", "clinic-1").await)).await.unwrap();
    let refused = fixture.client("stranger").request_terminal(&terminal("clinic-2")).await.unwrap_err();
    assert_eq!(code(&refused), ("facility-not-yours", 403));
    assert_eq!(fixture.client("authority").terminal_requests(&name("clinic-1")).await.unwrap(), [terminal("clinic-1")]);
    assert_eq!(fixture.client("authority").terminal_requests(&name("clinic-2")).await.unwrap(), []);

    fixture.running.as_ref().unwrap().replace_clients(&[]);
    let connected = fixture.client("stranger");
    connected.status().await.unwrap();
    order(&fixture, "stranger", ClientAction::Remove { role: OrderedRole::Platform });
    until("its open connection is refused", async || Ok(connected.status().await.is_err())).await.unwrap();
    assert!(!can_connect(&fixture, "stranger").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn orders_restrict_a_client_of_the_file_only_with_the_approvals_of_its_role() {
    let fixture = must_signing_fixture("").await;
    let role = OrderedRole::Platform;
    for client in ["authority", "clinic"] {
        admit(&fixture, client, role);
    }
    for (client, role) in
        [("stranger", OrderedRole::Portal), ("rival", OrderedRole::Portal), ("watch", OrderedRole::Auditor)]
    {
        admit(&fixture, client, role);
    }
    order(&fixture, "watch", ClientAction::Remove { role: OrderedRole::Auditor });
    order(&fixture, "authority", ClientAction::Remove { role });
    order(&fixture, "clinic", ClientAction::WithdrawFacilities { facilities: vec![name("clinic-1")] });
    order(&fixture, "rival", ClientAction::Remove { role: OrderedRole::Portal });
    until("the removal holds", async || Ok(!can_connect(&fixture, "rival").await)).await.unwrap();
    assert!(!can_connect(&fixture, "watch").await, "security officers remove a key in every role");
    assert!(!acts_for(&fixture, "clinic", "clinic-1").await && acts_for(&fixture, "clinic", "clinic-2").await);
    assert_eq!(fixture.caller("authority").get(paths::CREDENTIALS).await.status, 200);
    assert!(!can_connect(&fixture, "stranger").await, "a portal is the registrar's client");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_admission_does_not_revive_the_files_entry() {
    let fixture = must_signing_fixture("").await;
    for (client, role, later) in [
        ("watch", OrderedRole::Operations, OrderedRole::Portal),
        ("clinic", OrderedRole::Platform, OrderedRole::Platform),
    ] {
        admit(&fixture, client, role);
        order(&fixture, client, ClientAction::Remove { role });
        admit(&fixture, client, later);
    }
    admit(&fixture, "stranger", OrderedRole::Platform);
    until("all orders hold", async || Ok(can_connect(&fixture, "stranger").await)).await.unwrap();
    assert!(!can_connect(&fixture, "watch").await);
    assert!(can_connect(&fixture, "clinic").await && !acts_for(&fixture, "clinic", "clinic-1").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn fewer_than_t_sites_admit_nobody() {
    let fixture = must_signing_fixture("").await;
    let forged = admission(&fixture, "stranger", OrderedRole::Ca);
    // The liars answer first, and an honest change shows when the coordinator has asked again.
    fixture.sites.edit_facts(move |site, _, answer| {
        if let Answer::ClientChanges(page) = answer
            && site <= 2
        {
            page.changes.push(forged.clone());
        }
    });
    admit(&fixture, "rival", OrderedRole::Platform);
    order(&fixture, "rival", ClientAction::Remove { role: OrderedRole::Platform });
    until("the true orders hold", async || Ok(!can_connect(&fixture, "rival").await)).await.unwrap();
    assert!(!can_connect(&fixture, "stranger").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_coordinator_is_ready_once_it_knows_the_ordered_clients() {
    let fixture = must_signing_fixture("").await;
    fixture.sites.edit_facts(|site, _, answer| {
        if let Answer::ClientChanges(page) = answer {
            page.recovered_at = Some(warifu_protocol::UnixMillis(site.into()));
        }
    });
    let second = warifu_coordinator_testkit::Daemon::start(&fixture.sites, "", |_| {}).await;
    let waits = async || Ok(second.page("/readyz").await.1.contains("still reading the clients"));
    until("nothing else is missing", waits).await.unwrap();
    fixture.sites.edit_facts(|_, _, _| {});
    second.must_become_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_too_few_sites_keep_is_an_error() {
    let fixture = must_signing_fixture("").await;
    fixture.sites.faults(2..=5, Some(Fault::Down));
    let refused = fixture.client("clinic").request_terminal(&terminal("clinic-1")).await.unwrap_err();
    assert_eq!(code(&refused), ("nodes-disagree", 503));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ordered_namesake_cannot_use_up_the_rate_of_the_files_client() {
    let fixture = must_signing_fixture("limits = { requests_per_second = 1, requests_burst = 3 }").await;
    order(&fixture, "auditor", admission(&fixture, "stranger", OrderedRole::Platform).action);
    until("it is served", async || Ok(can_connect(&fixture, "stranger").await)).await.unwrap();
    let namesake = fixture.caller("stranger");
    while namesake.get(paths::STATUS).await.status == 200 {}
    for _ in 0..3 {
        assert_eq!(fixture.caller("auditor").get(paths::STATUS).await.status, 200);
    }
}
