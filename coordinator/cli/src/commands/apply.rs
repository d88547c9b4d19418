//! `warifu apply`: a holder's application, signed with her card.

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_application::{
    Applicant, ApplicationStatus, Date, Licence, Outlook, ReceiptNumber, RegistrationNumber, Submission, cms,
};
use warifu_client::card::{CardChoice, CardError, Pin};
use warifu_client::clock::now;
use warifu_client::cluster::load_genesis;
use warifu_client::files::{self, MODE_SECRET};
use warifu_client::handover::{HandoverCode, HandoverCodeError};
use warifu_pages::Explain as _;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{AuthenticatorKind, Blob, CertificateHash, CredentialId, Note, Sha256};
use zeroize::Zeroizing;

use crate::args::{CardArgs, ConnectionArgs, RegistrarArgs, check_new_file, prompt_pin};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
#[command(
    after_help = "The card's authentication key signs its binding, and its signature key signs the application. \
    Each PIN is asked for once. A holder who has a key gets a renewal, or an additional card. To correct an \
    application that no officer has accepted, apply again with the same card.\n\n\
    Example:\n  \
    warifu apply --name '試験 花子' --latin-name 'Hanako Shiken' --licence dentist --number 123456 \\\n    \
    --registered 2010-04-01 --card mnc --genesis genesis.toml --registrar https://registrar:8444"
)]
pub(crate) struct ApplyArgs {
    /// Name as on the licence
    #[arg(long)]
    name: String,
    /// Reading of the name in kana, by which the desk can search
    #[arg(long, value_name = "NAME")]
    kana: Option<Note>,
    /// Address for notices, such as an e-mail address; it stays at the registrar
    #[arg(long, value_name = "ADDRESS", conflicts_with = "out")]
    contact: Option<Note>,
    /// Name in Latin letters, for the certificate
    #[arg(long, value_name = "NAME")]
    latin_name: String,
    /// Licence: physician, dentist or pharmacist
    #[arg(long)]
    licence: Licence,
    /// Registration number of the licence
    #[arg(long)]
    number: RegistrationNumber,
    /// Date of registration, such as 2010-04-01 or 平成22年4月1日
    #[arg(long, value_name = "DATE", value_parser = Date::parse_typed)]
    registered: Date,
    /// Date of birth; needed only if an HPKI certificate signs
    #[arg(long, value_name = "DATE", required_if_eq("card", "hpki"), value_parser = Date::parse_typed)]
    born: Option<Date>,
    /// Card to bind and to sign with: `mnc` (My Number Card), `hpki` (HPKI card) or a trial card file
    #[arg(long, value_name = "mnc|hpki|FILE")]
    card: PathBuf,
    /// Use the card on the reader whose name contains this text
    #[arg(long, value_name = "NAME")]
    reader: Option<String>,
    /// Read the card's authentication PIN from this file instead of prompting
    #[arg(long, value_name = "FILE")]
    pin_file: Option<PathBuf>,
    /// Read the card's signature password from this file instead of prompting
    #[arg(long, value_name = "FILE", conflicts_with = "unsigned")]
    password_file: Option<PathBuf>,
    /// CA certificates between the card's certificate and a pinned CA
    #[arg(long, value_name = "FILE")]
    intermediates: Option<PathBuf>,
    /// Credential that the holder has already; by default, the registrar is asked
    #[arg(long, value_name = "ID")]
    credential: Option<CredentialId>,
    /// Bound card that approves an additional card, which is otherwise bound after a notice period
    #[arg(long, value_name = "mnc|hpki|FILE")]
    bound_card: Option<PathBuf>,
    /// Read the bound card's PIN from this file instead of prompting
    #[arg(long, value_name = "FILE", requires = "bound_card")]
    bound_pin_file: Option<PathBuf>,
    /// Ask for the handover code that the old My Number Card made; the renewed card then needs no notice period
    #[arg(long, conflicts_with = "bound_card")]
    handover: bool,
    /// Read the handover code from this file instead of prompting
    #[arg(long, value_name = "FILE", conflicts_with = "bound_card")]
    handover_file: Option<PathBuf>,
    /// Apply without the code although you have made a handover; the card then waits for a notice period
    #[arg(long, conflicts_with_all = ["handover", "handover_file"])]
    without_handover: bool,
    /// Signed genesis file of the cluster
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: PathBuf,
    /// Write the application to this file instead of sending it; a signed one has the applicant's address
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Write the application without its CMS signature, for another program to sign
    #[arg(long, requires = "out")]
    unsigned: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    registrar: RegistrarArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// The JSON output for an application that is written to a file.
#[derive(Serialize)]
struct Written<'a> {
    id: Sha256,
    credential: CredentialId,
    file: &'a Path,
}

/// Makes the application. Everything that can fail without the card is tried before a PIN is.
pub(crate) async fn run(args: ApplyArgs) -> Result<(), CommandError> {
    let console = Console::new(args.json);
    let applicant =
        Applicant::new(&args.name, &args.latin_name, args.licence, args.number.clone(), args.registered, args.born)
            .map_err(|error| CommandError::Usage(error.to_string()))?;
    let cluster = load_genesis(&args.genesis)?.cluster();
    let intermediates =
        args.intermediates.as_deref().map(files::read_certificates_der).transpose()?.unwrap_or_default();
    let registrar = match &args.out {
        Some(out) => {
            check_new_file(out)?;
            args.registrar.optional(&args.connection)?
        }
        None => Some(args.registrar.client(&args.connection)?),
    };
    let credential = match (&registrar, args.credential) {
        (Some(registrar), None) => registrar.credential_of(args.licence, &args.number).await?,
        (_, given) => given,
    };

    let code = handover_code(&args)?;
    if code.is_some() && credential.is_none() {
        return Err(CommandError::Usage(
            "a handover needs the holder's credential: check --licence and --number, or pass --credential".to_owned(),
        ));
    }

    let selected = CardArgs::for_trial_card(args.card.clone(), args.pin_file.clone());
    let mut card = args.choice().open(Some(prompt_pin))?;
    let kind = args.choice().kind(card.as_ref());
    let is_unapproved = code.is_none() && args.bound_card.is_none() && !args.without_handover;
    if let Some(registrar) = &registrar
        && is_unapproved
        && credential.is_some()
        && kind == AuthenticatorKind::MyNumberCard
        && registrar
            .has_handover(args.licence, &args.number, CertificateHash::new(sha256(&card.certificate()?)))
            .await?
    {
        let missing = "you have made a handover code: pass --handover or --handover-file, or else --without-handover, \
            which takes a notice period / 引き継ぎコードを作成済みです。--handover か --handover-file で入力してください。\
            コードがなければ --without-handover を付けます（予告期間がかかります）";
        return Err(CommandError::Usage(missing.to_owned()));
    }
    let pin = selected.pin(card.as_ref())?;
    let mut application = applicant.fill_in(cluster, credential, kind, card.as_mut(), &pin, now())?;
    application.handover = code.map(|code| code.approve(&application.binding));
    application.kana = args.kana.clone();
    application.intermediates = intermediates.into_iter().map(Blob).collect();
    if let Some(name) = &args.bound_card {
        let selected = CardArgs::for_trial_card(name.clone(), args.bound_pin_file.clone());
        let mut bound = selected.open()?;
        let pin = selected.pin(bound.as_ref())?;
        application.add_bound_card(bound.as_mut(), &pin)?;
    }
    let file = application.to_bytes();
    let id = Sha256::new(sha256(&file));
    let output = if args.unsigned { file } else { sign(&args, &file)? };

    if let Some(out) = &args.out {
        files::write_new(out, &output, MODE_SECRET)?;
        let written = Written { id, credential: application.binding.credential, file: out };
        console.data(&written, || format!("application {id} written to {}", out.display()));
    } else if let Some(registrar) = registrar {
        print_status(
            console,
            &registrar.submit(&Submission { contact: args.contact, ..Submission::attached(output) }).await?,
        );
    }
    Ok(())
}

impl ApplyArgs {
    fn choice(&self) -> CardChoice {
        CardChoice { name: self.card.clone(), reader: self.reader.clone() }
    }
}

/// A code has about 100 bytes in full-width characters.
const CODE_FILE_BYTES_MAX: usize = 1024;

fn handover_code(args: &ApplyArgs) -> Result<Option<HandoverCode>, CommandError> {
    let typed = match &args.handover_file {
        Some(path) => files::read_secret_text(path, "handover code", CODE_FILE_BYTES_MAX)?,
        None if args.handover => {
            let typed =
                std::io::stdin().is_terminal().then(|| rpassword::prompt_password("Handover code / 引き継ぎコード: "));
            let unread =
                || CommandError::Usage("no terminal can ask for the handover code; pass --handover-file".to_owned());
            Zeroizing::new(typed.and_then(Result::ok).ok_or_else(unread)?)
        }
        None => return Ok(None),
    };
    let mistyped = |error: HandoverCodeError| CommandError::Usage(format!("{error} / {}", error.japanese()));
    typed.parse().map(Some).map_err(mistyped)
}

fn sign(args: &ApplyArgs, file: &[u8]) -> Result<Vec<u8>, CardError> {
    let password = match &args.password_file {
        Some(path) => Pin::from_file(path)?,
        None => prompt_pin("Signature password / 署名用パスワード: ")?,
    };
    cms::sign(file, args.choice().open_for_signature(&password)?.as_mut(), &password)
}

/// Prints the state of an application for its applicant, in English and in Japanese.
pub(crate) fn print_status(console: Console, status: &ApplicationStatus) {
    console.data(status, || {
        let (id, state) = (status.id, status.text());
        let refusal = status.refusal.as_ref().map(|refusal| format!("\n{refusal}")).unwrap_or_default();
        let outlook =
            status.outlook.map(Outlook::text).map(|text| format!("\n{}\n{}", text.en, text.ja)).unwrap_or_default();
        let receipt = ReceiptNumber::of(id);
        format!("application {id}: {} / {}{refusal}{outlook}\nreceipt number / 受付番号: {receipt}", state.en, state.ja)
    });
}
