//! Certificates for next keys that officers ordered without an application.

use warifu_application::{CaProblem, CaTask, Dossier, Doubt, Issued, Licence, LicenceVerdict, Stage, Task, name_forms};
use warifu_facts::applications::{installed_certificate, is_handle_of, is_listed, verified_name};
use warifu_facts::key_id;
use warifu_pki::Certificate;
use warifu_protocol::credential_history::{CertificateRow, CredentialHistory};
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::renewal::NextKey;
use warifu_protocol::{ClusterRecord, SubjectFields};

use super::{Retries, failed, record, request_for};
use crate::authority::{Exchange, Wanted};
use crate::error::Failure;
use crate::service::Registrar;
use crate::sweep;

/// Has the CA certify a holder's next key, if that is ready, has no certificate and is no application's.
pub(super) async fn certify(
    registrar: &Registrar,
    history: &CredentialHistory,
    retries: &mut Retries,
) -> Result<(), Failure> {
    let (keys, row) = (&history.keys, &history.keys.holder);
    // The nodes switch only to a key that is backed up.
    let is_ready = |next: &NextKey| next.generated.is_some() && keys.is_next_backed_up != Some(false);
    let Some(next) = keys.keys.next.filter(is_ready) else { return Ok(()) };
    let task = CaTask::Certificate { key: next.handle, issued: None };
    let request = request_for(registrar, row, task.clone())?;
    if request.task != task {
        // A recovery may have undone the switch, and the same certificate must then be installed again.
        return registrar.store(|store| store.save_ca_request(&request));
    }
    let applications = registrar.store(|store| store.of_credential(row.credential))?;
    if applications.iter().any(|dossier| claims(dossier, &next)) || !retries.begin(&task) {
        return Ok(());
    }
    let exchange = Exchange::named(&registrar.config, &row.holder, &next.handle.to_string());
    let cluster = registrar.cluster().await?;
    let outcome = fetch(registrar, history, &applications, &exchange, &cluster).await;
    let is_issued = outcome.is_ok();
    record(registrar, request, outcome.map(|issued| CaTask::Certificate { key: next.handle, issued: Some(issued) }))?;
    if is_issued {
        exchange.clear();
    } else {
        exchange.withdraw_csr();
    }
    Ok(())
}

/// Returns true if the application gets this key's certificate, or had it. After a refusal or a fallback, the key stays
/// for her next application.
pub(crate) fn claims(dossier: &Dossier, next: &NextKey) -> bool {
    let issued = dossier.issued.as_ref().and_then(|issued| Certificate::parse(issued.certificate.as_slice()).ok());
    is_handle_of(next.handle, dossier)
        || (Stage::OPEN.contains(&dossier.status.stage) && dossier.task != Task::FurtherCard)
        || issued.is_some_and(|issued| key_id(issued.key()) == next.generated.map(|generated| generated.key))
}

async fn fetch(
    registrar: &Registrar,
    history: &CredentialHistory,
    applications: &[Dossier],
    exchange: &Exchange,
    cluster: &ClusterRecord,
) -> Result<Issued, CaProblem> {
    let (sites, config, row) = (&registrar.sites, &registrar.config, &history.keys.holder);
    // The CSR must have the very subject and key that are checked here.
    let keys = sites.keys_of(row.credential).await.map_err(failed)?;
    let (true, Some(next), Some(installed)) = (*keys == history.keys, keys.keys.next, history.certificates.last())
    else {
        return Err(CaProblem::Failed("her credential has just changed".to_owned()));
    };
    let certificate = installed_certificate(sites, row).await.map_err(failed)?;
    let subject = certificate.and_then(|certificate| certificate.subject().to_subject_fields().ok());
    let done = Vec::from_iter(applications.iter().filter(|dossier| dossier.status.stage == Stage::Done));
    let name = name_to_certify(history, installed, subject.as_ref(), &done).ok_or(CaProblem::OtherName)?;
    let licence = confirmed_licence(registrar, history, installed, done.last().copied()).await;
    let licence = licence.ok_or(CaProblem::Licence)?;

    exchange.write_csr(&sites.next_csr(&keys).await.map_err(failed)?).map_err(CaProblem::Failed)?;
    let wanted = Wanted { licence, holder: row.holder.clone(), reference: next.handle.to_string(), name };
    exchange.certificate(config, &wanted, &config.rules(cluster).anchors).await.map_err(CaProblem::Failed)
}

/// Returns her name in Japanese, if her certificate or an application of hers vouches for the credential's subject.
/// Otherwise officers could rename an accomplice's credential, and have it certified as anybody.
pub(crate) fn name_to_certify(
    history: &CredentialHistory,
    installed: &CertificateRow,
    certified: Option<&SubjectFields>,
    done: &[&Dossier],
) -> Option<String> {
    let row = &history.keys.holder;
    let signed = done.iter().rfind(|dossier| dossier.application.subject().as_ref() == Ok(&row.subject));
    let name = if certified == Some(&row.subject) {
        let applied = signed.or_else(|| done.last()).map(|dossier| verified_name(dossier).to_string());
        // Without an application, the register confirms her licence by the recorded name.
        installed.kanji.clone().or(applied).unwrap_or_else(|| row.name().to_owned())
    } else {
        verified_name(signed?).to_string()
    };
    let is_same = |recorded: &String| name_forms(recorded).iter().any(|form| name_forms(&name).contains(form));
    history.recorded_kanji.as_ref().is_none_or(is_same).then_some(name)
}

/// Returns the licence in her certificate, if the register has it as valid and hers.
async fn confirmed_licence(
    registrar: &Registrar,
    history: &CredentialHistory,
    installed: &CertificateRow,
    done: Option<&Dossier>,
) -> Option<Licence> {
    let row = &history.keys.holder;
    let licence = Licence::ALL.into_iter().find(|licence| installed.roles == [licence.role()])?;
    let is_confirmed = match done {
        Some(done) => {
            done.application.licence == licence
                && registrar.licences.ask(&done.application, done.birth_date()).await.verdict == LicenceVerdict::Match
        }
        None => {
            let (register, number) = (registrar.licences.register().ok()??, row.subject.serial_number().parse().ok()?);
            sweep::judge(&[register.get(licence, &number)?], row, None).is_none()
        }
    };
    is_confirmed.then_some(licence)
}

/// Returns the certificate that the CA issued for the next key before this application came to need it.
pub(crate) async fn certificate_for(
    registrar: &Registrar,
    dossier: &Dossier,
    keys: &KeysRow,
    cluster: &ClusterRecord,
) -> Result<Option<Issued>, Failure> {
    // That certificate has her former name.
    let Some(next) = keys.keys.next.filter(|_| !dossier.doubts.contains(&Doubt::NewName)) else { return Ok(None) };
    let stored = registrar.store(|store| store.ca_request(&CaTask::Certificate { key: next.handle, issued: None }))?;
    match stored.as_ref().and_then(|request| request.to_install()) {
        Some(issued) if !is_listed(&registrar.sites, cluster, issued).await? => Ok(Some(issued.clone())),
        _ => Ok(None),
    }
}
