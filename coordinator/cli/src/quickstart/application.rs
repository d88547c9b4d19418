//! The quickstart's application: a dentist applies with her trial card, and officers accept.

#![expect(clippy::result_large_err, reason = "the first error ends the trial")]

use std::path::Path;
use std::time::{Duration, Instant};

use warifu_application::{Applicant, ApplicationStatus, Dossier, Licence, RegistrarClient, Stage, Submission, cms};
use warifu_client::card::{CardAlgorithm, CardChoice, CardError, Pin};
use warifu_client::clock::now;
use warifu_client::files::{self, MODE_SECRET};
use warifu_client::keys::TerminalKey;
use warifu_desk::Silent;
use warifu_desk::applications::{ApplicationError, ApprovalBatch};
use warifu_desk::inbox::Inbox;
use warifu_desk::orders::await_generated;
use warifu_protocol::{AuthenticatorKind, CredentialId, Enrolment, OfficerRole};
use warifu_registrar::{Config, Serving, start};
use warifu_trial::card::add_signature_key;
use warifu_trial::cluster::{Holder, LocalCluster, LocalClusterError, TrialRegistrar};
use warifu_trial::pki::Resident;

use super::error::QuickstartError;
use super::key_progress::KeyProgress;

/// A running registrar and its files.
pub(super) struct Registry {
    pub(super) files: TrialRegistrar,
    /// The registrar as the CA's desk sees it.
    pub(super) desk: RegistrarClient,
    _serving: Serving,
}

const NAME: &str = "試験 花子";
const NUMBER: &str = "900003";
const BORN: &str = "昭和60年4月12日";
const REGISTERED: &str = "平成22年4月20日";
const ADDRESS: &str = "東京都千代田区架空町一丁目2番3号";

/// The turn of the first officer who needs the key to exist.
const FIRST_OPERATOR: usize = 2;
const TIMEOUT: Duration = Duration::from_secs(40);
const PAUSE: Duration = Duration::from_millis(100);

/// Starts a registrar whose licence register lists the dentist.
pub(super) fn start_registrar(cluster: &LocalCluster, program: &Path) -> Result<Registry, QuickstartError> {
    let register =
        format!("資格,登録番号,氏名,生年月日,登録年月日,状態\n歯科医師,{NUMBER},{NAME},{BORN},{REGISTERED},有効\n");
    let files = TrialRegistrar::create(cluster, program, &register)?;
    let serving = start(Config::load(&files.config_file)?)?;
    let desk = RegistrarClient::new(&files.connection(cluster, LocalCluster::CLIENT_CA))?;
    Ok(Registry { files, desk, _serving: serving })
}

/// Gives the dentist a trial card, has it sign her application, and hands that in from her clinic.
pub(super) async fn apply(
    cluster: &LocalCluster,
    registry: &Registry,
    terminal: &Path,
) -> Result<(Holder, Dossier), QuickstartError> {
    let (directory, algorithm) = (cluster.directory().join("dentist"), CardAlgorithm::RsaSha256);
    let (credential, terminal) =
        (CredentialId::new(rand::random()), TerminalKey::load(terminal).map_err(LocalClusterError::from)?);
    let (facility, client) = (LocalCluster::CLINIC, LocalCluster::CLIENT_CLINIC);
    let dentist = Holder::equip(cluster, &directory, credential, facility, client, algorithm, terminal)?;
    let password_file = directory.join("password");
    files::write_new(&password_file, hex::encode_upper(rand::random::<[u8; 4]>()).as_bytes(), MODE_SECRET)?;
    let password = Pin::from_file(&password_file).map_err(CardError::from)?;
    let date = |text: &str| text.parse().expect("the dentist's dates are dates");
    let resident = Resident {
        name: NAME.to_owned(),
        substitutes: String::new(),
        birth_date: date(BORN),
        address: ADDRESS.to_owned(),
    };
    add_signature_key(&dentist.card_file, algorithm, &registry.files.issuer, &password, &resident)
        .map_err(LocalClusterError::from)?;

    let number = NUMBER.parse().expect("the dentist's number is one");
    let applicant = Applicant::new(NAME, "TRIAL Shikaishi", Licence::Dentist, number, date(REGISTERED), None)
        .expect("the dentist's names are names");
    let (id, kind) = (cluster.genesis().cluster(), AuthenticatorKind::MyNumberCard);
    let application = applicant.fill_in(id, Some(credential), kind, &mut dentist.card()?, &dentist.pin()?, now())?;
    let signed = cms::sign(
        &application.to_bytes(),
        CardChoice::named(&dentist.card_file).open_for_signature(&password)?.as_mut(),
        &password,
    )?;
    let portal = RegistrarClient::new(&registry.files.connection(cluster, client))?;
    let status = portal.submit(&Submission::attached(signed)).await?;
    Ok((dentist, registry.desk.dossier(&status.id.to_string()).await?))
}

/// Has each officer sign once: the security officers for the key, then the operators for certificate and card.
pub(super) async fn accept(
    cluster: &LocalCluster,
    registry: &Registry,
    dossier: Dossier,
) -> Result<ApplicationStatus, QuickstartError> {
    let inbox = Inbox::open(&cluster.desk(TIMEOUT)).await.map_err(ApplicationError::from)?;
    let officers = [OfficerRole::SecurityOfficer, OfficerRole::Operator].map(|role| cluster.officers.of_role(role, 2));
    for (turn, key) in officers.into_iter().flatten().enumerate() {
        if turn == FIRST_OPERATOR {
            await_key(&inbox, &dossier).await?;
        }
        let (inbox, registrar) = (inbox.clone(), registry.desk.clone());
        let approval_batch = match turn {
            0 => ApprovalBatch::accept(inbox, registrar, vec![dossier.clone()], None, key.officer()).await?,
            _ => ApprovalBatch::resume(inbox, registrar, &[], key.officer(), &Silent).await?,
        };
        approval_batch.run(key, &Silent).await?;
    }
    let until = Instant::now() + TIMEOUT;
    loop {
        let Dossier { status, problem, .. } = registry.desk.dossier(&dossier.id().to_string()).await?;
        match status.stage {
            Stage::Done => return Ok(status),
            stage if Instant::now() >= until => {
                return Err(QuickstartError::NotAccepted {
                    state: problem.unwrap_or_else(|| stage.texts().1.to_owned()),
                });
            }
            _ => tokio::time::sleep(PAUSE).await,
        }
    }
}

/// Waits for the sites to generate the applicant's key. The search may take longer than an approval batch waits.
async fn await_key(inbox: &Inbox, dossier: &Dossier) -> Result<(), LocalClusterError> {
    let subject = dossier.application.subject().expect("officers have ordered a key with this subject");
    let enrolment = Enrolment { credential: dossier.status.credential, holder: dossier.holder.clone(), subject };
    Ok(await_generated(inbox.sites(), &[enrolment], &KeyProgress::again()).await?)
}
