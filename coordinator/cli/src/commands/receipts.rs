//! `warifu receipts`: checking and completing the receipts of a stop, or of one key's destruction.

use std::path::{Path, PathBuf};

use warifu_client::cluster::Trust;
use warifu_client::files::{self, MODE_PERSONAL};
use warifu_desk::directory::CredentialRef;
use warifu_desk::facts::Sites;
use warifu_desk::orders::{stop_report, stop_text};
use warifu_desk::receipts::{KeyProofLevel, KeyReceiptsFile, ProofLevel, ReceiptsFile, prove};
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::{ClusterRecord, StopKind, verify_roster_chain};

use crate::args::{ConnectionArgs, RosterPinArg, TrustArgs};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum ReceiptsCommand {
    /// Verify a receipts file against the roster, offline
    #[command(after_help = "The command reports what the receipts prove: nothing, that the key CANNOT SIGN, or that \
        the key is GONE. A file from `receipts fetch` proves at most ONE KEY DESTROYED. The command exits with code 1 if they prove nothing.\n\n\
        Examples:\n  \
        warifu receipts verify receipts.json --genesis genesis.toml\n  \
        warifu receipts verify receipts.json --genesis genesis.toml --roster roster.json --revision 3")]
    Verify {
        /// Receipts file, as written by --receipts
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Signed genesis file of the cluster
        #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
        genesis: PathBuf,
        /// Roster file from `warifu roster export`, as of the time when the receipts were issued [default: the
        /// roster that this machine remembers]
        #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
        roster: Option<PathBuf>,
        /// Apply only this many of the roster's orders, for receipts that predate the later ones
        #[arg(long, value_name = "NUMBER")]
        revision: Option<u64>,
        #[command(flatten)]
        pin: RosterPinArg,
    },
    /// Fetch newer receipts from the cluster and add them to a receipts file
    #[command(after_help = "Use this command to collect the receipts of nodes that were down, or of a key that the \
        policy destroyed later.\n\n\
        Example:\n  \
        warifu receipts update revoked.json")]
    Update {
        /// Receipts file, as written by --receipts
        #[arg(value_name = "FILE")]
        file: PathBuf,
        #[command(flatten)]
        trust: TrustArgs,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Fetch the receipts for the destruction of a former or cancelled key
    #[command(
        after_help = "These receipts are for one key, and do not show that its credential has ended. The file is \
        written once every node has given one; until then the command exits with code 1.\n\n\
        Example:\n  \
        warifu receipts fetch dr-1 --out former-key.json"
    )]
    Fetch {
        /// Credential ID or holder ID
        credential: CredentialRef,
        /// Handle of the key, from `warifu credential show` [default: the latest former key]
        #[arg(long, value_name = "ID")]
        handle: Option<KeyHandle>,
        /// New file for the receipts
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        #[command(flatten)]
        trust: TrustArgs,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

/// Runs a subcommand. Returns false if the receipts prove nothing.
pub(crate) async fn run(command: ReceiptsCommand, console: Console) -> Result<bool, CommandError> {
    match command {
        ReceiptsCommand::Verify { file, genesis, roster, revision, pin } => {
            // A roster file is the one of the receipts' time, and may be older than the remembered one.
            let trust = Trust::load(&genesis, roster.as_deref(), pin.roster_pin)?;
            let newest = pin.trust(&genesis, roster.as_deref())?;
            let current = newest.pinned()?;
            let cluster = at_revision(if roster.is_some() { &trust } else { &newest }, revision)?;
            if cluster.nodes != current.nodes {
                console.warn(
                    "the nodes have changed since that roster: these receipts say nothing about the present ones",
                );
            }
            if let Some(file) = read_for_one_key(&file)? {
                let proof = file.prove(&cluster)?;
                console.data(&proof, || proof.words());
                return Ok(proof.level != KeyProofLevel::Nothing);
            }
            let proof = prove(&cluster, &read(&file)?)?;
            console.data(&proof, || proof.words());
            Ok(proof.level > ProofLevel::Nothing)
        }
        ReceiptsCommand::Fetch { credential, handle, out, trust, connection } => {
            fetch(&trust.sites(&connection)?, &credential, handle, &out, console).await
        }
        ReceiptsCommand::Update { file: path, trust, connection } => {
            if read_for_one_key(&path)?.is_some() {
                let reason = "these receipts are for one key; get newer ones with `warifu receipts fetch`";
                return Err(CommandError::Usage(reason.to_owned()));
            }
            let file = read(&path)?;
            let sites = trust.sites(&connection)?;
            let (report, roster) = stop_report(&sites, &file.stop).await?;
            let updated = retire(&path, &file, &roster, console)?.with(&report);
            files::update(&path, &files::json_bytes(&updated), MODE_PERSONAL)?;
            if updated.is_suspension() {
                console.print("receipts cannot tell whether the suspension was resumed: see `warifu credential show`");
            } else {
                console.print(stop_text(&report).en);
            }
            if matches!(updated.stop.target(), Some((_, StopKind::Destroy)))
                && updated.gone.len() < updated.receipts.len()
            {
                console.print(
                    "nodes confirm that no share is left after their next KEK rotation and daily point, \
                     so repeat this in a day or two",
                );
            }
            console.data(&updated, || {
                format!(
                    "{} receipts; {} nodes have confirmed that no share is left",
                    updated.receipts.len(),
                    updated.gone.len()
                )
            });
            Ok(true)
        }
    }
}

async fn fetch(
    sites: &Sites,
    named: &CredentialRef,
    handle: Option<KeyHandle>,
    out: &Path,
    console: Console,
) -> Result<bool, CommandError> {
    let credential = sites.credential(named).await?.credential;
    let (row, trust) = (sites.keys_of(credential).await?, sites.required_trust()?);
    let Some(mut file) = KeyReceiptsFile::of(credential, &row.keys, handle) else {
        let wanted =
            handle.map_or_else(|| "former key".to_owned(), |handle| format!("former or cancelled key {handle}"));
        return Err(CommandError::Usage(format!(
            "credential {credential} has no {wanted}; see `warifu credential show`"
        )));
    };
    file.key_receipts = sites.key_receipts(credential, file.handle).await?;
    let proof = file.prove(trust.roster.cluster())?;
    let is_proved = proof.level != KeyProofLevel::Nothing;
    if is_proved {
        files::write_new(out, &files::json_bytes(&file), MODE_PERSONAL)?;
    } else {
        console.warn(
            "nothing was written; a node attests after the backup point that has the switch, its next KEK rotation and \
             its next backup, which can take some days",
        );
    }
    console.data(&proof, || proof.words());
    Ok(is_proved)
}

/// Returns the receipts that count under this roster. If others do not, a copy of the file keeps them as evidence.
fn retire(
    path: &Path,
    file: &ReceiptsFile,
    cluster: &ClusterRecord,
    console: Console,
) -> Result<ReceiptsFile, CommandError> {
    let valid = file.valid_under(cluster);
    if valid != *file {
        let copy = path.with_extension(format!("before-revision-{}.json", cluster.revision()));
        if !read(&copy).is_ok_and(|kept| kept == *file) {
            files::write_new(&copy, &files::json_bytes(file), MODE_PERSONAL)?;
        }
        console.warn(format!("some receipts do not count under the current roster; `{}` keeps them", copy.display()));
    }
    Ok(valid)
}

/// Returns the cluster after the first `revision` orders of the roster, or after all of them.
fn at_revision(trust: &Trust, revision: Option<u64>) -> Result<ClusterRecord, CommandError> {
    let Some(revision) = revision else { return Ok(trust.roster.cluster().clone()) };
    let orders = trust.roster.orders();
    let Some(beginning) = usize::try_from(revision).ok().and_then(|count| orders.get(..count)) else {
        let reason = format!("there is no revision {revision}: the roster has only {} orders", orders.len());
        return Err(CommandError::Usage(reason));
    };
    Ok(verify_roster_chain(&trust.genesis, beginning).expect("a beginning of a verified chain verifies"))
}

/// Returns `None` for any other kind of file.
fn read_for_one_key(path: &Path) -> Result<Option<KeyReceiptsFile>, CommandError> {
    let fields: serde_json::Value = files::read_json(path, "receipts", RECEIPTS_FILE_BYTES_MAX)?;
    Ok(fields.get("key_receipts").map(|_| files::read_json(path, "receipts", RECEIPTS_FILE_BYTES_MAX)).transpose()?)
}

fn read(path: &Path) -> Result<ReceiptsFile, CommandError> {
    Ok(files::read_json(path, "receipts", RECEIPTS_FILE_BYTES_MAX)?)
}

/// A stop and fifteen receipts have a few kilobytes.
const RECEIPTS_FILE_BYTES_MAX: usize = 256 * 1024;
