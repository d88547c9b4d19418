//! No disk is damaged: every page has its checksum, every share opens, every audit entry is in its tree.

use super::{Checked, Evidence};

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    checked.looked_at = evidence.disks;
    checked.violations.clone_from(&evidence.damage);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::torment::checker::testing::{evidence, violations};

    #[test]
    fn damage_is_told() {
        let mut evidence = evidence();
        assert_eq!(violations(check, &evidence), 0);
        evidence.damage.push("node 1: a page does not have its checksum".to_owned());
        assert_eq!(violations(check, &evidence), 1);
    }
}
