//! Holders under a pinned root, and under a CA that their terminal cannot learn of.

use warifu_api::paths;
use warifu_client::card::CardAlgorithm;
use warifu_client::clock::now;
use warifu_desk::credential::bind_command;
use warifu_desk::crl::crl_command;
use warifu_protocol::{AuthenticatorKind, Blob, OrderCommand, StoreId, SubjectFields, chain_hash};
use warifu_testkit::{DAY, eventually, node, node_entry_of, order_body, unapproved, until};
use warifu_trial::card::new_trial_hpki_card;
use warifu_trial::pki::{
    Authority, HPKI_PRODUCTION_POLICY, TrialHpki, TrialHpkiAuthentication, list_times, signing_validity,
};

use super::hospital::Hospital;
use super::*;
use crate::cluster::commands::until_all_applied;
use crate::cluster::lies::relay::Relay;
use crate::cluster::recovery::sites::legacy_with_journals;
use crate::cluster::running;

/// Pins a CA's certificate, and waits until the coordinator serves that roster.
async fn pin(run: &Running, kind: &str, policy: &str, certificate: &[u8]) -> anyhow::Result<()> {
    let client = run.cluster.client(LocalCluster::CLIENT_CLINIC, READY)?;
    let before = client.roster_head().await?.revision;
    run.write("pinned.der", certificate)?;
    run.change(kind, &format!("anchors update --add {kind}:{policy}:pinned.der"))?;
    until("the coordinator follows", async || Ok(client.roster_head().await?.revision > before)).await
}

/// Loads the first CRLs of a pinned root and of the CA below it.
async fn load_crls(run: &Running, ca: &Authority, certificate: &[u8]) -> anyhow::Result<()> {
    let (from, to) = list_times(now());
    for (authority, issuer) in [(&ca.root()?, None), (ca, Some(Blob::from(certificate)))] {
        let list = authority.dated_crl(None, 1, &[], from, to)?;
        run.cluster.order(crl_command(&list, issuer)?, Some(&list)).await?;
    }
    Ok(())
}

/// Creates a signing CA, and pins its root with the production policy.
pub(super) async fn under_a_new_root(run: &Running) -> anyhow::Result<TrialHpki> {
    let ca = TrialHpki::new(now())?;
    pin(run, "hpki-signing", HPKI_PRODUCTION_POLICY, ca.root_der().context("a root")?).await?;
    load_crls(run, ca.authority(), ca.certificate_der()).await?;
    Ok(ca)
}

/// Has the desk install a certificate of this CA for the key in use.
async fn recertify(run: &Running, doctor: &Holder, ca: &TrialHpki) -> anyhow::Result<()> {
    let csr = run.cluster.client(LocalCluster::CLIENT_CA, READY)?.csr(doctor.credential).await?.der;
    run.write("own.der", ca.issue_production_certificate(csr.as_slice(), &[DOCTOR], signing_validity(now()))?)?;
    run.write("ca.der", ca.certificate_der())?;
    run.ends(0, "credential install dr-1 --certificate own.der --intermediate ca.der +0")?;
    until_all_applied(&run.cluster).await
}

#[tokio::test(flavor = "multi_thread")]
async fn pinned_root_needs_no_ca_setting() -> anyhow::Result<()> {
    let run = running().await?;
    let mut doctor = run.holder("dr-1", DOCTOR).await?;
    drop(run.log_in(&doctor, "session.json", 5).await?);
    recertify(&run, &doctor, &under_a_new_root(&run).await?).await?;
    run.write("in.xml", sample::prescription("1"))?;
    let mut sign =
        run.warifu_at(doctor.client, "terminal sign --session session.json --kind prescription in.xml out.xml");
    sign.ends(0).context("the open session of a terminal without an agent")?;

    let cards = TrialHpkiAuthentication::new(now())?;
    pin(&run, "hpki-authentication", &cards.anchor().policies[0], cards.root_der().context("a root")?).await?;
    load_crls(&run, cards.authority(), cards.certificate_der()).await?;
    doctor.credential = run.certified("dr-2", DOCTOR).await?;
    doctor.card_file.set_file_name("hpki.json");
    let subject = SubjectFields::new("JP", None, "TRIAL dr-2", "dr-2")?;
    let secret = doctor.pin()?;
    new_trial_hpki_card(&doctor.card_file, CardAlgorithm::EcdsaP384Sha384, &cards, &secret, &subject, &[DOCTOR])?;
    let above = vec![Blob::from(cards.certificate_der())];
    let (cluster, kind) = (run.cluster.genesis().cluster(), AuthenticatorKind::HpkiCard);
    let binding = bind_command(cluster, doctor.credential, kind, above, &mut doctor.card()?, &secret)?;
    run.cluster.order(binding, None).await?;
    until_all_applied(&run.cluster).await?;
    let config = configure(&run, "clinic", &[(&doctor, true)])?;
    reconfigure(&config, |config| config.holders[0].credential = Some(doctor.credential))?;
    let agent = Agent::start(&config, None)?;
    let login = agent.log_in("dr-1")?;
    ensure!(login.0 == 200, "{login:?}");
    signed(&agent.sign("dr-1", "with-hpki-card")?).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn ca_beyond_unconsented_replacement_needs_roster_file() -> anyhow::Result<()> {
    let run = legacy_with_journals().await?;
    let relay = Relay::for_client(&run.cluster, LocalCluster::CLIENT_CLINIC)?;
    let ca = under_a_new_root(&run).await?;
    show_unconsented_replacement(&run, &relay).await?;
    // No node takes such a replacement any more, so only the relay shows it. The holder's key needs the conversion.
    run.complete_point(&[1, 2]).await?;
    eventually(async || run.json("roster make-strict --order-out strict.json")).await?;
    run.submit_with_consents("strict.json", 3)?;
    until_all_applied(&run.cluster).await?;
    let doctor = run.holder("dr-1", DOCTOR).await?;
    let config = configure(&run, "clinic", &[(&doctor, true)])?;
    replace_in(&config, &run.cluster.url(), &relay.url())?;
    let agent = Agent::start(&config, None)?;
    ensure_eq!(agent.log_in("dr-1")?.0, 200);
    signed(&agent.sign("dr-1", "under-the-old-ca")?)?;

    recertify(&run, &doctor, &ca).await?;
    let answer = agent.sign("dr-1", "under-the-new-ca")?;
    must_fail_with(&answer, "refused", "paper")?;
    ensure_contains!(answer.1.to_string(), "for a roster file");
    eventually(async || must_fail_with(&agent.log_in("dr-1")?, "refused", "paper")).await?;
    let page = agent.page("/login?holder=dr-1&lang=ja")?;
    ensure!(page.contains("発行した認証局") && !page.contains("name=\"pin\""), "{page}");

    let hospital = Hospital::configure(&run, "hospital", &relay.url())?;
    let _machine = hospital.start_machine()?;
    let gateway = hospital.start_gateway()?;
    gateway.shows("/readyz", 503, "new signing CA")?;
    ensure!(hospital.log_in("dr-1", &doctor).is_err(), "her first login at this gateway");
    hospital.reload(&gateway, |settings| settings["roster"] = json!(run.path("roster.json")))?;
    gateway.shows("/readyz", 200, "too few sites consented")?;
    hospital.log_in("dr-1", &doctor)?;
    signed(&hospital.sign("ehr", "dr-1", "with-the-file")?).map(drop)
}

/// Makes the relay's roster end with a replacement that only officers approved, as a legacy cluster allows.
async fn show_unconsented_replacement(run: &Running, relay: &Relay) -> anyhow::Result<()> {
    let roster = Box::pin(run.cluster.desk(READY).sites()?.applied_roster()).await?;
    let cluster = roster.cluster();
    let command = OrderCommand::ReplaceStore { node: node_entry_of(node(3), 0x55), store: StoreId::new([5; 16]) };
    let mut order = unapproved(order_body(cluster.cluster, 1, now().plus(DAY), command));
    order.body.object_version = cluster.version_for(&order.body.command).context("a chained order")?;
    for officer in run.cluster.officers.approvers(cluster, order.body.command.class()) {
        order.approvals.push(officer.approve(&order.body)?);
    }
    let orders = [roster.orders(), &[order]].concat();
    let head = json!({ "revision": orders.len(), "chain": chain_hash(cluster.cluster, &orders) });
    relay.edit(move |request, answer| match request.path.split_once("?after=") {
        Some((paths::ROSTER, after)) => {
            *answer = json!({ "orders": orders.get(after.parse::<usize>().unwrap_or(0)..) })
        }
        _ if request.path == paths::ROSTER_HEAD => answer.clone_from(&head),
        _ => {}
    });
    Ok(())
}
