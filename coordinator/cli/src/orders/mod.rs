//! Orders as people handle them: written to a file, approved by officers, submitted.

mod about;
mod args;
mod crl_set;
mod dealing;
mod file;
mod import;
mod new_keys;
mod stop;
mod submit;

pub use about::{LOOKUP_SECONDS, Register};
pub use args::{
    OrderArgs, OrderContext, applied_text, approval_question, approvals_text, check_cluster, check_officer, open_key,
    print_all,
};
pub use crl_set::crl_name;
pub use dealing::{KeysInHand, key_to_deal, submit_dealing};
pub use file::{OrderError, OrderFile};
pub use import::{read_packets, submit_import};
pub use stop::{StopArgs, follow, progress};
pub use submit::{Enclosed, Submitted, submit, submit_all, submit_enclosed};
