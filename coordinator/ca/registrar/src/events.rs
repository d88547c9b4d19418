//! Gathers what has happened to applications, and applies it to their state machines.

use std::time::Duration;

use futures::future::join_all;
use tokio::task::block_in_place;
use warifu_application::{
    ApplicationSigner, CHECKS_MAX, Dossier, EarlierRevocation, Hindrance, Hold, Licence, Reason, RegistrationNumber,
    Stage,
};
use warifu_client::clock::now;
use warifu_facts::applications::{
    Checks, Event, Existing, Match, Need, Observed, Rules, advance, earlier_revocation, has_card, need, observe,
};
use warifu_facts::directory::Lookup;
use warifu_pages::text;
use warifu_protocol::wire::RevocationQuery;
use warifu_protocol::{ClusterRecord, Sha256, UnixMillis};

use crate::authority::Exchange;
use crate::error::Failure;
use crate::ocsp::Occasion;
use crate::service::{Registrar, verify};
use crate::store::Store;
use crate::{examine, holder, pinned};

/// The time for the sites while a reader waits. She then gets the stored state, and is not told "ready to sign".
const READER_DEADLINE: Duration = Duration::from_secs(5);

/// What the cluster knows of an applicant.
pub(crate) struct Found {
    /// The holder who has her number.
    pub(crate) existing: Option<Existing>,
    /// True if the credential that the application names exists.
    pub(crate) is_id_used: bool,
    pub(crate) revocation: Option<EarlierRevocation>,
}

impl Registrar {
    pub(crate) fn apply(&self, id: Sha256, event: Event<'_>) -> Result<Dossier, Failure> {
        self.store(|store| store.update(id, now(), |dossier| Ok(advance(dossier, event, now())?)))
    }

    /// Repeats the checks, and then follows the cluster.
    pub(crate) async fn refresh(&self, dossiers: Vec<Dossier>) -> Result<Vec<(Dossier, Need)>, Failure> {
        let cluster = self.cluster().await?;
        self.follow(&self.check(dossiers, &cluster).await?, &cluster).await
    }

    /// Repeats the checks whose result can change, and stores the results.
    pub(crate) async fn check(
        &self,
        mut dossiers: Vec<Dossier>,
        cluster: &ClusterRecord,
    ) -> Result<Vec<Dossier>, Failure> {
        let is_due = |dossier: &&mut Dossier| dossier.status.stage < Stage::Done;
        let mut due = Vec::from_iter(dossiers.iter_mut().filter(is_due));
        // An application's age counts only when it is handed in.
        let cards = self.check_cards(&Vec::from_iter(due.iter().map(|dossier| &**dossier)), cluster, u16::MAX).await?;
        for (part, cards) in due.chunks_mut(CHECKS_MAX).zip(cards.chunks(CHECKS_MAX)) {
            let checked = join_all(
                part.iter_mut().zip(cards).map(|(dossier, card)| self.check_one(dossier, card.clone(), cluster)),
            );
            checked.await.into_iter().collect::<Result<(), _>>()?;
        }
        Ok(dossiers)
    }

    async fn check_one(
        &self,
        dossier: &mut Dossier,
        card: Result<(), Failure>,
        cluster: &ClusterRecord,
    ) -> Result<(), Failure> {
        let (id, stage) = (dossier.id(), dossier.status.stage);
        let holder = if stage == Stage::Review { self.find_holder(dossier).await.ok() } else { None };
        let revocation = holder.as_ref().map_or(dossier.findings.revocation, |found| found.revocation);
        let holder = holder.map(|found| (found.existing, found.is_id_used));
        let licence = self.licences.ask(&dossier.application, dossier.birth_date()).await;
        // The certificate may expire while an accepted application is carried out.
        let valid_at = dossier.acceptance().map_or_else(now, |decision| decision.at);
        let signer = self.check_signer(id, cluster, valid_at).await;
        let checks =
            Checks { signer: signer.map_err(Hold::from), card: card.map_err(Hold::from), licence, holder, revocation };
        *dossier = self.apply(id, Event::Checked(checks.into()))?;
        if let Some(refusal) = &dossier.status.refusal {
            tracing::info!(application = %id, code = refusal.reason.code(), "an application no longer passes its checks");
        }
        Ok(())
    }

    async fn check_signer(
        &self,
        id: Sha256,
        cluster: &ClusterRecord,
        valid_at: UnixMillis,
    ) -> Result<ApplicationSigner, Failure> {
        let original = self.store(|store| store.original(id))?;
        let certificate = block_in_place(|| verify(&original))?.signer;
        let signer = self.issuers.check(&certificate, cluster, Occasion::Repetition, valid_at, now()).await?;
        cluster.check_converted()?;
        // A refusal is final, and the officers may only have forgotten to pin this CA.
        match block_in_place(|| pinned::check_signer(&certificate, cluster, valid_at)) {
            Ok(()) => Ok(signer),
            Err(_) => Err(Failure::Unavailable(format!(
                "the cluster does not pin `{}` for this applicant; officers must pin that CA, or refuse the application",
                signer.issuer
            ))),
        }
    }

    /// Checks each application's terms, and that its card is neither revoked nor another credential's. Nodes check that
    /// themselves, but only when the key exists already.
    pub(crate) async fn check_cards(
        &self,
        dossiers: &[&Dossier],
        cluster: &ClusterRecord,
        days_max: u16,
    ) -> Result<Vec<Result<(), Failure>>, Failure> {
        let (mut results, mut places, mut queries, mut digests) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for (place, Dossier { application, .. }) in dossiers.iter().enumerate() {
            let terms = block_in_place(|| examine::check_terms(application, cluster, days_max, now()));
            results.push(terms.map_err(Failure::from).map(|(issuer, digest)| {
                places.push(place);
                digests.push(digest);
                queries.push(RevocationQuery { certificate: application.card_certificate.clone(), issuer });
            }));
        }
        let views = self.sites.revocations(&queries).await?;
        let owners = self.sites.card_owners(&digests).await?;
        for (((place, view), owner), query) in places.into_iter().zip(views).zip(owners).zip(&queries) {
            // By OCSP, the nodes hear of a card only when it is bound.
            let needs_crl = cluster.ocsp_responders(query.issuer).is_none();
            results[place] = if view.listed {
                Err(Reason::CardRefused.because("its certificate is revoked").into())
            } else if needs_crl && view.fresh_until < Some(now()) {
                Err(Failure::Unavailable(
                    "the cluster has no fresh CRL of the card's CA; its desk must upload one".into(),
                ))
            } else if owner.is_some_and(|owner| owner != dossiers[place].status.credential) {
                Err(Reason::CardInUse.into())
            } else {
                Ok(())
            };
        }
        Ok(results)
    }

    pub(crate) async fn existing(
        &self,
        licence: Licence,
        number: &RegistrationNumber,
        card_number: Option<String>,
    ) -> Result<Option<Existing>, Failure> {
        let others = self.store(|store| store.other_people(&licence.holder(number)))?;
        holder::existing(&self.sites, (licence, number), card_number, &others).await
    }

    pub(crate) async fn find_holder(&self, dossier: &Dossier) -> Result<Found, Failure> {
        let application = &dossier.application;
        let mut existing =
            self.existing(application.licence, &application.registration_number, dossier.card_number()).await?;
        let lacks_card = |one: &Existing| !has_card(&one.row, application.binding.card);
        if let Some(existing) = existing.as_mut().filter(|one| application.handover.is_some() || lacks_card(one)) {
            existing.handovers = self.sites.handovers(&[existing.row.credential]).await?.pop().unwrap_or_default();
        }
        if let Some(existing) = existing.as_mut().filter(|one| lacks_card(one)) {
            let histories = self.sites.histories(&[existing.row.credential]).await?;
            existing.former_cards =
                histories.iter().flat_map(|history| &history.ended_cards).map(|one| one.card).collect();
        }
        if let Some(existing) = &mut existing {
            existing.has_leaked = !self.sites.with_leaked_key(&[&existing.row]).await?.is_empty();
        }
        let named = self.sites.look_up(&[Lookup::Credential(application.binding.credential)]).await?;
        // Officers have weighed her past once she has a certificate again.
        let is_back = existing.as_ref().is_some_and(|one| one.how == Match::Licence && one.row.certificate.is_some());
        let revocation = if is_back { None } else { earlier_revocation(&self.sites, application).await? };
        Ok(Found { existing, is_id_used: named.iter().any(|rows| !rows.is_empty()), revocation })
    }

    /// Brings the stages of applications up to date with the cluster, and returns their next steps.
    pub(crate) async fn follow(
        &self,
        dossiers: &[Dossier],
        cluster: &ClusterRecord,
    ) -> Result<Vec<(Dossier, Need)>, Failure> {
        let (rules, mut followed) = (self.config.rules(cluster), Vec::new());
        let observations = observe(&self.sites, cluster, dossiers).await?;
        for (seen, observed) in dossiers.iter().zip(observations) {
            let (id, stage) = (seen.id(), seen.status.stage);
            // A crash or a refusal may have come between the CA and the store.
            let may_have_file = stage == Stage::Withdrawal && seen.issued.is_none();
            if let Some(issued) = may_have_file.then(|| Exchange::of(&self.config, seen).unrecorded()).flatten() {
                self.apply(id, Event::Certified(Ok(issued)))?;
            }
            let dossier = self.store(|store| record(store, seen, &observed, &rules, now()))?;
            if let Some(key) = &dossier.findings.key
                && key.is_fallback()
                && dossier.findings.key != seen.findings.key
            {
                tracing::warn!(application = %id, "{key}");
            }
            if let Some(unused) = seen.issued.as_ref().filter(|_| dossier.issued.is_none()) {
                let serial = warifu_pki::names_and_serial(unused.certificate.as_slice()).1;
                tracing::warn!(application = %id, serial, "the CA should revoke the certificate of a next key that has ended");
            }
            if dossier.problem.is_some() && dossier.problem != seen.problem {
                tracing::warn!(application = %id, stage = dossier.status.stage.word(), "an application needs a person; its dossier says why");
            } else if dossier.status.stage != stage {
                tracing::info!(application = %id, stage = dossier.status.stage.word(), "an application advanced");
            }
            let need = need(&dossier, &observed, &rules, now());
            followed.push((dossier, need));
        }
        Ok(followed)
    }

    /// Tells a reader if an application waits for an earlier one. That is not stored, so it ends with that one.
    pub(crate) fn show_turn(&self, dossier: &mut Dossier) {
        if let Err(failure) = self.store(|store| store.check_turn(dossier)) {
            let hold = Hold::from(failure);
            dossier.set_problem(Some(hold.text()));
            dossier.findings.hold = Some(hold);
        }
    }

    /// Adds for a reader what the store does not know: whether a login would work, whether a refusal is finished, and what
    /// the worker waits for.
    pub(crate) async fn bring_up_to_date(&self, dossiers: &mut [Dossier]) {
        let mut live = Vec::new();
        for dossier in dossiers {
            self.show_turn(dossier);
            let stage = dossier.status.stage;
            if let Some(reason) = self.stall.lock().as_ref().filter(|_| Stage::RUNNING.contains(&stage)) {
                dossier.set_problem(Some(text!(
                    "登録局の処理が止まっています。運用担当者に連絡してください。",
                    "the registrar is waiting: {reason}"
                )));
            }
            if stage == Stage::Done {
                dossier.status.hindrance = Some(Hindrance::Unknown);
            }
            let awaits_crl = stage == Stage::Refused && dossier.findings.unused.is_some();
            live.extend((awaits_crl || matches!(stage, Stage::Done | Stage::Withdrawal)).then_some(dossier));
        }
        let stored = Vec::from_iter(live.iter().map(|dossier| (**dossier).clone()));
        let follow = async { self.follow(&stored, &self.cluster().await?).await };
        if !live.is_empty()
            && let Ok(Ok(followed)) = tokio::time::timeout(READER_DEADLINE, follow).await
        {
            live.into_iter().zip(followed).for_each(|(dossier, (present, _))| *dossier = present);
        }
    }
}

/// Applies an observation, unless the application has left the stage in which it was `seen`.
pub(crate) fn record(
    store: &mut Store,
    seen: &Dossier,
    observed: &Observed,
    rules: &Rules,
    now: UnixMillis,
) -> Result<Dossier, Failure> {
    let stage = seen.status.stage;
    let follow = |dossier: &mut Dossier| match dossier.status.stage == stage {
        true => advance(dossier, Event::Observed(observed, rules), now).map_err(Failure::from),
        false => Ok(()),
    };
    if !Stage::DECIDED.contains(&stage) {
        // A read must not prolong the retention, so only a new stage or a revocation is stored.
        let mut shown = seen.clone();
        follow(&mut shown)?;
        if shown.status.stage == stage && shown.findings.unused == seen.findings.unused {
            return Ok(shown);
        }
    }
    store.update(seen.id(), now, follow)
}
