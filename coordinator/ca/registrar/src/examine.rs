//! The checks of an application that need no network.

use warifu_application::{
    Application, ApplicationSigner, ApplicationStatus, Dossier, Doubt, Findings, LicenceAnswer, LicenceSource,
    LicenceVerdict, Reason, Refusal, SignerKind, Stage, Task, cms,
};
use warifu_client::error::chain;
use warifu_pki::{Certificate, TrustAnchor, serial_digest, verify_card_signature, verify_path};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Blob, ClusterRecord, Name, Sha256, SpkiHash, UnixMillis};

use crate::error::Failure;
use crate::issuers::SKEW_MILLIS;
use crate::licences;

/// Opens a dossier for a new holder, whose signature certificate has passed its checks.
pub(crate) fn open(
    verified: &cms::Verified,
    signer: ApplicationSigner,
    portal: &Name,
    now: UnixMillis,
) -> Result<Dossier, Failure> {
    let application = Application::parse(&verified.content)?;
    if signer.kind == SignerKind::Hpki && application.birth_date.is_none() {
        return Err(Reason::BirthDateMissing.into());
    }
    let (id, credential) = (Sha256::new(sha256(&verified.content)), application.binding.credential);
    Ok(Dossier {
        status: ApplicationStatus {
            id,
            stage: Stage::Review,
            received_at: now,
            credential,
            refusal: None,
            hindrance: None,
            outlook: None,
        },
        portal: portal.clone(),
        holder: application.holder(),
        application,
        signer,
        licence: licences::bare(LicenceSource::Officer, LicenceVerdict::Unclear, String::new()),
        doubts: Vec::new(),
        task: Task::New,
        decisions: Vec::new(),
        issued: None,
        problem: None,
        findings: Findings::default(),
    })
}

/// Checks the cluster, the age, and the cards' signatures. Returns the key hash of the card's CA, and the digest by
/// which the cluster knows the card.
pub(crate) fn check_terms(
    application: &Application,
    cluster: &ClusterRecord,
    days_max: u16,
    now: UnixMillis,
) -> Result<(SpkiHash, Sha256), Refusal> {
    let Application { created_at, binding, .. } = application;
    if application.cluster != cluster.cluster {
        return Err(Reason::WrongCluster.into());
    }
    if *created_at > now.plus(SKEW_MILLIS) || *created_at < now.minus(u64::from(days_max) * 24 * 60 * 60 * 1000) {
        return Err(Reason::ApplicationExpired.because(format!("it is dated {created_at}, and the time is {now}")));
    }
    let refused = |error: &dyn std::error::Error| Reason::CardRefused.because(chain(error));
    let parse = |der: &Blob| Certificate::parse(der.as_slice()).map_err(|error| refused(&error));
    let signed = |der: &Blob, signature: &Blob| {
        let card = parse(der)?;
        verify_card_signature(card.key(), &binding.message(), signature.as_slice()).map_err(|error| refused(&error))?;
        Ok::<_, Refusal>(card)
    };
    if let Some(bound) = &application.bound_card {
        signed(&bound.certificate, &bound.signature)?;
    }
    let card = signed(&application.card_certificate, &application.card_signature)?;
    let intermediates = application.intermediates.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
    // The binding's order takes them to every site, so a signature certificate, which has the address, must not be one.
    if !intermediates.iter().all(Certificate::is_ca) {
        return Err(Reason::CardRefused.because("its intermediates must be CA certificates"));
    }
    let anchors = TrustAnchor::usable(&cluster.anchors);
    let path = verify_path(&card, &intermediates, &anchors, binding.kind.anchor_kind(), now);
    let issuer = path.map_err(|error| refused(&error))?.issuer().spki_hash();
    Ok((issuer, serial_digest(issuer, card.serial())))
}

/// Records the register's answer, and the refusal or the doubts that follow from it and from the certificate.
pub(crate) fn judge(dossier: &mut Dossier, licence: LicenceAnswer) {
    let verdict = match licence.verdict {
        // A command may search by name, and then misses a name with substitute characters.
        LicenceVerdict::Unknown | LicenceVerdict::AnotherPerson
            if licence.source == LicenceSource::Command && dossier.signer.identity.has_substitutes =>
        {
            LicenceVerdict::Unclear
        }
        verdict => verdict,
    };
    let reason = match verdict {
        LicenceVerdict::Match | LicenceVerdict::Unclear => None,
        LicenceVerdict::Unknown => Some(Reason::LicenceUnknown),
        LicenceVerdict::Withdrawn => Some(Reason::LicenceWithdrawn),
        LicenceVerdict::AnotherPerson => Some(Reason::LicenceOfAnother),
    };
    dossier.licence = licence;
    dossier.doubts = dossier.evident_doubts();
    if let Some(reason) = reason {
        dossier.doubts.retain(|doubt| *doubt != Doubt::LicenceUnclear);
        (dossier.status.stage, dossier.status.refusal) = (Stage::Refused, Some(reason.into()));
    }
}
