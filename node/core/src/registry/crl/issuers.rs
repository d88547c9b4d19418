//! The CAs whose CRLs are accepted: pinned CAs, and CAs that a pinned CA issued and whose certificate comes with the
//! order.

use warifu_pki::{Certificate, Crl, ListedAt, TrustAnchor, verify_authority};
use warifu_protocol::{AnchorKind, Blob, Refusal, Sha256, SpkiHash};

use crate::registry::cards;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::old_rules::Rule;
use crate::registry::store::StateStore;
use warifu_protocol::printable::error_chain;

/// The reason for refusing the CRL of an unknown CA. Clients look for this text, because it has no code of its own.
pub const CRL_ISSUER_UNKNOWN: &str = "no pinned CA has the name of its issuer";

const ANCHOR_KINDS: [AnchorKind; 3] =
    [AnchorKind::HpkiSigning, AnchorKind::HpkiAuthentication, AnchorKind::JpkiUserAuthentication];

/// CAs that may have signed a list.
pub(in crate::registry) struct Issuers {
    accepted: Vec<Issuer>,
    /// Intermediate CAs of a set whose CRLs are refused, each with the reason.
    rejected: Vec<(Certificate, Refusal)>,
}

/// A CA of which a list is taken.
pub(in crate::registry) struct Issuer {
    pub(in crate::registry) certificate: Certificate,
    /// For one that is not pinned.
    pub(in crate::registry) voucher: Option<Voucher>,
}

/// The evidence for a CA that is not pinned.
pub(in crate::registry) struct Voucher {
    /// Key of the pinned CA that issued its certificate.
    pub(in crate::registry) anchor: SpkiHash,
    /// Digest of that certificate's serial.
    pub(in crate::registry) serial_digest: Sha256,
    /// Where that certificate is listed when it is revoked.
    pub(in crate::registry) listed: ListedAt,
}

impl Issuers {
    /// The pinned CAs.
    pub(in crate::registry) fn pinned(context: &Context<'_>) -> Result<Self, Refusal> {
        let pinned = |anchor: TrustAnchor| Issuer { certificate: anchor.certificate, voucher: None };
        Ok(Self { accepted: all_anchors(context)?.into_iter().map(pinned).collect(), rejected: Vec::new() })
    }

    /// CAs by certificates that a pinned CA issued: valid, allowed to sign, and on no list of the pinned CA, of which
    /// there must be a fresh one.
    pub(in crate::registry) fn brought<S: StateStore>(
        state: &S,
        context: &Context<'_>,
        certificates: &[Blob],
    ) -> Result<Self, ApplyAbort> {
        let anchors = if certificates.is_empty() { Vec::new() } else { all_anchors(context)? };
        let mut brought = Vec::new();
        for der in certificates {
            let certificate = Certificate::parse_in(context.profile(), der.as_slice())
                .map_err(|error| refused(&error_chain(&error)))?;
            let anchor =
                verify_authority(&certificate, &anchors, context.now).map_err(|error| refused(&error_chain(&error)))?;
            if cards::authority_revoked(state, context, &certificate, &anchor.certificate)? {
                return Err(refused("its CA's certificate is revoked").into());
            }
            let anchor = anchor.certificate.spki_hash();
            let serial_digest = cards::serial_digest(anchor, certificate.serial());
            let voucher = Voucher { anchor, serial_digest, listed: ListedAt::of(&certificate) };
            brought.push(Issuer { certificate, voucher: Some(voucher) });
        }
        Ok(Self { accepted: brought, rejected: Vec::new() })
    }

    /// Adds the intermediate CAs of a set. One that is refused keeps no other out.
    pub(in crate::registry) fn with_each<S: StateStore>(
        mut self,
        state: &S,
        context: &Context<'_>,
        certificates: &[Blob],
    ) -> Result<Self, ApplyAbort> {
        let keeps_reasons = Rule::PinnedCrlsFirst.holds(state)?;
        for der in certificates {
            match Self::brought(state, context, std::slice::from_ref(der)) {
                Ok(brought) => self.accepted.extend(brought.accepted),
                Err(ApplyAbort::Refused(refusal)) => {
                    let certificate = Certificate::parse(der.as_slice()).ok().filter(|_| keeps_reasons);
                    self.rejected.extend(certificate.map(|certificate| (certificate, refusal)));
                }
                Err(other) => return Err(other),
            }
        }
        Ok(self)
    }

    /// Returns the issuer that signed this CRL.
    pub(in crate::registry) fn of(&self, crl: &Crl) -> Result<&Issuer, Refusal> {
        let mut reason = format!("{CRL_ISSUER_UNKNOWN}, {}", crl.issuer());
        for issuer in &self.accepted {
            match crl.verify(&issuer.certificate) {
                Ok(()) => return Ok(issuer),
                Err(error) if crl.issuer() == issuer.certificate.subject() => reason = error_chain(&error),
                Err(_) => {}
            }
        }
        let rejected = self.rejected.iter().find(|(certificate, _)| crl.names_issuer(certificate));
        Err(rejected.map_or_else(|| refused(&reason), |(_, refusal)| refusal.clone()))
    }
}

pub(in crate::registry) fn refused(reason: &str) -> Refusal {
    Refusal::CrlRefused { reason: reason.to_owned() }
}

fn all_anchors(context: &Context<'_>) -> Result<Vec<TrustAnchor>, Refusal> {
    let mut anchors = Vec::new();
    for kind in ANCHOR_KINDS {
        anchors.extend(cards::anchors(context, kind)?);
    }
    Ok(anchors)
}
