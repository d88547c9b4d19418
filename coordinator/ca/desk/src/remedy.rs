//! Remedies that each user interface offers in its own way.

/// The input that would fix a fault in a holder list or a key file. The fault's text states the remedy in neutral
/// terms; a user interface can add the option or control that applies it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Remedy {
    /// Accept values that a spreadsheet seems to have damaged.
    AcceptAsWritten,
    /// Provide the passphrase of the key file.
    ProvidePassphrase,
    /// Specify the holder of the key.
    SpecifyHolder,
    /// Provide the certificate of the key, or specify its subject.
    ProvideCertificate,
    /// Import the file as an Ed25519 seed.
    ImportAsSeed,
    /// Use the current roster, which may pin more CAs.
    UseCurrentRoster,
    /// Write a new order without this key.
    OrderAgain,
}

impl Remedy {
    /// Returns the remedy for a line of a list.
    #[must_use]
    pub fn of_line(fault: &warifu_sheet::LineFault) -> Option<Self> {
        fault.reason.is_suspicion().then_some(Self::AcceptAsWritten)
    }
}
