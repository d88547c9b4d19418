//! `warifu-node recover`. [`warifu_core::recovery`] has the rules of the plan.

pub(crate) mod apply;
pub(crate) mod command;
pub(crate) mod old_machine;
pub(crate) mod point_check;
pub(crate) mod site;
pub(crate) mod stored_point;
pub(crate) mod survivor;
