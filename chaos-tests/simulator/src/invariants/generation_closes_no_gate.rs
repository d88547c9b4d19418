//! No entry of the generation of an RSA key stops a node from signing, or one liar could stop them all. The driver and
//! the messages have no access to the gate.

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise;

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, _: &Ground<'_>) -> Result<(), String> {
        match fact {
            Fact::GateClosed { site, kind } if kind.starts_with("rsa-generation-") => {
                Err(format!("node {site} stopped signing at an entry of the kind {kind}"))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use warifu_protocol::generation::GenerationStep;

    #[test]
    fn a_gate_that_a_void_attempt_closes_is_a_breach() {
        let closed_by = |kind| check_all::<Promise>(&[Fact::GateClosed { site: node(1), kind }]);
        assert_eq!(closed_by("node-started"), Ok(()));
        assert!(closed_by(generating().generation_step(1, GenerationStep::Overdue).kind()).is_err());
    }
}
