//! What people read before they sign a plan.

use warifu_protocol::description::{Description, NoSources};
use warifu_protocol::language::Language;
use warifu_protocol::{ClusterRecord, Order, OrderCommand, UnixMillis};

use crate::recovery::{OfferedPoint, RecoveryOffer, RecoveryPlan, Restriction, recovered_node, recoveries_before};

impl RecoveryOffer {
    /// Lists the offered points.
    #[must_use]
    pub fn describe_points(&self) -> String {
        let describe = |OfferedPoint { point, shares, is_journalled }: &OfferedPoint| {
            let gap = if *is_journalled { "" } else { " and a GAP in its journal" };
            format!("point {} of {} with {shares} of {} keys{gap}", point.index, point.at, point.keys)
        };
        let points = Vec::from_iter(self.points.iter().map(describe));
        if points.is_empty() { "no usable point".to_owned() } else { points.join(", ") }
    }
}

impl RecoveryPlan {
    /// Returns the result in one line.
    #[must_use]
    pub fn summary(&self) -> String {
        let suspended = match self.restrictions.failed_switches.len() {
            0 => String::new(),
            count => format!("; {count} switch(es) to a new key only suspend"),
        };
        let set_back = if self.sets_times_back() { ", set back to the plan's time" } else { "" };
        format!(
            "point of {}{set_back}; all {} key(s) at {} sites; {} later restriction(s) hold; {} later order(s) are lost{suspended}",
            self.point.at,
            self.point.keys,
            self.share_nodes().len(),
            self.restrictions.certain.len(),
            self.lost.len()
        )
    }

    /// Describes the plan, one fact a line.
    #[must_use]
    pub fn describe(&self) -> Vec<String> {
        let cluster = self.chain.cluster();
        let action = if self.body.is_drill { "DRILL for" } else { "RECOVER, and retire every store of," };
        let mut lines = vec![format!("{action} cluster {} from backup point {}", cluster.cluster, self.point.index)];
        for site in cluster.node_ids() {
            let Ok(offer) = self.offer(site) else {
                lines.push(format!("  site {site}: absent; it returns as after a lost disk"));
                continue;
            };
            let shares =
                if offer.has(&self.point) { "has all its shares" } else { "LACKS this point, and needs a repair" };
            let journal = match offer.journal.end {
                end if end.0 == 0 => "it has NO JOURNAL".to_owned(),
                end if !offer.follows(&self.point) => format!("its journal MAY LACK restrictions, and ends at {end}"),
                end => format!("its journal ends at {end}"),
            };
            let latest = match offer.latest_time() {
                UnixMillis(0) => String::new(),
                at if self.present.precedes(at) => format!("; its latest time is {at}, IN THE FUTURE"),
                at => format!("; its latest time is {at}"),
            };
            lines.push(format!("  site {site}: {shares}; {journal}{latest}"));
            lines.extend(
                offer.successor.iter().map(|node| format!("    new key {} at {}", node.identity, node.address)),
            );
        }
        let mut section = |title: &str, items: Vec<String>| {
            lines.extend((!items.is_empty()).then(|| format!("{title}:")));
            lines.extend(items.into_iter().map(|item| format!("  {item}")));
        };
        section(
            "Too few sites offer these NEWER points; less is lost if the others can correct their offers, or have a later copy",
            self.describe_newer_points(false),
        );
        section("These newer points are SKIPPED, because they lie in the future", self.describe_newer_points(true));
        let changes = self.later_changes().flat_map(|(order, before)| self.describe_change(order, before));
        section("These later changes of the cluster hold", changes.collect());
        section(
            "The roster has these earlier replacements; make sure that each store is its site's",
            self.chain.unconsented().iter().map(|one| one.describe().en).collect(),
        );
        let describe = |one: &Restriction| self.describe_restriction(one);
        section("These later restrictions hold", self.restrictions.certain.iter().flat_map(describe).collect());
        let failed = self
            .restrictions
            .failed_switches
            .iter()
            .flat_map(|(one, fault)| describe(one).into_iter().chain([format!("  {fault}")]));
        section(
            "These switches ONLY SUSPEND; switch each holder again before resuming her, or her FORMER key signs",
            failed.collect(),
        );
        let (stops, others): (Vec<_>, Vec<_>) =
            self.restrictions.doubtful.iter().partition(|one| one.order.body.command.is_stopping());
        for (orders, fate) in [(stops, "ONLY SUSPEND"), (others, "are NOT APPLIED")] {
            section(
                &format!(
                    "These outdated orders have too few journals or approvals, so they {fate}; repeat those that are meant"
                ),
                orders.into_iter().flat_map(describe).collect(),
            );
        }
        section(
            "These journalled orders are IGNORED, because their approvals or consents are invalid",
            self.restrictions.ignored.iter().map(ToString::to_string).collect(),
        );
        section("These later orders are LOST", self.describe_lost());
        section(
            "The unfinished keys and pending cards of these holders are LOST",
            self.point.unfinished.iter().map(ToString::to_string).collect(),
        );
        section(
            "These plans are given up; ask each of their sites first that it has NOT APPLIED one",
            self.body.replaces.iter().map(ToString::to_string).collect(),
        );
        lines.extend(self.describe_limits());
        lines.push(format!("SHA-256 of the plan: {}", self.digest));
        lines
    }

    /// Names each site's newest point after the plan's, among those that lie in the future or among the others.
    fn describe_newer_points(&self, in_future: bool) -> Vec<String> {
        let newer = self.body.offers.iter().filter_map(|offer| {
            let is_meant = |one: &&OfferedPoint| {
                // A plan that takes a future point has skipped none for its time.
                let is_skipped = self.present.precedes(one.point.at) && !self.sets_times_back();
                one.point.index > self.point.index && is_skipped == in_future
            };
            let point = &offer.body.points.iter().rfind(is_meant)?.point;
            Some(format!("site {}: point {} of {}", offer.node, point.index, point.at))
        });
        newer.collect()
    }

    /// Returns the latest true time that the journals are known to reach.
    fn journalled_until(&self) -> Option<UnixMillis> {
        let mut times = vec![self.point.at];
        for offer in &self.body.offers {
            let journal = &offer.body.journal;
            times.push(journal.end);
            if self.present.precedes(journal.end) {
                times.extend(journal.dates().into_values());
            }
        }
        times.into_iter().filter(|at| at.0 > 0 && !self.present.precedes(*at)).max()
    }

    /// Says what the plan cannot know or promise.
    fn describe_limits(&self) -> Vec<String> {
        let cluster = self.chain.cluster();
        let advice = "If the CA's records have a later stop, the desk must add it.";
        let mut lines = vec![match (self.journalled_until(), self.future_time()) {
            (Some(end), None) => format!("Orders after {end} are in no offered journal. {advice}"),
            (Some(end), Some(_)) => format!("Orders after {end} may be in no offered journal. {advice}"),
            (None, _) => {
                "No offered journal shows when it truly ends. If the CA's records have a stop that neither the \
                point nor this plan has, the desk must add it."
                    .to_owned()
            }
        }];
        if let Some(future) = self.future_time() {
            lines.push(format!(
                "A FUTURE TIME IS ACCEPTED: the new log begins at {}, and the old stores count in searches and proofs of \
                 absence until {future}.",
                self.body.at
            ));
        }
        if self.sets_times_back() {
            lines.push(
                "No earlier point is complete, so the point's TIMES ARE SET BACK. Certificates that ended too early hold \
                 again, and cards whose notice ended too early are unbound."
                    .to_owned(),
            );
        }
        if self.body.accepts_journal_gaps {
            lines
                .push("GAPS IN THE JOURNALS ARE ACCEPTED: what was revoked after the point may sign again.".to_owned());
        }
        if cluster.is_strict() {
            lines.push("The cluster stays strict.".to_owned());
        }
        lines.push("All sessions and all orders in the inbox end, and all handovers of cards become void.".to_owned());
        if self.sites().len() < cluster.stop_quorum() {
            lines.push(format!(
                "A lying site could still sign together with the absent ones; offers of {} sites would rule that out.",
                cluster.stop_quorum()
            ));
        }
        lines
    }

    /// An order that replaces a whole list is shown by its difference.
    fn describe_change(&self, order: &Order, before: &ClusterRecord) -> Vec<String> {
        if let Some(node) = recovered_node(order) {
            let at = order.body.not_after;
            return vec![format!(
                "the recovery of {at} gave site {} the key {} at {}",
                node.id, node.identity, node.address
            )];
        }
        let difference = |part: &str| -> Vec<String> {
            let changes = super::change(before, &order.body).into_iter().map(|line| format!("  {line}"));
            std::iter::once(format!("CHANGE THE {part}")).chain(changes).collect()
        };
        let mut lines = match order.body.command {
            OrderCommand::UpdateRoster { .. } => difference("ROSTER"),
            OrderCommand::UpdatePolicy { .. } => difference("POLICY"),
            OrderCommand::UpdateAnchors { .. } => difference("PINNED CAs"),
            OrderCommand::SetRosterNames { .. } => difference("NAMES"),
            OrderCommand::SetStatusSources { .. } => difference("SOURCES OF STATUS"),
            _ => Description::of(&order.body.command, before).lines(Language::English),
        };
        lines.push(self.describe_origin(order));
        lines
    }

    fn describe_restriction(&self, Restriction { order, summary, .. }: &Restriction) -> Vec<String> {
        let mut lines = Description::of(&order.body.command, &NoSources).lines(Language::English);
        if lines[0] != *summary {
            lines[0] += &format!(" ({summary})");
        }
        lines.push(self.describe_origin(order));
        lines
    }

    fn describe_origin(&self, order: &Order) -> String {
        let officers = Vec::from_iter(order.approvals.iter().map(|approval| approval.officer.as_str()));
        let is_dated = self.dates.contains_key(&order.body.digest());
        let time = if is_dated { self.time_of(order).to_string() } else { "an unknown time".to_owned() };
        format!("  order {} of {time}, approved by {}", order.body.id, officers.join(", "))
    }

    fn describe_lost(&self) -> Vec<String> {
        let new = self.lost.iter().filter(|one| recoveries_before(one.index) + 1 >= self.number.into());
        let mut lines = Vec::from_iter(new.map(|one| one.summary.clone()));
        let earlier = self.lost.len() - lines.len();
        lines.extend(
            (earlier > 0)
                .then(|| format!("{earlier} order(s) from before the last recovery, which the JSON output lists")),
        );
        lines
    }
}
