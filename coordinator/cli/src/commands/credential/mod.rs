//! `warifu credential`: holders' keys, certificates and cards.

mod batches;
mod enrol;
mod find;
mod import;
mod import_report;
mod import_rsa;
mod next_key;
mod renewal;
mod view;

use std::path::PathBuf;

use warifu_api::limits::CREDENTIALS_PAGE_MAX;
use warifu_core::describe;
use warifu_desk::batch::{BatchRequest, List, read_inputs};
use warifu_desk::credential::{CardPosition, CredentialError, agree, bind_command, card_of, obstacle_to_binding};
use warifu_desk::directory::{CredentialRef, ending_cards, pending_bindings};
use warifu_desk::orders::OrderFile;
use warifu_desk::person::CredentialDetails;
use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
use warifu_protocol::stop_reason::{CredentialStop, StopReason};
use warifu_protocol::{CertificateHash, CredentialId, NodeId, Note, OrderCommand, Sha256, UnixMillis};

use self::batches::{InstallArgs, StopCredentialsArgs, install, read_authorities};
use self::enrol::{EnrolArgs, enrol};
use self::find::{FindArgs, find};
use self::import::{ImportArgs, import};
use self::renewal::{CsrArgs, RenameArgs, csr, rename};
use crate::args::{BatchArgs, CardArgs, CardKind, ConnectionArgs, OrderArgs, RowsArgs, TrustArgs, start_time};
use crate::console::Console;
use crate::error::CommandError;

pub(super) use self::import_report::report_import;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum CredentialCommand {
    /// Enrol holders and generate their signing keys
    #[command(after_help = "All sites generate each RSA key together, so the complete private key never exists; a \
        key takes seconds to minutes, and waits while a site is away. Other kinds of key need a key rule that allows \
        them (`warifu policy keys`).\n\n\
        If a holder list has invalid lines, the command reports all of them and enrols nobody. An order holds at \
        most 16 generated keys or 64 dealt ones; a longer list becomes several orders, which are approved \
        together.\n\n\
        Examples:\n  \
        warifu credential enrol --wait --holder dr-1 \\\n    \
        --common-name 'Hanako Iryo' --serial-number 123456 --genesis genesis.toml \\\n    \
        --approve-with so-1.key so-2.key\n  \
        warifu credential enrol --csv holders.csv --genesis genesis.toml \\\n    \
        --inbox --approve-with so-1.key\n  \
        warifu credential enrol --suite rsa-3072 --csv holders.csv --genesis genesis.toml --dry-run\n  \
        warifu credential enrol --suite rsa-3072 --deal --csv holders.csv --genesis genesis.toml \\\n    \
        --approve-with so-1.key so-2.key")]
    Enrol(Box<EnrolArgs>),
    /// Have the sites generate a holder's next key, while her present key goes on signing
    #[command(
        after_help = "Needs two security officers. This is the way to a renewed certificate, to a larger key, and \
        off an imported one. Afterwards, run `csr --next`, and `install` the certificate, which switches the key. \
        Cards and sessions are not affected. If the present key has leaked, `suspend` first.\n\n\
        A holder must meet all conditions of a selection. A repeated list skips those who have a next key, or have \
        switched within 90 days.\n\n\
        Examples:\n  \
        warifu credential next-key dr-1 --suite rsa-3072 --wait --approve-with so-1.key so-2.key\n  \
        warifu credential next-key --origin imported --dry-run\n  \
        warifu credential next-key --present-suite rsa-2048 --ends-before 90d --suite rsa-3072 \\\n    \
        --approve-with so-1.key"
    )]
    NextKey(Box<next_key::NextKeyArgs>),
    /// Cancel a next key; the present key stays in use
    #[command(after_help = "Needs two security officers.\n\n\
        Example:\n  \
        warifu credential cancel-next-key dr-1 --approve-with so-1.key so-2.key")]
    CancelNextKey(Box<batches::HolderBatchArgs>),
    /// List the certificates of ended keys that the CA must still revoke
    #[command(after_help = "These keys were revoked or destroyed, or a switch that was not routine replaced them. A \
        certificate leaves the list when a loaded CRL revokes it, or when it ends.\n\n\
        Example:\n  \
        warifu credential revocations --csv > revoke.csv")]
    Revocations {
        #[command(flatten)]
        trust: TrustArgs,
        #[command(flatten)]
        rows: RowsArgs,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Import existing private keys by splitting them into shares for the nodes
    #[command(after_help = "Needs two security officers. Anyone who kept a copy of an imported key can sign without \
        the cluster, so prefer `enrol`. The credential is permanently marked `imported`.\n\n\
        An RSA import needs a coordinator, because the shares are encrypted to one-time keys of the nodes. An \
        Ed25519 seed can be split on an offline machine: copy the order and its packets file to an online machine to \
        submit them.\n\n\
        Examples:\n  \
        # Import a directory of RSA keys\n  \
        warifu credential import --rsa-key second-keys/ --key-list holders.csv --genesis genesis.toml \\\n    \
        --approve-with so-1.key so-2.key\n  \
        # Split an Ed25519 seed offline; each officer approves; then submit\n  \
        warifu credential import --seed seed.pem --holder dr-1 --common-name 'Hanako Iryo' \\\n    \
        --serial-number 123456 --genesis genesis.toml --order-out import.json \\\n    \
        --packets-out import.packets\n  \
        warifu officer approve --order import.json --key so-1.key --genesis genesis.toml\n  \
        warifu officer submit --order import.json --packets import.packets")]
    Import(Box<ImportArgs>),
    /// Create a certificate signing request (CSR) for a first or renewed certificate
    #[command(after_help = "The cluster signs the CSR with the present key, or with the next one. The current \
        certificate stays in use until `install` replaces it.\n\n\
        Examples:\n  \
        warifu credential csr dr-1 --out dr-1.csr\n  \
        warifu credential csr dr-1 --next --out dr-1-next.csr\n  \
        # Write requests/<holder>.csr for each holder in the column `holder`\n  \
        warifu credential csr --list holders.csv --out requests\n  \
        warifu credential csr --next --out renewals")]
    Csr(Box<CsrArgs>),
    /// Change a holder's name, organization or other subject fields
    #[command(after_help = "Needs two operators. Fields that you omit keep their values. The key, cards and open \
        sessions are not affected. The old certificate stays in use until you install one with the new name, so run \
        `csr` next.\n\n\
        Example:\n  \
        warifu credential rename 6f1e... --common-name 'Hanako Yakuzai' --genesis genesis.toml \\\n    \
        --order-out rename.json")]
    Rename(Box<RenameArgs>),
    /// Record holders' names in kanji and kana, for searches and lists
    #[command(after_help = "Needs one operator. `enrol` records these columns of a holder list itself; use this \
        command for holders who are already enrolled.\n\n\
        Example:\n  \
        warifu credential names --list holders.csv --genesis genesis.toml --approve-with op-1.key")]
    Names {
        /// List with the column `holder`, and `kanji`, `kana` or both
        #[arg(long, visible_alias = "csv", value_name = "FILE")]
        list: PathBuf,
        /// Accept identifiers that look damaged by a spreadsheet
        #[arg(long)]
        as_written: bool,
        #[command(flatten)]
        batch: BatchArgs,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Add a note to a credential's history
    #[command(after_help = "Needs one operator. Notes cannot be deleted. The latest 16 are kept, and `credential \
        show` prints them.\n\n\
        Example:\n  \
        warifu credential note 6f1e... 'ticket 4711: on leave until May' --genesis genesis.toml \\\n    \
        --order-out note.json")]
    Note {
        /// Credential ID or holder ID
        credential: CredentialRef,
        /// Text of the note (one line)
        #[arg(value_name = "TEXT")]
        note: Note,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Install the certificates that the CA issued
    #[command(after_help = "With --from, the names of the files do not matter, and they may include the certificates \
        of intermediate CAs. Certificates that are already installed are skipped.\n\n\
        The certificate of a next key switches the holder to that key, and is always reported as a batch. Until the \
        sites have backed that key up, the switch waits in the inbox.\n\n\
        Examples:\n  \
        warifu credential install dr-1 --certificate dr-1.pem --genesis genesis.toml \\\n    \
        --order-out install.json\n  \
        warifu credential install --from certificates/ --genesis genesis.toml --approve-with op-1.key")]
    Install(Box<InstallArgs>),
    /// Bind a card to a credential, so that the holder can log in with it
    #[command(after_help = "The card signs the binding, so the holder must enter its PIN. A first card needs two \
        operators. An additional card also needs the approval of a card that is already bound: write the order to a \
        file, then run `credential agree` with the bound card. If the holder has lost every card, pass \
        --with-notice.\n\n\
        Example:\n  \
        warifu credential bind 6f1e... --kind mnc --card mnc --genesis genesis.toml \\\n    \
        --order-out bind.json")]
    Bind {
        /// Credential ID or holder ID
        credential: CredentialRef,
        /// Type of the card
        #[arg(long, value_enum)]
        kind: CardKind,
        /// Intermediate CA certificate between the card's certificate and a pinned CA (repeatable)
        #[arg(long = "intermediate", value_name = "FILE")]
        intermediates: Vec<PathBuf>,
        /// Bind without a bound card's approval, for a holder who has lost every card. Also needs two security
        /// officers, and takes effect only after the policy's binding delay
        #[arg(long)]
        with_notice: bool,
        #[command(flatten)]
        card: Box<CardArgs>,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Approve and submit the bindings that were collected as order files
    #[command(after_help = "Each holder's card signs its binding with `credential bind --order-out`. An order that \
        has expired since is written again, so the holder need not come back.\n\n\
        Example:\n  \
        warifu credential bind-collected bindings/ --genesis genesis.toml \\\n    \
        --approve-with op-1.key op-2.key")]
    BindCollected {
        /// Order files, or directories of them
        #[arg(value_name = "FILE|DIR", required = true)]
        from: Vec<PathBuf>,
        #[command(flatten)]
        batch: BatchArgs,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Approve the binding of an additional card with a card that is already bound
    #[command(after_help = "Run this before any officer approves the order.\n\n\
        Example:\n  \
        warifu credential agree --order bind.json --card hpki")]
    Agree {
        /// Order file from `warifu credential bind`
        #[arg(long, value_name = "FILE")]
        order: PathBuf,
        #[command(flatten)]
        card: Box<CardArgs>,
    },
    /// Unbind a card and close its sessions
    #[command(after_help = "Example:\n  \
        warifu credential unbind 6f1e... --bound 9a3c... --genesis genesis.toml \\\n    \
        --order-out unbind.json")]
    Unbind(CardOrderArgs),
    /// Suspend a lost card and close its sessions
    #[command(after_help = "A suspended card cannot open sessions. If the card's binding is still pending, it is \
        cancelled permanently.\n\n\
        Example:\n  \
        warifu credential suspend-card 6f1e... --bound 9a3c... --genesis genesis.toml \\\n    \
        --order-out lost.json")]
    SuspendCard(CardOrderArgs),
    /// Allow a suspended card to open sessions again
    ResumeCard(CardOrderArgs),
    /// Suspend credentials and close their sessions
    #[command(after_help = "A list has the columns `holder` and optionally `reason`.\n\n\
        Examples:\n  \
        warifu credential suspend dr-1 --genesis genesis.toml --order-out suspend.json\n  \
        warifu credential suspend dr-1 dr-2 --reason 'leave: until May' --genesis genesis.toml \\\n    \
        --approve-with op-1.key\n  \
        warifu credential suspend dr-1 --reason leak --genesis genesis.toml --approve-with op-1.key")]
    Suspend(Box<StopCredentialsArgs>),
    /// Resume a suspended credential
    Resume(#[command(flatten)] CredentialOrderArgs),
    /// Revoke credentials permanently and close their sessions
    #[command(after_help = "A list has the columns `holder` and optionally `reason`. All revocations are sent first, \
        and then waited for together.\n\n\
        Needs two operators. With one key, the command suspends at once, posts the revocation to the \
        inbox, and exits with code 1: \"suspended, not revoked\".\n\n\
        Examples:\n  \
        warifu credential revoke dr-1 --genesis genesis.toml --order-out revoke.json\n  \
        warifu credential revoke --list retired.csv --genesis genesis.toml --dry-run\n  \
        warifu credential revoke --list retired.csv --genesis genesis.toml --approve-with op-1.key")]
    Revoke(Box<StopCredentialsArgs>),
    /// Refresh the key shares of the given credentials
    #[command(after_help = "Needs two security officers. A refresh gives the nodes new shares and makes the old ones \
        useless; keys and certificates do not change.\n\n\
        RSA keys are refreshed in the background once all nodes are up, and `warifu status` shows the progress. \
        Ed25519 keys in one order must all be held by the same nodes, at least t + 1 of them (t is the signing \
        threshold).\n\n\
        Example:\n  \
        warifu credential refresh 6f1e... 8c02... --genesis genesis.toml --order-out refresh.json")]
    Refresh {
        /// Credential IDs or holder IDs
        #[arg(required = true, num_args = 1..=CEREMONY_CREDENTIALS_MAX)]
        credentials: Vec<CredentialRef>,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Refresh the shares of all existing keys in the background
    #[command(after_help = "Needs two security officers; one order covers any number of keys. `warifu status` shows \
        the progress. Afterwards, each site rotates its key-encryption key (KEK) and takes a new backup.\n\n\
        Examples:\n  \
        warifu credential refresh-all --genesis genesis.toml --order-out refresh.json\n  \
        warifu credential refresh-all --held-by 3 --genesis genesis.toml --order-out refresh.json")]
    RefreshAll {
        /// Refresh only the keys of which this node received shares, for example after its disk was stolen
        #[arg(long, value_name = "NODE", value_parser = node_id)]
        held_by: Option<NodeId>,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Destroy a credential's key shares on every node
    #[command(after_help = "Pass --receipts when the order is submitted to save the proof of destruction.\n\n\
        Example:\n  \
        warifu credential destroy 6f1e... --genesis genesis.toml --order-out destroy.json")]
    Destroy {
        /// leak, lost-card, licence, misuse, retired, leave or other. `leak` marks the key
        #[arg(long, value_name = "WORD", value_parser = batches::reason_word, default_value = "other")]
        reason: StopReason,
        #[command(flatten)]
        args: CredentialOrderArgs,
    },
    /// Withdraw the mark of a key that has not leaked after all
    #[command(
        after_help = "Needs two security officers, and resumes nothing. The CRL entries that the order names do \
        not mark the key again. The assessment report lists the withdrawal.\n\n\
        Example:\n  \
        warifu credential withdraw-mark dr-1 --genesis genesis.toml --order-out withdraw.json"
    )]
    WithdrawMark {
        /// Identifier of a former key, as printed by `warifu credential show` [default: the key in use]
        #[arg(long, value_name = "HASH")]
        former_key: Option<Sha256>,
        #[command(flatten)]
        args: CredentialOrderArgs,
    },
    /// Find holders by name, number or ID
    #[command(after_help = "Width, case, spaces, katakana and hiragana, and common variants of kanji do not matter. \
        --ends-before and --without-card omit revoked and destroyed credentials, unless --state names them.\n\n\
        Examples:\n  \
        warifu credential find 高橋\n  \
        warifu credential find hanako takahashi --state active,suspended\n  \
        warifu credential find --ends-before 2027-05-01 --csv > renewals.csv")]
    Find(Box<FindArgs>),
    /// List the cards that are revoked or end soon, and have not been replaced
    #[command(after_help = "Example:\n  warifu credential cards --ends-before 120d --csv > cards.csv")]
    Cards {
        /// List the cards that end before this day in Japan (2027-04-01) or within this many days
        #[arg(long, value_name = "DATE", default_value = "90d", value_parser = start_time)]
        ends_before: UnixMillis,
        #[command(flatten)]
        rows: RowsArgs,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// List the cards whose binding has not taken effect yet
    Pending {
        #[command(flatten)]
        rows: RowsArgs,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// List credentials
    List {
        /// Start the list after this credential ID
        #[arg(long)]
        after: Option<CredentialId>,
        /// Maximum number of credentials to list
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=i64::from(CREDENTIALS_PAGE_MAX)))]
        limit: u16,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Show a credential's state, keys, certificate, cards and history
    Show {
        /// Credential ID or holder ID
        credential: CredentialRef,
        #[command(flatten)]
        trust: TrustArgs,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

/// The arguments of an order that names one credential.
#[derive(clap::Args, Debug)]
pub(crate) struct CredentialOrderArgs {
    /// Credential ID or holder ID
    credential: CredentialRef,
    #[command(flatten)]
    order: Box<OrderArgs>,
}

// The arguments of an order that names one card.
#[derive(clap::Args, Debug)]
pub(crate) struct CardOrderArgs {
    /// Credential ID or holder ID
    credential: CredentialRef,
    /// SHA-256 of the card's certificate, as printed by `warifu credential show`
    #[arg(long, value_name = "HASH")]
    bound: CertificateHash,
    #[command(flatten)]
    order: Box<OrderArgs>,
}

impl CardOrderArgs {
    async fn run(
        &self,
        command: fn(CredentialId, CertificateHash) -> OrderCommand,
        console: Console,
    ) -> Result<(), CommandError> {
        self.order.order_for(&self.credential, |credential| command(credential, self.bound), console).await
    }
}

/// Runs a subcommand.
pub(crate) async fn run(command: CredentialCommand, console: Console) -> Result<(), CommandError> {
    match command {
        CredentialCommand::Enrol(args) => enrol(&args, console).await,
        CredentialCommand::Import(args) => import(&args, console).await,
        CredentialCommand::Csr(args) => csr(&args, console).await,
        CredentialCommand::Rename(args) => rename(&args, console).await,
        CredentialCommand::Note { credential, note, order } => {
            order
                .order_for(&credential, |credential| OrderCommand::Annotate { credential, note: note.clone() }, console)
                .await
        }
        CredentialCommand::NextKey(args) => Box::pin(next_key::order(&args, console)).await,
        CredentialCommand::CancelNextKey(args) => Box::pin(batches::cancel_next_keys(&args, console)).await,
        CredentialCommand::Revocations { trust, rows, connection } => {
            next_key::revocations(rows, &trust, &connection, console).await
        }
        CredentialCommand::Install(args) => install(&args, console).await,
        CredentialCommand::BindCollected { from, batch, order } => {
            batch.run(BatchRequest::Bindings { files: read_inputs(&from, &["json"])? }, &order, console).await
        }
        CredentialCommand::Names { list, as_written, batch, order } => {
            batch.run(BatchRequest::Names(List::read(&list, as_written)?), &order, console).await
        }
        CredentialCommand::Find(args) => find(*args, console).await,
        CredentialCommand::Cards { ends_before, rows, connection } => {
            rows.print(&ending_cards(&connection.client()?, ends_before).await?, console)
        }
        CredentialCommand::Pending { rows, connection } => {
            rows.print(&pending_bindings(&connection.client()?).await?, console)
        }
        CredentialCommand::Bind { credential, kind, intermediates, with_notice, card, order } => {
            let desk = order.current_desk().await?;
            let credential = desk.credential(&credential).await?;
            let intermediates = read_authorities(&intermediates)?;
            let mut opened = card.open()?;
            let new = card_of(&opened.certificate()?)?;
            if let Some(obstacle) =
                obstacle_to_binding(&opened.certificate()?, &intermediates, kind.into(), &desk.cluster)
            {
                console
                    .warn(format!("the sites will refuse this card while the cluster pins the same CAs: {obstacle}"));
            }
            let position = CardPosition::ask(&desk.connection, credential, new).await;
            let needs_notice = needs_notice(position, new, with_notice, &order, console)?;
            let cluster = desk.cluster.cluster;
            console.print(format!("The card signs its binding to credential {credential} in cluster {cluster}."));
            let pin = card.pin(opened.as_ref())?;
            let command = bind_command(cluster, credential, kind.into(), intermediates, opened.as_mut(), &pin)?;
            let command = if needs_notice { warifu_desk::credential::with_notice(command) } else { command };
            order.run(&desk, order.request(command), console).await
        }
        CredentialCommand::Agree { order: path, card } => {
            let mut order = OrderFile::load(&path)?;
            for line in describe::order(&order.0.body) {
                console.print(line);
            }
            let mut opened = card.open()?;
            let pin = card.pin(opened.as_ref())?;
            agree(&mut order, opened.as_mut(), &pin)?;
            order.save(&path)?;
            console.data(&order.0.body.id, || {
                format!("the card has approved the binding; officers may now approve {}", path.display())
            });
            Ok(())
        }
        CredentialCommand::Unbind(args) => {
            args.run(|credential, card| OrderCommand::UnbindAuthenticator { credential, card }, console).await
        }
        CredentialCommand::SuspendCard(args) => {
            args.run(|credential, card| OrderCommand::SuspendBinding { credential, card }, console).await
        }
        CredentialCommand::ResumeCard(args) => {
            args.run(|credential, card| OrderCommand::ResumeBinding { credential, card }, console).await
        }
        CredentialCommand::Suspend(args) => args.run(CredentialStop::Suspend, console).await,
        CredentialCommand::Resume(args) => {
            args.order.order_for(&args.credential, |credential| OrderCommand::Resume { credential }, console).await
        }
        CredentialCommand::Destroy { reason, args } => {
            let destroy = |credential| OrderCommand::Destroy { credential };
            let (desk, request) =
                args.order.desk()?.request_about(&args.credential, destroy, args.order.version()).await?;
            args.order.run(&desk, Box::pin(desk.give_reason(request, reason, &console)).await, console).await
        }
        CredentialCommand::WithdrawMark { former_key, args } => {
            let desk = args.order.current_desk().await?;
            let unmarked = "that key is not marked as leaked; `warifu credential show` lists the marks, and --former-key \
                names another";
            let command = desk.withdrawal(&args.credential, former_key).await?;
            let command = command.ok_or_else(|| CommandError::Usage(unmarked.to_owned()))?;
            args.order.run(&desk, args.order.request(command), console).await
        }
        CredentialCommand::Revoke(args) => args.run(CredentialStop::Revoke, console).await,
        CredentialCommand::Refresh { credentials: named, order } => {
            let (desk, mut credentials) = (order.current_desk().await?, Vec::new());
            for one in &named {
                credentials.push(desk.credential(one).await?);
            }
            credentials.sort_unstable();
            credentials.dedup();
            order.run(&desk, order.request(OrderCommand::Refresh { credentials }), console).await
        }
        CredentialCommand::RefreshAll { held_by, order } => {
            order.order(OrderCommand::RefreshAll { held_by }, console).await
        }
        CredentialCommand::List { after, limit, connection } => {
            let page = connection.client()?.credentials(after, limit).await?;
            console.data(&page, || {
                let more = page.next.map(|next| format!("\nnext page: --after {next}")).unwrap_or_default();
                format!("{}{more}", view::list(&page.credentials))
            });
            Ok(())
        }
        CredentialCommand::Show { credential, trust, connection } => {
            let credential = credential.id(&connection.connection()).await?;
            let sites = trust.sites(&connection)?;
            let details = Box::pin(CredentialDetails::of_credential(&sites, credential)).await?;
            let history = sites.client().history(credential).await?;
            console.data(&view::Json::of(&details, &history), || view::details(&details, &history));
            Ok(())
        }
    }
}

/// Decides whether a card is bound with notice. Fails early for an order that the nodes would refuse after its
/// approval.
fn needs_notice(
    position: CardPosition,
    card: CertificateHash,
    asked: bool,
    order: &OrderArgs,
    console: Console,
) -> Result<bool, CommandError> {
    match position {
        CardPosition::Bound { suspended } => Err(CredentialError::CardBound { card, suspended }.into()),
        _ if asked => Ok(true),
        CardPosition::First => Ok(false),
        CardPosition::Further(cards) => {
            let cards = cards.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            if order.submits() {
                return Err(CommandError::CardMustAgree { cards });
            }
            console.print(format!(
                "The holder already has a card ({cards}). That card must approve the order before any officer does: \
                 warifu credential agree --order FILE --card CARD"
            ));
            Ok(false)
        }
        CardPosition::AfterAll => {
            console.print(
                "The holder has no card left to approve the binding. This card is bound with notice, and \
                can open sessions after the policy's binding delay.",
            );
            Ok(true)
        }
    }
}

pub(super) fn node_id(text: &str) -> Result<NodeId, String> {
    text.parse().ok().and_then(NodeId::new).ok_or_else(|| format!("a node id must be 1 to {}", NodeId::MAX))
}
