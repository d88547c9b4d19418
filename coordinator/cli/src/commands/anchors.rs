//! `warifu anchors`: changing the pinned CAs and their sources of status.

use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::files;
use warifu_desk::genesis::AnchorArgument;
use warifu_desk::{Desk, new_ca, roster, status_sources};
use warifu_pki::Certificate;
use warifu_protocol::card_status::Source;
use warifu_protocol::{AnchorKind, Blob, ClusterRecord, OrderCommand, Sha256, SpkiHash, UnixMillis};
use warifu_report::facts::CaKey;

use super::roster::{current_desk, order_change};
use crate::args::{OrderArgs, start_time};
use crate::console::{Console, table};
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum AnchorsCommand {
    /// Add or remove pinned CAs
    ///
    /// At most one CA may stand between a pinned CA and a card or a holder. In a deeper hierarchy, pin a lower CA.
    #[command(after_help = "Example:\n  \
        warifu anchors update --add hpki-signing:1.2.392.100495.1.5.1.1.3.1:new-ca.pem \\\n    \
        --genesis genesis.toml --order-out anchors.json")]
    Update {
        /// CA to pin, as KIND:POLICY[+POLICY]:FILE (repeatable). KIND is hpki-signing, hpki-authentication or
        /// jpki-user-authentication; in a strict cluster also applicant-jpki or applicant-hpki, for applications
        #[arg(long, value_name = "ANCHOR")]
        add: Vec<AnchorArgument>,
        /// CA to unpin, by the SHA-256 that `warifu roster show` prints (repeatable)
        #[arg(long, value_name = "HASH")]
        remove: Vec<Sha256>,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Say whether a pinned CA goes by OCSP or by CRLs
    ///
    /// OCSP is for the cards and applicants' certificates that the pinned key issued directly. Signing certificates, and
    /// cards below an intermediate CA, always go by CRLs.
    #[command(
        after_help = "KEY is the SHA-256 of a CA's key, as `warifu roster show` prints it, or its first digits, \
        or the CA's certificate file.\n\n\
        Examples:\n  \
        warifu anchors status jpki-ca.pem --ocsp --approve-with so-1.key --inbox\n  \
        warifu anchors status 3f9a61c2 --crls --signer 8be07d15 --order-out status.json"
    )]
    Status(Box<StatusArgs>),
    /// After a recovery, accept good OCSP answers that date from before it
    ///
    /// A recovery may have lost a revocation, so "good" then counts only if it dates from after the recovery. A responder
    /// that answers from yesterday's list gives no such answer for hours. A card that was revoked after TIME may log in
    /// until a newer answer arrives.
    #[command(after_help = "Needs the approval that loading CRLs needs, and no consent of sites.\n\n\
        Example:\n  \
        warifu anchors accept-answers --since \"2026-04-01 03:00\" --approve-with op-1.key")]
    AcceptAnswers {
        /// The earliest thisUpdate to accept, such as "2026-04-01 03:00" in Japan. Name that of the responder's
        /// present answers
        #[arg(long, value_name = "TIME", value_parser = start_time)]
        since: UnixMillis,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
}

#[derive(clap::Args, Debug)]
#[command(group = clap::ArgGroup::new("status_source").args(["ocsp", "crls"]).required(true))]
pub(crate) struct StatusArgs {
    /// The pinned CA
    #[arg(value_name = "KEY")]
    pinned: String,
    /// Ask the CA's OCSP responder about each card
    #[arg(long)]
    ocsp: bool,
    /// Certificate of a responder to trust beside the CA and those that it has certified (repeatable). Responders that
    /// were pinned before and are not named again are unpinned
    #[arg(long, value_name = "FILE", conflicts_with = "crls")]
    responder: Vec<PathBuf>,
    /// Use CRLs, which is the default of every CA
    #[arg(long)]
    crls: bool,
    /// Another pinned key of the same name that signs this CA's CRLs
    #[arg(long, value_name = "KEY", conflicts_with = "ocsp")]
    signer: Option<String>,
    #[command(flatten)]
    order: OrderArgs,
}

/// A roster or a genesis in JSON, with the keys of its CAs.
#[derive(Serialize)]
pub(super) struct WithCaKeys<'a, T> {
    #[serde(flatten)]
    pub(super) whole: &'a T,
    pub(super) ca_keys: Vec<CaKey>,
}

/// Shows each key of a pinned CA with its source of status.
pub(super) fn key_table(keys: &[CaKey]) -> String {
    let rows = keys.iter().map(|one| [one.key.to_string(), one.subject.clone(), one.source_text().en]);
    table(["CA's key (SPKI SHA-256)", "CA", "source of status"], rows)
}

/// Runs a command on the pinned CAs.
pub(crate) async fn run(command: AnchorsCommand, console: Console) -> Result<(), CommandError> {
    match command {
        AnchorsCommand::Update { add, remove, order } => update(&add, &remove, &order, console).await,
        AnchorsCommand::Status(args) => set_source(&args, console).await,
        AnchorsCommand::AcceptAnswers { since, order } => {
            if since > now() {
                return Err(CommandError::Usage("`--since` is in the future, so it would accept no answer".to_owned()));
            }
            let desk = current_desk(&order).await?;
            if !desk.cluster.uses_ocsp() {
                return Err(CommandError::Usage("no pinned CA goes by OCSP; load fresh CRLs instead".to_owned()));
            }
            let command = OrderCommand::AcceptAnswers { since, roster: desk.cluster.roster_version };
            order.run(&desk, order.request(command), console).await
        }
    }
}

async fn set_source(args: &StatusArgs, console: Console) -> Result<(), CommandError> {
    let responders = args.responder.iter().map(|path| read_responder(path)).collect::<Result<_, _>>()?;
    let desk = current_desk(&args.order).await?;
    let ca = pinned_key(&desk.cluster, &args.pinned)?;
    let source = match &args.signer {
        Some(signer) => Some(Source::Crls { signer: pinned_key(&desk.cluster, signer)? }),
        None => args.ocsp.then_some(Source::Ocsp { responders }),
    };
    let command = status_sources::set_source(&desk.cluster, ca, source)?;
    if matches!(&command, OrderCommand::SetStatusSources { sources } if *sources == desk.cluster.status_sources) {
        return Err(CommandError::Usage("the CA has this source already, so no order is needed".to_owned()));
    }
    match (desk.cluster.ocsp_responders(ca).is_some(), args.ocsp) {
        (false, true) => console.warn(
            "before the order is applied, every coordinator and the registrar need this CA's responder under `[[ocsp]]`, \
             or its cards cannot log in or apply",
        ),
        (true, false) => check_crls_loaded(&desk, ca, args.signer.is_some(), console).await?,
        _ => {}
    }
    order_change(console, &args.order, &desk, command).await
}

/// Keeps a CA from leaving OCSP without a CRL, which would stop its cards' logins and open sessions at once.
async fn check_crls_loaded(desk: &Desk, ca: SpkiHash, by_signer: bool, console: Console) -> Result<(), CommandError> {
    const STOP: &str = "this CA's cards neither log in nor sign without a fresh CRL";
    // Such a CRL counts for this key only if it is loaded after the order.
    if by_signer {
        console.warn(format!("once the order is applied, {STOP}: load the signer's next CRL right after it"));
        return Ok(());
    }
    // An order may be written from a roster alone, with no coordinator to ask.
    let loaded = async { desk.sites().ok()?.client().crls_and_cas().await.ok() };
    let Some(loaded) = loaded.await else {
        console.warn(format!("no coordinator says which CRLs are loaded; once the order is applied, {STOP}"));
        return Ok(());
    };
    let mut own = loaded.crls.iter().filter(|crl| crl.issuer_key == ca);
    if own.any(|crl| now() <= desk.cluster.policy.crl_fresh_until(crl.this_update, crl.next_update)) {
        return Ok(());
    }
    Err(CommandError::Usage(format!("after the order, {STOP}, and none is loaded; run `warifu crl update` first")))
}

/// Finds the pinned key that digits or a certificate file name.
fn pinned_key(cluster: &ClusterRecord, named: &str) -> Result<SpkiHash, CommandError> {
    let digits = if !named.is_empty() && named.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        named.to_owned()
    } else {
        files::read_authority(Path::new(named))?.spki_hash().to_string()
    };
    Ok(status_sources::pinned_key(cluster, &digits)?)
}

/// A file with a chain is refused, or its CAs would be trusted to answer too.
fn read_responder(path: &Path) -> Result<Blob, CommandError> {
    match &files::read_certificates(path)?[..] {
        [responder] => Ok(Blob::from(responder.der())),
        _ => Err(CommandError::Usage(format!("`{}` must have only the responder's certificate", path.display()))),
    }
}

async fn update(
    add: &[AnchorArgument],
    remove: &[Sha256],
    order: &OrderArgs,
    console: Console,
) -> Result<(), CommandError> {
    let add = add
        .iter()
        .map(AnchorArgument::read)
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| CommandError::Usage(chain(&error)))?;
    for ca in add.iter().filter_map(|anchor| Certificate::parse(anchor.certificate.as_slice()).ok()) {
        if ca.not_after() < now() {
            let (subject, at) = (ca.subject().to_string(), ca.not_after());
            console.warn(format!("the CA {subject:?} expired at {at}, so nothing that it has issued will be accepted"));
        }
    }
    let desk = current_desk(order).await?;
    if add.iter().any(|anchor| anchor.kind == AnchorKind::HpkiSigning) {
        new_ca::before_pinning(&desk.trust.roster).iter().for_each(|text| console.warn(&text.en));
    }
    let command = roster::anchors(&desk.cluster, add, remove)?;
    order_change(console, order, &desk, command).await
}
