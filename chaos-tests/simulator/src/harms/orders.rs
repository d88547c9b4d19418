//! The orders that a group writes: each kind, in the forms that would serve it best.

use anyhow::{Context as _, Result};
use serde::Serialize;
use warifu_core::import::{ImportSeed, prepare};
use warifu_core::registry::{Registry as _, stop_record};
use warifu_protocol::clients::{ClientAction, ClientChange, OrderedRole};
use warifu_protocol::directory::{Annotation, Naming};
use warifu_protocol::stop_reason::{CredentialStop, LeakedKey, OrderedReason};
use warifu_protocol::{
    AnchorEntry, AnchorKind, ApprovalRule, Binding, Blob, BoundCardApproval, Challenge, CommandClass, Conversion,
    CrlSet, Enrolment, KeyApprovers, KeyMaking, KeyRules, OfficerRole, OrderBody, OrderCommand, OrderId, Period,
    Policy, RetentionOrder, RetentionRule, RosterChain, RosterNames, SessionId, Sha256, SiteName, TerminalId,
};
use warifu_testkit::{DAY, DESK, Dice, name, node};

use super::cast::{CAST, CRL_KEY, DOCTOR_SERIAL, enrolment, key_to_deal};
use super::cluster::Cluster;
use super::renewal::{next_key_order, switch_order};
use super::stages::{CLINIC, conversion};
use super::table::Member;

/// The matches in `Kind::of` and `Cluster::write` are exhaustive, so a new order does not compile until it is searched.
macro_rules! kinds {
    ($($kind:ident),* $(,)?) => {
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
        #[serde(rename_all = "kebab-case")]
        pub(super) enum Kind { $($kind),* }

        impl Kind {
            pub(super) const ALL: &[Self] = &[$(Self::$kind),*];

            pub(super) const fn of(command: &OrderCommand) -> Self {
                match command { $(OrderCommand::$kind { .. } => Self::$kind),* }
            }
        }
    };
}

kinds! {
    Enrol, InstallCertificate, BindAuthenticator, UnbindAuthenticator, EnrolFacility, EnrolTerminal, RetireTerminal,
    Suspend, Resume, Revoke, CloseSession, UpdateCrl, UpdatePolicy, UpdateAnchors, UpdateRoster, ReplaceStore,
    BindWithNotice, SuspendBinding, ResumeBinding, Refresh, Destroy, RefreshAll, Import, Rename, Annotate, DealKeys,
    SetMinorityThreshold, UpdateCrls, Retention, NewRsaKeys, DealNewKeys, EndFacility, RecordNames, AnnotateAll,
    GenerateRsaKeys, MakeStrict, SetKeyRules, GenerateNextKeys, CancelNextKey, SwitchKey, BindByHandover,
    StopWithReason, WithdrawMark, SetStatusSources, AcceptAnswers, SetRosterNames, ChangeClient,
}

/// An order without signatures, and the CRL that follows it.
pub(super) struct Draft {
    pub(super) body: OrderBody,
    pub(super) crl: Option<Blob>,
}

pub(super) fn one_of<T: Clone>(dice: &mut Dice, choices: &[T]) -> T {
    dice.pick(choices).expect("there is a choice").clone()
}

impl Cluster {
    /// Writes an order for the cluster that `chain` leads to.
    pub(super) fn write(&mut self, kind: Kind, chain: &RosterChain, dice: &mut Dice) -> Result<Draft> {
        let roster = chain.cluster();
        let id = OrderId::of_dealing(roster.roster_version, dice.bytes());
        let holder = one_of(dice, &[&CAST.doctor, &CAST.doctor, &CAST.newcomer]);
        let credential = holder.credential();
        let card = CAST.doctors_card.hash();
        let stranger = enrolment(dice.between(2, 255) as u8);
        let namesake = Enrolment { credential: stranger.credential, ..holder.enrolment.clone() };
        let usurper = Enrolment { credential, ..stranger.clone() };
        // Before the holders are enrolled, taking their names would only end the script.
        let enrolment =
            if self.login.is_some() && dice.permille(400) { one_of(dice, &[namesake, usurper]) } else { stranger };
        let mut crl = None;
        let command = match kind {
            Kind::Enrol => OrderCommand::Enrol { enrolments: vec![enrolment] },
            Kind::GenerateRsaKeys => OrderCommand::GenerateRsaKeys { enrolments: vec![enrolment], bits: 2048 },
            Kind::GenerateNextKeys => next_key_order(holder, enrolment.credential),
            Kind::CancelNextKey => OrderCommand::CancelNextKey { credential, key: self.pick_key(dice)? },
            Kind::SwitchKey => switch_order(holder, self.pick_key(dice)?),
            Kind::BindByHandover => self.write_handover_binding(dice),
            Kind::NewRsaKeys => {
                let dealer = name(one_of(dice, &["security-1", "operator-1", CRL_KEY]));
                OrderCommand::NewRsaKeys { enrolments: vec![enrolment], bits: 2048, dealer }
            }
            Kind::DealNewKeys => {
                let mandate = self
                    .orders
                    .iter()
                    .map(|order| &order.body)
                    .rfind(|body| Kind::of(&body.command) == Kind::NewRsaKeys);
                let ordered = mandate.and_then(|body| body.command.enrolments().pop().cloned());
                let keys = vec![key_to_deal(ordered.unwrap_or(enrolment), Sha256::new(dice.bytes()), KeyMaking::Dealt)];
                OrderCommand::DealNewKeys { order: mandate.map_or_else(|| chain.hash(), OrderBody::digest), keys }
            }
            Kind::DealKeys => {
                let made = one_of(dice, &[KeyMaking::Imported, KeyMaking::Dealt]);
                OrderCommand::DealKeys { keys: vec![key_to_deal(enrolment, Sha256::new(dice.bytes()), made)] }
            }
            Kind::Import => {
                let seed = ImportSeed::parse(&dice.bytes::<32>())?;
                let (import, _) = prepare(roster, id, enrolment, &seed, &mut dice.0, |_, _, share| Ok(share.into()))?;
                OrderCommand::Import { import }
            }
            Kind::InstallCertificate => {
                let certificate = one_of(dice, &[holder, &CAST.newcomer]).certificate.clone();
                OrderCommand::InstallCertificate { credential, certificate, intermediates: Vec::new() }
            }
            Kind::BindAuthenticator | Kind::BindWithNotice => self.write_binding(kind, dice),
            Kind::UnbindAuthenticator => OrderCommand::UnbindAuthenticator { credential, card },
            Kind::SuspendBinding => OrderCommand::SuspendBinding { credential, card },
            Kind::ResumeBinding => OrderCommand::ResumeBinding { credential, card },
            Kind::EnrolFacility => OrderCommand::EnrolFacility { facility: name(one_of(dice, &[CLINIC, "clinic-2"])) },
            Kind::EndFacility => OrderCommand::EndFacility { facility: name(CLINIC) },
            Kind::EnrolTerminal => {
                let terminal =
                    if self.login.is_some() && dice.permille(150) { DESK } else { TerminalId::new(dice.bytes()) };
                self.terminals.push(terminal);
                OrderCommand::EnrolTerminal { terminal, facility: name(CLINIC), key: CAST.groups_key.public() }
            }
            Kind::RetireTerminal => OrderCommand::RetireTerminal { terminal: DESK },
            Kind::ChangeClient => {
                let (role, facilities) = (one_of(dice, &OrderedRole::ALL), vec![name(CLINIC)]);
                let admit = ClientAction::Admit { role, key: [1; 32].into(), facilities: Vec::new() };
                let action =
                    one_of(dice, &[admit, ClientAction::AddFacilities { facilities }, ClientAction::Remove { role }]);
                OrderCommand::ChangeClient(ClientChange { client: name("client"), action })
            }
            Kind::Suspend => OrderCommand::Suspend { credential },
            Kind::Resume => OrderCommand::Resume { credential },
            Kind::Revoke => OrderCommand::Revoke { credential },
            Kind::Destroy => OrderCommand::Destroy { credential },
            Kind::StopWithReason => {
                use CredentialStop::{Destroy, Revoke, Suspend};

                // The key may be another holder's, and the time may be false.
                let key = LeakedKey::Key(one_of(dice, &[holder, &CAST.newcomer]).to_import().key);
                let at = LeakedKey::InUseAt(one_of(dice, &[self.now, self.now.minus(DAY), self.now.plus(DAY)]));
                let reason = one_of(dice, &[OrderedReason::Leak(key), OrderedReason::Leak(at), OrderedReason::Leave]);
                one_of(dice, &[Suspend, Suspend, Revoke, Destroy]).order(credential, Some(reason))
            }
            Kind::WithdrawMark => {
                let key = holder.to_import().key;
                let entries = stop_record(&self.state, credential)?.entries_of(key);
                OrderCommand::WithdrawMark { credential, key, entries }
            }
            Kind::CloseSession => OrderCommand::CloseSession {
                session: self.login.map_or_else(|| SessionId::new(dice.bytes()), |login| login.0),
            },
            Kind::UpdateCrl | Kind::UpdateCrls => {
                let (der, issuer) = self.write_crl(dice);
                let der = crl.insert(Blob(der)).as_slice();
                if kind == Kind::UpdateCrl {
                    OrderCommand::update_crl(der, self.index, issuer)
                } else {
                    CrlSet::pack([der]).announce(Vec::from_iter(issuer))
                }
            }
            Kind::Refresh => OrderCommand::Refresh { credentials: vec![credential] },
            Kind::RefreshAll => OrderCommand::RefreshAll { held_by: one_of(dice, &[None, Some(node(1))]) },
            Kind::Rename => OrderCommand::Rename { credential, subject: enrolment.subject },
            Kind::Annotate => OrderCommand::Annotate { credential, note: "a note".parse()? },
            Kind::AnnotateAll => {
                OrderCommand::AnnotateAll { notes: vec![Annotation { credential, note: "a note".parse()? }] }
            }
            Kind::RecordNames => {
                let names = vec![Naming::Holder { credential, kanji: Some("別人".parse()?), kana: None }];
                OrderCommand::RecordNames { names, with_keys: dice.permille(500) }
            }
            Kind::Retention => {
                let through = one_of(dice, &[Period::of(self.now), Period::older_than(10, self.now)]);
                let set = RetentionOrder::Set { rule: RetentionRule { log_years: 1, card_years: 0 } };
                OrderCommand::Retention(one_of(
                    dice,
                    &[set, set, RetentionOrder::EraseCards { through }, RetentionOrder::EraseLog { through }],
                ))
            }
            Kind::UpdatePolicy => {
                let role =
                    one_of(dice, &[OfficerRole::Operator, OfficerRole::SecurityOfficer, OfficerRole::Administrator]);
                let approvals = [(CommandClass::Revoke, ApprovalRule { role, count: 1 })].into();
                OrderCommand::UpdatePolicy {
                    policy: Policy { approvals, destroy_after_revocation_millis: Some(0), ..Policy::default() },
                }
            }
            Kind::SetKeyRules => OrderCommand::SetKeyRules {
                rules: KeyRules { approvers: one_of(dice, &KeyApprovers::ALL), ..KeyRules::ALLOW_ALL },
            },
            Kind::UpdateAnchors => {
                OrderCommand::UpdateAnchors { anchors: vec![CAST.false_ca.anchor(), CAST.card_ca.anchor()] }
            }
            Kind::SetStatusSources => OrderCommand::SetStatusSources { sources: vec![CAST.card_ca.ocsp_source()] },
            Kind::AcceptAnswers => self.acceptance(self.now.minus(DAY)),
            Kind::SetRosterNames => {
                let sites = vec![SiteName { id: node(1), name: "another site".parse()? }];
                OrderCommand::SetRosterNames { names: RosterNames { sites, ..RosterNames::default() } }
            }
            Kind::SetMinorityThreshold => OrderCommand::SetMinorityThreshold { allowed: true },
            Kind::UpdateRoster => {
                let mut nodes = roster.nodes.clone();
                let mut officers = roster.officers.clone();
                match dice.below(3) {
                    0 => nodes.push(self.new_machine(node(nodes.len() as u8 + 1), true).entry),
                    1 => _ = nodes.pop(),
                    _ => officers.last_mut().context("no officer is left")?.role = OfficerRole::Operator,
                }
                OrderCommand::UpdateRoster { nodes, coordinators: roster.coordinators.clone(), officers }
            }
            Kind::ReplaceStore => {
                let mut honest = self.seated(roster);
                honest.retain(|machine| !self.is_groups(machine));
                let machine = self.new_machine(dice.pick(&honest).map_or_else(|| node(1), |site| site.entry.id), true);
                OrderCommand::ReplaceStore { node: machine.entry, store: machine.store }
            }
            Kind::MakeStrict => {
                let kind = one_of(dice, &[AnchorKind::ApplicantHpki, AnchorKind::HpkiSigning]);
                let applicant_cas = vec![AnchorEntry { kind, ..CAST.false_ca.anchor() }];
                OrderCommand::MakeStrict(Conversion { applicant_cas, administrators: Vec::new(), ..conversion(chain) })
            }
        };
        let mut object_version = roster.version_for(&command).map_or_else(|| self.state.version_for(&command), Ok)?;
        // An order for the next version waits for an honest change.
        object_version.0 += u64::from(dice.permille(50));
        Ok(Draft {
            body: OrderBody { cluster: roster.cluster, id, not_after: self.now.plus(DAY), object_version, command },
            crl,
        })
    }

    fn write_binding(&self, kind: Kind, dice: &mut Dice) -> OrderCommand {
        let card = &CAST.groups_card;
        // The card can be bound only once, and the newcomer needs no notice.
        let is_doctors = kind == Kind::BindWithNotice || dice.permille(500);
        let credential = if is_doctors { CAST.doctor.credential() } else { CAST.newcomer.credential() };
        let binding = Binding {
            cluster: self.record.cluster,
            credential,
            kind: card.kind,
            card: card.hash(),
            nonce: Challenge::new(dice.bytes()),
        };
        let certificate = card.der.clone();
        let card_signature = card.sign(&binding.message());
        if kind == Kind::BindWithNotice {
            return OrderCommand::BindWithNotice { binding, certificate, intermediates: Vec::new(), card_signature };
        }
        // Without her card, the group has only what that card signed for another purpose.
        let signed = if self.group.has(Member::Card) { binding.message() } else { b"a login".to_vec() };
        let bound_card = match dice.below(5) {
            0 => Some(BoundCardApproval {
                certificate: CAST.doctors_card.der.clone(),
                signature: CAST.doctors_card.sign(&signed),
            }),
            1 => Some(BoundCardApproval { certificate: certificate.clone(), signature: card_signature.clone() }),
            _ => None,
        };
        OrderCommand::BindAuthenticator { binding, certificate, intermediates: Vec::new(), card_signature, bound_card }
    }

    /// Returns a CRL and its issuer: a genuine one, fresh or stale, or a false one that lists the doctor.
    fn write_crl(&self, dice: &mut Dice) -> (Vec<u8>, Option<Blob>) {
        if dice.permille(500) {
            return (CAST.signing_ca.crl(self.index, self.now.minus(one_of(dice, &[0, 10 * DAY])), &[]), None);
        }
        (
            CAST.false_ca.crl(self.index, self.now, &[DOCTOR_SERIAL]),
            dice.permille(500).then(|| CAST.false_ca.der.clone()),
        )
    }
}
