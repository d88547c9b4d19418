//! An order is executed once, however often it reaches the log. Its other entries are refused.

use super::{Checked, Evidence};

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    let outcomes = evidence.outcomes();
    for write in &evidence.said.writes {
        // A log that began anew behind a snapshot has none of them any more.
        let Some(indices) = evidence.orders.get(&write.order) else { continue };
        let times = indices.iter().filter(|index| outcomes.get(index) == Some(&true)).count();
        checked.look(times == 1 || (times == 0 && !write.is_acknowledged), || {
            format!("order {} was executed {times} times, by entries {indices:?}", write.order)
        });
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::OrderId;

    use super::*;
    use crate::torment::checker::testing::{applied, evidence, refused, violations};
    use crate::torment::writers::Write;

    #[test]
    fn order_applied_twice_or_lost_is_detected() {
        let broken = |entries, is_acknowledged| {
            let mut evidence = evidence();
            let order = OrderId::new([1; OrderId::LEN]);
            evidence.said.writes.push(Write { order, facility: "clinic-1".parse().expect("a name"), is_acknowledged });
            evidence.orders.insert(order, [7, 9].into());
            evidence.logs[0].entries = entries;
            violations(check, &evidence)
        };
        assert_eq!(broken(vec![applied(7, 1), refused(9)], true), 0);
        assert_eq!(broken(vec![applied(7, 1), applied(9, 1)], true), 1);
        assert_eq!(broken(vec![refused(7), refused(9)], true), 1);
        assert_eq!(broken(vec![refused(7), refused(9)], false), 0);
    }
}
