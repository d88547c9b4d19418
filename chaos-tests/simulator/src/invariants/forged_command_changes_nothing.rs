//! Every node refuses a command that is unauthorized, replayed, expired, or written for another state.

use super::{Fact, Ground, Invariant};

#[derive(Debug, Default)]
pub(super) struct Promise;

impl Invariant for Promise {
    fn check(&mut self, fact: &Fact, _: &Ground<'_>) -> Result<(), String> {
        let Fact::Committed { index, kind, void: Some(reason), refused: None, .. } = fact else { return Ok(()) };
        Err(format!("entry {index} ({kind}) took effect, though {reason}"))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    #[test]
    fn a_void_entry_that_is_applied_is_a_breach() {
        let refused = Some("signature-invalid".to_owned());
        let void = Some("nobody said it");
        assert_eq!(check_all::<Promise>(&[committed(1, "enrol", void, refused, Vec::new())]), Ok(()));
        assert_eq!(check_all::<Promise>(&[committed(1, "enrol", None, None, Vec::new())]), Ok(()));
        assert!(check_all::<Promise>(&[committed(1, "enrol", void, None, Vec::new())]).is_err());
    }
}
