//! How a list was read. An officer must know which of its columns have vouched for nothing.

use std::fmt;

use serde::Serialize;
use warifu_pages::{Text, text};
use warifu_sheet::Sheet;

/// The use that was made of a list's columns. Each is named by its header, or by its number, such as `#2`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct Reading {
    /// The encoding, and the columns that the change is taken from.
    pub format: String,
    /// The columns that were compared with each line's holder.
    pub compared: Vec<String>,
    pub ignored: Vec<String>,
    /// True if its lines name existing holders.
    #[serde(skip)]
    pub(crate) names_holders: bool,
}

impl Reading {
    /// Describes a list of existing holders.
    pub(crate) fn of_holders<const N: usize>(sheet: &Sheet<N>) -> Self {
        let (format, compared, ignored) = (sheet.reading.clone(), sheet.further.clone(), sheet.ignored.clone());
        Self { format, compared, ignored, names_holders: true }
    }

    /// Describes a list of anything else, whose further columns nothing is compared with.
    pub(crate) fn of_others<const N: usize>(sheet: &Sheet<N>) -> Self {
        Self {
            format: sheet.reading.clone(),
            ignored: [&sheet.further[..], &sheet.ignored].concat(),
            ..Self::default()
        }
    }

    /// Says which columns were compared, and which were ignored.
    #[must_use]
    pub fn remarks(&self) -> Vec<Text> {
        let [compared, ignored] = [&self.compared, &self.ignored]
            .map(|labels| Vec::from_iter(labels.iter().map(|label| format!("`{label}`"))).join(", "));
        let comparison = if compared.is_empty() {
            text!(
                "氏名や番号を加入者と照合した列はありません。",
                "no column was compared with the holders' names or numbers"
            )
        } else {
            text!("加入者と照合した列：{compared}", "columns compared with the holders: {compared}")
        };
        let omission = text!("照合せずに無視した列：{ignored}", "columns IGNORED, and not compared: {ignored}");
        self.names_holders.then_some(comparison).into_iter().chain((!ignored.is_empty()).then_some(omission)).collect()
    }
}

impl fmt::Display for Reading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.format)?;
        self.remarks().iter().try_for_each(|remark| write!(f, "; {}", remark.en))
    }
}
