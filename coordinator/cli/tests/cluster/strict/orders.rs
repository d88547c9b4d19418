//! The policy with which a strict cluster begins.
