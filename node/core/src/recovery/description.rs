//! What people read before they sign a plan.

use super::{Offer, OfferedPoint, Plan, Restriction};

impl Offer {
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

impl Plan {
    /// Returns the result in one line.
    #[must_use]
    pub fn summary(&self) -> String {
        format!(
            "point of {}; all {} key(s) at {} sites; {} later restriction(s) hold; {} later order(s) are lost",
            self.point.at,
            self.point.keys,
            self.share_holders().len(),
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
            lines.push(format!("  site {site}: {shares}; {journal}"));
            lines.extend(
                offer.successor.iter().map(|node| format!("    new key {} at {}", node.identity, node.address)),
            );
        }
        let mut section = |title: &str, items: Vec<String>| {
            lines.extend((!items.is_empty()).then(|| format!("{title}:")));
            lines.extend(items.into_iter().map(|item| format!("  {item}")));
        };
        let changes = self.chain.orders().iter().skip(self.point.revision as usize);
        section("These later changes of the cluster hold", changes.flat_map(|order| order.body.describe()).collect());
        section(
            "The roster has these earlier replacements; make sure that each store is its site's",
            self.chain.unconsented().iter().map(|one| one.describe().en).collect(),
        );
        let describe = |one: &Restriction| match one.order.body.describe().swap_remove(0) {
            signed if signed == one.summary => signed,
            signed => format!("{signed} ({})", one.summary),
        };
        section("These later restrictions hold", self.restrictions.certain.iter().map(describe).collect());
        section(
            "These outdated orders have too few journals or approvals, so they ONLY SUSPEND; repeat those that are meant",
            self.restrictions.doubtful.iter().map(describe).collect(),
        );
        section(
            "These journalled orders are IGNORED, because their approvals are invalid",
            self.restrictions.ignored.iter().map(ToString::to_string).collect(),
        );
        section("These later orders are LOST", self.lost.iter().map(|one| one.summary.clone()).collect());
        section(
            "The unfinished keys and pending cards of these holders are LOST",
            self.point.unfinished.iter().map(ToString::to_string).collect(),
        );
        section(
            "These plans are given up; ask each of their sites first that it has NOT APPLIED one",
            self.body.replaces.iter().map(ToString::to_string).collect(),
        );
        if self.body.accepts_journal_gaps {
            lines
                .push("GAPS IN THE JOURNALS ARE ACCEPTED: what was revoked after the point may sign again.".to_owned());
        }
        if cluster.is_strict() {
            lines.push("The cluster stays strict.".to_owned());
        } else if let Some(offer) = self.body.offers.iter().find(|offer| offer.body.journal.has_consent_rule) {
            lines.push(format!("Replacing a store needs the consent of sites, as site {} reports.", offer.node));
        }
        lines.push("All sessions and all orders in the inbox end.".to_owned());
        if self.sites().len() < cluster.stop_quorum() {
            lines.push(format!(
                "A lying site could still sign together with the absent ones; offers of {} sites would rule that out.",
                cluster.stop_quorum()
            ));
        }
        lines.push(format!("SHA-256 of the plan: {}", self.digest));
        lines
    }
}
