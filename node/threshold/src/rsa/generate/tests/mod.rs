//! Attempts on short keys.
