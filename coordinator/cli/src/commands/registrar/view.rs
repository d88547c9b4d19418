//! Applications as tables.

use serde::Serialize;
use warifu_application::{ApplicationStatus, Dossier, Doubt, Licence, OfficerVerdict, RegistrationNumber, Stage, Task};
use warifu_desk::applications;
use warifu_protocol::{Name, Note};

use crate::console::table;

/// The JSON output of `list`. It has no birth date.
#[derive(Serialize)]
pub(super) struct Row<'a> {
    #[serde(flatten)]
    #[serde(rename = "standing")]
    status: &'a ApplicationStatus,
    receipt_number: String,
    name: &'a Note,
    latin_name: &'a str,
    licence: Licence,
    registration_number: &'a RegistrationNumber,
    holder: &'a Name,
    task: Task,
    doubts: &'a [Doubt],
    problem: Option<&'a str>,
}

impl<'a> Row<'a> {
    pub(super) fn of(dossier: &'a Dossier) -> Self {
        let Dossier { status, application, holder, task, doubts, problem, .. } = dossier;
        Self {
            status,
            receipt_number: dossier.receipt_number().to_string(),
            name: &application.name,
            latin_name: &application.latin_name,
            licence: application.licence,
            registration_number: &application.registration_number,
            holder,
            task: *task,
            doubts,
            problem: problem.as_deref(),
        }
    }
}

pub(crate) fn list(dossiers: &[Dossier]) -> String {
    let row = |dossier: &Dossier| {
        let application = &dossier.application;
        let doubts: Vec<&str> = dossier.doubts.iter().map(|doubt| doubt.texts().1).collect();
        let remark = match (&dossier.status.refusal, dossier.status.stage) {
            (Some(refusal), _) => refusal.reason.code().to_owned(),
            (None, Stage::Review) if dossier.has_passed() => "passed every check".to_owned(),
            (None, Stage::Review) if dossier.problem.is_none() => {
                let revocation = dossier.findings.revocation.map(|one| format!("; {}", one.text().en));
                format!("CHECK: {}{}", doubts.join("; "), revocation.unwrap_or_default())
            }
            (None, _) => dossier
                .problem
                .clone()
                .or_else(|| dossier.status.hindrance.as_ref().map(ToString::to_string))
                .unwrap_or_else(|| Vec::from_iter(dossier.remarks().into_iter().map(|text| text.en)).join("; ")),
        };
        [
            dossier.short_id(),
            dossier.receipt_number().to_string(),
            application.name.to_string(),
            application.latin_name.clone(),
            format!("{} {}", application.licence, application.registration_number),
            dossier.task.texts().1.to_owned(),
            dossier.status.stage.word().to_owned(),
            remark,
        ]
    };
    table(
        ["application", "receipt number", "name", "Latin name", "licence", "for", "stage", "remark"],
        dossiers.iter().map(row),
    )
}

pub(super) fn details(dossier: &Dossier) -> String {
    let Dossier { status, application, signer, licence, .. } = dossier;
    let known = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let day = |date: Option<warifu_application::Date>| known(date.map(String::from));
    let identity = &signer.identity;
    let compared = [
        ["name".to_owned(), application.name.to_string(), known(identity.name.clone()), known(licence.name.clone())],
        ["Latin name".to_owned(), application.latin_name.clone(), known(identity.latin_name.clone()), known(None)],
        ["number".to_owned(), application.registration_number.to_string(), known(identity.number.clone()), known(None)],
        ["birth date".to_owned(), day(application.birth_date), day(identity.birth_date), known(None)],
        [
            "registered".to_owned(),
            application.registration_date.to_string(),
            known(None),
            day(licence.registration_date),
        ],
    ];
    let state = |is_invalid: bool| {
        if is_invalid {
            "NO LONGER VALID"
        } else if dossier.is_unchecked() {
            "valid at an earlier check"
        } else {
            "valid"
        }
    };
    let mut facts = vec![
        ("application", status.id.to_string()),
        ("receipt number", dossier.receipt_number().to_string()),
        ("received", format!("{} from {}", status.received_at, dossier.portal)),
        ("stage", status.text().en),
        ("for", format!("{}: holder {}, credential {}", dossier.task.texts().1, dossier.holder, status.credential)),
        (
            "signature",
            format!("{} ({}), issued by {}", state(dossier.is_signer_invalid()), signer.kind.word(), signer.issuer),
        ),
        (
            "revocation",
            format!(
                "the signature certificate {} revoked, according to {} ({})",
                if dossier.is_signer_invalid() { "was earlier not" } else { "is not" },
                signer.status_source(),
                signer.crl
            ),
        ),
        (
            "card",
            format!("{}, and signed its binding ({})", state(dossier.is_card_invalid()), application.binding.card),
        ),
        (
            "licence",
            format!(
                "{} {}: {}",
                application.licence,
                application.registration_number,
                dossier.licence_verdict().texts().1
            ),
        ),
        ("evidence", licence.evidence.trim().to_owned()),
    ];
    facts.extend(dossier.remarks().into_iter().map(|text| ("note", text.en)));
    facts.extend(dossier.card_number().map(|number| ("card's number", number)));
    facts.extend(dossier.doubts.iter().map(|doubt| ("CHECK", doubt.texts().1.to_owned())));
    for decision in dossier.decisions.iter().map(|signed| &signed.decision) {
        let (label, words) = match &decision.verdict {
            OfficerVerdict::Accept { checked } => ("accepted", checked.as_ref()),
            OfficerVerdict::Refuse { reason } => ("refused", Some(reason)),
        };
        let words = words.map(|words| format!(": {words}")).unwrap_or_default();
        facts.push((label, format!("{} by {}{words}", decision.at, decision.officer)));
    }
    facts.extend(status.refusal.iter().map(|refusal| ("refusal", refusal.english())));
    facts.extend(dossier.problem.iter().map(|problem| ("PROBLEM", problem.clone())));
    let facts = table(["", ""], facts.into_iter().map(|(label, text)| [label.to_owned(), text]));
    let people = both_people(dossier).map(|table| format!("\n\n{table}")).unwrap_or_default();
    format!("{facts}\n{}{people}", table(["", "application", "certificate", "register"], compared))
}

pub(super) fn both_people(dossier: &Dossier) -> Option<String> {
    let known = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let rows = dossier.both_people()?.map(|(field, [own, other])| [field.en, known(own), known(other)]);
    Some(table(["", "applicant", "holder with this number"], rows))
}

/// Lists the result of each row of an approval batch.
pub(super) fn results(rows: &[applications::Row]) -> String {
    let cells = |row: &applications::Row| {
        [
            row.reference.clone(),
            row.name.clone().unwrap_or_default(),
            row.state.text().en,
            result_details(row).join("; "),
        ]
    };
    table(["reference", "name", "result", "details"], rows.iter().map(cells))
}

pub(super) fn result_details(row: &applications::Row) -> Vec<String> {
    let orders = row.orders.iter().map(|(kind, status)| format!("{kind}: {status}"));
    row.notes.iter().map(|note| note.en.clone()).chain(orders).collect()
}
