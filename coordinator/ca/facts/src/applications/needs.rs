//! The next step of an application, according to the sites.

use warifu_application::{Application, Dossier, Issued, Stage, Task};
use warifu_client::clock::now;
use warifu_pki::{Certificate, TrustAnchor, check_signing_certificate};
use warifu_protocol::directory::Annotation;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{Blob, ClusterRecord, CredentialChange};
use warifu_threshold::Suite;

use super::holder::{has_card, has_latin_name, has_number};
use super::obstacle::{IssuedFault, Obstacle};
use crate::directory::{HolderRow, Lookup};
use crate::{Claim, Fact, FactsError, Sites, key_id};

/// The step that an application needs next.
#[derive(Clone, Debug)]
pub enum Need {
    /// An order for its key.
    Key,
    /// The end of the key's generation or dealing.
    Generation,
    /// A certificate from the CA for this credential, which has the applicant's name and number.
    Certificate(Fact<HolderRow>),
    /// These orders, which may be none.
    Orders(Changes),
    /// A person, for this reason.
    Blocked(Obstacle),
}

/// The changes that a credential still lacks.
#[derive(Clone, Debug)]
pub struct Changes {
    /// The note that names the application in the credential's history.
    pub annotate: bool,
    pub install: bool,
    pub bind: bool,
    pub row: Fact<HolderRow>,
}

/// Returns the need of each application, in sequence. New holders get keys of this `suite`.
pub async fn needs(
    sites: &Sites,
    cluster: &ClusterRecord,
    suite: Suite,
    dossiers: &[Dossier],
) -> Result<Vec<Need>, FactsError> {
    let keys = |Dossier { application, .. }: &Dossier| {
        [Lookup::Credential(application.binding.credential), Lookup::Holder(application.holder())]
    };
    let found = sites.look_up(&dossiers.iter().flat_map(keys).collect::<Vec<_>>()).await?;
    let anchors: Vec<_> = cluster.anchors.iter().filter_map(|entry| TrustAnchor::from_entry(entry).ok()).collect();
    let mut needs = Vec::with_capacity(dossiers.len());
    for (dossier, rows) in dossiers.iter().zip(found.chunks_exact(2)) {
        needs.push(match rows[0].first() {
            Some(row) => need(dossier, row, suite, &anchors),
            None if rows[1].iter().all(|row| row.state == CredentialState::Destroyed) => Need::Key,
            None => Need::Blocked(Obstacle::OtherCredential),
        });
    }
    find_notes(sites, dossiers, &mut needs).await?;
    Ok(needs)
}

/// The dossier's task and stage are the registrar's word. They can hold a step back, but never waive a check.
fn need(dossier: &Dossier, row: &Fact<HolderRow>, suite: Suite, anchors: &[TrustAnchor]) -> Need {
    let application = &dossier.application;
    let is_own = row.holder == application.holder();
    let is_new = dossier.task == Task::New || (is_own && row.certificate.is_none());
    if is_new && !is_own {
        return Need::Blocked(Obstacle::OtherHolder);
    }
    if !has_number(row, application.licence, &application.registration_number)
        || (is_new && application.subject().as_ref() != Ok(&row.subject))
    {
        return Need::Blocked(Obstacle::OtherSubject {
            holder: row.holder.clone(),
            subject: Box::new(row.subject.clone()),
        });
    }
    if row.state == CredentialState::Generating {
        return Need::Generation;
    }
    if matches!(row.state, CredentialState::Revoked | CredentialState::Destroyed) {
        return Need::Blocked(Obstacle::CredentialEnded);
    }
    let install = row.certificate.is_none() || dossier.task == Task::Renewal { replaces: row.certificate };
    let bind = !has_card(row, application.binding.card);
    if is_new && (install || bind) && row.suite.as_ref().and_then(|name| name.parse().ok()) != Some(suite) {
        return Need::Blocked(Obstacle::OtherSuite { suite });
    }
    if install {
        if !has_latin_name(row, application) {
            return Need::Blocked(Obstacle::OtherName { name: row.subject.common_name().to_owned() });
        }
        let Some(issued) = &dossier.issued else { return Need::Certificate(row.clone()) };
        if let Err(reason) = check_issued(issued, application, row, anchors) {
            return Need::Blocked(Obstacle::Certificate(Box::new(reason)));
        }
    }
    if bind && dossier.standing.stage == Stage::Notice {
        return Need::Blocked(Obstacle::BindingCancelled);
    }
    Need::Orders(Changes { annotate: true, install, bind, row: row.clone() })
}

/// Applies the checks of a node, and those that only the application allows.
fn check_issued(
    issued: &Issued,
    application: &Application,
    row: &HolderRow,
    anchors: &[TrustAnchor],
) -> Result<(), IssuedFault> {
    let parse = |der: &Blob| Certificate::parse(der.as_slice());
    let certificate = parse(&issued.certificate)?;
    let intermediates = issued.intermediates.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
    let key = certificate.key();
    let checked = check_signing_certificate(&certificate, key, &row.subject, &intermediates, anchors, now());
    let roles = checked?.roles;
    let is_superseded = certificate.not_before() < application.created_at
        && row.certificate_ends.is_some_and(|end| certificate.not_after() < end);
    let faults = [
        (key_id(key) != row.key, IssuedFault::OtherKey),
        (!roles.iter().any(|role| role == application.licence.role()), IssuedFault::OtherLicence),
        (is_superseded, IssuedFault::Superseded),
    ];
    faults.into_iter().find(|(is_found, _)| *is_found).map_or(Ok(()), |(_, fault)| Err(fault))
}

/// Clears [`Changes::annotate`] where the credential's history names the application.
async fn find_notes(sites: &Sites, dossiers: &[Dossier], needs: &mut [Need]) -> Result<(), FactsError> {
    let (mut open, mut claims) = (Vec::new(), Vec::new());
    for (dossier, need) in dossiers.iter().zip(needs) {
        let Need::Orders(changes) = need else { continue };
        let (credential, first) = (changes.row.credential, claims.len());
        // Before a binding, the registrar must not hide an earlier note by naming another source of the licence.
        let notes = if changes.bind { dossier.possible_notes().into() } else { vec![dossier.note()] };
        claims.extend(notes.into_iter().map(|note| Claim::Noted(Annotation { credential, note })));
        open.push((dossier, changes, first..claims.len()));
    }
    let shown = sites.check(&claims).await?;
    for (dossier, changes, places) in open {
        changes.annotate = !match &shown {
            Some(shown) => shown[places].contains(&true),
            None => {
                let noted = dossier.possible_notes().map(|note| CredentialChange::Annotated { note });
                let history = sites.client().history(changes.row.credential).await?;
                history.iter().any(|event| noted.iter().any(|noted| event.change == *noted))
            }
        };
    }
    Ok(())
}
