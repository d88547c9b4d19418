//! `warifu card`: inspecting cards and creating trial cards.

use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_agent::{AnyAgentConfig, Finding, Part, check_card, check_machine};
use warifu_application::Date;
use warifu_client::card::{Card as _, CardAlgorithm, CardChoice, CardError, Pin, SoftwareCard};
use warifu_client::files::{self, MODE_SECRET};
use warifu_client::verify::Check;
use warifu_pki::Certificate;
use warifu_protocol::{AuthenticatorKind, CertificateHash, SubjectFields, UnixMillis};
use warifu_trial::card::{add_signature_key, new_trial_card_at, new_trial_hpki_card};
use warifu_trial::pki::{Resident, TrialHpkiAuthentication, TrialJpki, TrialJpkiSignature};

use crate::args::CardKind;
use crate::args::{CardArgs, prompt_pin};
use crate::console::{Console, table};
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum CardCommand {
    /// Show a card's certificate and PIN status, without asking for the PIN
    #[command(after_help = "Examples:\n  \
        warifu card show --card mnc\n  \
        warifu card show --pkcs11-module opensc-pkcs11.so")]
    Show {
        #[command(flatten)]
        card: Box<CardArgs>,
    },
    /// Check the card's software, the reader, the card, the network and the clock, without trying a PIN
    #[command(after_help = "The exit code is 1 if a check fails.\n\n\
        Examples:\n  \
        warifu card check\n  \
        warifu card check --config agent.toml")]
    Check(CheckArgs),
    /// Create a TRIAL card in a file, certified by a trial CA
    #[command(after_help = "The card locks after three wrong PINs.\n\n\
        Examples:\n  \
        warifu trial-ca new --kind jpki --dir trial-jpki\n  \
        warifu card new-trial --out card.json --kind mnc --trial-ca trial-jpki")]
    NewTrial(Box<NewTrialArgs>),
    /// Give a TRIAL My Number Card a signature certificate, with which it can sign an application
    #[command(after_help = "The signature key has a file of its own: `card.signature.json` beside `card.json`.\n\n\
        Examples:\n  \
        warifu trial-ca new --kind jpki-signature --dir trial-signature\n  \
        warifu card add-signature card.json --trial-ca trial-signature --name '試験 花子' \\\n    \
        --born 1985-04-01 --address '東京都千代田区試験1番'")]
    AddSignature(Box<AddSignatureArgs>),
    /// Export the key and certificate of a TRIAL card as PEM
    #[command(after_help = "The exported key is encrypted with the card's PIN as its passphrase.\n\n\
        Examples:\n  \
        warifu card export card.json --out card.pem\n  \
        openssl pkey -in card.pem -noout -text")]
    Export {
        /// Trial card file
        card: PathBuf,
        /// Write the key and certificate to this file
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// Read the card's PIN from this file instead of prompting; only its owner may have access
        #[arg(long, value_name = "FILE")]
        pin_file: Option<PathBuf>,
    },
}

#[derive(clap::Args, Debug)]
pub(crate) struct CheckArgs {
    /// Agent configuration file. Without it, the network and the clock are not checked
    #[arg(long, value_name = "FILE", conflicts_with_all = ["card", "reader"])]
    config: Option<PathBuf>,
    /// Card to look for: `hpki`, `mnc`, a PKCS#11 module, or a trial card file (repeatable)
    #[arg(long, value_name = "CARD", default_values = ["hpki", "mnc"])]
    card: Vec<PathBuf>,
    /// Look only at the readers whose name contains this text
    #[arg(long, value_name = "NAME")]
    reader: Option<String>,
}

#[derive(clap::Args, Debug)]
pub(crate) struct NewTrialArgs {
    /// Write the card to this file
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Type of card to simulate
    #[arg(long, value_enum)]
    kind: CardKind,
    /// Directory of the trial CA that issues the card's certificate
    #[arg(long, value_name = "DIR")]
    trial_ca: PathBuf,
    /// Use ECDSA P-384, like the next generation of cards, instead of RSA
    #[arg(long)]
    p384: bool,
    /// HPKI card only: holder's name in Latin letters
    #[arg(long, required_if_eq("kind", "hpki_card"))]
    common_name: Option<String>,
    /// HPKI card only: serial number in the certificate subject
    #[arg(long, required_if_eq("kind", "hpki_card"))]
    serial_number: Option<String>,
    /// HPKI card only: organization in the certificate subject
    #[arg(long)]
    organization: Option<String>,
    /// HPKI card only: holder's licence, such as 'Medical Doctor' (repeatable)
    #[arg(long = "role", required_if_eq("kind", "hpki_card"))]
    roles: Vec<String>,
    /// My Number Card only: CRL distribution point, for a CA that publishes several CRLs
    #[arg(long, value_name = "URL")]
    crl_point: Option<String>,
    /// Read the new card's PIN from this file instead of prompting; only its owner may have access
    #[arg(long, value_name = "FILE")]
    pin_file: Option<PathBuf>,
}

#[derive(clap::Args, Debug)]
pub(crate) struct AddSignatureArgs {
    /// Trial card file
    card: PathBuf,
    /// Directory of a trial CA of kind `jpki-signature`
    #[arg(long, value_name = "DIR")]
    trial_ca: PathBuf,
    /// Family name and given name
    #[arg(long)]
    name: String,
    /// Characters of the name to mark as substitutes
    #[arg(long, value_name = "CHARACTERS")]
    substitutes: Option<String>,
    /// Date of birth
    #[arg(long, value_name = "DATE", value_parser = Date::parse_typed)]
    born: Date,
    /// Address
    #[arg(long)]
    address: String,
    /// Read the new signature password (6 to 16 capital letters and digits) from this file instead of prompting
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
}

/// The JSON output of `card show`. It omits the serial number, which is personal data.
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

/// Runs a subcommand.
pub(crate) async fn run(command: CardCommand, console: Console) -> Result<(), CommandError> {
    match command {
        CardCommand::Show { card } => show(&card, console),
        CardCommand::Check(args) => check(args, console).await,
        CardCommand::NewTrial(args) => {
            let pin = new_pin(args.pin_file.as_deref())?;
            let algorithm = if args.p384 { CardAlgorithm::EcdsaP384Sha384 } else { CardAlgorithm::RsaSha256 };
            let certificate = new_trial(&args, algorithm, &pin)?;
            let hash = Certificate::parse(&certificate).map_err(CommandError::CardCertificate)?.hash();
            console.data(&hash, || format!("TRIAL card with certificate {hash} written to {}", args.out.display()));
            Ok(())
        }
        CardCommand::AddSignature(args) => {
            let AddSignatureArgs { card, trial_ca, name, substitutes, born, address, password_file } = *args;
            let (algorithm, ca) = (SoftwareCard::open(&card)?.algorithm()?, TrialJpkiSignature::load(&trial_ca)?);
            let resident = Resident { name, substitutes: substitutes.unwrap_or_default(), birth_date: born, address };
            add_signature_key(&card, algorithm, &ca, &new_pin(password_file.as_deref())?, &resident)?;
            let path = SoftwareCard::signature_path(&card);
            console.data(&path, || format!("TRIAL signature key and certificate written to {}", path.display()));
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

async fn check(CheckArgs { config, card, reader }: CheckArgs, console: Console) -> Result<(), CommandError> {
    let findings = if let Some(config) = config {
        check_machine(&AnyAgentConfig::load(&config)?).await?
    } else {
        let local =
            check_card(card.into_iter().map(|name| CardChoice { name, reader: reader.clone() }).collect()).await;
        [local, [Part::Network, Part::Clock].map(|part| part.unchecked("it needs --config")).into()].concat()
    };
    let row = |one: &Finding| [one.part.texts().1.to_owned(), one.result.to_string(), one.detail.clone()];
    console.data(&findings, || table(["part", "result", "found"], findings.iter().map(row)));
    let failed = Vec::from_iter(findings.iter().filter(|one| one.result == Check::Failed));
    failed.iter().for_each(|one| console.hint(format!("{} {}", one.advice.ja, one.advice.en)));
    if failed.is_empty() { Ok(()) } else { Err(CommandError::ChecksFailed(failed.len())) }
}

fn new_pin(file: Option<&Path>) -> Result<Pin, CardError> {
    Ok(file.map_or_else(|| Pin::typed_twice(prompt_pin), Pin::from_file)?)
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
                row("location", &shown.location),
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
