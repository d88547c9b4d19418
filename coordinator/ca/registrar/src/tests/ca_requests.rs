//! What may reach the CA without an application.

use serde_json::{Value, json};
use warifu_application::{CrlReason, Issued, Revocation, RevocationFault, SignedRevocation, Stage, Task};
use warifu_client::cluster::Trust;
use warifu_facts::applications::new_handle;
use warifu_facts::key_id;
use warifu_pki::Certificate;
use warifu_protocol::credential_history::CredentialHistory;
use warifu_protocol::facts::{Answer, Answers};
use warifu_protocol::renewal::{GeneratedKey, NextKey};
use warifu_protocol::stop_reason::{CredentialStop, KeyMark, MarkSource, OrderedReason, StopReason, StopRecord};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    ApprovalRule, Blob, Challenge, CommandClass, CredentialId, OfficerRole, Order, OrderId, SubjectFields,
};
use warifu_testkit::{DAY, NOW, Officers, identity, name, order_body};

use super::fixture::{Office, history};
use crate::ca_requests::{claims, name_to_certify};

#[tokio::test(flavor = "multi_thread")]
async fn a_renamed_credential_is_certified_only_under_a_name_that_she_applied_with() {
    let office = Office::new();
    let applied = office.dossier(&office.application(100)).await;
    let own = history(NOW.plus(DAY));
    let (hers, other) = (own.keys.holder.subject.clone(), SubjectFields::new("JP", None, "Taro", "300").unwrap());
    let certify = |history: &CredentialHistory, certified: &SubjectFields, done: &[_]| {
        name_to_certify(history, &history.certificates[0], Some(certified), done)
    };
    assert_eq!(certify(&own, &hers, &[]).as_deref(), Some("高橋花子"));
    assert_eq!(certify(&own, &other, &[]), None);
    assert_eq!(certify(&own, &other, &[&applied]).as_deref(), Some("高橋花子"));

    let mut renamed = own.clone();
    renamed.keys.holder.subject = other;
    assert_eq!(certify(&renamed, &hers, &[&applied]), None);
    let mut in_kanji = own;
    in_kanji.recorded_kanji = Some("別人太郎".to_owned());
    in_kanji.keys.holder.kanji.clone_from(&in_kanji.recorded_kanji);
    assert_eq!(certify(&in_kanji, &hers, &[&applied]), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_next_key_of_an_application_is_left_to_it() {
    let office = Office::new();
    let mut dossier = office.dossier(&office.application(100)).await;
    let key = key_id(Certificate::parse(&office.signer).unwrap().key()).unwrap();
    let generated = Some(GeneratedKey { key, index: 1 });
    let next =
        NextKey { handle: CredentialId::new([9; 16]), bits: 2048, order: OrderId::new([1; 16]), since: NOW, generated };
    dossier.task = Task::Renewal { replaces: None };
    assert!(claims(&dossier, &next), "it is open");
    dossier.status.stage = Stage::Refused;
    assert!(!claims(&dossier, &next));
    assert!(claims(&dossier, &NextKey { handle: new_handle(&dossier), ..next }), "it has ordered the key");
    dossier.issued = Some(Issued { certificate: Blob(office.signer), intermediates: Vec::new() });
    assert!(claims(&dossier, &next), "it has had the key certified");
}

/// A revoked holder, as officers and sites have signed it.
struct Case {
    officers: Officers,
    trust: Trust,
    history: CredentialHistory,
    stops: StopRecord,
    stop: CredentialStop,
    approvers: usize,
    sites: u8,
}

impl Case {
    /// The policy asks for this number of operators.
    fn new(count: u8) -> Self {
        let (officers, mut history) = (Officers::default(), history(NOW.plus(DAY)));
        let rule = ApprovalRule { role: OfficerRole::Operator, count };
        let genesis = officers.found(|body| _ = body.policy.approvals.insert(CommandClass::Revoke, rule));
        history.keys.holder.state = CredentialState::Revoked;
        let (trust, stops) = (Trust::founded(genesis), StopRecord::default());
        Self { officers, trust, history, stops, stop: CredentialStop::Revoke, approvers: 2, sites: 3 }
    }

    fn order(&self, credential: CredentialId) -> Order {
        let command = self.stop.order(credential, Some(OrderedReason::Misuse));
        let body = order_body(self.trust.genesis.cluster(), 1, NOW, command);
        let approvals = self.officers.approvals(&body, OfficerRole::Operator, self.approvers);
        Order { body, approvals, consents: Vec::new() }
    }

    fn file(&self) -> Result<SignedRevocation, RevocationFault> {
        let (credential, nonce, roster) =
            (self.history.keys.holder.credential, Challenge::new([7; 32]), &self.trust.roster);
        let answers = Answers {
            query: SignedRevocation::query(credential, nonce).digest(),
            chain: roster.hash(),
            answers: vec![
                Answer::CredentialHistory(Some(self.history.clone().into())),
                Answer::Stops(self.stops.clone()),
            ],
        };
        let signed = (1..=self.sites).map(|site| identity(self.trust.genesis.cluster(), site).sign(answers.clone()));
        SignedRevocation::new(
            self.history.certificates[0].hash,
            self.order(credential),
            nonce,
            signed.collect(),
            roster,
        )
    }

    /// Checks the file as the CA does, after an edit of its JSON.
    fn check(&self, edit: impl FnOnce(&mut Value)) -> Result<Revocation, RevocationFault> {
        let mut file = json!(self.file().unwrap());
        edit(&mut file);
        serde_json::from_value::<SignedRevocation>(file).unwrap().check(&self.trust, &["CN=HPKI".to_owned()]).cloned()
    }
}

#[test]
fn the_ca_learns_serial_and_reason_from_what_officers_and_sites_signed() {
    let mut case = Case::new(2);
    let Revocation { serial, reason, officers_reason, approved_by, .. } = case.check(|_| {}).unwrap();
    assert_eq!((serial.as_str(), reason, officers_reason), ("0a", CrlReason::CessationOfOperation, StopReason::Misuse));
    assert_eq!(approved_by, [name("operator-1"), name("operator-2")]);
    let (key, source) = (case.history.keys.holder.key.unwrap(), MarkSource::Order(OrderId::new([1; 16])));
    case.stops.marks.push(KeyMark { key, at: NOW, source, withdrawal: None });
    assert_eq!(case.check(|_| {}).unwrap().reason, CrlReason::KeyCompromise);
}

#[test]
fn a_registrar_alone_revokes_nothing() {
    let case = Case::new(2);
    let fault = |pointer, value: Value| case.check(|file| *file.pointer_mut(pointer).unwrap() = value).unwrap_err();
    let own = case.order(case.history.keys.holder.credential);
    assert_eq!(fault("/revocation/serial", json!("0b")), RevocationFault::Misstated);
    assert_eq!(fault("/revocation/reason", json!("keyCompromise")), RevocationFault::Misstated);
    assert_eq!(fault("/revocation/certificate", json!("5".repeat(64))), RevocationFault::OtherCertificate);
    assert_eq!(fault("/format", json!("v2")), RevocationFault::Format);
    assert!(matches!(fault("/order", json!(case.order(CredentialId::new([8; 16])))), RevocationFault::Sites(_)));
    assert!(matches!(fault("/order/approvals/1", json!(own.approvals[0])), RevocationFault::Approvals(_)));
    assert!(matches!(fault("/order/approvals", json!([])), RevocationFault::Approvals(_)));

    let file = case.file().unwrap();
    let foreign = Trust::founded(case.officers.found(|body| body.name = name("other")));
    assert!(matches!(file.check(&foreign, &["CN=HPKI".to_owned()]), Err(RevocationFault::Approvals(_))));
    assert!(matches!(file.check(&case.trust, &["CN=Other".to_owned()]), Err(RevocationFault::OtherIssuer { .. })));
    assert!(matches!(Case { sites: 2, ..Case::new(2) }.file(), Err(RevocationFault::Sites(_))));
    assert_eq!(Case { stop: CredentialStop::Suspend, ..Case::new(2) }.file(), Err(RevocationFault::OtherOrder));
    assert_eq!(Case { approvers: 1, ..Case::new(1) }.file(), Err(RevocationFault::OneOfficer));
    assert_eq!(Case { history: history(NOW.plus(DAY)), ..Case::new(2) }.file(), Err(RevocationFault::NotEnded));
}
