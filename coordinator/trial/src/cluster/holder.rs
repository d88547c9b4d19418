//! Holders of a local cluster at their terminals.

use std::path::{Path, PathBuf};
use std::time::Duration;

use warifu_api::ApiClient;
use warifu_client::card::{CardAlgorithm, Pin, SoftwareCard};
use warifu_client::clock::now;
use warifu_client::files::{self, MODE_SECRET};
use warifu_client::handover::{HandoverCode, HandoverDraft, HandoverPlace};
use warifu_client::keys::{KeyKind, LocalKey, TerminalKey};
use warifu_client::terminal::{
    FollowedRoster, LoginTerms, Prepared, SessionFile, SessionSecret, SignedDocument, close, prepare, trust_anchors,
};
use warifu_pki::TrustAnchor;
use warifu_protocol::{ClusterRecord, CredentialId, DocumentKind, Genesis, Name, SessionId, SessionOpening};

use super::error::LocalClusterError;
use super::local::LocalCluster;
use crate::card::new_trial_my_number_card;

/// A holder with a trial card and PIN, at a terminal of a facility.
#[derive(Debug)]
pub struct Holder {
    pub credential: CredentialId,
    /// The holder's facility.
    pub facility: Name,
    /// Name of the API client at that facility.
    pub client: &'static str,
    /// The terminal's key.
    pub terminal: TerminalKey,
    /// File of the terminal's key.
    pub terminal_file: PathBuf,
    /// File of the trial card.
    pub card_file: PathBuf,
    /// File of its PIN.
    pub pin_file: PathBuf,
}

/// A session with the client to use it by.
#[derive(Debug)]
pub struct OpenSession {
    /// The session's file, locked.
    pub file: SessionFile,
    /// The path of the session's file.
    pub path: PathBuf,
    /// The client of its facility.
    pub client: ApiClient,
    /// The CAs that the certificates in responses must chain to.
    pub anchors: Vec<TrustAnchor>,
}

impl Holder {
    /// Creates a trial My Number Card and its PIN in `directory`, and saves the terminal's key there. Nothing is
    /// enrolled or bound.
    pub fn equip(
        cluster: &LocalCluster,
        directory: &Path,
        credential: CredentialId,
        facility: &str,
        client: &'static str,
        algorithm: CardAlgorithm,
        terminal: TerminalKey,
    ) -> Result<Self, LocalClusterError> {
        files::make_directory(directory)?;
        let facility = facility.parse().expect("the facilities' names are names");
        let holder = Self::at(directory, credential, facility, client, terminal);
        holder.terminal.save(&holder.terminal_file)?;
        // Four digits as a My Number Card has them.
        let pin = format!("{:04}", rand::random::<u16>() % 10_000);
        files::write_new(&holder.pin_file, pin.as_bytes(), MODE_SECRET)?;
        new_trial_my_number_card(&holder.card_file, algorithm, &cluster.jpki, &holder.pin()?)?;
        Ok(holder)
    }

    /// Opens what [`Self::equip`] has written.
    pub fn open(
        directory: &Path,
        credential: CredentialId,
        facility: Name,
        client: &'static str,
    ) -> Result<Self, LocalClusterError> {
        Ok(Self::at(directory, credential, facility, client, TerminalKey::load(&directory.join(TERMINAL_FILE))?))
    }

    /// Names the files of a holder that [`Self::equip`] has equipped, or is about to.
    fn at(
        directory: &Path,
        credential: CredentialId,
        facility: Name,
        client: &'static str,
        terminal: TerminalKey,
    ) -> Self {
        let (terminal_file, card_file, pin_file) =
            (directory.join(TERMINAL_FILE), directory.join("card.json"), directory.join("pin"));
        Self { credential, facility, client, terminal, terminal_file, card_file, pin_file }
    }

    /// The card's PIN, as the holder would type it.
    pub fn pin(&self) -> Result<Pin, LocalClusterError> {
        Ok(Pin::from_file(&self.pin_file).map_err(warifu_client::card::CardError::from)?)
    }

    /// The card, in the reader.
    pub fn card(&self) -> Result<SoftwareCard, LocalClusterError> {
        Ok(SoftwareCard::open(&self.card_file)?)
    }

    /// Opens a session with the card's PIN and keeps it in the file `path`.
    pub async fn log_in(
        &self,
        cluster: &LocalCluster,
        path: &Path,
        kind: KeyKind,
        max_signatures: u32,
    ) -> Result<OpenSession, LocalClusterError> {
        let client = cluster.client(self.client, CALL_DEADLINE)?;
        let opening = self.prepare_login(cluster.genesis(), path, kind, max_signatures)?;
        client.open_session(&opening).await?;
        OpenSession::open(path, client)
    }

    /// Has the card sign the opening of a session, and writes the session's file to `path`. Nothing is sent.
    pub fn prepare_login(
        &self,
        genesis: &Genesis,
        path: &Path,
        kind: KeyKind,
        max_signatures: u32,
    ) -> Result<SessionOpening, LocalClusterError> {
        let terms = LoginTerms {
            cluster: genesis.cluster(),
            credential: self.credential,
            facility: self.facility.clone(),
            not_before: now(),
            life_millis: genesis.body().policy.session_millis_max,
            max_signatures,
        };
        let key = LocalKey::generate(kind)?;
        let opening = prepare(&terms, &self.terminal, &key, &mut self.card()?, &self.pin()?, Vec::new())?;
        let secret = SessionSecret::new(opening.statement.clone(), key, &ClusterRecord::founded(genesis));
        SessionFile::create(path, &secret)?;
        Ok(opening)
    }

    /// Makes a handover with the card's PIN, and returns its code.
    pub async fn make_handover(&self, cluster: &LocalCluster) -> Result<HandoverCode, LocalClusterError> {
        let client = cluster.client(self.client, CALL_DEADLINE)?;
        let roster = FollowedRoster::open(cluster.genesis().clone(), None, None).expect("it reads no file");
        // Under an outdated roster, the confirmation fails and says why.
        let _ = roster.catch_up(&client).await;
        let place = HandoverPlace {
            credential: self.credential,
            facility: self.facility.clone(),
            terminal: self.terminal.terminal,
        };
        let draft = HandoverDraft::make(cluster.genesis().cluster(), place, now());
        let request = draft.sign(&mut self.card()?, &self.pin()?)?;
        let answers = request.send(&self.terminal, &client, &roster.chain()).await?;
        Ok(draft.confirm(&roster.chain(), &answers)?.expect("a new handover has a code").0)
    }
}

impl OpenSession {
    /// Opens the file of a session that the cluster has accepted.
    pub fn open(path: &Path, client: ApiClient) -> Result<Self, LocalClusterError> {
        let file = SessionFile::open(path)?;
        Ok(Self { anchors: trust_anchors(&file.secret.anchors)?, file, path: path.to_owned(), client })
    }

    /// The session's identifier.
    #[must_use]
    pub fn session(&self) -> SessionId {
        self.file.secret.session()
    }

    /// Has a document signed under the next number, and checks the answer.
    pub async fn sign(&mut self, xml: String, kind: DocumentKind) -> Result<SignedDocument, LocalClusterError> {
        let seq = self.file.take_seqs(1, now())?;
        let prepared = Prepared::new(xml, kind, self.session(), seq, &self.file.secret.key, now())?;
        Ok(prepared.sign(&self.client, &self.anchors).await?)
    }

    /// Closes the session.
    pub async fn log_out(self) -> Result<(), LocalClusterError> {
        let closing = close(self.session(), &self.file.secret.key)?;
        let answer = self.client.close_session(&closing).await?;
        Ok(self.file.end(&answer)?)
    }
}

const TERMINAL_FILE: &str = "terminal.key";
/// Longer than a coordinator tries.
const CALL_DEADLINE: Duration = Duration::from_secs(15);
