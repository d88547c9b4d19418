//! Evidence and reports about replaced stores.
