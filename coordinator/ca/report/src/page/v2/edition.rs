//! What the formats that share this page show differently.

use maud::{Markup, html};

use crate::facts::{Ending, Facts};

pub(crate) struct Edition {
    /// The Japanese word for the revocation of a key by order.
    pub(in crate::page) revocation: &'static str,
    /// Shows the deadline of an unfinished ending, if it has one.
    pub(in crate::page) deadline: fn(&Facts, &Ending) -> Option<Markup>,
    /// The parts after the third.
    pub(in crate::page) further: fn(&Facts) -> Markup,
}

pub(crate) const EDITION: Edition = Edition { revocation: "失効", deadline: |_, _| None, further: |_| html! {} };
