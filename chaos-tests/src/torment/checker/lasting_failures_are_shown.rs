//! Whenever requests fail for more than 10 s, a light says so and names the right part.

use std::time::Duration;

use tokio::time::Instant;

use super::Checked;
use crate::half_faults::{Light, Part, Reading};

/// How long requests may fail before the lights must show it.
const GRACE: Duration = Duration::from_secs(10);
/// Failed documents that were sent at most this far apart belong to one outage, even if others were signed between.
const PAUSE_MAX: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::torment) enum Requests {
    Documents,
    Logins,
}

/// A time in which requests failed. It ends when the last of them was sent, since the wait for an answer may outlast
/// the fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::torment) struct Outage {
    pub(in crate::torment) of: Requests,
    pub(in crate::torment) from: Instant,
    pub(in crate::torment) until: Instant,
}

/// A part, and the time for which a nemesis kept it from working.
#[derive(Debug, Clone, Copy)]
pub(in crate::torment) struct Culprit {
    pub(in crate::torment) part: Part,
    pub(in crate::torment) from: Instant,
    pub(in crate::torment) until: Instant,
}

impl Outage {
    /// Groups the instants at which failed documents were sent.
    pub(in crate::torment) fn of_documents(mut sent: Vec<Instant>) -> Vec<Self> {
        sent.sort_unstable();
        let groups = sent.chunk_by(|earlier, later| *later - *earlier <= PAUSE_MAX);
        groups.map(|group| Self { of: Requests::Documents, from: group[0], until: group[group.len() - 1] }).collect()
    }

    /// Says what a reading leaves out, if anything.
    fn omission(&self, reading: &Reading, culprits: &[Culprit]) -> Option<String> {
        let admits = match self.of {
            Requests::Documents => Light::denies_signing,
            Requests::Logins => Light::denies_logins,
        };
        if !reading.coordinators.iter().any(admits) {
            return Some("no coordinator says so".to_owned());
        }
        let mut in_force = culprits.iter().filter(|culprit| (culprit.from..culprit.until).contains(&reading.at));
        let unnamed = in_force.find(|culprit| !culprit.part.is_named_in(reading))?;
        Some(format!("no light names {}", unnamed.part))
    }
}

/// Judges each outage by the readings from its tenth second on. Most of them must be right: one right reading would
/// excuse a light that flickers, and a busy machine may spoil a single one.
pub(in crate::torment) fn check(
    outages: &[Outage],
    culprits: &[Culprit],
    readings: &[Reading],
    started: Instant,
) -> Checked {
    let mut checked = Checked::new("lasting_failures_are_shown");
    for outage in outages {
        let due = outage.from + GRACE..outage.until;
        let judged: Vec<&Reading> = readings.iter().filter(|reading| due.contains(&reading.at)).collect();
        if judged.is_empty() {
            continue;
        }
        let omissions: Vec<(String, &Reading)> =
            judged.iter().filter_map(|reading| Some((outage.omission(reading, culprits)?, *reading))).collect();
        checked.look(2 * omissions.len() < judged.len(), || {
            let (omission, reading) = &omissions[0];
            format!(
                "{:?} failed from {:.0} s to {:.0} s, and {} of {} readings do not show it: {omission}; the lights: {:?}",
                outage.of,
                (outage.from - started).as_secs_f64(),
                (outage.until - started).as_secs_f64(),
                omissions.len(),
                judged.len(),
                reading.complaints(),
            )
        });
    }
    checked
}

#[cfg(test)]
mod tests {
    use warifu_protocol::NodeId;

    use super::*;
    use crate::half_faults::Store;

    const AUDIT_LOG_WAITS: &str = "a write to the audit log has waited 9 s: check the disk";
    const TOO_FEW: &str = "2 of 5 nodes are ready to sign; a signature needs 3: node 1 does not respond";

    /// What node 2 and the second coordinator say. All others are ready.
    type Pages = (Light, Light);

    fn node(id: u8) -> NodeId {
        NodeId::new(id).expect("a node's id")
    }

    fn ready() -> Light {
        Light::Ready("ready\n".to_owned())
    }

    fn red(text: &str) -> Light {
        Light::NotReady(text.to_owned())
    }

    /// Checks an outage of so many seconds, during which the pages are read each second.
    fn judge(of: Requests, seconds: u64, part: Part, pages: impl Fn(u64) -> Pages) -> Checked {
        let from = Instant::now();
        let until = from + Duration::from_secs(seconds);
        let reading = |second| {
            let (of_node, of_coordinator) = pages(second);
            Reading {
                at: from + Duration::from_secs(second),
                nodes: [(node(1), ready()), (node(2), of_node)].into(),
                coordinators: vec![ready(), of_coordinator],
            }
        };
        let readings: Vec<Reading> = (0..=seconds).map(reading).collect();
        check(&[Outage { of, from, until }], &[Culprit { part, from, until }], &readings, from)
    }

    fn violations(part: Part, pages: &Pages) -> Vec<String> {
        let checked = judge(Requests::Documents, 20, part, |_| pages.clone());
        assert_eq!(checked.looked_at, 1);
        checked.violations
    }

    #[test]
    fn green_lights_break_it_only_after_ten_seconds() {
        let green = |seconds| judge(Requests::Documents, seconds, Part::Node(node(1)), |_| (ready(), ready()));
        assert_eq!(green(10).looked_at, 0);
        assert!(green(12).violations[0].contains("no coordinator says so"));
    }

    #[test]
    fn a_red_node_does_not_excuse_coordinators_that_promise_signatures() {
        let part = Part::Disk(node(2), Store::AuditLog);
        assert!(violations(part, &(red(AUDIT_LOG_WAITS), ready()))[0].contains("no coordinator says so"));
    }

    #[test]
    fn readiness_must_name_the_failed_part() {
        let disk = (red(AUDIT_LOG_WAITS), red(TOO_FEW));
        let clock = (red("this node doubts its clock"), red(TOO_FEW));
        let links = (ready(), red("this coordinator reaches only 0 of 5 nodes"));
        let silent = (Light::Silent, red(TOO_FEW));
        let cases = [
            (&disk, Part::Disk(node(2), Store::AuditLog), Part::Disk(node(2), Store::Journal)),
            (&disk, Part::Disk(node(2), Store::DataDisk), Part::Disk(node(1), Store::DataDisk)),
            (&disk, Part::Node(node(1)), Part::Node(node(2))),
            (&clock, Part::Clock(node(2)), Part::Clock(node(1))),
            (&links, Part::LinksOfCoordinator(1), Part::LinksOfCoordinator(0)),
            (&silent, Part::Node(node(1)), Part::Disk(node(2), Store::AuditLog)),
        ];
        for (pages, named, other) in cases {
            assert_eq!(violations(named, pages), [""; 0], "{named}");
            assert!(violations(other, pages)[0].contains(&format!("no light names {other}")));
        }
    }

    #[test]
    fn flickering_readiness_fails_but_one_late_page_passes() {
        let holds = |is_red: fn(u64) -> bool| {
            let pages = |second| (ready(), if is_red(second) { red(TOO_FEW) } else { ready() });
            judge(Requests::Documents, 30, Part::Node(node(1)), pages).violations.is_empty()
        };
        assert!(!holds(|second| second % 3 == 0));
        assert!(holds(|second| second >= 10 && second != 15));
    }

    #[test]
    fn login_readiness_is_judged_apart_from_signing() {
        let holds =
            |of, light: &Light| judge(of, 20, Part::Node(node(1)), |_| (ready(), light.clone())).violations.is_empty();
        let no_logins = Light::Ready("ready\nno logins: node 1 lags 12 s behind the log\n".to_owned());
        assert!(holds(Requests::Logins, &no_logins) && !holds(Requests::Documents, &no_logins));
        let no_documents = red(&format!("{TOO_FEW}\nlogins are possible\n"));
        assert!(holds(Requests::Documents, &no_documents) && !holds(Requests::Logins, &no_documents));
    }

    #[test]
    fn failures_that_are_close_together_are_one_outage() {
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let outages = Outage::of_documents([3, 0, 1, 9].map(at).to_vec());
        let spans: Vec<_> = outages.iter().map(|outage| (outage.from, outage.until)).collect();
        assert_eq!(spans, [(at(0), at(3)), (at(9), at(9))]);
    }
}
