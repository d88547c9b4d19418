//! The registrar's list of withdrawn licences, for the work list.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::messages::LicenceRow;

/// Holders in one list of withdrawn licences. The others follow once these are stopped.
pub const WITHDRAWN_MAX: usize = 256;

/// The holders whose licence is withdrawn, by the registrar's latest comparison with the register.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct WithdrawnLicences {
    /// At most 256, the certain ones first.
    pub rows: Vec<LicenceRow>,
    /// The number of all such holders.
    pub total: u64,
    /// The number of holders about whom the licence command gave no answer.
    pub unchecked: u64,
    /// The reason why the rows are not those of the present register.
    pub problem: Option<String>,
}
