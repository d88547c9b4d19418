//! Founds the sandbox's cluster, enrols its people and writes its files.

use std::path::Path;
use std::time::Duration;

use tokio::task::block_in_place;
use warifu_client::clock::now;
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_client::keys::KeyKind;
use warifu_document::{prescription_of_data, sample};
use warifu_protocol::{DocumentKind, OrderCommand, UnixMillis};
use warifu_trial::cluster::{Holder, LocalCluster, LocalClusterOptions, OcspCa};
use warifu_trial::pki::TimestampAuthority;

use super::directory::{CLUSTER, Directory, PHARMACY, REVOKED_CERTIFICATE, Record, TIMESTAMP_CA};
use super::error::SandboxError;
use super::people::{DOCTOR, PHARMACIST, REVOKED_DOCTOR};
use super::services::READY_DEADLINE;
use super::settings::{Addresses, Settings};

/// CRLs and timestamps count whole seconds.
const SECOND_MILLIS: u64 = 1000;

/// Returns the running cluster.
pub(super) async fn create(
    directory: &Directory,
    program: &Path,
    addresses: Addresses,
) -> Result<LocalCluster, SandboxError> {
    directory.begin()?;
    let options = LocalClusterOptions::new(directory.join(CLUSTER), program.to_owned(), 3, 2);
    let options = LocalClusterOptions { by_ocsp: &[OcspCa::Cards], ..options };
    let mut cluster = block_in_place(|| LocalCluster::found(&options).map_err(SandboxError::from))?;
    cluster.share_the_machine()?;
    cluster.keep_journals()?;
    cluster.start()?;
    let timestamps = TimestampAuthority::new(now())?;
    timestamps.save(&directory.join(TIMESTAMP_CA))?;
    cluster.wait_ready(READY_DEADLINE).await?;
    cluster.publish_crls(1).await?;
    for person in [DOCTOR, PHARMACIST] {
        cluster.order(OrderCommand::EnrolFacility { facility: person.facility() }, None).await?;
    }

    let revoked = REVOKED_DOCTOR.enrol(&cluster, directory).await?;
    let revoked_at = write_revoked_prescriptions(&cluster, directory, &revoked, &timestamps).await?;
    let doctor = DOCTOR.enrol(&cluster, directory).await?;
    let pharmacist = PHARMACIST.enrol(&cluster, directory).await?;
    Settings::create(&cluster, directory, addresses, [&doctor, &revoked, &pharmacist]).await?;
    cluster.write_trust_anchor(&directory.join(PHARMACY).join("hpki-ca.pem"))?;
    // The last timestamp must not lie in the future.
    tokio::time::sleep(Duration::from_millis(revoked_at.plus(SECOND_MILLIS).0.saturating_sub(now().0))).await;
    directory.finish(&Record { doctor: doctor.credential, pharmacist: pharmacist.credential, revoked_at })?;
    Ok(cluster)
}

/// Writes one prescription without a timestamp, with one before its doctor's revocation, and with one after it. Returns
/// the time of that revocation.
async fn write_revoked_prescriptions(
    cluster: &LocalCluster,
    directory: &Directory,
    doctor: &Holder,
    timestamps: &TimestampAuthority,
) -> Result<UnixMillis, SandboxError> {
    let data = sample::prescription_data_on(now()).replace(DOCTOR.kanji, REVOKED_DOCTOR.kanji);
    let xml = prescription_of_data(data.as_bytes());
    cluster.wait_signing(READY_DEADLINE).await?;
    let mut session = doctor.log_in(cluster, &cluster.directory().join("session.json"), KeyKind::Ed25519, 1).await?;
    let signed = session.sign(xml, DocumentKind::Prescription).await?;
    session.log_out().await?;
    files::write_new(&directory.join(REVOKED_CERTIFICATE), signed.certificate.der(), MODE_PUBLIC)?;

    let before = UnixMillis(now().0.next_multiple_of(SECOND_MILLIS));
    let revoked_at = before.plus(SECOND_MILLIS);
    for (name, xml) in [
        ("revoked-later.xml", timestamps.stamp(&signed.xml, before)?),
        ("revoked.xml", timestamps.stamp(&signed.xml, revoked_at.plus(SECOND_MILLIS))?),
        ("revoked-unproven.xml", signed.xml),
    ] {
        files::write_new(&directory.join(PHARMACY).join(name), xml.as_bytes(), MODE_PUBLIC)?;
    }
    Ok(revoked_at)
}
