//! The warning of `warifu status` about a role without a spare officer.

use warifu_api::ApiClient;
use warifu_core::officer_reserve;

use crate::console::Console;

/// Says nothing where the officers cannot be read: platforms may not, and older coordinators do not tell.
pub(crate) async fn warn_of_reserve(client: &ApiClient, console: Console) {
    if let Ok(answer) = client.officers().await {
        officer_reserve::warnings(&answer.policy, &answer.officers).iter().for_each(|warning| console.warn(warning));
    }
}
