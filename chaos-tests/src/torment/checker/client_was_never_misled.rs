//! No client received an invalid signature, and nothing was signed after a client was told that it had been stopped.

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
