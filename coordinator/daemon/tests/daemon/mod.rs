//! The coordinator's parts, each by itself.

mod codes;
mod document;
mod samples;
