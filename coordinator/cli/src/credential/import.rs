//! Import of an Ed25519 key that exists already: its seed is split here, and leaves this process in sealed packets
//! only.

use std::io::{self, IsTerminal as _, Read as _};
use std::path::{Path, PathBuf};

use rand_core::OsRng;
use warifu_client::files::{self, FileError, MODE_SECRET};
use warifu_client::hardening::harden_for_keys;
use warifu_core::import::{ImportSeed, PrepareError, SeedError, prepare};
use warifu_desk::holders::COUNTRY;
use warifu_protocol::{CredentialId, Enrolment, Name, OrderId, SubjectFields, seal_packet, text};
use zeroize::Zeroizing;

use super::error::CredentialError;
use super::import_rsa::{BatchArgs, import_rsa};
use super::rsa_keys::RsaKeyArgs;
use crate::console::Console;
use crate::orders::OrderArgs;

/// Whose key, and where its seed is
#[derive(clap::Args, Debug)]
pub struct ImportArgs {
    /// The seed: 32 raw bytes, 64 hexadecimal digits, or unencrypted PKCS#8 in PEM or DER, in a file that its owner
    /// alone can read; `-` is standard input. Without it the digits are asked for
    #[arg(long, value_name = "FILE", conflicts_with = "rsa_key")]
    seed: Option<PathBuf>,
    /// RSA keys instead
    #[command(flatten)]
    rsa_keys: RsaKeyArgs,
    #[command(flatten)]
    batch: BatchArgs,
    /// The CA's identifier of the holder: 1 to 64 characters of a-z 0-9 - _ .
    #[arg(long, required_unless_present = "rsa_key")]
    holder: Option<Name>,
    /// The holder's name in Latin letters
    #[arg(long, required_unless_present = "rsa_key", requires = "serial_number")]
    common_name: Option<String>,
    /// What tells holders of one name apart, as it stands in the certificate's subject
    #[arg(long, required_unless_present = "rsa_key", requires = "common_name")]
    serial_number: Option<String>,
    /// Organization in the certificate's subject
    #[arg(long)]
    organization: Option<String>,
    /// Country in the certificate's subject
    #[arg(long, default_value = COUNTRY)]
    country: String,
    /// Where to write the sealed packets, to be submitted with the order; `order-<id>.packets.json` unless given. With
    /// --approve-with they are written only if this is given
    #[arg(long, value_name = "FILE", conflicts_with = "rsa_key")]
    packets_out: Option<PathBuf>,
    /// The order
    #[command(flatten)]
    order: OrderArgs,
}

/// Why a key is not imported.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The seed.
    #[error("the seed is refused")]
    Seed(#[source] SeedError),
    /// Its file.
    #[error(transparent)]
    File(#[from] FileError),
    /// Standard input or the terminal.
    #[error("the seed could not be read")]
    Input(#[source] io::Error),
    /// Nobody is there to type it.
    #[error(
        "no seed: standard input is not a terminal; give `--seed FILE`, or `--seed -` to read it from standard input"
    )]
    NoTerminal,
    /// Making the import of it.
    #[error(transparent)]
    Prepare(#[from] PrepareError),
}

pub(super) async fn import(args: &ImportArgs, console: Console) -> Result<(), CredentialError> {
    harden_for_keys(|warning| console.warn(warning));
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
    let context = args.order.context(console)?;
    let (order, credential) = (OrderId::new(rand::random()), CredentialId::new(rand::random()));
    let enrolment = Enrolment { credential, holder: holder.clone(), subject: subject.clone() };
    let (import, packets) = {
        let seed = read_seed(args.seed.as_deref())?;
        prepare(&context.cluster, order, enrolment, &seed, &mut OsRng, seal_packet).map_err(ImportError::from)?
    };
    let public_key = import.group_key().expect("a split key has a public key");
    console.say(format!("holder {holder} gets credential {credential} with the imported key ed25519:{public_key}"));
    let is_kept = args.packets_out.is_some() || !args.order.submits();
    let path = args.packets_out.clone().unwrap_or_else(|| PathBuf::from(format!("order-{order}.packets.json")));
    if is_kept {
        // Before the order, which is worth nothing without them.
        files::write_new(&path, &files::json_bytes(&packets), MODE_SECRET)?;
        console
            .say(format!("the sealed packets are in {}: submit them with the order, then delete them", path.display()));
    }
    args.order.dispatch_import(&context, order, import, &packets).await?;
    console.say("once it is in use: destroy every copy of the seed, or whoever finds one signs as the holder");
    Ok(())
}

fn read_seed(path: Option<&Path>) -> Result<ImportSeed, ImportError> {
    let bytes = match path {
        Some(path) if path == Path::new("-") => {
            // Full capacity from the start: growing would leave copies of the secret behind.
            let mut bytes = Zeroizing::new(Vec::with_capacity(SEED_FILE_BYTES_MAX + 1));
            io::stdin()
                .lock()
                .take(SEED_FILE_BYTES_MAX as u64 + 1)
                .read_to_end(&mut bytes)
                .map_err(ImportError::Input)?;
            bytes
        }
        Some(path) => files::read_secret(path, "seed", SEED_FILE_BYTES_MAX)?,
        None if io::stdin().is_terminal() => {
            let digits =
                rpassword::prompt_password("The seed's 64 hexadecimal digits: ").map_err(ImportError::Input)?;
            Zeroizing::new(digits.into_bytes())
        }
        None => return Err(ImportError::NoTerminal),
    };
    ImportSeed::parse(&plain(bytes)).map_err(ImportError::Seed)
}

/// Text without what editors put before it, and digits without what stands between groups of them. Bytes that may be the
/// seed itself stay as they are.
fn plain(bytes: Zeroizing<Vec<u8>>) -> Zeroizing<Vec<u8>> {
    if bytes.len() == SEED_BYTES {
        return bytes;
    }
    let Some(text) = text::decode(&bytes).map(|text| Zeroizing::new(text.into_owned().into_bytes())) else {
        return bytes;
    };
    let mut digits = Zeroizing::new(Vec::with_capacity(text.len()));
    digits.extend(text.iter().filter(|byte| !byte.is_ascii_whitespace() && **byte != b':'));
    let is_seed = digits.len() == 2 * SEED_BYTES && digits.iter().all(u8::is_ascii_hexdigit);
    if is_seed { digits } else { text }
}

/// Length of a seed.
const SEED_BYTES: usize = 32;
/// Largest file with a seed: PKCS#8 with a public key is under 200 bytes of PEM.
const SEED_FILE_BYTES_MAX: usize = 4096;

#[cfg(test)]
mod tests {
    use warifu_protocol::canonical::sha256;

    use super::*;

    #[test]
    fn a_seed_is_read_however_its_text_was_saved_and_never_taken_for_text_itself() {
        let mut raw = sha256(b"warifu import");
        // As UTF-16 begins.
        raw[..2].copy_from_slice(&[0xff, 0xfe]);
        let key = |bytes: &[u8]| {
            ImportSeed::parse(&plain(Zeroizing::new(bytes.to_vec()))).map(|seed| seed.public_key()).expect("a seed")
        };
        let digits = hex::encode(raw);
        let pairs: Vec<String> = raw.iter().map(|byte| format!("{byte:02X}")).collect();
        let pem = ::pem::encode(&::pem::Pem::new("PRIVATE KEY", [PKCS8, &raw].concat()));
        let utf16 =
            |text: &str| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
        for form in [
            digits.clone().into_bytes(),
            format!("\u{feff}{digits}\r\n").into(),
            utf16(&digits),
            pairs.join(" ").into(),
            pairs.join(":").into(),
            format!("\u{feff}{pem}").into(),
            utf16(&pem),
            [PKCS8, &raw].concat(),
        ] {
            assert_eq!(key(&form), key(&raw), "{form:x?}");
        }
    }

    /// What stands before the seed in PKCS#8.
    const PKCS8: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
}
