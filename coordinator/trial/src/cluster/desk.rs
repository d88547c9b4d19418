//! The CA's desk of a local cluster. Every order is approved by as many officers as the genesis requires.

use std::path::Path;
use std::time::{Duration, Instant};

use warifu_api::{OrderAnswer, ProblemCode};
use warifu_client::card::{Card, Pin};
use warifu_client::clock::now;
use warifu_client::cluster::Trust;
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_client::keys::{KeyKind, TerminalKey};
use warifu_client::verify::{Report, Verifier, VerifyOptions};
use warifu_desk::credential::bind_command;
use warifu_desk::crl::crl_command;
use warifu_desk::facts::Asker;
use warifu_desk::orders::{OrderError, RsaKeys, await_generated};
use warifu_desk::rsa_keys::KeysInMemory;
use warifu_desk::{Desk, NewKeys, Progress, Request};
use warifu_pki::{Certificate, CertificateSerial, Crl};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    AuthenticatorKind, Blob, CredentialId, Enrolment, KeyMaking, Name, OrderCommand, PublicKey, SubjectFields,
    TerminalId, UnixMillis,
};
use warifu_threshold::rsa::{KeySize, SecretKey};

use super::error::LocalClusterError;
use super::local::{LocalCluster, OcspCa};
use crate::pki::{Revoked, list_times, signing_validity};

/// A holder to enrol.
#[derive(Clone, Debug)]
pub struct NewHolder {
    /// The CA's identifier.
    pub holder: Name,
    /// Subject of the certificate.
    pub subject: SubjectFields,
}

impl NewHolder {
    /// Returns an enrolment of this holder under a new credential.
    #[must_use]
    pub fn enrolment(&self) -> Enrolment {
        let credential = CredentialId::new(rand::random());
        Enrolment { credential, holder: self.holder.clone(), subject: self.subject.clone() }
    }
}

impl LocalCluster {
    /// Plans an order for the object's current version, has it approved and submits it. It retries if the object has
    /// changed meanwhile.
    ///
    /// # Errors
    /// [`LocalClusterError::Order`] with the cluster's refusal.
    pub async fn order(&self, command: OrderCommand, crl: Option<&[u8]>) -> Result<OrderAnswer, LocalClusterError> {
        let mut moved = 0;
        loop {
            let request = match crl {
                Some(der) => Request::Crls { command: command.clone(), der: der.to_vec() },
                None => Request::order(command.clone()),
            };
            match self.carry_out(request, ORDER_DEADLINE).await {
                Err(LocalClusterError::Order(OrderError::Api(error)))
                    if moved < VERSION_TRIES && error.is(ProblemCode::ObjectVersionMoved) =>
                {
                    moved += 1;
                    tokio::time::sleep(VERSION_PAUSE).await;
                }
                outcome => return outcome,
            }
        }
    }

    /// Returns the CA's desk, with the roster of the genesis.
    #[must_use]
    pub fn desk(&self, timeout: Duration) -> Desk {
        let connection = self.identity(Self::CLIENT_CA).connection(&self.url(), &self.ca_file(), timeout);
        Desk::new(Trust::founded(self.genesis().clone()), connection, Asker::default(), ORDER_LIFE_MILLIS)
    }

    /// Has the officers carry out one order at a new desk.
    pub(super) async fn carry_out(
        &self,
        request: Request,
        timeout: Duration,
    ) -> Result<OrderAnswer, LocalClusterError> {
        let mut desk = self.desk(timeout);
        // The nodes refuse a key that was ordered under an earlier roster.
        if matches!(request, Request::ImportRsa { .. } | Request::NextKeys { .. }) {
            desk = Box::pin(desk.refreshed()).await.map_err(OrderError::from)?;
        }
        Ok(self.officers.carry_out(&desk, request).await?)
    }

    /// Imports a holder's RSA key, which is in use when this returns.
    pub async fn import(&self, holder: &NewHolder, key: SecretKey) -> Result<CredentialId, LocalClusterError> {
        let enrolment = holder.enrolment();
        let (credential, mut secrets) = (enrolment.credential, KeysInMemory::default());
        let keys = vec![secrets.add(enrolment, key, KeyMaking::Imported)];
        self.carry_out(Request::ImportRsa { keys, source: RsaKeys::InMemory(secrets) }, DEALING_DEADLINE).await?;
        Ok(credential)
    }

    /// Makes an RSA-2048 key in this process, and imports it.
    pub async fn import_new_key(&self, holder: &NewHolder) -> Result<CredentialId, LocalClusterError> {
        let key = tokio::task::spawn_blocking(|| SecretKey::generate(KeySize::Rsa2048, &mut rand::rngs::OsRng));
        self.import(holder, key.await.expect("generating a key does not panic")).await
    }

    /// Has the nodes generate a holder's RSA-2048 key together, and waits until its proof of origin is verified.
    pub async fn generate(
        &self,
        holder: &NewHolder,
        progress: &dyn Progress,
    ) -> Result<CredentialId, LocalClusterError> {
        let enrolments = vec![holder.enrolment()];
        self.carry_out(Request::Enrol(enrolments.clone(), NewKeys::RsaAtSites(KeySize::Rsa2048)), ORDER_DEADLINE)
            .await?;
        await_generated(self.desk(ORDER_DEADLINE).sites().map_err(OrderError::from)?, &enrolments, progress).await?;
        Ok(enrolments[0].credential)
    }

    /// Returns the signing CA's certificate if the genesis pins its root. Its certificates and CRLs must then bring it.
    #[must_use]
    pub fn intermediate(&self) -> Option<Blob> {
        let root = self.hpki.root_der()?;
        let is_pinned = self.genesis().body().anchors.iter().any(|anchor| anchor.certificate.as_slice() == root);
        is_pinned.then(|| self.hpki.certificate_der().into())
    }

    /// Submits empty CRLs of the trial CAs that go by CRLs. `number` must increase from call to call.
    pub async fn publish_crls(&self, number: u64) -> Result<(), LocalClusterError> {
        self.publish_revocations(number, &[]).await.map(drop)
    }

    /// As [`Self::publish_crls`], with these signing certificates revoked at these times. Returns the HPKI CA's CRL.
    pub async fn publish_revocations(
        &self,
        number: u64,
        revoked: &[(CertificateSerial, UnixMillis)],
    ) -> Result<Vec<u8>, LocalClusterError> {
        let (from, until) = list_times(now());
        let from = revoked.iter().fold(from, |from, (_, since)| from.max(*since));
        let revoked = Vec::from_iter(revoked.iter().map(|(serial, since)| Revoked::ceased(*serial, *since)));
        let hpki = self.hpki.authority().dated_crl(None, number, &revoked, from, until)?;
        let mut lists = vec![(hpki.clone(), self.intermediate())];
        if self.responder_address(OcspCa::Cards).is_none() {
            lists.push((self.jpki.crl(number, &[], from, until)?, None));
        }
        if self.intermediate().is_some() {
            // The nodes take a CA's CRL only while they have a fresh one of its root.
            lists.insert(0, (self.hpki.authority().root()?.dated_crl(None, number, &[], from, until)?, None));
        }
        for (list, issuer) in lists {
            self.order(crl_command(&list, issuer)?, Some(&list)).await?;
        }
        Ok(hpki)
    }

    /// Enrols a facility and a terminal in it.
    pub async fn enrol_facility(
        &self,
        facility: &Name,
        terminal: TerminalId,
        key: PublicKey,
    ) -> Result<(), LocalClusterError> {
        self.order(OrderCommand::EnrolFacility { facility: facility.clone() }, None).await?;
        self.enrol_terminal(facility, terminal, key).await
    }

    /// Enrols a terminal at an existing facility.
    pub async fn enrol_terminal(
        &self,
        facility: &Name,
        terminal: TerminalId,
        key: PublicKey,
    ) -> Result<(), LocalClusterError> {
        self.order(OrderCommand::EnrolTerminal { terminal, facility: facility.clone(), key }, None).await?;
        Ok(())
    }

    /// Writes a new terminal key to `file`, and enrols it at an existing facility.
    pub async fn new_terminal(&self, facility: &Name, file: &Path) -> Result<(), LocalClusterError> {
        let terminal = TerminalKey::generate(KeyKind::Ed25519)?;
        terminal.save(file)?;
        self.enrol_terminal(facility, terminal.terminal, terminal.public()).await
    }

    /// Enrols holders in one ceremony and waits until every one of them has a key. Returns their credentials in the
    /// same order.
    ///
    /// # Errors
    /// [`LocalClusterError::Ceremony`] when the ceremony takes too long, and see [`LocalClusterError`].
    pub async fn enrol(&self, holders: &[NewHolder]) -> Result<Vec<CredentialId>, LocalClusterError> {
        let enrolments: Vec<Enrolment> = holders.iter().map(NewHolder::enrolment).collect();
        let credentials: Vec<CredentialId> = enrolments.iter().map(|one| one.credential).collect();
        self.order(OrderCommand::Enrol { enrolments }, None).await?;
        let client = self.client(Self::CLIENT_CA, ORDER_DEADLINE)?;
        let end = Instant::now() + CEREMONY_DEADLINE;
        for &credential in &credentials {
            while client.credential(credential).await?.state == CredentialState::Generating {
                if Instant::now() >= end {
                    return Err(LocalClusterError::Ceremony { credential, deadline: CEREMONY_DEADLINE });
                }
                tokio::time::sleep(CEREMONY_POLL).await;
            }
        }
        Ok(credentials)
    }

    /// Has the nodes sign the credential's CSR, has the trial CA certify it with these hcRoles, and installs the
    /// certificate.
    pub async fn certify(&self, credential: CredentialId, roles: &[&str]) -> Result<(), LocalClusterError> {
        self.certify_named(credential, roles, None).await
    }

    /// As [`Self::certify`], with the holder's name in Japanese if it is given.
    pub async fn certify_named(
        &self,
        credential: CredentialId,
        roles: &[&str],
        name: Option<&str>,
    ) -> Result<(), LocalClusterError> {
        let desk = self.desk(ORDER_DEADLINE);
        let csr = async { desk.sites()?.csr_of(credential).await }.await.map_err(OrderError::from)?.der;
        let certificate =
            Blob(self.hpki.issue_named_certificate(csr.as_slice(), roles, name, signing_validity(now()))?);
        let intermediates = Vec::from_iter(self.intermediate());
        self.order(OrderCommand::InstallCertificate { credential, certificate, intermediates }, None).await?;
        Ok(())
    }

    /// Binds a My Number Card: the card signs, and as many officers approve as the genesis asks for.
    pub async fn bind(
        &self,
        credential: CredentialId,
        card: &mut dyn Card,
        pin: &Pin,
    ) -> Result<(), LocalClusterError> {
        let kind = AuthenticatorKind::MyNumberCard;
        let command = bind_command(self.genesis().cluster(), credential, kind, Vec::new(), card, pin)?;
        self.order(command, None).await?;
        Ok(())
    }

    /// Writes the CA that holders' certificates chain to, and beside it a CRL that lists nobody, for `warifu verify`.
    pub fn write_trust_anchor(&self, path: &Path) -> Result<(), LocalClusterError> {
        let text = pem::encode(&pem::Pem::new("CERTIFICATE", self.hpki.certificate_der()));
        files::write_new(path, text.as_bytes(), MODE_PUBLIC)?;
        Ok(files::write_new(&path.with_extension("crl"), &self.empty_crl()?, MODE_PUBLIC)?)
    }

    /// Returns the verdict on a document under the trial CA, as long as that has revoked nobody.
    pub fn verdict(&self, xml: &[u8]) -> Result<Report, LocalClusterError> {
        let ca = Certificate::parse(self.hpki.certificate_der()).expect("the trial CA's own certificate is readable");
        let verifier =
            Verifier::new(VerifyOptions { anchors: vec![ca], allow_test_policy: true, ..Default::default() }, &[]);
        let crl = Crl::parse(&self.empty_crl()?).expect("the trial CA's own CRL is readable");
        verifier.add_crl(&crl, now()).expect("the CA is trusted, and its CRL is not from the future");
        Ok(verifier.verify(xml, now()))
    }

    fn empty_crl(&self) -> Result<Vec<u8>, LocalClusterError> {
        let (from, until) = list_times(now());
        Ok(self.hpki.crl(1, &[], from, until)?)
    }
}

/// An order of the trial desk is submitted at once.
const ORDER_LIFE_MILLIS: u64 = 10 * 60 * 1000;
/// Long enough for an election in between.
pub(super) const ORDER_DEADLINE: Duration = Duration::from_secs(15);
/// Longer than a coordinator waits for a dealt key.
const DEALING_DEADLINE: Duration = Duration::from_secs(40);
/// Longer than the genesis gives a ceremony before it is restarted, so that one restart is survived.
const CEREMONY_DEADLINE: Duration = Duration::from_secs(45);
/// Interval at which a ceremony is polled.
const CEREMONY_POLL: Duration = Duration::from_millis(100);
/// Most retries of an order whose version has moved. The version may have been read from nodes that lag a little.
const VERSION_TRIES: u32 = 10;
/// Time for such nodes to catch up.
const VERSION_PAUSE: Duration = Duration::from_millis(100);
