//! No client was given a signature that does not hold, and nothing was signed that a client had been told is over.

use super::{Checked, Evidence};

pub(super) fn check(evidence: &Evidence, checked: &mut Checked) {
    let said = &evidence.said;
    checked.looked_at = (said.requests.len() + said.stopped.len()) as u64;
    checked.violations.clone_from(&said.broken);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::torment::checker::testing::{evidence, violations};

    #[test]
    fn what_a_client_saw_is_told() {
        let mut evidence = evidence();
        assert_eq!(violations(check, &evidence), 0);
        evidence.said.broken.push("signed after its end".to_owned());
        assert_eq!(violations(check, &evidence), 1);
    }
}
