//! Certification path validation.
