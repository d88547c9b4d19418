//! `warifu credential import`: importing existing keys.

use std::io::{self, IsTerminal as _, Read as _};
use std::path::{Path, PathBuf};

use warifu_client::files::{self, MODE_SECRET};
use warifu_desk::Request;
use warifu_desk::credential::{SEED_FILE_BYTES_MAX, SplitKey, split_seed};
use warifu_desk::orders::check_recipients;
use warifu_protocol::{CredentialId, Enrolment, KeyRule, Name, SubjectFields};
use warifu_sheet::COUNTRY;
use zeroize::Zeroizing;

use super::import_rsa::{BatchArgs, import_rsa};
use crate::args::{OrderArgs, RsaKeyArgs};
use crate::console::Console;
use crate::error::CommandError;
use crate::hardening::harden_for_keys;

#[derive(clap::Args, Debug)]
pub(crate) struct ImportArgs {
    #[command(flatten)]
    rsa_keys: RsaKeyArgs,
    #[command(flatten)]
    batch: BatchArgs,
    /// Ed25519 seed file, or `-` for standard input: 32 raw bytes, 64 hexadecimal digits, or unencrypted PKCS#8 (PEM or
    /// DER); only its owner may have access [default: prompt for the digits]
    #[arg(long, value_name = "FILE", conflicts_with = "rsa_key")]
    seed: Option<PathBuf>,
    /// Holder ID, assigned by the CA: 1 to 64 characters (a-z 0-9 - _ .)
    #[arg(long, required_unless_present = "rsa_key")]
    holder: Option<Name>,
    /// Holder's name in Latin letters (commonName of the certificate subject)
    #[arg(long, required_unless_present = "rsa_key", requires = "serial_number")]
    common_name: Option<String>,
    /// Number that distinguishes holders with the same name (serialNumber of the certificate subject)
    #[arg(long, required_unless_present = "rsa_key", requires = "common_name")]
    serial_number: Option<String>,
    /// Organization in the certificate subject
    #[arg(long)]
    organization: Option<String>,
    /// Country in the certificate subject
    #[arg(long, default_value = COUNTRY)]
    country: String,
    /// Ed25519 only: write the sealed packets (encrypted shares) to this file, to submit with the order. The
    /// default is `order-<id>.packets.json`, or no file with --approve-with
    #[arg(long, value_name = "FILE", conflicts_with = "rsa_key")]
    packets_out: Option<PathBuf>,
    #[command(flatten)]
    order: OrderArgs,
}

pub(super) async fn import(args: &ImportArgs, console: Console) -> Result<(), CommandError> {
    harden_for_keys()?;
    let subject = match (&args.common_name, &args.serial_number) {
        (Some(name), Some(number)) => {
            Some(SubjectFields::new(args.country.as_str(), args.organization.clone(), name.as_str(), number.as_str())?)
        }
        _ => None,
    };
    let (Some(holder), Some(subject), false) = (&args.holder, &subject, args.rsa_keys.is_given()) else {
        return import_rsa(&args.rsa_keys, args.batch, (args.holder.as_ref(), subject.as_ref()), &args.order, console)
            .await;
    };
    let (desk, credential) = (args.order.current_desk().await?, CredentialId::new(rand::random()));
    desk.check_key_rule(KeyRule::Imports)?;
    let enrolment = Enrolment { credential, holder: holder.clone(), subject: subject.clone() };
    let cluster = desk.trust.pinned()?;
    if args.order.submits() {
        check_recipients(desk.sites()?, cluster).await?;
    }
    let SplitKey { id, import, packets } = split_seed(cluster, enrolment, read_seed(args.seed.as_deref())?)?;
    let public_key = import.group_key().expect("a split key has a public key");
    console.print(format!("holder {holder} gets credential {credential} with the imported key ed25519:{public_key}"));
    let is_kept = args.packets_out.is_some() || args.order.may_wait();
    let path = args.packets_out.clone().unwrap_or_else(|| PathBuf::from(format!("order-{id}.packets.json")));
    if is_kept {
        // Written first, because the order is useless without them.
        files::write_new(&path, &files::json_bytes(&packets), MODE_SECRET)?;
        console.print(format!(
            "the sealed packets are in {}: submit them with the order, then delete them",
            path.display()
        ));
    }
    args.order.run(&desk, Request::ImportEd25519 { id, import, packets }, console).await?;
    console
        .print("once the key is in use, destroy every copy of the seed: anyone who has a copy can sign as the holder");
    Ok(())
}

fn read_seed(path: Option<&Path>) -> Result<Zeroizing<Vec<u8>>, CommandError> {
    Ok(match path {
        Some(path) if path == Path::new("-") => {
            // Full capacity from the start: growing would leave copies of the secret behind.
            let mut bytes = Zeroizing::new(Vec::with_capacity(SEED_FILE_BYTES_MAX + 1));
            io::stdin()
                .lock()
                .take(SEED_FILE_BYTES_MAX as u64 + 1)
                .read_to_end(&mut bytes)
                .map_err(CommandError::SeedInput)?;
            bytes
        }
        Some(path) => files::read_secret(path, "seed", SEED_FILE_BYTES_MAX)?,
        None if io::stdin().is_terminal() => {
            let digits =
                rpassword::prompt_password("Seed (64 hexadecimal digits): ").map_err(CommandError::SeedInput)?;
            Zeroizing::new(digits.into_bytes())
        }
        None => return Err(CommandError::NoSeed),
    })
}
