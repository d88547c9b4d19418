//! Facts about the clients that orders admit.

use warifu_protocol::clients::OrderedClients;
use warifu_protocol::facts::Question;

use crate::error::FactsError;
use crate::sites::Sites;

impl Sites {
    /// Returns the clients.
    pub async fn clients(&self) -> Result<OrderedClients, FactsError> {
        let mut clients = OrderedClients::default();
        while !clients.take(self.ask_for(Question::ClientChanges(clients.place())).await?) {}
        Ok(clients)
    }

    /// Reads the changes that `clients` lacks, and asks once for each page. Returns true if it has them all.
    pub async fn follow_clients(&self, clients: &mut OrderedClients) -> bool {
        while let Some(page) = self.ask_briefly(Question::ClientChanges(clients.place())).await {
            if clients.take(page) {
                return true;
            }
        }
        false
    }
}
