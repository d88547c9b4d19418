//! `warifu client`: the platforms, portals and desks that may connect.

use std::path::PathBuf;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use warifu_desk::batch::{BatchRequest, List};
use warifu_desk::clients::{self, ClientRow};
use warifu_desk::directory::Tabular;
use warifu_protocol::clients::{ORDER_FACILITIES_MAX, OrderedRole};
use warifu_protocol::{Name, SpkiHash};

use crate::args::{BatchArgs, ConnectionArgs, ListArgs, OrderArgs, RowsArgs, TrustArgs};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum ClientCommand {
    /// Admit a client to all coordinators and the registrar
    #[command(
        after_help = "Two operators admit a platform or a portal. Any other role needs two security officers.\n\n\
        Example:\n  \
        warifu client admit sakura-ehr --role platform --client-cert sakura.pem --facility 1310000001 \\\n    \
        --genesis genesis.toml --approve-with op-1.key --inbox"
    )]
    Admit {
        /// ID of the client, for lists and logs
        client: Name,
        /// What the client may do
        #[arg(long, value_parser = role_parser())]
        role: OrderedRole,
        /// The client's TLS certificate; only its key counts
        #[arg(long, value_name = "FILE", required_unless_present = "spki", conflicts_with = "spki")]
        client_cert: Option<PathBuf>,
        /// SHA-256 of that key, as `spki` in a configuration file
        #[arg(long, value_name = "HASH")]
        spki: Option<SpkiHash>,
        /// An enrolled facility that the platform acts for; repeat it for more
        #[arg(long)]
        facility: Vec<Name>,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Let a platform act for a further facility, or a list of them
    #[command(after_help = "Two operators approve it. A list has the column `facility`.\n\n\
        Example:\n  \
        warifu client add-facilities sakura-ehr 1310000002 --genesis genesis.toml --approve-with op-1.key")]
    AddFacilities(FacilitiesArgs),
    /// Take a facility, or a list of them, away from a platform
    #[command(
        after_help = "One operator approves it. Additions to this platform that still wait must be ordered again.\n\n\
        Example:\n  \
        warifu client withdraw-facilities sakura-ehr 1310000002 --genesis genesis.toml --approve-with op-1.key"
    )]
    WithdrawFacilities(FacilitiesArgs),
    /// Remove a client that an order has admitted
    #[command(after_help = "One operator removes a platform or a portal. Any other role needs two security officers. \
        Coordinators and the registrar follow within seconds, if they reach the nodes.\n\n\
        Example:\n  \
        warifu client remove sakura-ehr --genesis genesis.toml --approve-with op-1.key")]
    Remove {
        /// ID of the client
        client: Name,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// List the clients that orders have admitted
    List {
        /// List each platform's facilities instead
        #[arg(long)]
        facilities: bool,
        #[command(flatten)]
        rows: RowsArgs,
        #[command(flatten)]
        trust: TrustArgs,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

#[derive(clap::Args, Debug)]
pub(crate) struct FacilitiesArgs {
    /// ID of the platform
    client: Name,
    /// Facility ID
    #[arg(required_unless_present = "list", conflicts_with = "list")]
    facility: Option<Name>,
    #[command(flatten)]
    list: ListArgs,
    #[command(flatten)]
    batch: BatchArgs,
    #[command(flatten)]
    order: Box<OrderArgs>,
}

/// One facility of a platform.
#[derive(serde::Serialize)]
struct PlatformFacility<'a> {
    client: &'a Name,
    facility: &'a Name,
}

impl Tabular for PlatformFacility<'_> {
    const HEADER: &'static [&'static str] = &["client", "facility"];

    fn cells(&self) -> Vec<String> {
        vec![self.client.to_string(), self.facility.to_string()]
    }
}

/// Runs a command on clients.
pub(crate) async fn run(command: ClientCommand, console: Console) -> Result<(), CommandError> {
    match command {
        ClientCommand::Admit { client, role, client_cert, spki, facility, order } => {
            if !facility.is_empty() && !role.has_facilities() {
                return Err(CommandError::Usage("only a platform has facilities: omit --facility".to_owned()));
            }
            if facility.len() > ORDER_FACILITIES_MAX {
                let reason =
                    format!("pass at most {ORDER_FACILITIES_MAX} facilities, and the rest to `add-facilities`");
                return Err(CommandError::Usage(reason));
            }
            let of_file = client_cert.as_deref().map(clients::client_key).transpose()?;
            let key = spki.or(of_file).expect("the parser asks for one of them");
            let desk = order.current_desk().await?;
            let command = clients::admission(desk.sites()?, client, role, key, facility).await?;
            order.run(&desk, order.request(command), console).await
        }
        ClientCommand::AddFacilities(args) => args.run(true, console).await,
        ClientCommand::WithdrawFacilities(args) => args.run(false, console).await,
        ClientCommand::Remove { client, order } => {
            let desk = order.current_desk().await?;
            let command = clients::removal(desk.sites()?, client).await?;
            order.run(&desk, order.request(command), console).await
        }
        ClientCommand::List { facilities, rows, trust, connection } => {
            let all = clients::list(&trust.sites(&connection)?).await?;
            if facilities {
                rows.print(&Vec::from_iter(all.iter().flat_map(facilities_of)), console)
            } else {
                rows.print(&all, console)
            }
        }
    }
}

impl FacilitiesArgs {
    async fn run(self, are_added: bool, console: Console) -> Result<(), CommandError> {
        let row = [("facility", self.facility.map(|id| id.to_string()))];
        let list = self.list.read()?.unwrap_or_else(|| List::of_row(&row));
        let request = BatchRequest::PlatformFacilities { client: self.client, list, are_added };
        self.batch.run(request, &self.order, console).await
    }
}

fn facilities_of(row: &ClientRow) -> impl Iterator<Item = PlatformFacility<'_>> {
    row.facilities.iter().map(|facility| PlatformFacility { client: &row.client, facility })
}

fn role_parser() -> impl TypedValueParser<Value = OrderedRole> {
    let value = |role: OrderedRole| {
        let text = role.text().en;
        PossibleValue::new(role.word()).help(text.split_once(": ").map_or("", |(_, powers)| powers).to_owned())
    };
    PossibleValuesParser::new(OrderedRole::ALL.map(value))
        .map(|word| OrderedRole::ALL.into_iter().find(|role| role.word() == word).expect("the parser knows only these"))
}
