//! CAs, cards, and a registrar's checks.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};
use warifu_application::{Applicant, Application, Dossier, Licence, Reason, SignerKind, Submission, cms};
use warifu_client::card::{Card, CardDescription, CardError, Pin};
use warifu_pki::Certificate;
use warifu_protocol::credential_history::{CertificateRow, CredentialHistory, CrlListing};
use warifu_protocol::directory::{CardStatus, HolderRow};
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::renewal::CredentialKeys;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    AnchorKind, AuthenticatorKind, Blob, ClusterRecord, CredentialId, ObjectVersion, Origin, SubjectFields, UnixMillis,
};
use warifu_testkit::{Ca, DAY, HOUR, NOW, Officers, name, trial_key_pair};
use warifu_trial::pki::{JPKI_SIGNATURE_POLICY, Resident, TrialJpkiSignature, Validity};

use crate::config::{self, Config, LicenceSettings};
use crate::error::{Failure, StartError};
use crate::examine;
use crate::issuers::Issuers;
use crate::licences::Licences;
use crate::ocsp::Occasion;
use crate::store::Store;

/// One key serves every card.
pub(super) static KEY: LazyLock<KeyPair> = LazyLock::new(|| trial_key_pair(0));
pub(super) static JPKI: LazyLock<TrialJpkiSignature> = LazyLock::new(|| TrialJpkiSignature::new(NOW).unwrap());

pub(super) const ADDRESS: &str = "東京都千代田区架空町一丁目";
pub(super) const REGISTER: &str = "\
licence,registration_number,name,birth_date,registration_date,status
dentist,100,高橋 花子,1985-04-12,2010-04-20,valid
dentist,200,旧姓 花子,1985-04-12,2010-04-20,withdrawn
dentist,300,別人 太郎,1970-01-02,2010-04-20,valid
physician,400,髙橋 花子,1985-04-12,2010-04-20,valid
pharmacist,500,高橋 花子,1985-04-12,2011-04-20,valid
";

/// A certificate of [`KEY`].
pub(super) struct Held(pub(super) Vec<u8>);

impl Card for Held {
    fn describe(&self) -> CardDescription {
        unreachable!("nobody is asked for a PIN")
    }

    fn certificate(&mut self) -> Result<Vec<u8>, CardError> {
        Ok(self.0.clone())
    }

    fn sign(&mut self, _: &Pin, message: &[u8]) -> Result<Vec<u8>, CardError> {
        Ok(KEY.sign(message).unwrap())
    }
}

pub(super) fn resident() -> Resident {
    let birth_date = "1985-04-12".parse().unwrap();
    Resident { name: "高橋 花子".to_owned(), substitutes: String::new(), birth_date, address: ADDRESS.to_owned() }
}

pub(super) fn certified(ca: &TrialJpkiSignature, resident: &Resident, not_after: UnixMillis) -> Vec<u8> {
    ca.issue(&KEY.subject_public_key_info(), resident, Validity { not_before: NOW.minus(DAY), not_after }).unwrap()
}

pub(super) fn signed_by(certificate: &[u8], file: &[u8]) -> Submission {
    Submission::attached(cms::sign(file, &mut Held(certificate.to_vec()), &Pin::on_reader()).unwrap())
}

pub(super) struct Office {
    pub(super) directory: tempfile::TempDir,
    pub(super) cluster: ClusterRecord,
    pub(super) cards: Ca,
    pub(super) hpki: Ca,
    /// The signature certificate of [`resident`].
    pub(super) signer: Vec<u8>,
    pub(super) licences: Licences,
    pub(super) issuers: Issuers,
}

impl Office {
    pub(super) fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = |file: &str| directory.path().join(file);
        let (cards, hpki) =
            (Ca::new(AnchorKind::JpkiUserAuthentication, "Cards"), Ca::new(AnchorKind::HpkiSigning, "HPKI"));
        let genesis = Officers::default().found(|body| body.anchors = vec![hpki.anchor(), cards.anchor()]);
        JPKI.save(directory.path()).unwrap();
        std::fs::write(path("hpki.der"), hpki.der.as_slice()).unwrap();
        std::fs::write(path("hpki.crl"), hpki.crl(1, NOW, &[])).unwrap();
        std::fs::write(path("register.csv"), REGISTER).unwrap();
        publish(directory.path(), &[]);
        let issuer = |kind, file, policy: &str| config::Issuer {
            kind,
            certificate: path(file),
            policies: vec![policy.to_owned()],
            crls: Some(directory.path().to_owned()),
        };
        let issuers = [
            issuer(SignerKind::Jpki, "ca.crt", JPKI_SIGNATURE_POLICY),
            issuer(SignerKind::Hpki, "hpki.der", hpki.policy()),
        ];
        let settings = LicenceSettings { register: Some(path("register.csv")), command: None };
        Self {
            cluster: ClusterRecord::founded(&genesis),
            signer: certified(&JPKI, &resident(), NOW.plus(30 * DAY)),
            licences: Licences::load(&settings, directory.path()).unwrap(),
            issuers: Issuers::load(&issuers, &[], 72).unwrap(),
            cards,
            hpki,
            directory,
        }
    }

    pub(super) fn path(&self, file: &str) -> PathBuf {
        self.directory.path().join(file)
    }

    pub(super) fn write(&self, file: &str, content: impl AsRef<[u8]>) {
        std::fs::write(self.path(file), content).unwrap();
    }

    pub(super) fn open(&self) -> Result<Store, StartError> {
        Store::open(&self.path("data"), &self.path("sealing.key"), self.cluster.cluster)
    }

    /// Examines an application, and stores it.
    pub(super) async fn insert(&self, store: &mut Store, application: &Application) -> Dossier {
        store.insert(self.dossier(application).await, &self.signed(application)).unwrap()
    }

    /// The application of [`resident`] with this registration number, and a card of that serial number.
    pub(super) fn application(&self, number: u64) -> Application {
        self.application_with(number, self.cards.issue_card(number, &*KEY, |_| {}))
    }

    pub(super) fn application_with(&self, number: u64, card: Blob) -> Application {
        let licence = match number {
            400 => Licence::Physician,
            500 => Licence::Pharmacist,
            _ => Licence::Dentist,
        };
        let (number, registered) = (number.to_string().parse().unwrap(), "2010-04-20".parse().unwrap());
        let applicant = Applicant::new("高橋花子", "Hanako Takahashi", licence, number, registered, None).unwrap();
        let kind = AuthenticatorKind::MyNumberCard;
        applicant.fill_in(self.cluster.cluster, None, kind, &mut Held(card.0), &Pin::on_reader(), NOW).unwrap()
    }

    pub(super) fn signed(&self, application: &Application) -> Submission {
        signed_by(&self.signer, &application.to_bytes())
    }

    /// Runs the checks that need no cluster.
    pub(super) async fn examine_at(&self, submission: &Submission, now: UnixMillis) -> Result<Dossier, Failure> {
        let verified = crate::service::verify(submission)?;
        let signer = self.issuers.check(&verified.signer, &self.cluster, Occasion::Submission, now, now).await?;
        let mut dossier = examine::open(&verified, signer, &name("portal"), now)?;
        examine::check_terms(&dossier.application, &self.cluster, 7, now)?;
        let answer = self.licences.ask(&dossier.application, dossier.birth_date()).await;
        examine::judge(&mut dossier, answer);
        Ok(dossier)
    }

    pub(super) async fn dossier(&self, application: &Application) -> Dossier {
        self.examine_at(&self.signed(application), NOW).await.unwrap()
    }

    pub(super) async fn reason(&self, submission: &Submission) -> Option<Reason> {
        match self.examine_at(submission, NOW).await {
            Ok(dossier) => dossier.status.refusal.map(|refusal| refusal.reason),
            Err(Failure::Refused(refusal)) => Some(refusal.reason),
            Err(other) => panic!("{other}"),
        }
    }

    /// Runs `openssl` in the directory.
    pub(super) fn openssl(&self, arguments: &str) {
        let output =
            Command::new("openssl").args(arguments.split_whitespace()).current_dir(&self.directory).output().unwrap();
        assert!(output.status.success(), "{arguments}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Loads the sample configuration from this directory, after an edit.
    pub(super) fn config(&self, edit: impl FnOnce(&str) -> String) -> Result<Config, StartError> {
        let sample =
            include_str!("../../../../../deploy/config/registrar.toml").replace("/var/lib/warifu-registrar", ".");
        self.write("registrar.toml", edit(&sample));
        Config::load(&self.path("registrar.toml"))
    }
}

/// Replaces the CRL of [`JPKI`].
pub(super) fn publish(directory: &Path, revoked: &[&[u8]]) {
    let serials: Vec<_> = revoked.iter().map(|der| *Certificate::parse(der).unwrap().serial()).collect();
    let crl = JPKI.crl_at(None, 1, &serials, NOW.minus(HOUR), NOW.plus(90 * HOUR)).unwrap();
    std::fs::write(directory.join("jpki.crl"), crl).unwrap();
}

pub(super) fn pem_of(label: &str, der: &[u8]) -> String {
    pem::encode(&pem::Pem::new(label, der))
}

/// An active holder with one My Number Card and one certificate, which both end at `end`.
pub(super) fn history(end: UnixMillis) -> CredentialHistory {
    let (credential, card, certificate) = (CredentialId::new([1; 16]), [2; 32].into(), [3; 32].into());
    let subject = SubjectFields::new("JP", None, "Hanako Takahashi", "100").unwrap();
    let installed = CertificateRow {
        hash: certificate,
        key: credential,
        issuer: "CN=HPKI".to_owned(),
        serial: "0a".to_owned(),
        subject: subject.to_string(),
        kanji: None,
        roles: vec!["Dentist".to_owned()],
        not_before: NOW.minus(DAY),
        not_after: end,
        listing: CrlListing::Unlisted,
        revocation_due_since: None,
    };
    let holder = HolderRow {
        credential,
        holder: name("dentist-100"),
        subject,
        kanji: Some("高橋花子".to_owned()),
        kana: None,
        state: CredentialState::Active,
        suspended_by_order: false,
        version: ObjectVersion(3),
        suite: Some("rsa-2048".to_owned()),
        key: Some([4; 32].into()),
        certificate: Some(certificate),
        certificate_ends: Some(end),
        cards: vec![card],
        suspended_cards: Vec::new(),
        pending_cards: Vec::new(),
    };
    let (kind, keys) = (AuthenticatorKind::MyNumberCard, CredentialKeys::first(credential));
    CredentialHistory {
        recorded_kanji: holder.kanji.clone(),
        keys: KeysRow { holder, origin: Origin::Generated, keys, queued_bits: None, is_next_backed_up: None },
        former_names: Vec::new(),
        certificates: vec![installed],
        unrecorded_certificates: Vec::new(),
        cards: vec![CardStatus { card, kind, ends: Some(end), is_revoked: false, crl_fresh_until: None }],
        ended_cards: Vec::new(),
        enrolled_at: Some(NOW.minus(DAY)),
        ended_at: None,
        destroy_at: None,
    }
}
