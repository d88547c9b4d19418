//! A clinic on a cluster of whole nodes: a physician and a pharmacist with certificates and cards, who log in and sign.

use anyhow::Context as _;
use ed25519_dalek::SigningKey;
use warifu_node::base::clock;
use warifu_node::disk::config::NodeConfig;
use warifu_prescription::{SignatureFields, render_with};
use warifu_protocol::canonical::sha256;
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::limits::CRL_CHUNK_BYTES;
use warifu_protocol::wire::{CredentialState, CredentialView, SignItem, SignWork};
use warifu_protocol::{
    Blob, CertificateHash, Challenge, Command, CredentialId, DocumentDigest, DocumentKind, Enrolment, NodeId,
    OrderCommand, Policy, Request, SessionClosing, SessionOpening, SignedRequest, Statement, SubjectFields, TerminalId,
    UnixMillis, closing_message,
};
use warifu_testkit::{Card, HOUR, TestSigner, statement};
use warifu_threshold::{GroupKey, PublicKeyBytes};

use crate::cluster::keys::{give_key, item, signature};
use crate::cluster::support::{TestCluster, name, node_id};

/// Sessions with odd nonces are at the second, so that two of one holder can be open: a login takes the place of the
/// one before at its terminal.
const TERMINALS: [TerminalId; 2] = [TerminalId::new([0xd1; 16]), TerminalId::new([0xd2; 16])];
/// How old the lists of the cards and certificates are when a clinic opens.
pub(crate) const LISTS_AGE_MILLIS: u64 = HOUR;
/// Far longer than a test, so that requests may be held while a loaded machine restarts nodes.
const CLOCK_SKEW_MILLIS: u64 = 300_000;

/// A cluster with holders who can log in.
pub(crate) struct Clinic {
    pub(crate) cluster: TestCluster,
    pub(crate) physician: Holder,
    pub(crate) pharmacist: Holder,
    pub(crate) terminal: TestSigner,
}

/// A holder with a card.
pub(crate) struct Holder {
    pub(crate) view: CredentialView,
    pub(crate) certificate: CertificateHash,
    der: Blob,
    pub(crate) card: Card,
}

/// A session and the key that signs its requests.
pub(crate) struct Session {
    pub(crate) statement: Statement,
    key: TestSigner,
}

impl Session {
    /// A request for a document with this digest.
    pub(crate) fn request(&self, seq: u32, kind: DocumentKind, digest: u8) -> anyhow::Result<Request> {
        Ok(Request {
            session: self.statement.session(),
            seq,
            kind,
            document_id: format!("document-{digest}").parse()?,
            digest: DocumentDigest::new([digest; 32]),
            signing_time: UnixMillis(clock::now().as_secs() * 1000),
        })
    }

    pub(crate) fn sign(&self, request: Request) -> SignedRequest {
        SignedRequest { signature: self.key.sign(&request.message()), request }
    }

    pub(crate) fn prescription(&self, seq: u32, digest: u8) -> anyhow::Result<SignedRequest> {
        Ok(self.sign(self.request(seq, DocumentKind::Prescription, digest)?))
    }

    pub(crate) fn closing(&self) -> SessionClosing {
        let session = self.statement.session();
        SessionClosing { session, signature: self.key.sign(&closing_message(session)) }
    }
}

impl Clinic {
    /// Three nodes of which two sign.
    pub(crate) async fn open() -> anyhow::Result<Self> {
        Self::open_with(KeyAlgorithm::Rsa, |_| ()).await
    }

    /// The same with keys of this algorithm, and a change to each node's configuration.
    pub(crate) async fn open_with(algorithm: KeyAlgorithm, change: impl Fn(&mut NodeConfig)) -> anyhow::Result<Self> {
        let policy = Policy { clock_skew_millis_max: CLOCK_SKEW_MILLIS, ..Policy::default() };
        let mut cluster = TestCluster::found(3, 2, policy)?;
        cluster.algorithm = algorithm;
        cluster.configure(change);
        cluster.start_all().await?;
        let terminal = TestSigner::Ed25519(SigningKey::generate(&mut rand_core::OsRng));
        let mut orders = load_lists(&cluster, 0).await?;
        let facility = name("clinic-1");
        orders.must(0, OrderCommand::EnrolFacility { facility: facility.clone() }).await?;
        let key = terminal.public();
        for terminal in TERMINALS {
            orders.must(0, OrderCommand::EnrolTerminal { terminal, facility: facility.clone(), key }).await?;
        }
        let enrolled = [(0x0a, "doctor-1", "Hanako Iryo"), (0x0b, "pharmacist-1", "Taro Yakuzai")];
        for (id, holder, common_name) in enrolled {
            let subject = SubjectFields::new("JP", None, common_name, holder)?;
            let enrolment = Enrolment { credential: CredentialId::new([id; 16]), holder: name(holder), subject };
            orders.last += 1;
            give_key(&cluster, orders.last, enrolment).await?;
        }
        let physician = orders.equip(CredentialId::new([0x0a; 16]), 1, "Medical Doctor").await?;
        let pharmacist = orders.equip(CredentialId::new([0x0b; 16]), 2, "Pharmacist").await?;
        Ok(Self { cluster, physician, pharmacist, terminal })
    }

    /// The holder logs in; every node knows of it. Sessions of one holder have different nonces.
    pub(crate) async fn log_in(&self, holder: &Holder, nonce: u8) -> anyhow::Result<Session> {
        let session = self.session(holder, nonce);
        self.must_apply(Command::SessionOpened(self.opening(holder, &session))).await?;
        Ok(session)
    }

    /// A session that is not opened yet.
    pub(crate) fn session(&self, holder: &Holder, nonce: u8) -> Session {
        let key = TestSigner::Ed25519(SigningKey::generate(&mut rand_core::OsRng));
        let statement = Statement {
            terminal: TERMINALS[usize::from(nonce % 2)],
            nonce: Challenge::new([nonce; 32]),
            ..statement(self.cluster.genesis.cluster(), holder.view.credential, key.public(), clock::now())
        };
        Session { statement, key }
    }

    /// What opens a session: the word of the card, of the terminal and of the session key.
    pub(crate) fn opening(&self, holder: &Holder, session: &Session) -> SessionOpening {
        holder.card.opening(session.statement.clone(), &self.terminal, &session.key)
    }

    /// Brings a command into the log and waits for all nodes.
    pub(crate) async fn must_apply(&self, command: Command) -> anyhow::Result<()> {
        let index = self.cluster.apply(node_id(1), command).await?;
        self.cluster.until_applied(&self.cluster.nodes(), index).await
    }

    /// What a coordinator sends to have a document signed with a holder's key.
    pub(crate) async fn item(
        &self,
        holder: &Holder,
        nodes: &[NodeId],
        request: &SignedRequest,
    ) -> anyhow::Result<SignItem> {
        let work = SignWork::Document { request: request.clone(), certificate: holder.certificate };
        item(&self.cluster, work, holder.view.epoch, nodes).await
    }

    /// Has these nodes sign for the physician, and verifies what they made together.
    pub(crate) async fn must_sign(&self, nodes: &[NodeId], request: &SignedRequest) -> anyhow::Result<()> {
        let package = self.physician.view.public_key_package.as_ref().context("a key")?;
        let fields = SignatureFields {
            kind: request.request.kind,
            request: request.request.hash(),
            document: request.request.digest,
            signing_time: request.request.signing_time,
            certificate: self.physician.der.as_slice(),
        };
        let item = self.item(&self.physician, nodes, request).await?;
        let suite = GroupKey::decode(package.as_slice())?.suite();
        signature(&self.cluster, package, &item, &render_with(&fields, suite)?.signed_info).await.map(drop)
    }
}

/// Brings in the first list of each CA, by the orders that come after the last one.
pub(crate) async fn load_lists(cluster: &TestCluster, last: u8) -> anyhow::Result<Orders<'_>> {
    let mut orders = Orders { cluster, last };
    for authority in [&cluster.holders_authority, &cluster.cards_authority] {
        orders.load_list(&authority.crl(1, clock::now().minus(LISTS_AGE_MILLIS), &[])).await?;
    }
    Ok(orders)
}

/// Orders that are given one after the other.
pub(crate) struct Orders<'a> {
    cluster: &'a TestCluster,
    last: u8,
}

impl Orders<'_> {
    async fn must(&mut self, version: u64, command: OrderCommand) -> anyhow::Result<()> {
        self.last += 1;
        let approvals = command.class().default_approvals().count;
        let order = self.cluster.order_at(self.last, version, command, usize::from(approvals));
        self.must_apply(Command::Order(order)).await
    }

    async fn must_apply(&self, command: Command) -> anyhow::Result<()> {
        let kind = command.kind();
        self.cluster.apply(node_id(1), command).await.map(drop).context(kind)
    }

    async fn load_list(&mut self, der: &[u8]) -> anyhow::Result<()> {
        self.must(0, OrderCommand::update_crl(der, 1, None)).await?;
        let order = warifu_protocol::OrderId::new([self.last; 16]);
        for (piece, index) in der.chunks(CRL_CHUNK_BYTES).zip(0..) {
            self.must_apply(Command::CrlChunk { order, index, bytes: piece.into() }).await?;
        }
        Ok(())
    }

    /// Certifies a holder once the key is generated, and binds a card.
    async fn equip(&mut self, credential: CredentialId, serial: u64, role: &str) -> anyhow::Result<Holder> {
        let generated = self.until(credential, CredentialState::Generated).await?;
        let package = generated.public_key_package.as_ref().context("a key")?;
        let group_key = match GroupKey::decode(package.as_slice())?.public_key() {
            PublicKeyBytes::Ed25519(key) => key.to_vec(),
            // PKCS#1 around a modulus of 2,048 bits and the exponent 65,537.
            PublicKeyBytes::Rsa(modulus) => {
                [&b"\x30\x82\x01\x0a\x02\x82\x01\x01\0"[..], &modulus, b"\x02\x03\x01\0\x01"].concat()
            }
        };
        let der = self.cluster.holders_authority.certify(serial, &group_key, &generated.subject, role, |_| {});
        let install =
            OrderCommand::InstallCertificate { credential, certificate: der.clone(), intermediates: Vec::new() };
        self.must(generated.version.0, install).await?;

        let card = Card::p384(&self.cluster.cards_authority, 1000 + serial, |_| {});
        let certified = self.until(credential, CredentialState::Certified).await?;
        let certificate = CertificateHash::new(sha256(der.as_slice()));
        self.must(certified.version.0, card.binding(self.cluster.genesis.cluster(), credential, None)).await?;
        let view = self.until(credential, CredentialState::Active).await?;
        Ok(Holder { view, certificate, der, card })
    }

    async fn until(&self, credential: CredentialId, state: CredentialState) -> anyhow::Result<CredentialView> {
        self.cluster.until_credential(node_id(1), credential, &format!("{state:?}"), |view| view.state == state).await
    }
}
