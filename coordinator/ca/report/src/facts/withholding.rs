//! What a report leaves out once its criteria are judged, because its readers may not learn it.
//!
//! A name is not the only way to find a holder. A serial number, the hash of a key or of a certificate, a session, or a
//! time to the second can each be looked up in a prescription or a CRL. So the form without names keeps no row about a
//! holder at all, except that a leak keeps its day.

use std::mem::take;

use warifu_protocol::UnixMillis;

use super::addendum::Withheld;
use super::endings::EndingKind;
use super::stops::Leak;
use super::whole::{Facts, Holder, IncidentKind};
use crate::time::DAY;

/// Stands for a site's own text, which may name any credential.
const WITHHELD: &str = "非掲載 / withheld";

impl Facts {
    /// Removes what the report's scope excludes.
    pub(crate) fn withhold(&mut self) {
        let Some(scope) = self.addendum().map(|more| more.scope.clone()) else { return };
        if scope.issuers.is_empty() && !scope.without_names {
            return;
        }
        for incident in &mut self.incidents {
            if matches!(incident.kind, IncidentKind::Alarm | IncidentKind::ShareDamaged) {
                WITHHELD.clone_into(&mut incident.detail);
            }
        }
        for alarm in self.sites.iter_mut().filter_map(|site| site.status.as_mut()?.alarm.as_mut()) {
            WITHHELD.clone_into(alarm);
        }
        let of_others = take(&mut self.sample.of_other_cas);
        let is_shown = |session: &_| !scope.without_names && !of_others.contains(session);
        self.sample.sessions.retain(is_shown);
        self.sample.defects.retain(|defect| is_shown(&defect.session));
        if scope.without_names {
            self.withhold_rows();
        }
    }

    fn withhold_rows(&mut self) {
        let Some(more) = &mut self.supplement else { return };
        let Some(addendum) = &mut more.addendum else { return };
        let (bindings, endings) = (take(&mut self.bindings), take(&mut self.endings));
        let ended = |kind| endings.iter().filter(|ending| ending.kind == kind).count() as u64;
        let renewals = more.renewals.get_or_insert_default();
        let of_registry = |count: u64| self.keys.is_some().then_some(count);
        addendum.withheld = Some(Withheld {
            bindings: bindings.len() as u64,
            applications: bindings.iter().filter(|one| one.application.is_some()).count() as u64,
            announced_cards: drained(&mut addendum.announced_cards),
            handovers: drained(&mut renewals.handovers),
            revocations: ended(EndingKind::Revocation),
            destructions: ended(EndingKind::Destruction),
            listings: more.listings.as_mut().map(drained),
            switches: of_registry(drained(&mut renewals.switches)),
            cancellations: of_registry(drained(&mut addendum.cancellations)),
            owed_revocations: of_registry(drained(&mut renewals.owed_revocations)),
        });
        addendum.stops.orders.clear();
        for leak in addendum.stops.leaks.iter_mut().flatten() {
            *leak = Leak { at: leak.at.map(start_of_day), holder: Holder::default(), key: None, ..*leak };
        }
    }
}

/// Removes all rows, and returns their number.
fn drained<T>(rows: &mut Vec<T>) -> u64 {
    take(rows).len() as u64
}

fn start_of_day(at: UnixMillis) -> UnixMillis {
    at.minus(at.plus(UnixMillis::JAPAN_MILLIS).0 % DAY)
}
