//! Makes the log of a cluster that enrols, certifies and binds credentials, signed by everybody who must sign.

use anyhow::Context as _;
use frost_ed25519::keys::dkg;
use rand_chacha::ChaCha20Rng;
use rand_core::{OsRng, SeedableRng as _};
use warifu_client::clock::now;
use warifu_pki::{CertificateKey, CertificateSerial, assemble_csr, render_csr};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
use warifu_protocol::{
    Blob, CeremonyConfirm, CeremonyId, Command, CredentialId, Enrolment, LogEntry, ObjectVersion, OrderBody,
    OrderCommand, OrderId, Round1, Round2Hashes, Sha256, SubjectFields, UnixMillis, log_entry_version,
};
use warifu_testkit::{Card, hashes_for, node};
use warifu_threshold::ed25519::identifier;
use warifu_trial::pki::Validity;

use super::dealt::DealtKeys;
use super::founding::Founding;
use crate::fixture::{NODES, THRESHOLD};

/// Credentials in one ceremony.
pub(super) const CEREMONY: u64 = CEREMONY_CREDENTIALS_MAX as u64;
const HOUR_MILLIS: u64 = 60 * 60 * 1000;
const DAY_MILLIS: u64 = 24 * HOUR_MILLIS;
/// Life of a holder's certificate and of a card's, as the real ones have.
const CERTIFICATE_MILLIS: u64 = 5 * 365 * DAY_MILLIS;
/// Versions of a credential: 1 when enrolled, one more for each change.
const GENERATED: ObjectVersion = ObjectVersion(2);
const CERTIFIED: ObjectVersion = ObjectVersion(3);
/// Serials of cards have eight bytes.
const CARD_SERIAL_FIRST: u64 = 1 << 56;
/// Keeps ids of ceremonies apart from other orders' random ones by more than chance.
const CEREMONY_MARK: u128 = 0xce << 120;

#[derive(Debug)]
pub(super) enum Feed {
    /// Apply these encoded entries in one transaction.
    Entries(Vec<Blob>),
    /// Seal and store the shares of the credentials with these numbers, `start..end`.
    Shares { start: u64, end: u64 },
}

pub(super) struct Generator<'a> {
    founding: &'a Founding,
    keys: &'a DealtKeys,
    now: UnixMillis,
    bound_every: u64,
    /// Round-1 packages that each node sends in every ceremony: real ones, of keys that are not the dealt ones, since
    /// nobody finishes them here.
    round1: Vec<Vec<Blob>>,
    rng: ChaCha20Rng,
}

impl<'a> Generator<'a> {
    pub(super) fn new(founding: &'a Founding, keys: &'a DealtKeys, bound_every: u64) -> anyhow::Result<Self> {
        let mut rng = ChaCha20Rng::from_rng(OsRng).context("randomness")?;
        let mut round1 = Vec::new();
        for identity in &founding.identities {
            let participant = identifier(identity.node());
            let package = |rng: &mut ChaCha20Rng| -> anyhow::Result<Blob> {
                Ok(Blob(dkg::part1(participant, NODES.into(), THRESHOLD.into(), rng)?.1.serialize()?))
            };
            round1.push((0..CEREMONY_CREDENTIALS_MAX).map(|_| package(&mut rng)).collect::<anyhow::Result<_>>()?);
        }
        Ok(Self { founding, keys, now: now(), bound_every, round1, rng })
    }

    /// One ceremony for the credentials with the numbers `start..end`, their certificates, and the cards of some of
    /// them: what is fed, in order.
    pub(super) fn ceremony(&mut self, start: u64, end: u64) -> anyhow::Result<Vec<Feed>> {
        self.now = now();
        let mut fed = vec![self.enrolment(start, end)?];
        // A node has its share on disk before it confirms.
        fed.push(Feed::Shares { start, end });
        let ceremony = Self::ceremony_of(start);
        fed.push(self.confirmations(ceremony, start, end)?);
        let installations = (start..end).map(|number| self.installation(number)).collect::<anyhow::Result<_>>()?;
        fed.push(self.entries(installations)?);
        let bound: Vec<u64> = (start..end).filter(|number| is_bound(*number, self.bound_every)).collect();
        if !bound.is_empty() {
            let bindings = bound.into_iter().map(|number| self.binding(number)).collect::<anyhow::Result<_>>()?;
            fed.push(self.entries(bindings)?);
        }
        Ok(fed)
    }

    fn enrolment(&mut self, start: u64, end: u64) -> anyhow::Result<Feed> {
        let enrolments = (start..end)
            .map(|number| {
                let holder = format!("holder-{number:08}").parse()?;
                Ok(Enrolment { credential: credential_id(number), holder, subject: subject(number)? })
            })
            .collect::<anyhow::Result<_>>()?;
        let mut body = self.body(ObjectVersion(0), OrderCommand::Enrol { enrolments });
        body.id = OrderId::new(*Self::ceremony_of(start).as_bytes());
        let mut commands = vec![Command::Order(self.founding.approve(body)?)];
        let ceremony = Self::ceremony_of(start);
        let count = usize::try_from(end - start)?;
        for (identity, packages) in self.founding.identities.iter().zip(&self.round1) {
            let packages = packages.iter().take(count).cloned().collect();
            commands.push(Command::CeremonyRound1(identity.sign(Round1 { ceremony, attempt: 1, packages })));
        }
        for identity in &self.founding.identities {
            let hashes = hashes_for(&Vec::from_iter((1..=NODES).map(node)), identity.node());
            commands.push(Command::CeremonyRound2Hash(identity.sign(Round2Hashes { ceremony, attempt: 1, hashes })));
        }
        self.entries(commands)
    }

    fn confirmations(&self, ceremony: CeremonyId, start: u64, end: u64) -> anyhow::Result<Feed> {
        let public_key_packages: Vec<Blob> =
            (start..end).map(|number| self.keys.of(number).public_key_package.clone()).collect();
        let confirm =
            CeremonyConfirm { ceremony, attempt: 1, transcript: Sha256::new([0x7a; 32]), public_key_packages };
        let confirmed =
            self.founding.identities.iter().map(|identity| Command::CeremonyConfirm(identity.sign(confirm.clone())));
        self.entries(confirmed.collect())
    }

    fn installation(&mut self, number: u64) -> anyhow::Result<Command> {
        let subject = subject(number)?;
        let key = self.keys.of(number);
        let info = render_csr(&subject, &CertificateKey::Ed25519(key.group_key)).info;
        let csr = assemble_csr(&info, &key.sign(&mut self.rng, &info)?)?;
        let certificate =
            Blob(self.founding.hpki.issue_signing_certificate(&csr, &["Medical Doctor"], self.validity())?);
        let command = OrderCommand::InstallCertificate {
            credential: credential_id(number),
            certificate,
            intermediates: Vec::new(),
        };
        Ok(Command::Order(self.founding.approve(self.body(GENERATED, command))?))
    }

    fn binding(&mut self, number: u64) -> anyhow::Result<Command> {
        let serial = CertificateSerial::new(&(CARD_SERIAL_FIRST + number).to_be_bytes())?;
        let card = Card::rsa_from(CARD_SERIAL_FIRST + number, |spki| {
            self.founding.jpki.issue_card_certificate(spki, &serial, self.validity())
        })?;
        let command = card.binding(self.founding.genesis.cluster(), credential_id(number), None);
        Ok(Command::Order(self.founding.approve(self.body(CERTIFIED, command))?))
    }

    fn body(&self, object_version: ObjectVersion, order: OrderCommand) -> OrderBody {
        let id = OrderId::new(rand::random());
        OrderBody {
            cluster: self.founding.genesis.cluster(),
            id,
            not_after: self.now.plus(HOUR_MILLIS),
            object_version,
            command: order,
        }
    }

    /// A ceremony has the id of the order that started it.
    fn ceremony_of(start: u64) -> CeremonyId {
        CeremonyId::new((u128::from(start) | CEREMONY_MARK).to_be_bytes())
    }

    fn entries(&self, commands: Vec<Command>) -> anyhow::Result<Feed> {
        let encoded = commands
            .into_iter()
            .map(|command| Ok(Blob(LogEntry::for_log(self.now, command, log_entry_version()).encode()?)));
        Ok(Feed::Entries(encoded.collect::<anyhow::Result<_>>()?))
    }

    const fn validity(&self) -> Validity {
        Validity { not_before: self.now.minus(DAY_MILLIS), not_after: self.now.plus(CERTIFICATE_MILLIS) }
    }
}

/// Whether the credential with this number has a card: the same places in every ceremony, so that copies fit.
pub(super) const fn is_bound(number: u64, every: u64) -> bool {
    every != 0 && (number % CEREMONY).is_multiple_of(every)
}

/// The id of the credential with this number, as scattered as ids that are drawn at random.
pub(super) fn credential_id(number: u64) -> CredentialId {
    let [id @ .., _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _] = sha256(&number.to_be_bytes());
    CredentialId::new(id)
}

fn subject(number: u64) -> anyhow::Result<SubjectFields> {
    Ok(SubjectFields::new(
        "JP",
        Some("Trial Clinic".to_owned()),
        format!("Trial Holder {number:08}"),
        format!("TRIAL-{number:08}"),
    )?)
}
