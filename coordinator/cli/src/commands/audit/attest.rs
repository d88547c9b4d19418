//! `warifu audit attest`: the custodian's, the CA's or the expert meeting's answers and signature.

use std::path::{Path, PathBuf};

use serde_json::json;
use warifu_client::cluster::{Trust, load_genesis};
use warifu_client::error::chain;
use warifu_client::files::{self, MODE_PERSONAL};
use warifu_client::keys::OfficerKeyFile;
use warifu_desk::audit::report::{ReportError, attest};
use warifu_report::{
    ANSWERS_BYTES_MAX, Answers, Deviation, Form, Opinion, Party, REPORT_BYTES_MAX, SignedReport, answers_template,
};

use super::report::{check_new, content, summary};
use super::verify::warn_of_replacements;
use crate::args::{PassphraseArgs, RosterPinArg};
use crate::console::Console;
use crate::error::{CommandError, Exit};

pub(super) const AFTER_HELP: &str = "The custodian signs first, the CA second, and the expert meeting may sign last, each \
    with the key of a different auditor, assessor or security officer. The answers may accept a deviation, with a name \
    and a reason. The command needs no cluster, and refuses a report that was edited.\n\n\
    Examples:\n  \
    warifu audit attest report.html --as custodian --write-answers answers.toml\n  \
    warifu audit attest report.html --as custodian --answers answers.toml \\\n    \
    --officer auditor.key\n  \
    warifu audit verify report.html";

#[derive(clap::Args, Debug)]
#[command(group(clap::ArgGroup::new("step").required(true).args(["write_answers", "answers"])))]
pub(crate) struct AttestArgs {
    /// Report from `warifu audit report`, as HTML or JSON
    #[arg(value_name = "REPORT")]
    report: PathBuf,
    /// The party that you sign for
    #[arg(long = "as", value_name = "PARTY")]
    party: PartyArg,
    /// Write the party's questions to this new file, and sign nothing
    #[arg(long, value_name = "FILE", conflicts_with_all = ["officer", "out"])]
    write_answers: Option<PathBuf>,
    /// Sign the answers in this file
    #[arg(long, value_name = "FILE", requires = "officer")]
    answers: Option<PathBuf>,
    /// Key file of an auditor, assessor or security officer
    #[arg(long, value_name = "KEY")]
    officer: Option<PathBuf>,
    #[command(flatten)]
    passphrase: PassphraseArgs,
    /// Write the signed report to this new file instead of replacing REPORT
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Signed genesis file of the cluster
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: PathBuf,
    /// Current roster from `warifu roster export`, to check that the report's signers are still officers
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
    roster: Option<PathBuf>,
    #[command(flatten)]
    pin: RosterPinArg,
    /// Sign without asking for confirmation
    #[arg(long)]
    yes: bool,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug)]
enum PartyArg {
    /// The key custodian, who attests remote signing
    Custodian,
    /// The CA, which attests custody and the custodian's attestation
    Ca,
    /// The expert meeting, which confirms the CA's report
    Meeting,
}

pub(super) fn run(args: &AttestArgs, console: Console) -> Result<Exit, CommandError> {
    let party = match args.party {
        PartyArg::Custodian => Party::Custodian,
        PartyArg::Ca => Party::Ca,
        PartyArg::Meeting => Party::Meeting,
    };
    let genesis = load_genesis(&args.genesis)?;
    let bytes = files::read(&args.report, "report", REPORT_BYTES_MAX)?;
    let (mut signed, form) =
        SignedReport::read(&bytes).map_err(|error| files::malformed(&args.report, "report", &chain(&error)))?;
    signed.check(&genesis).map_err(ReportError::from)?;

    if let Some(path) = &args.write_answers {
        files::write_new(path, answers_template(party, &signed.report).as_bytes(), MODE_PERSONAL)?;
        console.data(&json!({ "answers": path.display().to_string() }), || {
            format!("Wrote {}. Fill it in, then run this command with --answers and --officer.", path.display())
        });
        return Ok(Exit::Done);
    }
    let (Some(answers), Some(key)) = (&args.answers, &args.officer) else {
        return Err(CommandError::Usage("pass --answers and --officer, or --write-answers".to_owned()));
    };
    signed.check_turn(party).map_err(ReportError::from)?;
    let answers = read_answers(answers)?;
    // Everything is checked before the passphrase is asked for.
    let officer = OfficerKeyFile::read(key)?.officer;
    let answers =
        signed.draft(party, &officer, answers, signed.report.facts.prepared_at).map_err(ReportError::from)?.answers;
    args.out.as_deref().map_or_else(|| Ok(files::check_place(&args.report)?), check_new)?;
    let trust = Trust::of(genesis, args.roster.as_deref(), args.pin.roster_pin)?;
    let roster = signed.report.check_roster(&trust.genesis).map_err(ReportError::from)?;
    trust.newest_of_stored(roster.orders().to_vec(), roster.consents()).map_err(CommandError::ReportRoster)?;
    if !trust.has_own_pin() {
        warn_of_replacements(&roster, console);
    }
    let current = args.roster.is_some().then(|| trust.roster.cluster());

    show(&signed, party, &answers, console);
    if let Some(current) = current {
        let signers = signed.attestations.iter().map(|attestation| &attestation.body.officer).chain([&officer.id]);
        for signer in signers.filter(|id| current.officer(id) != signed.report.facts.cluster.officer(id)) {
            console
                .warn(format!("the given roster lacks officer {signer} with the key and role that the report gives"));
        }
    }
    console.confirm(&format!("Sign this for the {party} as officer {}?", officer.id), args.yes)?;
    attest(&mut signed, party, answers, &args.passphrase.open_key(key)?)?;
    match (&args.out, form) {
        (Some(path), _) => files::write_new(path, content(&signed, path).as_bytes(), MODE_PERSONAL)?,
        (None, Form::Html) => files::update(&args.report, signed.to_html().as_bytes(), MODE_PERSONAL)?,
        (None, Form::Json) => files::update(&args.report, signed.to_json().as_bytes(), MODE_PERSONAL)?,
    }
    let path = args.out.as_ref().unwrap_or(&args.report).display();
    console.data(&signed, || match signed.awaits() {
        Some(next) => format!("Signed {path}. The {next} signs next."),
        None => format!("Signed {path}. Check it with `warifu audit verify`."),
    });
    Ok(Exit::Done)
}

fn read_answers(path: &Path) -> Result<Answers, CommandError> {
    const WHAT: &str = "answers file";
    let text = files::read_text(path, WHAT, ANSWERS_BYTES_MAX)?;
    Ok(toml::from_str(&text).map_err(|error| files::malformed(path, WHAT, error.to_string().trim_end()))?)
}

/// Prints what the officer is about to sign.
fn show(signed: &SignedReport, party: Party, answers: &Answers, console: Console) {
    console.print_lines(summary(signed));
    console.print(format!("Report digest: {}", signed.report.digest()));
    if signed.signed_by(Party::Preparer).is_none() {
        console.warn("no preparer has signed the report, so nothing shows that its findings came from the sites");
    }
    for body in signed.attestations.iter().map(|attestation| &attestation.body) {
        console.print(format!("Signed by the {}: officer {} {}", body.party, body.officer, body.answers.organization));
        show_answers(&body.answers, console);
    }
    console.print(format!("Your answers for the {party}, {}:", answers.organization));
    show_answers(answers, console);
}

fn show_answers(answers: &Answers, console: Console) {
    let one_line = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
    let review = answers.review.iter().map(|given| ("the earlier party's assessment", given));
    for (id, given) in review.chain(answers.criteria.iter().map(|(id, given)| (id.as_str(), given))) {
        let answer = match given.answer {
            Opinion::Confirmed => "confirmed",
            Opinion::Denied => "DENIED",
            Opinion::Noted | Opinion::Blank => "noted",
        };
        console.print(format!("  {id} {answer}: {}", one_line(&given.statement)));
    }
    for (id, Deviation { accepted_by, reason }) in &answers.deviations {
        console.print(format!("  {id} DEVIATION accepted by {}: {}", one_line(accepted_by), one_line(reason)));
    }
}
