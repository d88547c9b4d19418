//! The time that a signature's timestamps prove.

use warifu_document::signature::{SignatureTimestamp, Unsigned, instant};
use warifu_pki::Certificate;
use warifu_protocol::UnixMillis;

use super::checks::Check;
use super::judgement::{Flaw, Judgement};
use super::report::TimestampReport;
use super::status::{Answers, Enclosed};
use super::times::{SKEW_MILLIS, Times};
use super::timestamp::{Token, verify_token};
use super::verifier::Verifier;
use crate::error::chain;

impl Verifier {
    /// Returns the time of the latest signature timestamp that verifies. A signer could add earlier ones.
    pub(super) fn check_timestamps(
        &self,
        unsigned: &Unsigned,
        now: UnixMillis,
    ) -> (Option<UnixMillis>, TimestampReport) {
        let mut report =
            TimestampReport { archive_not_checked: unsigned.archive_timestamps, ..TimestampReport::default() };
        if unsigned.timestamps.is_empty() {
            return (None, report);
        }
        if !self.has_timestamp_cas() {
            report.problem = Some("no timestamp CA is trusted".to_owned());
            return (None, report);
        }
        match self.latest_token(unsigned, now) {
            Ok(token) => {
                report.signature = Check::Passed;
                report.time = Some(instant(token.time).to_string());
                report.authority = Some(token.signer.subject().to_string());
                (Some(token.time), report)
            }
            Err(problem) => {
                report.signature = Check::Failed;
                report.problem = Some(problem);
                (None, report)
            }
        }
    }

    /// Returns the latest token that verifies, or else the problem of the document's first.
    fn latest_token(&self, unsigned: &Unsigned, now: UnixMillis) -> Result<Token, String> {
        let others = Vec::from_iter(unsigned.certificates.iter().chain(self.stampers.listed()).cloned());
        let tokens = unsigned
            .timestamps
            .iter()
            .map(|stamp| read_token(stamp.as_ref().map_err(|error| chain(error))?, &others, now));
        let mut tokens = Vec::from_iter(tokens.enumerate());
        tokens.sort_by_key(|(_, token)| token.as_ref().ok().map(|token| token.time));
        let mut first_problem = String::new();
        for (position, token) in tokens.into_iter().rev() {
            match token.and_then(|token| self.check_authority(token, &others, unsigned)) {
                Ok(token) => return Ok(token),
                Err(problem) if position == 0 => first_problem = problem,
                Err(_) => {}
            }
        }
        Err(first_problem)
    }

    fn check_authority(&self, token: Token, others: &[Certificate], unsigned: &Unsigned) -> Result<Token, String> {
        let others = [others, token.certificates.as_slice()].concat();
        let paths = self
            .stampers
            .paths(&token.signer, &others)
            .map_err(|error| format!("its certificate does not chain to a trusted timestamp CA: {error}"))?;
        let enclosed = Enclosed::new(others, &unsigned.crls, &self.stampers, &paths);
        let (known, no_answers) = (self.known.lock(), Answers::new());
        let times = Times { stamped: Some(token.time), ..Times::new(token.time, None) };
        let sources = known.sources(&self.stampers, &enclosed, &no_answers, times);
        // The path needs no CRL. A token from before a routine revocation stays valid (RFC 3161, section 4).
        let judgement = Judgement::of_paths(paths.iter().map(|path| sources.of_path(path)), times);
        match judgement.flaws.last() {
            None | Some((Flaw::RevokedLater | Flaw::Uncovered, _)) => Ok(token),
            Some((flaw, certificate)) => Err(flaw.describe(certificate)),
        }
    }
}

fn read_token(stamp: &SignatureTimestamp, others: &[Certificate], now: UnixMillis) -> Result<Token, String> {
    let token = verify_token(&stamp.token, &stamp.stamped, others).map_err(|error| chain(&error))?;
    if token.time > now.plus(SKEW_MILLIS) {
        return Err(format!("it is dated {}, which is in the future; check the clock", instant(token.time)));
    }
    Ok(token)
}
