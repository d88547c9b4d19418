//! Import of an existing key: splitting its seed in the officer's tool, and the checks that every node performs.
//!
//! 1. The officer's tool reads the RFC 8032 seed, splits the clamped scalar, signs with every run of t neighbouring
//!    shares, and verifies each signature under the public key that the seed itself gives. It seals one packet for
//!    each node.
//! 2. The order is applied. It carries the commitment to the polynomial, whose first point is the public key, and
//!    the hash of each packet. Every node checks the points, that the packets are for exactly the roster, and that
//!    the key never belonged to any credential.
//! 3. The coordinator brings each node its packet until it is taken. Packets are in no log: whoever breaks a site's
//!    long-term key later would find them there. A node compares the hash, opens the packet, and checks its share
//!    against the commitment. *A crash: whoever sent the packet sees no confirmation and sends it again.*
//! 4. The node seals and stores its share and then logs `ImportConfirmed`. *A crash after the store: the packet
//!    comes again, and the same share is stored again.*
//! 5. All nodes have confirmed, each on the store that it had in 2: the credential is `Generated`, and its origin
//!    is `Imported` for ever. Before that no node gives a signature share for it.
//!
//! A node that cannot use its packet logs `ImportAborted`, as does any participant ten deadlines later. Then
//! credential, holder and key are free again.

mod prepare;
mod terms;

pub use prepare::{PrepareError, prepare};
pub(crate) use terms::check_packet;
pub use terms::{OpenPacket, check_import, open_packet, packet_plaintext};
pub use warifu_threshold::ed25519::{ImportSeed, SeedError};
