//! `warifu officer inbox`: the orders that wait in the cluster.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use warifu_application::RegistrarClient;
use warifu_client::error::{ErrorKind, chain};
use warifu_client::keys::{OfficerKey, OfficerKeyFile};
use warifu_desk::StopWait;
use warifu_desk::applications::{hold_back_unchecked, hold_back_unverified};
use warifu_desk::inbox::{Inbox, InboxState, Item, Reference, Scope, is_shown_in_full, is_whole_batch, orders_of};
use warifu_desk::orders::{OrderError, OrderFile};
use warifu_pages::Text;
use warifu_protocol::{Note, OfficerEntry};

use super::officer::{are_stops, load_orders};
use crate::args::{
    OfficerConnectionArgs, PassphraseArgs, RegistrarArgs, RosterPinArg, announce_suspension, approval_question,
    conclude, print_items, print_reviews, required_genesis,
};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(crate) struct InboxArgs {
    #[command(subcommand)]
    action: Option<InboxAction>,
    /// Also list orders that were done, declined or expired recently
    #[arg(long)]
    all: bool,
    /// Officer's key file; a listing marks what waits for this officer, and needs no passphrase
    #[arg(long, value_name = "FILE", global = true)]
    key: Option<PathBuf>,
    /// Signed genesis file of the cluster; the current roster is fetched and verified against it
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS", global = true)]
    genesis: Option<PathBuf>,
    /// Roster file from `warifu roster export`, which counts if the coordinator's roster is older
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER", global = true)]
    roster: Option<PathBuf>,
    #[command(flatten)]
    pin: RosterPinArg,
    #[command(flatten)]
    connection: OfficerConnectionArgs,
    #[command(flatten)]
    registrar: RegistrarArgs,
}

#[derive(clap::Subcommand, Debug)]
enum InboxAction {
    /// Show an order or a batch in full
    Show {
        /// Reference from the listing
        reference: Reference,
    },
    /// Review orders and approve them; the last approval submits an order
    Approve {
        /// References of orders or batches [default: everything that waits for this officer]
        reference: Vec<Reference>,
        /// Skip the confirmation prompt; first read the orders with `show`, because a listing omits most of them
        #[arg(long)]
        yes: bool,
        /// After approving a stop, do not wait until signatures in progress can no longer be completed
        #[arg(long)]
        no_wait: bool,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Decline orders, or withdraw your own
    Decline {
        /// References of orders or batches
        #[arg(required = true)]
        reference: Vec<Reference>,
        /// The reason, in one line; every officer can read it
        #[arg(long, value_name = "TEXT")]
        reason: Note,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Generate and deal the new RSA keys that wait for this officer; run it again to resume
    Deal {
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
    /// Put order files into the inbox, with this officer's approval if the role can give one
    Post {
        /// Order files, which form one batch
        #[arg(long, value_name = "FILE", required = true, num_args = 1..)]
        order: Vec<PathBuf>,
        /// After a stop, do not wait until signatures in progress can no longer be completed
        #[arg(long)]
        no_wait: bool,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        passphrase: PassphraseArgs,
    },
}

pub(super) async fn run(args: InboxArgs, console: Console) -> Result<(), CommandError> {
    let InboxArgs { action, all, key, genesis, roster, pin, connection, registrar } = args;
    if matches!(&action, Some(InboxAction::Approve { reference, yes: true, .. }) if reference.is_empty()) {
        let reason = "--yes approves only what you name, because any officer can post any order: pass each REFERENCE that you \
            have read with `warifu officer inbox show`, or omit --yes";
        return Err(CommandError::Usage(reason.to_owned()));
    }
    let officer = key.as_deref().map(OfficerKeyFile::read).transpose()?.map(|file| file.officer);
    let signer = key.as_deref().zip(officer.as_ref());
    let signer = || signer.ok_or_else(|| CommandError::Usage("pass the officer's key file with --key".to_owned()));
    let desk = pin.desk(required_genesis(genesis.as_deref())?, roster.as_deref(), &connection.connection())?;
    let to_post = match &action {
        Some(InboxAction::Post { order, .. }) => load_orders(order)?,
        _ => Vec::new(),
    };
    let inbox = Inbox::for_orders(&desk, are_stops(&to_post)).await?;
    let registrar = registrar.optional(&connection.connection());
    let mut applications = Applications { inbox: &inbox, registrar, held: 0, is_unchecked: false };
    match action {
        None => print_items(&inbox.list(if all { Scope::All } else { Scope::Open }).await?, officer.as_ref(), console),
        Some(InboxAction::Show { reference }) => {
            let mut items = inbox.select(&reference).await?;
            applications.check(&mut items, true, console).await;
            print_reviews(inbox.desk(), &orders_of(&items), &[], false, console).await?;
            print_items(&items, officer.as_ref(), console);
            // A coordinator could hide an order now, and return it for `approve --yes`.
            if items.iter().any(|item| item.state.is_open()) && !is_shown_in_full(&reference, &items) {
                console.warn(format!(
                    "these are not exactly the orders of {reference}: approve without --yes, and read each order then"
                ));
            }
        }
        Some(InboxAction::Approve { reference, yes, no_wait, passphrase }) => {
            let (path, officer) = signer()?;
            let mut items = to_approve(&inbox, &reference, yes, officer).await?;
            if let Some(key) = applications.agree(&mut items, yes, (path, &passphrase), console).await? {
                conclude(&inbox.approve_and_deal(&items, key, wait(no_wait), &console).await?, console)?;
            }
        }
        Some(InboxAction::Decline { reference, reason, passphrase }) => {
            let (items, key) = (selected(&inbox, &reference, false).await?, passphrase.open_key(signer()?.0)?);
            // A coordinator could hide a part of a batch, which then stays open.
            let batches = reference.iter().filter(|one| !items.iter().any(|item| one.matches(item.digest)));
            let is_whole = |one: &&Reference| {
                is_whole_batch(&Vec::from_iter(items.iter().filter(|item| one.matches(item.batch)).cloned()))
            };
            let partial =
                batches.filter(|one| !is_whole(one)).map(ToString::to_string).reduce(|all, one| all + ", " + &one);
            let items = inbox.decline(&items, &key, &reason).await?;
            print_items(&items, None, console);
            if items.iter().all(|item| matches!(item.state, InboxState::Done { .. })) {
                return Err(CommandError::DoneAlready);
            }
            if let Some(batches) = partial {
                return Err(CommandError::NotAllDeclined(batches));
            }
        }
        Some(InboxAction::Deal { yes, passphrase }) => {
            let (path, officer) = signer()?;
            let mut items = inbox.list(Scope::Open).await?;
            items.retain(|item| item.may_deal(officer));
            if let Some(key) = applications.agree(&mut items, yes, (path, &passphrase), console).await? {
                conclude(&inbox.deal(&items, &key, &console).await?, console)?;
            }
        }
        Some(InboxAction::Post { yes, no_wait, passphrase, .. }) => {
            let (path, _) = signer()?;
            review_to_sign(&inbox, &to_post, console).await?;
            console.confirm(&approval_question(to_post.len()), yes)?;
            let key = passphrase.open_key(path)?;
            conclude(&inbox.post_and_deal(&to_post, key, wait(no_wait), &console).await?, console)?;
        }
    }
    applications.result()
}

const fn wait(no_wait: bool) -> StopWait {
    if no_wait { StopWait::No } else { StopWait::UntilDone }
}

/// The applications behind orders.
struct Applications<'a> {
    inbox: &'a Inbox,
    /// A registrar that cannot be used holds back only the orders that need it.
    registrar: Result<Option<RegistrarClient>, CommandError>,
    /// The number of orders that were left out.
    held: usize,
    /// True if an application could not be checked.
    is_unchecked: bool,
}

impl Applications<'_> {
    async fn check(&mut self, items: &mut [Item], shows: bool, console: Console) {
        let behind = match &self.registrar {
            Ok(client) => hold_back_unverified(self.inbox, client.as_ref(), items).await,
            Err(error) => hold_back_unchecked(items, &Text::alike(chain(error))).map_or(Ok(Vec::new()), Err),
        };
        self.is_unchecked |= !behind.as_ref().is_ok_and(|dossiers| dossiers.iter().all(|one| !one.is_unchecked()));
        if let Some(dossiers) = behind.ok().filter(|dossiers| shows && !dossiers.is_empty()) {
            let list = super::registrar::view::list(&dossiers);
            console.print_lines(format!("these orders are for applications:\n{list}"));
        }
    }

    /// Removes the orders of applications that are refused or held, or cannot be checked.
    async fn sift(&mut self, items: &mut Vec<Item>, shows: bool, console: Console) {
        self.check(items, shows, console).await;
        for item in items.extract_if(.., |item| matches!(item.state, InboxState::Blocked { .. })) {
            console.warn(format!("order {}: {}", Reference::of(item.digest), item.status()));
            self.held += 1;
        }
    }

    /// Shows the orders that may go on, asks the officer, and opens the key. Returns `None` if there are none.
    async fn agree(
        &mut self,
        items: &mut Vec<Item>,
        yes: bool,
        (key, passphrase): (&Path, &PassphraseArgs),
        console: Console,
    ) -> Result<Option<OfficerKey>, CommandError> {
        self.sift(items, true, console).await;
        let Some(first) = items.first() else {
            print_items(items, None, console);
            return Ok(None);
        };
        review_to_sign(self.inbox, &orders_of(items), console).await?;
        for site in items.iter().flat_map(|item| &item.objections) {
            console.warn(format!("node {} does not consent: {}", site.node, site.reason));
        }
        let question = match first.state {
            InboxState::Dealing { .. } => "Generate and deal these keys on this machine?".to_owned(),
            _ => approval_question(items.len()),
        };
        console.confirm(&question, yes)?;
        let key = passphrase.open_key(key)?;
        // An application may have been refused while she was reading.
        self.sift(items, false, console).await;
        Ok(Some(key))
    }

    const fn result(&self) -> Result<(), CommandError> {
        match self.held {
            0 => Ok(()),
            count if self.is_unchecked => Err(CommandError::LeftOut { count, kind: ErrorKind::Unknown }),
            count => Err(CommandError::HeldBack { count }),
        }
    }
}

/// Returns the orders for `warifu officer submit`. Those that were applied are included, so that an upload resumes.
pub(super) async fn to_submit(inbox: &Inbox, reference: Reference) -> Result<Vec<OrderFile>, CommandError> {
    let mut items = inbox.select(&reference).await?;
    let status = items.first().map(Item::status).unwrap_or_default();
    items.retain(|item| item.state.is_open() || matches!(item.state, InboxState::Done { .. }));
    let orders: Vec<OrderFile> =
        items.into_iter().filter_map(|item| item.order).filter(|order| inbox.is_complete(order)).collect();
    if orders.is_empty() {
        return Err(CommandError::NotSubmittable { reference, status });
    }
    Ok(orders)
}

async fn to_approve(
    inbox: &Inbox,
    references: &[Reference],
    is_unread: bool,
    officer: &OfficerEntry,
) -> Result<Vec<Item>, CommandError> {
    let mut items = if references.is_empty() {
        inbox.list(Scope::Open).await?
    } else {
        selected(inbox, references, is_unread).await?
    };
    if let (Some(reference), Some(first)) = (references.first(), items.first())
        && !items.iter().any(|item| item.may_approve(officer))
    {
        let (reference, officer, status) = (*reference, officer.id.clone(), first.order_status().into());
        return Err(OrderError::NotWaiting { reference, officer, status }.into());
    }
    items.retain(|item| item.may_approve(officer));
    Ok(items)
}

/// Returns each order that the references name, once. If the officer will not read them, they must be exactly the
/// orders that the references commit to.
async fn selected(inbox: &Inbox, references: &[Reference], is_unread: bool) -> Result<Vec<Item>, CommandError> {
    let (mut all, mut seen) = (Vec::new(), BTreeSet::new());
    for reference in references {
        let items = inbox.select(reference).await?;
        if is_unread && !items.iter().all(|item| reference.matches(item.digest)) && !is_whole_batch(&items) {
            return Err(CommandError::Usage(format!(
                "the inbox does not show exactly the orders of batch {reference}: omit --yes, and read each order"
            )));
        }
        all.extend(items.into_iter().filter(|item| seen.insert(item.digest)));
    }
    Ok(all)
}

async fn review_to_sign(inbox: &Inbox, orders: &[OrderFile], console: Console) -> Result<(), CommandError> {
    inbox.desk().check_orders(orders, &console).await?;
    announce_suspension(inbox.desk(), orders, console);
    print_reviews(inbox.desk(), orders, &[], false, console).await
}
