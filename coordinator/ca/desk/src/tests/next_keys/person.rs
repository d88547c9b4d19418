//! What stands beside a person's record.

use warifu_api::paths;
use warifu_protocol::{OrderCommand, SubjectFields};

use super::{Office, id, next_keys};
use crate::directory::CredentialRef;
use crate::person::Related;
use crate::tests::coordinator::Lie;

impl Office {
    async fn related_to_first(&self) -> Related {
        let row = self.sites().credential(&CredentialRef::Credential(id(1))).await.expect("her row");
        Related::ask(&self.desk, self.sites().client(), &row, &[id(9), id(1)]).await
    }
}

#[tokio::test]
async fn person_view_shows_own_open_orders_with_gaps() {
    let office = Office::open();
    office.post(next_keys(&[1, 2], None)).await;
    office.coordinator.lie(paths::DIRECTORY, Lie::Unknown);
    let Related { open_orders, gaps, .. } = office.related_to_first().await;
    assert_eq!(Vec::from_iter(open_orders.iter().flat_map(|item| item.credentials())), [id(1)]);
    assert!(gaps[0].en.contains("other identifiers") && gaps[1].en.contains(&id(9).to_string()), "{gaps:?}");
}

#[tokio::test]
async fn another_identifier_is_linked_by_her_whole_name_or_number() {
    let office = Office::open();
    for (name, number, is_linked) in
        [("Hanako Iryo", "3", true), ("Hanako Iryoin", "11", false), ("Hanako Sato", "001", true)]
    {
        let subject = SubjectFields::new("JP", None, name, number).expect("a subject");
        office.order(OrderCommand::Rename { credential: id(2), subject });
        let linked = Vec::from_iter(office.related_to_first().await.similar.iter().map(|row| row.credential));
        assert_eq!(linked, Vec::from_iter(is_linked.then(|| id(2))), "{name}");
    }
}
