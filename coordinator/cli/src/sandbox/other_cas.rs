//! What a pharmacy has from outside the cluster: the root above its CA, and the prescription of another CA's doctor.

use warifu_client::clock::now;
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_document::{prescription_of_data, sample};
use warifu_protocol::SubjectFields;
use warifu_trial::cluster::LocalCluster;
use warifu_trial::pki::{CaKeys, TimestampAuthority, TrialHpki, ValidationData, list_times};

use super::directory::{Directory, PHARMACY, TIMESTAMP_CA};
use super::error::SandboxError;
use super::people::DOCTOR;

const OTHER_CA: &str = "cluster/other-ca";
const OTHER_DOCTOR: &str = "他院　医師";

/// Writes today's files. The other CA is created if the sandbox lacks it.
pub(super) fn write(cluster: &LocalCluster, directory: &Directory) -> Result<(), SandboxError> {
    let (home, now) = (directory.join(OTHER_CA), now());
    let ca = TrialHpki::load_or_create(&home, &mut CaKeys::default())?;
    if !home.exists() {
        ca.save(&home)?;
    }
    let (from, until) = list_times(now);
    let crl = ca.crl(now.0, &[], from, until)?;
    let data = sample::prescription_data_on(now).replace(DOCTOR.kanji, OTHER_DOCTOR);
    let subject = SubjectFields::new("JP", None, "TRIAL Tain", "TRIAL-other").expect("the subject is valid");
    let signed = ca.sign_as_new_doctor(&subject, OTHER_DOCTOR, &prescription_of_data(data.as_bytes()), now)?;
    let of_signer = ValidationData { certificates: vec![ca.certificate_der().to_vec()], crls: vec![crl.clone()] };
    let registered = TimestampAuthority::load(&directory.join(TIMESTAMP_CA))?.register(&signed, now, &of_signer)?;

    let pem = |der: &[u8]| pem::encode(&pem::Pem::new("CERTIFICATE", der)).into_bytes();
    for (name, content) in [
        ("other-ca.xml", registered.into_bytes()),
        ("other-ca.pem", pem(ca.certificate_der())),
        ("other-ca.crl", crl),
        ("hpki-root.pem", pem(cluster.hpki.root_der().expect("an HPKI CA has a root"))),
    ] {
        files::replace(&directory.join(PHARMACY).join(name), &content, MODE_PUBLIC)?;
    }
    Ok(())
}
