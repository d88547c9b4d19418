//! The time that a signature's timestamps prove.

use warifu_document::signature::{SignatureTimestamp, Unsigned, instant};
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
        if !self.has_timestamp_cas() {
            report.problem = unsigned.timestamps.first().map(|_| "no timestamp CA is trusted".to_owned());
            return (None, report);
        }
        let outcomes = Vec::from_iter(
            unsigned
                .timestamps
                .iter()
                .map(|stamp| self.check_timestamp(stamp.as_ref().map_err(|error| chain(error))?, unsigned, now)),
        );
        let latest = outcomes.iter().flatten().max_by_key(|token| token.time);
        if let Some(token) = latest {
            report.signature = Check::Passed;
            report.time = Some(instant(token.time).to_string());
            report.authority = Some(token.signer.subject().to_string());
        } else if let Some(Err(problem)) = outcomes.first() {
            (report.signature, report.problem) = (Check::Failed, Some(problem.clone()));
        }
        (latest.map(|token| token.time), report)
    }

    fn check_timestamp(
        &self,
        stamp: &SignatureTimestamp,
        unsigned: &Unsigned,
        now: UnixMillis,
    ) -> Result<Token, String> {
        let mut others = Vec::from_iter(unsigned.certificates.iter().chain(self.stampers.listed()).cloned());
        let token = verify_token(&stamp.token, &stamp.stamped, &others).map_err(|error| chain(&error))?;
        if token.time > now.plus(SKEW_MILLIS) {
            return Err(format!("it is dated {}, which is in the future; check the clock", instant(token.time)));
        }
        others.extend_from_slice(&token.certificates);
        let paths = self
            .stampers
            .paths(&token.signer, &others)
            .map_err(|error| format!("its certificate does not chain to a trusted timestamp CA: {error}"))?;
        let enclosed = Enclosed::new(others, &unsigned.crls, &self.stampers, &paths);
        let (known, no_answers, times) = (self.known.lock(), Answers::new(), Times::new(token.time, None));
        let sources = known.sources(&self.stampers, &enclosed, &no_answers, times);
        // The path needs no CRL. Any revocation voids the token, because its authority chooses the time.
        let judgement = Judgement::of_paths(paths.iter().map(|path| sources.of_path(path)), times);
        match judgement.flaws.last() {
            None | Some((Flaw::Uncovered, _)) => Ok(token),
            Some((flaw, certificate)) => Err(flaw.describe(certificate)),
        }
    }
}
