//! Enrolling one holder, or all of a list.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::Serialize;
use warifu_api::limits::CREDENTIALS_PAGE_MAX;
use warifu_api::{ApiClient, ApiError, CredentialView};
use warifu_client::error::chain;
use warifu_client::files;
use warifu_desk::holders::{COUNTRY, HolderList, LineFault, ListedHolder, read_holders};
use warifu_protocol::limits::{CEREMONY_CREDENTIALS_MAX, DEALING_KEYS_MAX};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, Enrolment, Name, OrderCommand, SubjectFields};
use warifu_threshold::Suite;

use super::error::CredentialError;
use crate::console::{Console, table};
use crate::orders::OrderArgs;

/// Who is enrolled
#[derive(clap::Args, Debug)]
pub struct EnrolArgs {
    /// The CA's identifier of the holder: 1 to 64 characters of a-z 0-9 - _ .
    #[arg(long, required_unless_present = "csv", requires_all = ["common_name", "serial_number"])]
    holder: Option<Name>,
    /// The holder's name in Latin letters
    #[arg(long, requires = "holder")]
    common_name: Option<String>,
    /// What tells holders of one name apart, as it stands in the certificate's subject
    #[arg(long, requires = "holder")]
    serial_number: Option<String>,
    /// Organization in the certificate's subject
    #[arg(long, requires = "holder")]
    organization: Option<String>,
    /// Country in the certificate's subject
    #[arg(long, default_value = COUNTRY)]
    country: String,
    /// A list of holders as a spreadsheet saves it (CSV or Unicode text), with a header that names the columns
    /// `holder`, `common_name`, `serial_number` and, if wanted, `organization` and `country`, in any order; without a
    /// header they stand in this one
    #[arg(long, value_name = "FILE", conflicts_with_all = ["holder", "common_name", "serial_number", "organization"])]
    csv: Option<PathBuf>,
    /// With --csv: leave out who has a credential already, and lines that stand there twice
    #[arg(long, requires = "csv")]
    skip_existing: bool,
    /// With --csv: take values as they stand, also those that a spreadsheet seems to have damaged
    #[arg(long, requires = "csv")]
    as_written: bool,
    /// What kind of key they get: ed25519, rsa-2048, rsa-3072 or rsa-4096. The sites make an Ed25519 key together, and
    /// nobody ever has it whole. An RSA key, which every verifier of today takes, is made here, cut into shares and
    /// forgotten; for that, give --approve-with [default: ed25519]
    #[arg(long)]
    suite: Option<Suite>,
    /// Show who would be enrolled, and write no order
    #[arg(long)]
    dry_run: bool,
    /// The order
    #[command(flatten)]
    order: OrderArgs,
}

/// Who is enrolled, and who is not.
#[derive(Default)]
struct Chosen {
    holders: Vec<ListedHolder>,
    left_out: Vec<LineFault>,
}

/// What a dry run says in JSON.
#[derive(Serialize)]
struct Preview<'a> {
    holders: Vec<PreviewLine<'a>>,
    left_out: Vec<String>,
    orders: usize,
}

/// One holder of it.
#[derive(Serialize)]
struct PreviewLine<'a> {
    line: usize,
    holder: &'a Name,
    subject: &'a SubjectFields,
}

pub(super) async fn enrol(args: &EnrolArgs, console: Console) -> Result<(), CredentialError> {
    let Chosen { holders, left_out } = match &args.csv {
        Some(path) => {
            let bytes = files::read(path, "list of holders", CSV_BYTES_MAX)?;
            let list = read_holders(&bytes, args.as_written)
                .map_err(|source| CredentialError::List { path: path.clone(), source })?;
            console.say(format!("{}: {}", path.display(), list.reading));
            let known = enrolled(args, &list.holders, console).await?;
            choose(list, &known, args.skip_existing)
                .map_err(|faults| CredentialError::Lines { path: path.clone(), faults })?
        }
        None => Chosen { holders: one(args)?, left_out: Vec::new() },
    };
    left_out.iter().for_each(|left| console.say(format!("left out: {left}")));
    if holders.is_empty() && left_out.is_empty() {
        return Err(CredentialError::NoHolders);
    }
    let suite = args.suite.unwrap_or_else(|| {
        console.warn("the national e-prescription service does not take Ed25519, the default: give `--suite rsa-2048`");
        Suite::Ed25519
    });
    let per_order = if suite == Suite::Ed25519 { CEREMONY_CREDENTIALS_MAX } else { DEALING_KEYS_MAX };
    if args.dry_run {
        preview(&holders, &left_out, per_order, console);
        return Ok(());
    }
    if holders.is_empty() {
        console.data(&[(); 0], || format!("nobody is left to enrol: {} are left out", left_out.len()));
        return Ok(());
    }
    if suite != Suite::Ed25519 && !args.order.submits() {
        return Err(CredentialError::KeysNotKept);
    }
    let context = args.order.context(console)?;
    let enrolment = |one: ListedHolder| Enrolment {
        credential: CredentialId::new(rand::random()),
        holder: one.holder,
        subject: one.subject,
    };
    let enrolments: Vec<Enrolment> = holders.into_iter().map(enrolment).collect();
    if !console.is_json() {
        for one in &enrolments {
            console.say(format!("holder {} gets credential {}", one.holder, one.credential));
        }
    }
    let (count, outcome) = (
        enrolments.len(),
        match suite {
            Suite::Rsa(size) => args.order.deal_new_keys(&context, &enrolments, size).await,
            Suite::Ed25519 => {
                let orders = enrolments
                    .chunks(CEREMONY_CREDENTIALS_MAX)
                    .map(|part| OrderCommand::Enrol { enrolments: part.to_vec() });
                args.order.dispatch_all(&context, orders.collect()).await
            }
        },
    );
    if outcome.is_err() && count > per_order && args.order.submits() {
        console.say("the same command with --skip-existing goes on with those who are not enrolled yet");
    }
    Ok(outcome?)
}

fn one(args: &EnrolArgs) -> Result<Vec<ListedHolder>, CredentialError> {
    let (Some(holder), Some(name), Some(number)) = (&args.holder, &args.common_name, &args.serial_number) else {
        return Ok(Vec::new());
    };
    let subject = SubjectFields::new(args.country.as_str(), args.organization.clone(), name.as_str(), number.as_str())?;
    Ok(vec![ListedHolder { line: 1, holder: holder.clone(), subject }])
}

/// Credentials of those who are listed, as the coordinator knows them. Whoever only writes an order may do so without
/// one, and is told what was not looked at.
async fn enrolled(
    args: &EnrolArgs,
    listed: &[ListedHolder],
    console: Console,
) -> Result<BTreeMap<Name, CredentialView>, CredentialError> {
    if listed.is_empty() {
        return Ok(BTreeMap::new());
    }
    let found = async {
        let spinner = console.spinner("looking who has a credential already");
        let found = find_enrolled(&args.order.connection.client()?, listed.iter().map(|one| &one.holder)).await?;
        spinner.finish_and_clear();
        Ok::<_, CredentialError>(found)
    };
    match found.await {
        Err(error) if !args.order.submits() && !args.skip_existing => {
            console
                .say(format!("NOT CHECKED whether somebody of the list has a credential already: {}", chain(&error)));
            Ok(BTreeMap::new())
        }
        other => other,
    }
}

/// The living credentials of these holders.
pub(super) async fn find_enrolled(
    client: &ApiClient,
    holders: impl Iterator<Item = &Name>,
) -> Result<BTreeMap<Name, CredentialView>, ApiError> {
    let wanted: BTreeSet<&Name> = holders.collect();
    let mut found = BTreeMap::new();
    each_credential(client, |view| {
        // Whose key is destroyed may be enrolled anew.
        if view.state != CredentialState::Destroyed && wanted.contains(&view.holder) {
            found.insert(view.holder.clone(), view);
        }
    })
    .await?;
    Ok(found)
}

/// Goes through all credentials of the cluster, a page at a time.
pub(super) async fn each_credential(client: &ApiClient, mut visit: impl FnMut(CredentialView)) -> Result<(), ApiError> {
    let mut after = None;
    loop {
        let page = client.credentials(after, CREDENTIALS_PAGE_MAX).await?;
        page.credentials.into_iter().for_each(&mut visit);
        after = page.next;
        if after.is_none() {
            return Ok(());
        }
    }
}

/// Takes the holders of a list that have no credential, each once: all of them, or every line that is in the way.
fn choose(
    list: HolderList,
    known: &BTreeMap<Name, CredentialView>,
    skip_existing: bool,
) -> Result<Chosen, Vec<LineFault>> {
    let (mut chosen, mut faults) = (Chosen::default(), list.faults);
    let mut first: BTreeMap<Name, ListedHolder> = BTreeMap::new();
    for one in list.holders {
        let holder = &one.holder;
        let (reason, may_be_left_out) = match (first.get(holder), known.get(holder)) {
            (Some(earlier), _) => {
                let is_same = earlier.subject == one.subject;
                let differs = if is_same { "" } else { " with another name, number or organization" };
                (format!("holder {holder} stands in line {} already{differs}", earlier.line), is_same)
            }
            (None, Some(CredentialView { credential, subject, state, .. })) => {
                (format!("holder {holder} has credential {credential} already: {subject}, {state}"), true)
            }
            (None, None) => {
                first.insert(holder.clone(), one.clone());
                chosen.holders.push(one);
                continue;
            }
        };
        let lines = if may_be_left_out && skip_existing { &mut chosen.left_out } else { &mut faults };
        lines.push(LineFault { line: one.line, reason });
        first.entry(holder.clone()).or_insert(one);
    }
    faults.sort();
    if faults.is_empty() { Ok(chosen) } else { Err(faults) }
}

fn preview(holders: &[ListedHolder], left_out: &[LineFault], per_order: usize, console: Console) {
    let orders = holders.len().div_ceil(per_order);
    let lines = holders.iter().map(|one| PreviewLine { line: one.line, holder: &one.holder, subject: &one.subject });
    let left_out: Vec<String> = left_out.iter().map(ToString::to_string).collect();
    let count =
        format!("{} holders would be enrolled by {orders} order(s), {} are left out", holders.len(), left_out.len());
    console.data(&Preview { holders: lines.collect(), left_out, orders }, || {
        let rows = holders.iter().map(|one| [one.line.to_string(), one.holder.to_string(), one.subject.to_string()]);
        let shown = if holders.is_empty() {
            String::new()
        } else {
            format!("{}\n", table(["line", "holder", "subject"], rows))
        };
        format!("{shown}{count}; nothing was written")
    });
}

/// Largest list: some ten thousand holders with everything else that a spreadsheet knows of them, in UTF-16.
const CSV_BYTES_MAX: usize = 16 * 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    fn list(text: &str) -> HolderList {
        read_holders(text.as_bytes(), false).expect("a list")
    }

    fn lines(faults: &[LineFault]) -> Vec<usize> {
        faults.iter().map(|fault| fault.line).collect()
    }

    #[test]
    fn a_list_is_taken_whole_or_refused_with_all_that_is_in_the_way() {
        let text = "h-1,A,1\nh-2,B,2\nh-1,A,1\nh-2,C,2\nh 3,D,3\n";
        let faults = choose(list(text), &BTreeMap::new(), false).err().expect("refused");
        assert_eq!(lines(&faults), [3, 4, 5]);
        assert!(
            faults[0].reason.ends_with("in line 1 already") && faults[1].reason.contains("another name"),
            "{faults:?}"
        );
        let faults = choose(list(text), &BTreeMap::new(), true).err().expect("refused");
        assert_eq!(lines(&faults), [4, 5], "a line that contradicts another is no repetition");
        let chosen = choose(list("h-1,A,1\nh-2,B,2\nh-1,A,1\n"), &BTreeMap::new(), true).expect("taken");
        assert_eq!(
            (chosen.holders.iter().map(|one| one.line).collect::<Vec<_>>(), lines(&chosen.left_out)),
            (vec![1, 2], vec![3])
        );
    }
}
