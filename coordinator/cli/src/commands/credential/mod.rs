//! `warifu credential`: holders' keys, certificates and cards.

mod enrol;
mod import;
mod import_report;
mod import_rsa;
mod renewal;
mod view;

use std::path::PathBuf;

use warifu_api::limits::CREDENTIALS_PAGE_MAX;
use warifu_client::files;
use warifu_core::describe;
use warifu_desk::credential::{CardPosition, CredentialError, agree, bind_command, card_of};
use warifu_desk::orders::OrderFile;
use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
use warifu_protocol::{Blob, CertificateHash, CredentialId, NodeId, Note, OrderCommand};

use self::enrol::{EnrolArgs, enrol};
use self::import::{ImportArgs, import};
use self::renewal::{CsrArgs, RenameArgs, csr, rename};
use crate::args::{CardArgs, CardKind, ConnectionArgs, OrderArgs};
use crate::console::Console;
use crate::error::CommandError;

pub(super) use self::import_report::report_import;

/// Holders' credentials
#[derive(clap::Subcommand, Debug)]
pub(crate) enum CredentialCommand {
    /// Enrol holders and have the sites generate their keys
    #[command(
        after_help = "Of a list all are enrolled or nobody, and every line that is in the way is named. One order has 256 holders at most: a longer list becomes several orders, which are approved together.\n\nExamples:\n  warifu credential enrol --holder dr-1 --common-name 'Hanako Iryo' --serial-number 123456 --genesis genesis.toml\n  warifu credential enrol --csv holders.csv --dry-run --genesis genesis.toml\n  warifu credential enrol --csv holders.csv --genesis genesis.toml --approve-with op-1.key\n  warifu credential enrol --csv holders.csv --suite rsa-3072 --genesis genesis.toml --approve-with so-1.key so-2.key"
    )]
    Enrol(Box<EnrolArgs>),
    /// Import keys that exist already: split them for the sites; their credentials say `imported` for ever
    #[command(
        after_help = "A key existed whole before, and whoever kept a copy of it signs without the sites: prefer `enrol`. Needs two\nsecurity officers. The seed of an Ed25519 key can be split on a machine without a network: bring the two files over. RSA keys are sealed for\nkeys that the sites make for this import alone, so they need a coordinator.\n\nExamples:\n  warifu credential import --seed seed.pem --holder dr-1 --common-name 'Hanako Iryo' --serial-number 123456 --genesis genesis.toml --order-out import.json --packets-out import.packets\n  warifu officer approve --order import.json --key so-1.key --genesis genesis.toml\n  warifu officer submit --order import.json --packets import.packets\n  warifu credential import --rsa-key second-keys/ --key-list holders.csv --genesis genesis.toml --approve-with so-1.key so-2.key"
    )]
    Import(Box<ImportArgs>),
    /// Have a credential's CSR signed by its threshold key: for the first certificate, and whenever it is renewed
    #[command(
        after_help = "The key stays. It goes on signing under the certificate that is there, until `install` puts the new one in its place.\n\nExamples:\n  warifu credential csr 6f1e... --out dr-1.csr\n  warifu credential csr 6f1e... 8c02... --out renewals"
    )]
    Csr(CsrArgs),
    /// Order another name for a holder: by marriage, a corrected spelling, another organization
    #[command(
        after_help = "Needs two operators. The key, the cards and open sessions stay, and so does the certificate under the old name until one under\nthe new name is installed: have a `csr` signed next.\n\nExample:\n  warifu credential rename 6f1e... --common-name 'Hanako Yakuzai' --genesis genesis.toml --order-out rename.json"
    )]
    Rename(Box<RenameArgs>),
    /// Write a note into a credential's history, where `credential show` has it
    #[command(
        after_help = "Needs one operator. Nobody can take a note back; the latest 16 are kept.\n\nExample:\n  warifu credential note 6f1e... 'ticket 4711: on leave until May' --genesis genesis.toml --order-out note.json"
    )]
    Note {
        /// The credential
        credential: CredentialId,
        /// One line of text
        #[arg(value_name = "TEXT")]
        note: Note,
        /// The order
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Install the certificate that the CA issued
    Install {
        /// The credential
        credential: CredentialId,
        /// The certificate, PEM or DER
        #[arg(long, value_name = "FILE")]
        certificate: PathBuf,
        /// CA certificate between it and a pinned CA
        #[arg(long = "intermediate", value_name = "FILE")]
        intermediates: Vec<PathBuf>,
        /// The order
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Bind a card to a credential; the card signs the binding with its PIN
    #[command(
        after_help = "A first card needs two operators. A further one needs a bound card's word beside them: write the order to a file and\nhave the bound card `agree` to it. A holder who has lost every card gets one --with-notice.\n\nExample:\n  warifu credential bind 6f1e... --kind mnc --card mnc --genesis genesis.toml --order-out bind.json"
    )]
    Bind {
        /// The credential
        credential: CredentialId,
        /// How the card is recognised
        #[arg(long, value_enum)]
        kind: CardKind,
        /// CA certificate between the card's and a pinned CA
        #[arg(long = "intermediate", value_name = "FILE")]
        intermediates: Vec<PathBuf>,
        /// For a holder who had cards and has none to agree: also needs two security officers, and takes effect only
        /// after the policy's delay
        #[arg(long)]
        with_notice: bool,
        /// The card
        #[command(flatten)]
        card: Box<CardArgs>,
        /// The order
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// For a further card: have a card that is bound already agree to the order, before officers approve it
    Agree {
        /// The order that binds the further card
        #[arg(long, value_name = "FILE")]
        order: PathBuf,
        /// The card
        #[command(flatten)]
        card: Box<CardArgs>,
    },
    /// End a card's binding; its sessions end
    Unbind {
        /// The credential
        credential: CredentialId,
        /// SHA-256 of the card's certificate, as `credential show` prints it
        #[arg(long, value_name = "HASH")]
        bound: CertificateHash,
        /// The order
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// A card is lost: end its sessions and open no more with it; ends a pending binding for good
    SuspendCard {
        /// The credential
        credential: CredentialId,
        /// SHA-256 of the card's certificate, as `credential show` prints it
        #[arg(long, value_name = "HASH")]
        bound: CertificateHash,
        /// The order
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// A suspended card was found: let it open sessions again
    ResumeCard {
        /// The credential
        credential: CredentialId,
        /// SHA-256 of the card's certificate, as `credential show` prints it
        #[arg(long, value_name = "HASH")]
        bound: CertificateHash,
        /// The order
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Suspend a credential; its sessions end
    Suspend(#[command(flatten)] OneArgs),
    /// Resume a suspended credential
    Resume(#[command(flatten)] OneArgs),
    /// Revoke a credential for good; its sessions end
    Revoke(#[command(flatten)] OneArgs),
    /// Give the sites new shares of these keys; keys and certificates stay, and old shares are worth nothing afterwards
    #[command(
        after_help = "Needs two security officers. Ed25519 keys must all be held by the same t + 1 or more sites. RSA keys are refreshed in the background, once all sites are up; `warifu status` shows the progress.\n\nExample:\n  warifu credential refresh 6f1e... 8c02... --genesis genesis.toml --order-out refresh.json"
    )]
    Refresh {
        /// The credentials
        #[arg(required = true, num_args = 1..=CEREMONY_CREDENTIALS_MAX)]
        credentials: Vec<CredentialId>,
        /// The order
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Have every key refreshed that has its shares now, or every key of which one site was given shares; the nodes do
    /// it in the background
    #[command(
        after_help = "One order of two security officers for any number of keys. `warifu status` shows the progress. Each site then rotates its key-encryption key, and needs a new backup.\n\nExamples:\n  warifu credential refresh-all --genesis genesis.toml --order-out refresh.json\n  warifu credential refresh-all --held-by 3 --genesis genesis.toml --order-out refresh.json"
    )]
    RefreshAll {
        /// Only keys of which this node was given shares, for instance one whose lost disk may be in wrong hands
        #[arg(long, value_name = "NODE", value_parser = node_id)]
        held_by: Option<NodeId>,
        /// The order
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Destroy a credential's key at every site; `--receipts` writes the certificate of destruction
    Destroy(#[command(flatten)] OneArgs),
    /// List credentials
    List {
        /// Begin after this credential
        #[arg(long)]
        after: Option<CredentialId>,
        /// At most this many
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=i64::from(CREDENTIALS_PAGE_MAX)))]
        limit: u16,
        /// How to reach the coordinator
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Show one credential
    Show {
        /// The credential
        credential: CredentialId,
        /// How to reach the coordinator
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

/// One credential and an order about it
#[derive(clap::Args, Debug)]
pub(crate) struct OneArgs {
    /// The credential
    credential: CredentialId,
    /// The order
    #[command(flatten)]
    order: Box<OrderArgs>,
}

/// Runs one of the commands.
///
/// # Errors
/// See [`CredentialError`].
pub(crate) async fn run(command: CredentialCommand, console: Console) -> Result<(), CommandError> {
    match command {
        CredentialCommand::Enrol(args) => enrol(&args, console).await,
        CredentialCommand::Import(args) => import(&args, console).await,
        CredentialCommand::Csr(args) => csr(&args, console).await,
        CredentialCommand::Rename(args) => rename(&args, console).await,
        CredentialCommand::Note { credential, note, order } => {
            order.order(OrderCommand::Annotate { credential, note }, console).await
        }
        CredentialCommand::Install { credential, certificate, intermediates, order } => {
            let certificate = Blob::from(files::read_holders_certificate(&certificate)?.der());
            let intermediates = read_authorities(&intermediates)?;
            order.order(OrderCommand::InstallCertificate { credential, certificate, intermediates }, console).await
        }
        CredentialCommand::Bind { credential, kind, intermediates, with_notice, card, order } => {
            let desk = order.desk()?;
            let intermediates = read_authorities(&intermediates)?;
            let mut opened = card.open()?;
            let new = card_of(&opened.certificate()?)?;
            let needs_notice = needs_notice(
                CardPosition::ask(&desk.connection, credential, new).await,
                new,
                with_notice,
                &order,
                console,
            )?;
            let cluster = desk.genesis.cluster();
            console.say(format!("The card signs its binding to credential {credential} in cluster {cluster}."));
            let pin = card.pin(opened.as_ref())?;
            let command = bind_command(cluster, credential, kind.into(), intermediates, opened.as_mut(), &pin)?;
            let command = if needs_notice { warifu_desk::credential::with_notice(command) } else { command };
            order.run(&desk, order.request(command), console).await
        }
        CredentialCommand::Agree { order: path, card } => {
            let mut order = OrderFile::load(&path)?;
            for line in describe::order(&order.0.body) {
                console.say(line);
            }
            let mut opened = card.open()?;
            let pin = card.pin(opened.as_ref())?;
            agree(&mut order, opened.as_mut(), &pin)?;
            order.save(&path)?;
            console.data(&order.0.body.id, || format!("the card agrees; officers may now approve {}", path.display()));
            Ok(())
        }
        CredentialCommand::Unbind { credential, bound, order } => {
            order.order(OrderCommand::UnbindAuthenticator { credential, card: bound }, console).await
        }
        CredentialCommand::SuspendCard { credential, bound, order } => {
            order.order(OrderCommand::SuspendBinding { credential, card: bound }, console).await
        }
        CredentialCommand::ResumeCard { credential, bound, order } => {
            order.order(OrderCommand::ResumeBinding { credential, card: bound }, console).await
        }
        CredentialCommand::Suspend(args) => {
            one(&args, console, |credential| OrderCommand::Suspend { credential }).await
        }
        CredentialCommand::Resume(args) => one(&args, console, |credential| OrderCommand::Resume { credential }).await,
        CredentialCommand::Destroy(args) => {
            one(&args, console, |credential| OrderCommand::Destroy { credential }).await
        }
        CredentialCommand::Revoke(args) => one(&args, console, |credential| OrderCommand::Revoke { credential }).await,
        CredentialCommand::Refresh { mut credentials, order } => {
            credentials.sort_unstable();
            credentials.dedup();
            order.order(OrderCommand::Refresh { credentials }, console).await
        }
        CredentialCommand::RefreshAll { held_by, order } => {
            order.order(OrderCommand::RefreshAll { held_by }, console).await
        }
        CredentialCommand::List { after, limit, connection } => {
            let page = connection.client()?.credentials(after, limit).await?;
            console.data(&page, || {
                let more = page.next.map(|next| format!("\nmore: --after {next}")).unwrap_or_default();
                format!("{}{more}", view::list(&page.credentials))
            });
            Ok(())
        }
        CredentialCommand::Show { credential, connection } => {
            let client = connection.client()?;
            let story = view::Story {
                credential: client.credential(credential).await?,
                history: client.history(credential).await?,
            };
            console.data(&story, || view::story(&story));
            Ok(())
        }
    }
}

/// Decides whether a card is bound with notice, and stops what every node would refuse after the officers approved it.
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
            console.say(format!(
                "The holder has a card already ({cards}). Have it agree before any officer approves: warifu credential agree --order FILE --card CARD"
            ));
            Ok(false)
        }
        CardPosition::AfterAll => {
            console.say("The holder has no card left that could agree: this one is bound with notice, and opens sessions after the delay.");
            Ok(true)
        }
    }
}

fn node_id(text: &str) -> Result<NodeId, String> {
    text.parse().ok().and_then(NodeId::new).ok_or_else(|| format!("a node id is 1 to {}", NodeId::MAX))
}

async fn one(
    args: &OneArgs,
    console: Console,
    command: impl FnOnce(CredentialId) -> OrderCommand,
) -> Result<(), CommandError> {
    args.order.order(command(args.credential), console).await
}

/// Reads the certificates of CAs, which may stand together in a file.
fn read_authorities(paths: &[PathBuf]) -> Result<Vec<Blob>, CredentialError> {
    let mut found = Vec::new();
    for path in paths {
        found.extend(files::read_certificates(path)?.iter().map(|certificate| Blob::from(certificate.der())));
    }
    Ok(found)
}
