//! The protocol and log versions that this binary supports.
//!
//! A build with debug assertions can be told by the environment to be the program of the next version, so that tests
//! run both side by side as processes: the same program that stamps what it writes, and says what it knows, with
//! numbers one higher. A release has no such variable.

/// Newest version of [`LogEntry`](crate::LogEntry) that this program knows: of its encoding, and of what applying it
/// does. Whatever changes either raises it, and is done only for entries of that version, which the cluster uses once
/// every node knows it. What each version brought stands in [`since`](crate::since).
pub const LOG_ENTRY_VERSION: u16 = 6;

/// The version before all nodes have said that they know more. Every program reads all versions from here on: the log
/// may hold them.
pub const LOG_ENTRY_VERSION_FIRST: u16 = 1;

/// The oldest version of the log at which a node serves. Below it, the node waits until t nodes have reported
/// [`LOG_ENTRY_VERSION`], and the log then moves straight there.
pub const LOG_ENTRY_VERSION_SERVED: u16 = 5;

/// Newest version of frames, and of the messages in them, that this program speaks.
pub const PROTOCOL_VERSION: u8 = 6;

/// Oldest version of frames that this program speaks: that of the release before, so that sites are upgraded one after
/// the other.
pub const PROTOCOL_VERSION_OLDEST: u8 = 5;

/// Environment variable that makes a build with debug assertions the program of the next version: `next`.
pub const VARIABLE: &str = "WARIFU_PROGRAM_VERSION";

const _: () = assert!(LOG_ENTRY_VERSION_FIRST <= LOG_ENTRY_VERSION && PROTOCOL_VERSION_OLDEST <= PROTOCOL_VERSION);

/// [`LOG_ENTRY_VERSION`], of this process.
#[must_use]
pub fn log_entry_version() -> u16 {
    LOG_ENTRY_VERSION + u16::from(is_next())
}

/// [`PROTOCOL_VERSION`], of this process.
#[must_use]
pub fn protocol_version() -> u8 {
    PROTOCOL_VERSION + u8::from(is_next())
}

/// Whether this process speaks frames of this version.
#[must_use]
pub fn speaks(version: u8) -> bool {
    (PROTOCOL_VERSION_OLDEST..=protocol_version()).contains(&version)
}

/// Returns the oldest version of frames in which a node takes part in Raft while its log has this version.
///
/// A program of frame 5 cannot move a log from below version 5 straight to 6. It must neither log nor receive the reports
/// that do so, or its state would differ from the others'. Once the log is at 6, no node runs such a program.
#[must_use]
pub const fn oldest_for_raft(log_version: u16) -> u8 {
    if log_version == LOG_ENTRY_VERSION_SERVED { PROTOCOL_VERSION_OLDEST } else { PROTOCOL_VERSION }
}

/// Whether this process is the program of the next version.
#[cfg(not(debug_assertions))]
#[must_use]
pub const fn is_next() -> bool {
    false
}

/// Whether this process is the program of the next version.
///
/// # Panics
/// When the variable says something else, which must not pass for this version.
#[cfg(debug_assertions)]
#[must_use]
pub fn is_next() -> bool {
    static IS_NEXT: std::sync::OnceLock<bool> = std::sync::OnceLock::new();
    *IS_NEXT.get_or_init(|| match std::env::var(VARIABLE) {
        Ok(which) => which == "next" || panic!("{VARIABLE}={which}: the only valid value is `next`"),
        Err(_) => false,
    })
}
