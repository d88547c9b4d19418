//! The options that say whose signatures on documents are valid.

use std::path::PathBuf;

use warifu_api::ApiClient;
use warifu_client::clock::now;
use warifu_client::crl::{FetchError, Web, fetch_crls};
use warifu_client::error::chain;
use warifu_client::trust::{ObjectIdentifier, load_anchors, load_timestamp_anchors, parse_policy};
use warifu_client::verify::{ClusterAnswers, Report, Verifier, VerifyOptions};
use warifu_pki::Profile;
use warifu_protocol::{AnchorEntry, UnixMillis};

use crate::console::Console;

#[derive(clap::Args, Debug)]
#[group(id = "verdict")]
pub(crate) struct VerdictArgs {
    /// Trusted CA certificate (PEM or DER), or a directory of them, besides the CAs that the cluster pins
    #[arg(long, value_name = "FILE_OR_DIR")]
    trust: Vec<PathBuf>,
    /// CRL of a trusted CA, a directory of them, or a URL [default: fetch those that the verified certificates name]
    #[arg(long, value_name = "SOURCE")]
    crl: Vec<String>,
    /// Certificate of a trusted CA's key whose CRLs also cover what a linked key of that CA has issued
    #[arg(long, value_name = "FILE_OR_DIR")]
    crl_signer: Vec<PathBuf>,
    /// Accept only this certificate policy (repeatable). HPKI's production policy is 1.2.392.100495.1.5.1.1.3.1.
    /// Test cards and trials need 1.2.392.100495.1.5.1.1.0.1
    #[arg(long, value_name = "OID", requires = "trust", value_parser = parse_policy)]
    policy: Vec<ObjectIdentifier>,
    /// Certificate of a trusted timestamp CA, or a directory of them. A signature is judged at its verified timestamp
    #[arg(long, value_name = "FILE_OR_DIR")]
    timestamp_trust: Vec<PathBuf>,
}

impl VerdictArgs {
    /// Reads the CAs and the given CRLs. It warns of what it does not use.
    pub(crate) async fn verifier(
        &self,
        pinned: &[AnchorEntry],
        at: Option<UnixMillis>,
    ) -> Result<Verifier, FetchError> {
        let (mut anchors, mut crl_signers) = (load_anchors(&self.trust)?, load_anchors(&self.crl_signer)?);
        let mut timestamp_anchors = load_timestamp_anchors(&self.timestamp_trust)?;
        warn([anchors.unused(), crl_signers.unused(), timestamp_anchors.unused()].concat());
        let options = VerifyOptions {
            anchors: anchors.take_usable(),
            policies: self.policy.clone(),
            timestamp_anchors: timestamp_anchors.take_usable(),
            crl_signers: crl_signers.take_usable(),
            at,
            ..VerifyOptions::default()
        };
        let verifier = Verifier::new(options, pinned);
        for source in &self.crl {
            add_crls(&verifier, source).await?;
        }
        Ok(verifier)
    }

    /// Completes a verdict with the cluster's answers. If no CRL was given, it fetches the missing ones.
    pub(crate) async fn judge(&self, verifier: &Verifier, report: &mut Report, cluster: Option<&ApiClient>) {
        let reports = std::slice::from_mut(report);
        let answers = match cluster {
            Some(cluster) => verifier.check_revocation_at(cluster, reports, now()).await,
            None => ClusterAnswers::default(),
        };
        if self.crl.is_empty() {
            for address in verifier.missing_crls(reports) {
                warn(add_crls(verifier, &address.url).await.err().map(|error| chain(&error)));
            }
            verifier.judge_again(reports, &answers);
        }
    }
}

async fn add_crls(verifier: &Verifier, source: &str) -> Result<(), FetchError> {
    let found = fetch_crls(source, &Web::default(), Profile::RelyingParty).await?;
    let added = found.refine(|one| verifier.add_crl(&one.crl, now()).map_err(|error| chain(&error)));
    warn(added.required(source)?.unused());
    Ok(())
}

fn warn(remarks: impl IntoIterator<Item = String>) {
    remarks.into_iter().for_each(|remark| Console::new(false).warn(remark));
}
