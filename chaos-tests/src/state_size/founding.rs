//! A cluster that exists only as its genesis and the keys of everybody in it.

use warifu::trial_pki::{TrialHpki, TrialJpki};
use warifu_core::identity::NodeIdentity;
use warifu_protocol::{Genesis, UnixMillis};
use warifu_testkit::{Officers, identity};

use super::dealt::NODES;

/// Genesis, trial CAs, operators and nodes.
pub struct Founding {
    /// The signed genesis.
    pub genesis: Genesis,
    pub(super) hpki: TrialHpki,
    pub(super) jpki: TrialJpki,
    /// The nodes' keys.
    pub identities: Vec<NodeIdentity>,
    pub(super) officers: Officers,
}

impl Founding {
    /// Founds a cluster of five nodes, threshold three, with new trial CAs (RSA-2048, as the real ones).
    pub fn new(now: UnixMillis) -> anyhow::Result<Self> {
        let (hpki, jpki) = (TrialHpki::new(now)?, TrialJpki::new(now)?);
        let officers = Officers::default();
        let genesis = officers.found(|body| (body.created, body.anchors) = (now, vec![hpki.anchor(), jpki.anchor()]));
        let identities = (1..=NODES).map(|number| identity(genesis.cluster(), number)).collect();
        Ok(Self { genesis, hpki, jpki, identities, officers })
    }
}
