//! Requests about one credential that depend on what the sites say of it.

use std::collections::{BTreeMap, BTreeSet};

use warifu_pki::folding::half_width;
use warifu_protocol::directory::{HolderRow, Lookup, Naming};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    CredentialId, Name, Note, ObjectVersion, OrderCommand, Sha256, SubjectFields, SubjectFieldsError,
};

use crate::directory::CredentialRef;
use crate::facts::{FactsError, Sites};
use crate::{Desk, Request};

/// A holder's new names. An absent one keeps its value.
#[derive(Clone, Default, Debug)]
pub struct NewNames {
    pub country: Option<String>,
    /// `Some(None)` removes the organization.
    pub organization: Option<Option<String>>,
    pub common_name: Option<String>,
    pub serial_number: Option<String>,
    pub kanji: Option<Note>,
    pub kana: Option<Note>,
}

impl NewNames {
    /// Returns true if the order can be written without asking for the present names.
    #[must_use]
    pub const fn is_whole_subject(&self) -> bool {
        self.country.is_some()
            && self.organization.is_some()
            && self.common_name.is_some()
            && self.serial_number.is_some()
    }

    /// Returns the orders for the names that differ from those of `row`.
    pub fn commands(
        self,
        credential: CredentialId,
        row: Option<&HolderRow>,
    ) -> Result<Vec<OrderCommand>, SubjectFieldsError> {
        let before = row.map(|row| &row.subject);
        let subject = self.subject(before)?;
        let is_new = |new: &Option<Note>, old: Option<&String>| {
            new.as_ref().is_some_and(|new| Some(new.as_str()) != old.map(String::as_str))
        };
        let Self { kanji, kana, .. } = self;
        let mut commands = Vec::new();
        if Some(&subject) != before {
            commands.push(OrderCommand::Rename { credential, subject });
        }
        if is_new(&kanji, row.and_then(|row| row.kanji.as_ref()))
            || is_new(&kana, row.and_then(|row| row.kana.as_ref()))
        {
            let names = vec![Naming::Holder { credential, kanji, kana }];
            commands.push(OrderCommand::RecordNames { names, with_keys: false });
        }
        Ok(commands)
    }

    fn subject(&self, before: Option<&SubjectFields>) -> Result<SubjectFields, SubjectFieldsError> {
        // A Japanese keyboard types Latin letters at full width.
        let field = |new: &Option<String>, old: fn(&SubjectFields) -> &str| match new {
            Some(new) => new.chars().map(half_width).collect(),
            None => before.map(old).unwrap_or_default().to_owned(),
        };
        let kept = || before.and_then(SubjectFields::organization).map(str::to_owned);
        SubjectFields::new(
            field(&self.country, SubjectFields::country),
            self.organization.clone().unwrap_or_else(kept),
            field(&self.common_name, SubjectFields::common_name),
            field(&self.serial_number, SubjectFields::serial_number),
        )
    }
}

impl Desk {
    /// Returns the desk and the request for one order about the credential that an officer has named. A stop waits for no
    /// facts: it takes the credential from a coordinator, and names the holder instead.
    pub async fn request_about(
        &self,
        named: &CredentialRef,
        command: impl Fn(CredentialId) -> OrderCommand,
        version: Option<ObjectVersion>,
    ) -> Result<(Self, Request), FactsError> {
        let is_stop = command(CredentialId::new([0; CredentialId::LEN])).is_stopping();
        let desk = if is_stop { self.for_stop().await } else { self.current().await? };
        let (credential, holder) = match named {
            CredentialRef::Holder(holder) if is_stop => (named.id_from(desk.sites()?.client()).await?, Some(holder)),
            _ => (desk.credential(named).await?, None),
        };
        Ok((desk, Request::for_holder(command(credential), holder.cloned(), version)))
    }

    /// Returns the order that withdraws the marks of a key, by default the one in use. It is `None` if the key has none.
    pub async fn withdrawal(
        &self,
        named: &CredentialRef,
        key: Option<Sha256>,
    ) -> Result<Option<OrderCommand>, FactsError> {
        let sites = self.sites()?;
        let row = sites.credential(named).await?;
        let (credential, stops) = (row.credential, sites.stops(&[row.credential]).await?.remove(&row.credential));
        let marked = stops.zip(key.or(row.key)).filter(|(stops, key)| stops.marks_of(*key).next().is_some());
        Ok(marked.map(|(stops, key)| OrderCommand::WithdrawMark { credential, key, entries: stops.entries_of(key) }))
    }
}

/// Returns the credentials of these holders that are not destroyed. A holder whose key was destroyed may be enrolled again.
pub(crate) async fn find_enrolled(
    sites: &Sites,
    holders: impl Iterator<Item = &Name>,
) -> Result<BTreeMap<Name, HolderRow>, FactsError> {
    let keys = Vec::from_iter(BTreeSet::from_iter(holders).into_iter().cloned().map(Lookup::Holder));
    let rows = sites.look_up(&keys).await?.into_iter().flatten().filter(|row| row.state != CredentialState::Destroyed);
    Ok(rows.map(|row| (row.holder.clone(), row.into_inner())).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omitted_fields_keep_their_values() {
        let before = SubjectFields::new("JP", Some("Trial Clinic".to_owned()), "Hanako Iryo", "1").expect("a subject");
        let (given, none) = (|text: &str| Some(text.to_owned()), NewNames::default);
        for (names, expected) in [
            (
                NewNames { common_name: given("Hanako Yakuzai"), ..none() },
                "O=Trial Clinic, CN=Hanako Yakuzai, serialNumber=1",
            ),
            (NewNames { common_name: given("Ｈａｎａ"), ..none() }, "O=Trial Clinic, CN=Hana, serialNumber=1"),
            (NewNames { organization: Some(given("Ward")), ..none() }, "O=Ward, CN=Hanako Iryo, serialNumber=1"),
            (NewNames { organization: Some(None), ..none() }, "CN=Hanako Iryo, serialNumber=1"),
            (NewNames { serial_number: given("2"), ..none() }, "O=Trial Clinic, CN=Hanako Iryo, serialNumber=2"),
        ] {
            assert_eq!(names.subject(Some(&before)).expect("a subject").to_string(), format!("C=JP, {expected}"));
        }
    }
}
