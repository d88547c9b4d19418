//! The check that the card was not revoked at the login, by CRLs or by an OCSP answer.

use std::collections::BTreeSet;

use warifu_pages::text;
use warifu_pki::ocsp::{Authority, CertificateStatus, OcspError};
use warifu_pki::{Certificate, Crl, pinned_certificates};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Blob, Policy, Sha256, UnixMillis};

use super::card::Card;
use super::checks::{Case, NOT_KEPT};
use super::flaw::{Finding, Flaw, list, refuted, require, short, time};

impl Case<'_> {
    pub(super) fn revocation(&self) -> Finding {
        let Card { opened, certificate, chain, .. } = self.valid_card("the card's revocation cannot be checked")?;
        let login = self.logged_login().ok_or_else(|| {
            Flaw::Missing("the entry that names the login's CRLs is missing; versions 1 and 2 did not write it".into())
        })?;
        let authorities = self.ocsp_authorities(&certificate);
        let what = if authorities.is_empty() { "CRL" } else { "OCSP answer or CRL" };
        let hashes = Vec::from_iter(self.crls.iter().map(|der| Sha256::new(sha256(der.as_slice()))));
        let are_named = hashes.iter().all(|hash| login.crls.contains(hash));
        require(are_named, &format!("the file's {what} is not one that the login was checked against"))?;
        let absent = Vec::from_iter(login.crls.iter().filter(|hash| !hashes.contains(hash)).map(short));
        if !absent.is_empty() {
            return Err(Flaw::Missing(format!("{what} {} is missing: {NOT_KEPT}", list(absent))));
        }
        // The CA may have changed its source since, so the content says which one the login used.
        let parsed: Result<Vec<Crl>, _> = self.crls.iter().map(|der| Crl::parse(der.as_slice())).collect();
        let crls = match (parsed, self.crls, authorities.split_first()) {
            (Err(_), [answer], Some((newest, older))) => {
                let check = |(authority, policy): &(Authority, &Policy)| {
                    good_answer(authority, policy, answer, &certificate, opened.at)
                };
                return check(newest).or_else(|flaw| older.iter().find_map(|one| check(one).ok()).ok_or(flaw));
            }
            (parsed, ..) => parsed.map_err(refuted("a CRL is malformed"))?,
        };
        let crl = self.fresh_crl(&crls, &certificate, chain.issuer(), opened.at, "the card")?;
        if let Some(intermediate) = &chain.intermediate {
            self.fresh_crl(&crls, intermediate, &chain.anchor, opened.at, "the card's CA")?;
        }
        let (number, at) = (crl.number(), time(crl.this_update()));
        Ok(text!(
            "カードは、{at} 付けの CRL（第 {number} 号）に載っていません。署名者の証明書の失効は、ここでは検査していません。",
            "the card was not on its issuer's CRL number {number} of {at}; the revocation of the signer's certificate is not checked"
        ))
    }

    /// Returns the card's CA and the policy of each revision in which the card goes by OCSP, the newest first.
    fn ocsp_authorities(&self, card: &Certificate) -> Vec<(Authority, &Policy)> {
        let revisions = self.revisions.records.iter().rev();
        revisions.filter_map(|cluster| Some((Authority::of_card(cluster, card)?, &cluster.policy))).collect()
    }

    /// Returns the pinned CAs that any revision names as the signer of this issuer's CRLs.
    fn crl_signers(&self, issuer: &Certificate) -> Vec<Certificate> {
        let (mut signers, mut seen) = (Vec::new(), BTreeSet::new());
        for cluster in &self.revisions.records {
            let Some(key) = cluster.crl_signer(issuer.spki_hash()) else { continue };
            let pinned = pinned_certificates(&cluster.anchors).map(|(_, certificate)| certificate);
            signers.extend(pinned.filter(|one| one.spki_hash() == key && seen.insert(one.hash())));
        }
        signers
    }

    /// Applies a node's rule: no CRL that covers the certificate lists it, and one of them is fresh. Returns that one.
    fn fresh_crl<'c>(
        &self,
        crls: &'c [Crl],
        certificate: &Certificate,
        issuer: &Certificate,
        at: UnixMillis,
        what: &str,
    ) -> Result<&'c Crl, Flaw> {
        let (signers, mut covering) = (self.crl_signers(issuer), Vec::new());
        for crl in crls {
            // The signer's CRL names another key than the certificate does.
            let covers_by_signer = crl.issuer() == certificate.issuer()
                && crl.scope().covers(certificate).is_ok()
                && signers.iter().any(|signer| crl.verify(signer).is_ok());
            if !covers_by_signer {
                if crl.covers(certificate).is_err() {
                    continue;
                }
                crl.verify(issuer).map_err(refuted(format!("the CRL for {what} is not its issuer's")))?;
            }
            require(crl.is_revoked(certificate.serial()).is_none(), &format!("{what} was revoked before the login"))?;
            covering.push(crl);
        }
        self.revisions.under_any(|cluster| {
            let (age, skew) = (cluster.policy.crl_age_millis_max, cluster.policy.clock_skew_millis_max);
            let fresh = covering.iter().copied().find(|crl| crl.freshness(at, age, skew).is_ok());
            fresh.ok_or_else(|| Flaw::False(format!("no CRL for {what} was fresh at the login")))
        })
    }
}

fn good_answer(authority: &Authority, policy: &Policy, der: &Blob, card: &Certificate, at: UnixMillis) -> Finding {
    let verify_at = |time| authority.verify(der.as_slice(), card.serial(), time, policy);
    let answer = match verify_at(at) {
        // The nodes check the responder when its answer arrives, and a later login may use the stored answer.
        Err(OcspError::ResponderNotValid { not_after, .. }) if not_after < at => verify_at(not_after),
        verified => verified,
    };
    let answer = answer.map_err(refuted("the OCSP answer was not valid for the card at the login"))?;
    require(answer.status == CertificateStatus::Good, "the card was revoked or on hold before the login")?;
    require(at <= answer.fresh_until(policy), "the OCSP answer was stale at the login")?;
    let (ja, en) = match answer.pinned_responder.map(short) {
        Some(key) => (format!("登録されたレスポンダー {key} "), format!("pinned responder {key}")),
        None => ("発行者".to_owned(), "the card's issuer".to_owned()),
    };
    let at = time(answer.this_update);
    Ok(text!(
        "{ja}の OCSP 応答によると、カードは {at} の時点で失効していません。署名者の証明書の失効は、ここでは検査していません。",
        "the OCSP answer of {en} says that the card was not revoked on {at}; the revocation of the signer's certificate is not checked"
    ))
}
