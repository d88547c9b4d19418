//! The subjects of an audit entry, from the entry and its kept record.

use warifu_protocol::directory::Naming;
use warifu_protocol::{
    AuditEvent, AuditSubject, CertificateHash, Command, CredentialId, Enrolment, LogEntry, Name, OrderCommand, OrderId,
    SessionId, SignedRequest, StopObject, TerminalId, UnixMillis,
};

use crate::{AuditLog, Kept};

/// Everything by which an entry is found, except its time and kind.
#[derive(Default)]
pub(crate) struct Subjects {
    pub(super) credentials: Vec<CredentialId>,
    pub(super) session: Option<SessionId>,
    pub(super) facility: Option<Name>,
    pub(super) terminal: Option<TerminalId>,
    pub(super) request: Option<SignedRequest>,
    /// The certificate that a signature carries.
    pub(super) certificate: Option<CertificateHash>,
    pub(super) order: Option<OrderId>,
    /// The applied command, if its record is available.
    pub(super) command: Option<Command>,
    /// The time in that record.
    pub(super) recorded_at: Option<UnixMillis>,
    /// True if the entry concerns a credential or session that only its missing record names.
    pub(super) lacks_record: bool,
}

impl Subjects {
    /// Reads the subjects of the entry at `position`.
    pub(crate) fn of(log: &dyn AuditLog, position: u64, event: &AuditEvent) -> Self {
        let mut subjects = Self::of_event(event);
        let (AuditEvent::EntryApplied { kind, refusal: None, .. } | AuditEvent::RecordRecovered { kind, .. }) = event
        else {
            return subjects;
        };
        if let Some(LogEntry { command, at, .. }) = kept_record(log, position) {
            subjects.recorded_at = Some(at);
            subjects.add_command(command);
        } else if kind == "session-opened"
            && let Ok(next) = log.entry(position + 1).and_then(|next| next.decode())
            && matches!(next.event, AuditEvent::Login(_))
        {
            // The opening is sealed and may be erased; the login that follows it is neither.
            subjects = Self::of_event(&next.event);
        } else {
            subjects.lacks_record = KINDS_WITH_SUBJECTS.iter().any(|start| kind.starts_with(start));
        }
        subjects
    }

    /// Returns the holders that an order enrols.
    pub(super) fn enrolments(&self) -> Vec<&Enrolment> {
        self.order_command().map(OrderCommand::enrolments).unwrap_or_default()
    }

    pub(super) const fn order_command(&self) -> Option<&OrderCommand> {
        match &self.command {
            Some(Command::Order(order)) => Some(&order.body.command),
            _ => None,
        }
    }

    fn of_event(event: &AuditEvent) -> Self {
        let mut subjects = Self::default();
        match event {
            AuditEvent::DocumentShare { request, credential, certificate, .. } => {
                subjects.certificate = Some(*certificate);
                subjects.request = Some(request.clone());
                subjects.credentials.push(*credential);
            }
            AuditEvent::ShareRefused { request, credential, .. }
            | AuditEvent::ShareNotYet { request, credential, .. } => {
                subjects.request.clone_from(request);
                subjects.credentials.extend(*credential);
            }
            AuditEvent::CsrShare { credential, .. }
            | AuditEvent::KeyTestShare { credential, .. }
            | AuditEvent::ShareDamaged { credential, .. }
            | AuditEvent::KeySharesDeleted { credential, .. }
            | AuditEvent::SharesDeleted { credential } => subjects.credentials.push(*credential),
            AuditEvent::GoneGiven { gone } => subjects.credentials.push(gone.credential),
            AuditEvent::KeyGoneGiven { gone } => subjects.credentials.push(gone.credential),
            AuditEvent::StopHeld { object, .. } => subjects.add_stopped(*object),
            AuditEvent::ReceiptGiven { receipt } => subjects.add_stopped(receipt.object),
            AuditEvent::Consented { order, .. } => subjects.order = Some(*order),
            AuditEvent::CommandRefused { subject, .. } | AuditEvent::CallRefused { subject, .. } => {
                subjects.add_subject(*subject);
            }
            AuditEvent::Login(login) => {
                subjects.credentials.push(login.credential);
                subjects.session = Some(login.session);
                subjects.facility = Some(login.facility.clone());
                subjects.terminal = Some(login.terminal);
            }
            _ => {}
        }
        subjects.session = subjects.session.or_else(|| Some(subjects.request.as_ref()?.request.session));
        subjects
    }

    fn add_command(&mut self, command: Command) {
        self.add_subject(command.subject());
        if let Command::SessionOpened(opening) = &command {
            self.facility = Some(opening.statement.facility.clone());
            self.terminal = Some(opening.statement.terminal);
        }
        if let Command::Handover(signed) = &command {
            self.facility = Some(signed.statement.facility.clone());
            self.terminal = Some(signed.statement.terminal);
        }
        if let Command::Order(order) = &command {
            self.credentials.extend(order.body.command.next_keys().iter().map(|next| next.credential));
            match &order.body.command {
                OrderCommand::Refresh { credentials } => self.credentials.clone_from(credentials),
                OrderCommand::AnnotateAll { notes } => self.credentials.extend(notes.iter().map(|one| one.credential)),
                OrderCommand::RecordNames { names, .. } => {
                    self.credentials.extend(names.iter().filter_map(|one| match one {
                        Naming::Holder { credential, .. } => Some(*credential),
                        _ => None,
                    }))
                }
                OrderCommand::EnrolFacility { facility } | OrderCommand::EndFacility { facility } => {
                    self.facility = Some(facility.clone());
                }
                OrderCommand::EnrolTerminal { terminal, facility, .. } => {
                    (self.terminal, self.facility) = (Some(*terminal), Some(facility.clone()));
                }
                OrderCommand::RetireTerminal { terminal } => self.terminal = Some(*terminal),
                _ => {}
            }
        }
        self.command = Some(command);
        let enrolled: Vec<CredentialId> = self.enrolments().iter().map(|enrolment| enrolment.credential).collect();
        if !enrolled.is_empty() {
            self.credentials = enrolled;
        }
    }

    fn add_subject(&mut self, subject: AuditSubject) {
        self.credentials.extend(subject.credential);
        (self.session, self.order) = (subject.session, subject.order);
    }

    fn add_stopped(&mut self, object: StopObject) {
        match object {
            StopObject::Credential(credential) | StopObject::Card { credential, .. } => {
                self.credentials.push(credential);
            }
            StopObject::Session(session) => self.session = Some(session),
        }
    }
}

/// Returns the record that an entry names, if it is available.
pub(super) fn kept_record(log: &dyn AuditLog, position: u64) -> Option<LogEntry> {
    match log.kept(position) {
        Ok(Kept::Record(bytes)) => LogEntry::decode(&bytes).ok(),
        Ok(_) | Err(_) => None,
    }
}

/// The beginnings of the kinds of commands that concern a holder or a facility.
const KINDS_WITH_SUBJECTS: [&str; 13] = [
    "next-key",
    "key-switched",
    "handover-",
    "new-keys-",
    "session-",
    "credential-",
    "authenticator-",
    "certificate-",
    "terminal-",
    "facility-",
    "enrol",
    "import-ordered",
    "dealing-ordered",
];
