//! The status of cards by OCSP. The coordinator asks the responder, and every node verifies the answer by the log's time.

pub(super) mod answers;
pub(super) mod due;
pub(super) mod stored;
