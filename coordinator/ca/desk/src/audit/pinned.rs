//! The check of a file's roster against the roster pin.

use warifu_client::cluster::{RosterError, Trust};
use warifu_client::error::chain;
use warifu_protocol::ConsentsFile;
use warifu_report::{SignedReport, Verdict, Verification, is_report};

use super::evidence::{Absence, Evidence};

/// Adds that check to the verification of evidence or of a report, if a pin is set and the file can be read.
pub fn add_pin_check(verification: &mut Verification, file: &[u8], trust: &Trust) {
    let Some(pin) = trust.pin else { return };
    let orders = match is_report(file) {
        true => SignedReport::read(file).ok().map(|(signed, _)| signed.report.roster_orders),
        false => Evidence::parse(file).ok().map(|evidence| evidence.cluster_orders),
    };
    let of_absence = || {
        let Absence { cluster_orders, consents, .. } = Absence::parse(file)?.ok()?;
        Some(trust.newest(cluster_orders, ConsentsFile { consents }).map(drop))
    };
    let (verdict, reason) = match orders.map(|orders| trust.check_recorded(&orders)).or_else(of_absence) {
        None => return,
        Some(Ok(())) => (Verdict::Proved, format!("the file's roster agrees with the roster pin {pin}")),
        Some(Err(RosterError::Pin(error))) => {
            (Verdict::Incomplete, format!("{error}; verify again with the current roster and its consents"))
        }
        Some(Err(error)) => (Verdict::Refuted, format!("the file's roster is refused: {}", chain(&error))),
    };
    verification.add("pin", verdict, reason);
}
