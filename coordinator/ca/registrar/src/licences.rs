//! The licence check: by a register file, by a command, or by an officer.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use tokio::task::block_in_place;
use warifu_application::{Application, Date, LicenceAnswer, LicenceSource, LicenceVerdict};

use crate::command;
use crate::config::LicenceSettings;
use crate::error::StartError;
use crate::register::Register;
use crate::watched::Watched;

pub(crate) enum Licences {
    Register(Watched<Register>),
    Command { words: Vec<String>, directory: PathBuf },
    Officer,
}

/// The standard output of a licence command.
#[derive(Deserialize)]
struct CommandAnswer {
    verdict: LicenceVerdict,
    name: Option<String>,
    registration_date: Option<Date>,
    #[serde(default)]
    has_namesake: bool,
}

/// Shorter than a client waits for its response. A slower answer counts as unclear.
const COMMAND_DEADLINE: Duration = Duration::from_secs(10);

impl Licences {
    pub(crate) fn load(settings: &LicenceSettings, directory: &Path) -> Result<Self, StartError> {
        Ok(match (&settings.register, &settings.command) {
            (Some(path), _) => {
                let register = Watched::new(path.clone());
                register.current(Register::read).map_err(StartError::Setting)?;
                Self::Register(register)
            }
            (None, Some(words)) => Self::Command { words: words.clone(), directory: directory.to_owned() },
            (None, None) => Self::Officer,
        })
    }

    /// Returns the register file's present content, or `None` for a licence command.
    pub(crate) fn register(&self) -> Result<Option<Arc<Register>>, String> {
        match self {
            Self::Register(file) => block_in_place(|| file.current(Register::read)).map(Some),
            Self::Command { .. } => Ok(None),
            Self::Officer => Err("the registrar has no licence register; set one in [licences]".to_owned()),
        }
    }

    /// Returns true if the register file cannot be read at present.
    pub(crate) fn is_unreadable(&self) -> bool {
        matches!(self, Self::Register(register) if register.current(Register::read).is_err())
    }

    /// Asks whether the application's number belongs to a person with this birth date. Every failure is an unclear answer.
    pub(crate) async fn ask(&self, application: &Application, birth_date: Option<Date>) -> LicenceAnswer {
        match self {
            Self::Register(register) => match block_in_place(|| register.current(Register::read)) {
                Ok(register) => look_up(&register, application, birth_date),
                Err(reason) => {
                    tracing::warn!(reason, "officers must check licences until the register is corrected");
                    bare(LicenceSource::Register, LicenceVerdict::Unclear, reason)
                }
            },
            Self::Command { words, directory } => ask_command(words, directory, application, birth_date).await,
            Self::Officer => {
                bare(LicenceSource::Officer, LicenceVerdict::Unclear, "no register is configured".to_owned())
            }
        }
    }
}

fn look_up(register: &Register, application: &Application, birth_date: Option<Date>) -> LicenceAnswer {
    let (source, file) = (LicenceSource::Register, format!("register file {}", register.hash));
    let Some(entry) = register.get(application.licence, &application.registration_number) else {
        return bare(source, LicenceVerdict::Unknown, file);
    };
    let evidence = format!("{file}, line {}", entry.line);
    let verdict = match birth_date {
        // The other person's name and status do not belong in this application's record.
        Some(date) if date != entry.birth_date => return bare(source, LicenceVerdict::AnotherPerson, evidence),
        _ if entry.is_withdrawn => LicenceVerdict::Withdrawn,
        Some(_) => LicenceVerdict::Match,
        None => LicenceVerdict::Unclear,
    };
    LicenceAnswer {
        source,
        verdict,
        name: Some(entry.name.to_string()),
        has_namesake: entry.has_namesake,
        registration_date: Some(entry.registration_date),
        evidence,
    }
}

async fn ask_command(
    words: &[String],
    directory: &Path,
    application: &Application,
    birth_date: Option<Date>,
) -> LicenceAnswer {
    let source = LicenceSource::Command;
    // Standard input, because every user of the machine can read a command's arguments.
    let question = serde_json::json!({
        "licence": application.licence,
        "registration_number": application.registration_number,
        "registration_date": application.registration_date,
        "name": application.name,
        "birth_date": birth_date,
    });
    let output = command::run(words, directory, question.to_string().as_bytes(), COMMAND_DEADLINE).await;
    let answer = output.as_ref().ok().and_then(|output| serde_json::from_str(output).ok());
    let (Ok(evidence) | Err(evidence)) = output;
    let Some(CommandAnswer { verdict, name, registration_date, has_namesake }) = answer else {
        tracing::warn!("the licence command gave no valid answer; its output is kept with the application");
        return bare(source, LicenceVerdict::Unclear, evidence);
    };
    LicenceAnswer { source, verdict, name, registration_date, evidence, has_namesake }
}

pub(crate) const fn bare(source: LicenceSource, verdict: LicenceVerdict, evidence: String) -> LicenceAnswer {
    LicenceAnswer { source, verdict, name: None, registration_date: None, evidence, has_namesake: false }
}
