//! The checks from the document back to the session: the sites, the signer, the request and the login.

use std::collections::BTreeSet;

use warifu_core::origin::{OriginError, verify_origin};
use warifu_pages::{Text, text};
use warifu_protocol::generation::OriginProof;
use warifu_protocol::limits::STATEMENT_AGE_MILLIS_MAX;
use warifu_protocol::{
    AnchorKind, AuditEvent, Blob, Command, CredentialId, LogEntry, Login, NodeId, Order, OrderCommand, SessionOpening,
    SignedRequest, UnixMillis, VerifiedHeads,
};

use super::document::SignedDocument;
use super::flaw::{Finding, Flaw, in_japanese, list, refuted, require, short, time};
use super::logs::{VerifiedLog, name_of};
use crate::audit::revisions::Revisions;

/// The reasons why a site has no record, for the message about a missing one.
pub(super) const NOT_KEPT: &str = "it predates version 3, was not kept, was erased, or could not be read";

/// The verified parts of the evidence, and the signature that they are about.
pub(super) struct Case<'a> {
    pub(super) revisions: &'a Revisions,
    pub(super) credential: CredentialId,
    pub(super) crls: &'a [Blob],
    document: &'a SignedDocument,
    logs: &'a [VerifiedLog],
    request: &'a SignedRequest,
}

/// The opening of the request's session.
pub(super) struct Opened<'a> {
    pub(super) opening: &'a SessionOpening,
    /// Its index in the Raft log.
    pub(super) index: u64,
    /// The time at which the nodes checked it.
    pub(super) at: UnixMillis,
}

impl<'a> Case<'a> {
    /// Finds the partial signatures, which must all be for this document and one request.
    pub(super) fn open(
        revisions: &'a Revisions,
        document: &'a SignedDocument,
        logs: &'a [VerifiedLog],
        crls: &'a [Blob],
    ) -> Result<Self, Flaw> {
        let mut found = None;
        for event in logs.iter().flat_map(|log| &log.events) {
            let AuditEvent::DocumentShare { request, credential, .. } = event else { continue };
            require(document.is_signed_by(event), "the evidence is for another document, or another signature of it")?;
            let (_, first) = *found.get_or_insert((request, *credential));
            require(first == *credential, "the nodes name different credentials for this signature")?;
        }
        let (request, credential) =
            found.ok_or_else(|| Flaw::Missing("no node's record of a partial signature is included".to_owned()))?;
        Ok(Self { revisions, credential, crls, document, logs, request })
    }

    pub(super) fn sites(&self) -> Text {
        let (mut recorded, mut asked, mut witnesses) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for log in self.logs {
            for event in &log.events {
                let AuditEvent::DocumentShare { signers, .. } = event else { continue };
                recorded.insert(log.checkpoint.log.node);
                asked.extend(signers.iter().copied());
                witnesses.extend(log.checkpoint.witnesses.iter().map(|(witness, _)| witness.node));
            }
        }
        let others = match &asked - &recorded {
            others if others.is_empty() => String::new(),
            others => format!("; the entries also name {} as signing", nodes(&others)),
        };
        let (recorded, witnesses) = (nodes(&recorded), nodes(&witnesses));
        Text::new(
            format!(
                "{} が部分署名を記録し、その記録に{} が連署しています。",
                in_japanese(&recorded),
                in_japanese(&witnesses)
            ),
            format!("{recorded} logged a partial signature, under checkpoints cosigned by {witnesses}{others}"),
        )
    }

    pub(super) fn signer(&self) -> Finding {
        let certificate = &self.document.certificate;
        let number = certificate.subject().serial_number().map(str::to_owned);
        let details: Vec<String> = certificate.hc_roles().unwrap_or_default().into_iter().chain(number).collect();
        let who = format!("{} ({})", name_of(certificate), details.join(", "));
        let installed = self.orders().find_map(|(_, _, order)| {
            let (der, intermediates) = installed_by(&order.body.command, self.credential)?;
            (der.as_slice() == certificate.der()).then_some((order, intermediates))
        });
        let (order, intermediates) = installed.ok_or_else(|| {
            Flaw::Missing(format!("the order that installed the certificate of {who} is missing: {NOT_KEPT}"))
        })?;
        let officers = self.revisions.approvers(order, "the order that installed the certificate")?;
        let chain =
            self.revisions.chain(certificate, intermediates, AnchorKind::HpkiSigning, self.document.signed_at)?;
        let (issuer, credential) = (name_of(chain.issuer()), short(self.credential));
        let officers_ja = in_japanese(&officers);
        let Text { ja, en } = match order.body.command {
            OrderCommand::SwitchKey { .. } => {
                text!("この登録で、次の鍵に切り替わりました。", ", which switched it to this key")
            }
            _ => Text::default(),
        };
        Ok(text!(
            "{who}。{issuer} が発行した証明書を、{officers_ja} が鍵 {credential} に登録しました。{ja}",
            "{who}, certified by {issuer}; installed as credential {credential} by {officers}{en}"
        ))
    }

    pub(super) fn origin(&self, proof: &OriginProof) -> Finding {
        let key = self.document.rsa_key().ok_or(OriginError::OtherKey);
        let members = key.and_then(|key| verify_origin(&self.revisions.records, proof, (self.credential, None), key));
        let members = nodes(&BTreeSet::from_iter(members.map_err(refuted("the proof of origin"))?));
        let officers = list(proof.order.approvals.iter().map(|approval| &approval.officer));
        let (members_ja, officers_ja) = (in_japanese(&members), in_japanese(&officers));
        Ok(text!(
            "{officers_ja} の指示で{members_ja} が共同で生成した鍵で、完全な形で存在したことはありません。",
            "the key was never whole: {members} generated it together, as {officers} ordered"
        ))
    }

    pub(super) fn request(&self) -> Finding {
        let request = &self.request.request;
        let statement = &self.opened("the session key is unknown")?.opening.statement;
        let signed = self.request.verify(&request.message(), &statement.session_key, &VerifiedHeads::default());
        require(signed.is_ok(), "the session key did not sign the request")?;
        require(statement.cluster == self.revisions.latest().cluster, "the session is for another cluster")?;
        require(statement.credential == self.credential, "the session is for another credential")?;
        require((1..=statement.max_signatures).contains(&request.seq), "the request's number is outside the session")?;
        self.revisions.under_any(|cluster| {
            // The start of the session and the signing time may each differ from a node's clock by the skew.
            let skew = cluster.policy.clock_skew_millis_max;
            let times = statement.not_before.minus(2 * skew)..=statement.not_after.plus(skew);
            require(times.contains(&request.signing_time), "the signing time is outside the session")
        })?;
        let (reference, seq, session) = (&request.document_id, request.seq, short(request.session));
        Ok(text!(
            "セッション {session} の鍵が、{seq} 件目として署名を要求しました（参照番号 {reference}）。",
            "the key of session {session} requested it as number {seq}, with the reference {reference}"
        ))
    }

    pub(super) fn login(&self) -> Finding {
        let logged = self.logged_login();
        let known = logged.map_or_else(
            || "the time and place of the login are unknown".to_owned(),
            |login| format!("only a node's entry says that the login was at {} on {}", login.facility, time(login.at)),
        );
        let Opened { opening, index, at } = self.opened(&known)?;
        let statement = &opening.statement;
        let agrees = |login: &Login| {
            (login.index, login.credential, &login.facility, login.terminal, login.card)
                == (index, statement.credential, &statement.facility, statement.terminal, super::card::hash_of(opening))
        };
        require(logged.is_none_or(agrees), "the node's entry of the login contradicts the card's statement")?;
        // Only one node attests this time, and the certificate and its status are judged by it.
        self.revisions.under_any(|cluster| {
            let earliest = statement.not_before.minus(cluster.policy.clock_skew_millis_max);
            let times = earliest..=statement.not_before.plus(STATEMENT_AGE_MILLIS_MAX);
            require(logged.is_none() || times.contains(&at), "the login is not at the time that the card signed for")
        })?;
        let possession = statement.session_key.verify(&statement.possession_message(), opening.possession.as_slice());
        require(possession.is_ok(), "the session key did not sign the statement")?;
        let story = format!("{} at facility {}, terminal {}", time(at), statement.facility, short(statement.terminal));
        let enrolled = self.orders().find_map(|(_, _, order)| match &order.body.command {
            OrderCommand::EnrolTerminal { terminal, facility, key } if *terminal == statement.terminal => {
                Some((order, facility, key))
            }
            _ => None,
        });
        let (order, facility, key) = enrolled.ok_or_else(|| {
            Flaw::Missing(format!("{story}; the order that enrolled the terminal is missing: {NOT_KEPT}"))
        })?;
        self.revisions.approvers(order, "the order that enrolled the terminal")?;
        require(*facility == statement.facility, "the terminal belongs to another facility")?;
        let signed = key.verify(&statement.terminal_message(), opening.terminal_signature.as_slice());
        require(signed.is_ok(), "the terminal did not sign the statement")?;
        let (at, terminal, until) = (time(at), short(statement.terminal), time(statement.not_after));
        Ok(text!(
            "{at} に、施設 {facility} の端末 {terminal} でログインしました（{until} まで有効）。",
            "{story}; valid until {until}"
        ))
    }

    /// Returns the opening of the session. `consequence` says what its absence means for the calling check.
    pub(super) fn opened(&self, consequence: &str) -> Result<Opened<'a>, Flaw> {
        let opened = self.records().find_map(|(index, record)| match &record.command {
            Command::SessionOpened(opening) if opening.statement.session() == self.request.request.session => {
                Some(Opened { opening, index: *index, at: self.logged_login().map_or(record.at, |login| login.at) })
            }
            _ => None,
        });
        opened.ok_or_else(|| Flaw::Missing(format!("the opening of the session is missing, so {consequence}")))
    }

    /// Returns a node's own summary of the login, which outlasts the erasure of the opening.
    pub(super) fn logged_login(&self) -> Option<&'a Login> {
        self.logs.iter().flat_map(|log| &log.events).find_map(|event| match event {
            AuditEvent::Login(login) if login.session == self.request.request.session => Some(login),
            _ => None,
        })
    }

    /// Returns the accepted orders, with their Raft indexes and times.
    pub(super) fn orders(&self) -> impl Iterator<Item = (u64, UnixMillis, &'a Order)> {
        self.records().filter_map(|(index, record)| match &record.command {
            Command::Order(order) => Some((*index, record.at, order)),
            _ => None,
        })
    }

    pub(super) fn records(&self) -> impl Iterator<Item = &'a (u64, LogEntry)> {
        self.logs.iter().flat_map(|log| &log.records)
    }
}

pub(super) fn nodes(nodes: &BTreeSet<NodeId>) -> String {
    format!("{} {}", if nodes.len() == 1 { "node" } else { "nodes" }, list(nodes))
}

/// The kinds of the orders that can install a certificate.
pub(in crate::audit) const INSTALLATIONS: [&str; 3] = ["certificate-installed", "key-switched", "dealing-ordered"];

/// Returns the certificate that an order gives a credential, and its intermediates.
pub(in crate::audit) fn installed_by(command: &OrderCommand, wanted: CredentialId) -> Option<(&Blob, &[Blob])> {
    match command {
        OrderCommand::InstallCertificate { credential, certificate, intermediates }
        | OrderCommand::SwitchKey { credential, certificate, intermediates, .. }
            if *credential == wanted =>
        {
            Some((certificate, intermediates))
        }
        OrderCommand::DealKeys { keys } => {
            let key = keys.iter().find(|key| key.enrolment.credential == wanted)?;
            Some((key.certificate.as_ref()?, &key.intermediates))
        }
        _ => None,
    }
}
