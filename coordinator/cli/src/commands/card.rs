//! `warifu card`: looking at cards, and making trial cards.

use std::path::PathBuf;

use serde::Serialize;
use warifu_client::card::{CardAlgorithm, CardError, Pin, SoftwareCard};
use warifu_client::files::{self, MODE_SECRET};
use warifu_pki::Certificate;
use warifu_protocol::{AuthenticatorKind, CertificateHash, SubjectFields, UnixMillis};
use warifu_trial::card::{new_trial_card_at, new_trial_hpki_card};
use warifu_trial::pki::{TrialHpkiAuthentication, TrialJpki};

use crate::args::CardKind;
use crate::args::{CardArgs, prompt_pin};
use crate::console::{Console, table};
use crate::error::CommandError;

/// Cards
#[derive(clap::Subcommand, Debug)]
pub(crate) enum CardCommand {
    /// Show which card is there, its certificate, and how its PIN stands; needs no PIN
    Show {
        /// The card
        #[command(flatten)]
        card: Box<CardArgs>,
    },
    /// Make a TRIAL card in a file, certified by a trial CA; it locks after three wrong PINs
    #[command(
        after_help = "Example:\n  warifu trial-ca new --kind jpki --dir trial-jpki\n  warifu card new-trial --out card.json --kind mnc --trial-ca trial-jpki"
    )]
    NewTrial(Box<NewTrialArgs>),
    /// Write the key and certificate of a TRIAL card in PEM, for other programs; the card's PIN is the key's passphrase
    #[command(
        after_help = "Example:\n  warifu card export card.json --out card.pem\n  openssl pkey -in card.pem -noout -text"
    )]
    Export {
        /// The trial card's file
        card: PathBuf,
        /// Where to write them
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// File with the card's PIN, readable by its owner only; without it the PIN is asked for
        #[arg(long, value_name = "FILE")]
        pin_file: Option<PathBuf>,
    },
}

/// A new trial card
#[derive(clap::Args, Debug)]
pub(crate) struct NewTrialArgs {
    /// Where to write the card
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Which card it stands in for
    #[arg(long, value_enum)]
    kind: CardKind,
    /// Directory of the trial CA that certifies it
    #[arg(long, value_name = "DIR")]
    trial_ca: PathBuf,
    /// ECDSA P-384 as the next cards have it, in place of RSA
    #[arg(long)]
    p384: bool,
    /// For an HPKI card: the holder's name in Latin letters
    #[arg(long, required_if_eq("kind", "hpki_card"))]
    common_name: Option<String>,
    /// For an HPKI card: the serial number in the holder's subject
    #[arg(long, required_if_eq("kind", "hpki_card"))]
    serial_number: Option<String>,
    /// For an HPKI card: the organization in the holder's subject
    #[arg(long)]
    organization: Option<String>,
    /// For an HPKI card: a licence, such as 'Medical Doctor'
    #[arg(long = "role", required_if_eq("kind", "hpki_card"))]
    roles: Vec<String>,
    /// For a My Number Card: the address of the list that it is on when it is revoked, where its CA has several
    #[arg(long, value_name = "URL")]
    crl_point: Option<String>,
    /// File with the new card's PIN, readable by its owner only; without it the PIN is asked for
    #[arg(long, value_name = "FILE")]
    pin_file: Option<PathBuf>,
}

/// A card, in JSON: no serial number, which is personal data.
#[derive(Serialize)]
struct Shown {
    name: String,
    location: String,
    trial: bool,
    kind: Option<AuthenticatorKind>,
    pin: String,
    certificate: CertificateHash,
    issuer: String,
    not_after: UnixMillis,
}

/// Runs one of the commands.
///
/// # Errors
/// See [`CommandError`].
pub(crate) fn run(command: CardCommand, console: Console) -> Result<(), CommandError> {
    match command {
        CardCommand::Show { card } => show(&card, console),
        CardCommand::NewTrial(args) => {
            let pin = match &args.pin_file {
                Some(path) => Pin::from_file(path).map_err(CardError::from)?,
                None => Pin::typed_twice(prompt_pin).map_err(CardError::from)?,
            };
            let algorithm = if args.p384 { CardAlgorithm::EcdsaP384Sha384 } else { CardAlgorithm::RsaSha256 };
            let certificate = new_trial(&args, algorithm, &pin)?;
            let hash = Certificate::parse(&certificate).map_err(CommandError::CardCertificate)?.hash();
            console.data(&hash, || format!("TRIAL card with certificate {hash} written to {}", args.out.display()));
            Ok(())
        }
        CardCommand::Export { card, out, pin_file } => {
            let card = SoftwareCard::open(&card)?;
            let pin = CardArgs::for_trial_card(card.path().to_owned(), pin_file).pin(&card)?;
            files::write_new(&out, card.export(&pin)?.as_bytes(), MODE_SECRET)?;
            console.data(&out, || format!("key and certificate of the TRIAL card written to {}", out.display()));
            Ok(())
        }
    }
}

fn show(args: &CardArgs, console: Console) -> Result<(), CommandError> {
    let mut card = args.open()?;
    let description = card.describe();
    let certificate = Certificate::parse(&card.certificate()?).map_err(CommandError::CardCertificate)?;
    let shown = Shown {
        name: description.name,
        location: description.location,
        trial: description.trial,
        kind: description.kind,
        pin: description.pin_state.to_string(),
        certificate: certificate.hash(),
        issuer: certificate.issuer().to_string(),
        not_after: certificate.not_after(),
    };
    console.data(&shown, || {
        let row = |name: &str, value: &dyn std::fmt::Display| [name.to_owned(), value.to_string()];
        table(
            ["", ""],
            [
                row("card", &shown.name),
                row("at", &shown.location),
                row("PIN", &shown.pin),
                row("certificate (SHA-256)", &shown.certificate),
                row("issued by", &shown.issuer),
                row("valid until", &shown.not_after),
            ],
        )
    });
    Ok(())
}

fn new_trial(args: &NewTrialArgs, algorithm: CardAlgorithm, pin: &Pin) -> Result<Vec<u8>, CommandError> {
    match args.kind {
        CardKind::Mnc => Ok(new_trial_card_at(
            &args.out,
            algorithm,
            &TrialJpki::load(&args.trial_ca)?,
            pin,
            args.crl_point.as_deref(),
        )?),
        CardKind::HpkiCard => {
            let ca = TrialHpkiAuthentication::load(&args.trial_ca)?;
            let name = args.common_name.clone().unwrap_or_default();
            let number = args.serial_number.clone().unwrap_or_default();
            let subject = SubjectFields::new("JP", args.organization.clone(), name, number)?;
            let roles: Vec<&str> = args.roles.iter().map(String::as_str).collect();
            Ok(new_trial_hpki_card(&args.out, algorithm, &ca, pin, &subject, &roles)?)
        }
    }
}
