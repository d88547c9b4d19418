//! The ways of founding a strict cluster.
