//! `warifu roster name`: the names of officers and sites.

use warifu_protocol::{Name, NodeId, Note, OfficerName, OrderCommand, RosterNames, SiteName};

use super::{current_desk, order_change};
use crate::args::OrderArgs;
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
#[command(
    after_help = "It needs two security officers and the consent of t sites. Everybody who reads the roster sees the \
    names, clinics included.\n\n\
    Example:\n  \
    warifu roster name --officer op-1 'Hanako Sato' 'Example CA' --site 2 Osaka \\\n    \
    --approve-with so-1.key --inbox",
    group = clap::ArgGroup::new("members").args(["officer", "site"]).multiple(true).required(true)
)]
pub(crate) struct NameArgs {
    /// Name an officer, and the organization for which she signs reports (repeatable)
    #[arg(long, num_args = 3, value_names = ["ID", "NAME", "ORGANIZATION"])]
    officer: Vec<Note>,
    /// Name a site (repeatable)
    #[arg(long, num_args = 2, value_names = ["ID", "NAME"])]
    site: Vec<Note>,
    #[command(flatten)]
    order: OrderArgs,
}

pub(super) async fn run(args: &NameArgs, console: Console) -> Result<(), CommandError> {
    let desk = current_desk(&args.order).await?;
    let names = changed(desk.cluster.names.clone(), args)?;
    if names == desk.cluster.names {
        console.data(&names, || "the roster has these names already, so no order was written".to_owned());
        return Ok(());
    }
    order_change(console, &args.order, &desk, OrderCommand::SetRosterNames { names }).await
}

/// Returns the names with those of the arguments. The other members keep theirs.
fn changed(mut names: RosterNames, args: &NameArgs) -> Result<RosterNames, CommandError> {
    for [id, name, organization] in args.officer.as_chunks().0.iter().cloned() {
        let id: Name = id.as_str().parse().map_err(|error| CommandError::Usage(format!("--officer {id}: {error}")))?;
        names.officers.retain(|named| named.id != id);
        names.officers.push(OfficerName { id, name, organization });
    }
    for [id, name] in args.site.as_chunks().0.iter().cloned() {
        let number = id.as_str().parse().ok().and_then(NodeId::new);
        let id =
            number.ok_or_else(|| CommandError::Usage(format!("--site {id}: a site's id is 1 to {}", NodeId::MAX)))?;
        names.sites.retain(|named| named.id != id);
        names.sites.push(SiteName { id, name });
    }
    names.officers.sort_by(|one, other| one.id.cmp(&other.id));
    names.sites.sort_by_key(|named| named.id);
    Ok(names)
}
