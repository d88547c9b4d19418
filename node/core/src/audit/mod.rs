//! A node's audit log as a Merkle tree (RFC 6962 section 2.1), its checkpoints (C2SP `tlog-checkpoint` in a
//! `signed-note`), and their witnessing by other nodes.
//!
//! Everything here is a function of hashes that the shell keeps: [`append`] says which of them to store, and they are
//! read back through [`tlog_tiles::tlog::HashReader`].

mod note;
mod tree;
mod witness;

pub use note::{
    CheckpointError, NOTE_BYTES_MAX, OpenedCheckpoint, checkpoint_note, cosignature, open_checkpoint, open_cosigned,
    origin,
};
pub use tree::{
    AuditTreeError, InclusionProof, MemoryTree, append, consistency_proof, inclusion_proof, root, verify_consistency,
    verify_inclusion,
};
pub use witness::{Judgement, Round, WitnessRecord, judge};
