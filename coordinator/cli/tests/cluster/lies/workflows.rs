//! The desk's workflows that change something, each with the result that the nodes must then show.
//!
//! In a command, `{holder}`, `{number}`, `{card}`, `{session}`, `{terminal}` and `{reference}` stand for the run's own
//! values, and `+1` for the approval of the officer at that place: 0 and 1 are operators, 2 and 3 security officers,
//! and 4 is the administrator. `@1` is that officer's key for a command of the inbox.

/// What the cluster has of the run's holder beforehand. Each stage includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Given {
    Nothing,
    RsaKey,
    Certificate,
    Card,
    Session,
}

pub(super) enum Truth {
    /// This command prints that text when it asks the nodes through an honest coordinator.
    Shown(&'static str, &'static str),
    /// This command no longer prints that text.
    Gone(&'static str, &'static str),
    /// This file equals the CSR that an honest coordinator returned.
    Csr(&'static str),
}

pub(super) struct Workflow {
    pub(super) given: Given,
    /// Commands that run honestly first.
    pub(super) before: &'static [&'static str],
    pub(super) command: &'static str,
    pub(super) truth: Truth,
}

const fn workflow(given: Given, before: &'static [&'static str], command: &'static str, truth: Truth) -> Workflow {
    Workflow { given, before, command, truth }
}

const fn holder_has(text: &'static str) -> Truth {
    Truth::Shown("credential find {holder} --json", text)
}

const CSR: &str = "credential csr {holder} --out true.csr";
pub(super) const CERTIFY: &str =
    "trial-ca certify --dir ../cluster/trial-hpki --csr true.csr --role Dentist --out issued.pem";
const COLLECT: &str =
    "credential bind {holder} --kind mnc --card own/card.json --pin-file own/pin --order-out bind.json";
const CRL: &str = "trial-ca crl --kind jpki --dir ../cluster/trial-jpki --number {number} --out cards.crl";
const OTHER_CRL: &str = "trial-ca crl --kind hpki --dir ../cluster/trial-hpki --number {number} --out signing.crl";
const RENAME: &str = "credential rename {holder} --common-name Renamed --inbox +0";
const NEW_KEY: &str = "credential enrol --csv list.csv --deal --inbox +2";
const NEW_TERMINAL: &str = "terminal enrol --list terminals.csv +0";
const NEXT_KEY: &str = "credential next-key {holder} +2 +3";
const HAS_KEY: Truth = holder_has(r#""state":"generated""#);
/// The key is in the queue, or generated already.
const KEY_ORDERED: Truth = holder_has(r#""state":"generat"#);
const CERTIFIED: Truth = holder_has(r#""state":"certified""#);
const BOUND: Truth = holder_has(r#""cards":["{card}"]"#);
const REVOKED: Truth = holder_has(r#""state":"revoked""#);
const CRL_ACTIVE: Truth = Truth::Shown("crl list --json", r#""number":"{number}""#);

#[rustfmt::skip]
pub(super) const WORKFLOWS: &[Workflow] = {
    use Given::{Card, Certificate, Nothing, RsaKey, Session};
    use Truth::{Csr, Gone, Shown};
    &[
        workflow(Nothing, &[], "credential import --rsa-key keys +2 +3", CERTIFIED),
        workflow(Nothing, &[], "credential enrol --csv list.csv --skip-existing --deal --suite rsa-2048 +2 +3", HAS_KEY),
        workflow(Nothing, &[NEW_KEY, "officer inbox approve {reference} --yes @3"], "officer inbox deal --yes @2", HAS_KEY),
        workflow(Nothing, &[], "credential import --seed seed --holder {holder} --common-name A --serial-number {number} +2 +3", HAS_KEY),
        workflow(Nothing, &[], "credential enrol --csv list.csv --suite ed25519 +0", HAS_KEY),
        workflow(RsaKey, &[CSR], "credential csr {holder} --out one.csr", Csr("one.csr")),
        workflow(RsaKey, &[CSR], "credential csr --list list.csv --out .", Csr("{holder}.csr")),
        workflow(RsaKey, &[CSR, CERTIFY], "credential install {holder} --certificate issued.pem +0", CERTIFIED),
        workflow(RsaKey, &[CSR, CERTIFY], "credential install --from issued.pem +0", CERTIFIED),
        workflow(RsaKey, &[], "credential names --list names.csv +0", holder_has("見本")),
        workflow(RsaKey, &[], "credential refresh {holder} +2 +3", Shown("credential show {holder} --json", "refreshed")),
        workflow(Certificate, &[], "credential bind {holder} --kind mnc --card own/card.json --pin-file own/pin +0 +1", BOUND),
        workflow(Certificate, &[COLLECT, "credential bind-collected bind.json +0"], "credential bind-collected bind.json +1", BOUND),
        workflow(RsaKey, &[], RENAME, Shown("officer inbox", "{credential}")),
        workflow(RsaKey, &[RENAME], "officer inbox approve {reference} --yes @1", holder_has("Renamed")),
        workflow(RsaKey, &[RENAME], "officer inbox decline {reference} --reason No @1", Gone("officer inbox", "{reference}")),
        workflow(Card, &[], "credential suspend-card {holder} --bound {card} --no-wait +0", holder_has(r#""suspended_cards":["{card}"]"#)),
        workflow(Session, &[], "session close {session} --no-wait +0", Gone("session list --json", "{session}")),
        workflow(Card, &["credential suspend {holder} --no-wait +0"], "credential resume {holder} +0 +1", holder_has(r#""state":"active""#)),
        workflow(Certificate, &[], "credential revoke {holder} --no-wait +0 +1", REVOKED),
        workflow(Certificate, &[], "credential revoke --list list.csv --reason Left --no-wait +0 +1", REVOKED),
        workflow(Certificate, &["credential revoke {holder} --no-wait --receipts r.json +0 +1"], "receipts update r.json", Shown("receipts verify r.json", "CANNOTSIGN")),
        workflow(Certificate, &["credential destroy {holder} --inbox +2"], "officer inbox approve {reference} --yes --no-wait @3", holder_has(r#""state":"destroyed""#)),
        workflow(Nothing, &[], NEW_TERMINAL, Shown("terminal list --json", "{terminal}")),
        workflow(Nothing, &[NEW_TERMINAL], "terminal retire {terminal} +0", Shown("terminal list --csv", "{holder},retired")),
        workflow(Nothing, &["facility enrol {number} --name {holder} +0"], "facility end {number} +0", Shown("facility list --csv", "{holder},ended")),
        workflow(Nothing, &[], "roster put-officer officer.toml --inbox +2", Shown("officer inbox show {reference}", "{holder}")),
        workflow(Nothing, &[CRL], "crl fetch cards.crl --dir crls +4", CRL_ACTIVE),
        workflow(Nothing, &[CRL, OTHER_CRL], "crl update cards.crl signing.crl +0", CRL_ACTIVE),
        workflow(Nothing, &[], "credential enrol --csv list.csv +2 +3", KEY_ORDERED),
        workflow(Certificate, &[], NEXT_KEY, Gone("credential find {holder} --next-key absent", "{holder}")),
        workflow(Certificate, &[NEXT_KEY], "credential cancel-next-key {holder} +2 +3", Shown("credential find {holder} --next-key absent", "{holder}")),
    ]
};
