//! `warifu trial-ca`: certification authorities for trials.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_client::clock::now;
use warifu_client::files::{self, FileError, MODE_PERSONAL, MODE_PUBLIC};
use warifu_client::interrupt::interrupted;
use warifu_document::{DATA_BYTES_MAX, DOCUMENT_FILE_BYTES_MAX, to_utf8};
use warifu_pki::CertificateSerial;
use warifu_protocol::UnixMillis;
use warifu_trial::pki::{
    Authority, RevocationReason, Revoked, TimestampAuthority, TrialHpki, TrialHpkiAuthentication, TrialJpki,
    TrialJpkiSignature, TrialPkiError, TrialResponder, ValidationData, create_https, list_times, publish_crl,
    signing_validity,
};

use crate::args::start_time;
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum TrialCaCommand {
    /// Create a trial CA in a directory
    #[command(after_help = "Example:\n  warifu trial-ca new --kind hpki --dir trial-hpki")]
    New {
        /// Type of CA to simulate
        #[arg(long, value_enum)]
        kind: TrialKind,
        /// Directory for the CA; must not contain one yet
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
        /// Keep the root of the HPKI CA in this directory, as when that CA changes its key
        #[arg(long, value_name = "DIR")]
        successor_of: Option<PathBuf>,
    },
    /// Issue a signing certificate from a credential's CSR
    #[command(
        after_help = "Example:\n  warifu trial-ca certify --dir trial-hpki --csr dr-1.csr --role 'Medical Doctor' \
            --out dr-1.pem"
    )]
    Certify {
        /// Directory of a trial CA of kind `hpki`
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
        /// CSR from `warifu credential csr` (PEM or DER)
        #[arg(long, value_name = "FILE")]
        csr: PathBuf,
        /// Holder's licence, such as 'Medical Doctor', 'Dentist' or 'Pharmacist' (repeatable)
        #[arg(long = "role", required = true)]
        roles: Vec<String>,
        /// Issue under HPKI's production policy, 1.2.392.100495.1.5.1.1.3.1, instead of its test policy
        #[arg(long)]
        production: bool,
        /// Append the CA's own certificate, which a cluster needs if it pins the root
        #[arg(long)]
        chain: bool,
        /// Write the certificate to this file
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Issue an HTTPS certificate for a coordinator, from a new CA for its clients to trust
    #[command(after_help = "Example:\n  warifu trial-ca https coordinator-1.example.jp 192.0.2.7 --dir \
            /etc/warifu/coordinator")]
    Https {
        /// DNS names and IP addresses of the coordinator
        #[arg(value_name = "NAME", required = true)]
        names: Vec<String>,
        /// Write `https.crt`, `https.key` and the clients' `https-ca.pem` to this directory
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
    },
    /// Register a signed document as the national service does: add its id, a timestamp and validation data
    #[command(after_help = "The id is in the output of `warifu verify`.\n\n\
        Example:\n  warifu trial-ca stamp signed.xml --dir trial-timestamp --out stamped.xml")]
    Stamp {
        /// Signed prescription or dispensing record
        #[arg(value_name = "FILE")]
        document: PathBuf,
        /// Directory of a trial CA of kind `timestamp`
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
        /// Stamp with this time, such as "2026-04-01 09:30" in Japan, instead of now
        #[arg(long, value_name = "TIME", value_parser = start_time)]
        at: Option<UnixMillis>,
        /// Enclose this certificate of a CA above the signer (repeatable)
        #[arg(long, value_name = "FILE")]
        certificate: Vec<PathBuf>,
        /// Enclose this CRL of such a CA (repeatable)
        #[arg(long, value_name = "FILE")]
        crl: Vec<PathBuf>,
        /// Write the stamped document to this file
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Issue a CRL
    #[command(after_help = "Example:\n  warifu trial-ca crl --kind hpki --dir trial-hpki --number 1 --out hpki.crl")]
    Crl {
        /// Type of the trial CA
        #[arg(long, value_enum)]
        kind: TrialKind,
        /// Directory of the trial CA
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
        /// CRL number; must be higher than that of the previous CRL
        #[arg(long)]
        number: u64,
        /// Serial number of a revoked certificate, in hexadecimal (repeatable)
        #[arg(long, value_name = "SERIAL", value_parser = serial)]
        revoke: Vec<CertificateSerial>,
        /// Reason for these revocations
        #[arg(long, value_enum, default_value = "cessation-of-operation")]
        reason: Reason,
        /// Issue the CRL of the root above an HPKI CA
        #[arg(long)]
        root: bool,
        /// Limit the CRL to certificates with this distribution point
        #[arg(long, value_name = "URL")]
        point: Option<String>,
        /// Write the CRL to this file
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Answer OCSP requests on 127.0.0.1 until Ctrl-C
    #[command(
        after_help = "The answers follow the last CRL that `warifu trial-ca crl` has issued since the CA's first \
        responder started. Every certificate that it does not list is good.\n\n\
        Example:\n  warifu trial-ca respond --dir trial-jpki --port 8080"
    )]
    Respond {
        /// Directory of the trial CA
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
        /// Port to listen on [default: any free port]
        #[arg(long)]
        port: Option<u16>,
    },
}

/// The type of CA that a trial CA simulates.
#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TrialKind {
    /// HPKI CA for signing certificates
    Hpki,
    /// HPKI CA for the authentication certificates of cards
    HpkiAuthentication,
    /// JPKI CA for the user authentication certificates of My Number Cards
    Jpki,
    /// JPKI CA for the signature certificates of My Number Cards, which a registrar trusts
    JpkiSignature,
    /// CA of a timestamp authority, which a pharmacy trusts
    Timestamp,
}

/// The reasons that the CRLs of HPKI and JPKI give.
#[derive(clap::ValueEnum, Clone, Copy, Debug)]
pub(crate) enum Reason {
    CessationOfOperation,
    Superseded,
    AffiliationChanged,
    CertificateHold,
    KeyCompromise,
}

impl From<Reason> for RevocationReason {
    fn from(reason: Reason) -> Self {
        match reason {
            Reason::CessationOfOperation => Self::CessationOfOperation,
            Reason::Superseded => Self::Superseded,
            Reason::AffiliationChanged => Self::AffiliationChanged,
            Reason::CertificateHold => Self::CertificateHold,
            Reason::KeyCompromise => Self::KeyCompromise,
        }
    }
}

/// The JSON output of every subcommand that writes a file.
#[derive(Serialize)]
struct Created {
    written: PathBuf,
    policy: Option<String>,
}

/// Runs a subcommand.
pub(crate) async fn run(command: TrialCaCommand, console: Console) -> Result<(), CommandError> {
    let output = match command {
        TrialCaCommand::New { kind, dir, successor_of } => {
            let policies = match kind {
                TrialKind::Hpki => {
                    let ca = match &successor_of {
                        Some(old) => TrialHpki::load(old)?.successor(now())?,
                        None => TrialHpki::new(now())?,
                    };
                    ca.save(&dir)?;
                    ca.anchor().policies
                }
                TrialKind::HpkiAuthentication => {
                    let ca = match &successor_of {
                        Some(old) => TrialHpkiAuthentication::load(old)?.successor(now())?,
                        None => TrialHpkiAuthentication::new(now())?,
                    };
                    ca.save(&dir)?;
                    ca.anchor().policies
                }
                _ if successor_of.is_some() => return Err(TrialPkiError::NoRootKey.into()),
                TrialKind::Jpki => {
                    let ca = TrialJpki::new(now())?;
                    ca.save(&dir)?;
                    ca.anchor().policies
                }
                TrialKind::JpkiSignature => {
                    let ca = TrialJpkiSignature::new(now())?;
                    ca.save(&dir)?;
                    ca.anchor().policies
                }
                TrialKind::Timestamp => {
                    TimestampAuthority::new(now())?.save(&dir)?;
                    Vec::new()
                }
            };
            Created { written: dir.join("ca.crt"), policy: policies.into_iter().next() }
        }
        TrialCaCommand::Certify { dir, csr, roles, production, chain, out } => {
            let csr = files::read_der(&csr, "certificate request", "CERTIFICATE REQUEST", CSR_BYTES_MAX)?;
            let roles: Vec<&str> = roles.iter().map(String::as_str).collect();
            let issue =
                if production { TrialHpki::issue_production_certificate } else { TrialHpki::issue_signing_certificate };
            let ca = TrialHpki::load(&dir)?;
            let mut certificates = vec![issue(&ca, &csr, &roles, signing_validity(now()))?];
            certificates.extend(chain.then(|| ca.certificate_der().to_vec()));
            write_pem(&out, "CERTIFICATE", certificates)?;
            Created { written: out, policy: None }
        }
        TrialCaCommand::Https { names, dir } => {
            let ca = dir.join("https-ca.pem");
            files::make_directory(&dir)?;
            create_https(&names, &ca, &dir.join("https.crt"), &dir.join("https.key"))?;
            Created { written: ca, policy: None }
        }
        TrialCaCommand::Stamp { document, dir, at, certificate, crl, out } => {
            let file = files::read(&document, "document", DOCUMENT_FILE_BYTES_MAX)?;
            let xml = to_utf8(&file).map_err(TrialPkiError::from)?;
            let mut of_signer = ValidationData::default();
            for file in &certificate {
                of_signer.certificates.extend(files::read_certificates_der(file)?);
            }
            for file in &crl {
                of_signer.crls.push(files::read_der(file, "CRL", "X509 CRL", DATA_BYTES_MAX)?);
            }
            let stamped = TimestampAuthority::load(&dir)?.register(&xml, at.unwrap_or_else(now), &of_signer)?;
            files::write_new(&out, stamped.as_bytes(), MODE_PERSONAL)?;
            Created { written: out, policy: None }
        }
        TrialCaCommand::Crl { kind, dir, number, revoke, reason, root, point, out } => {
            let (from, until) = list_times(now());
            let revoked =
                Vec::from_iter(revoke.into_iter().map(|serial| Revoked { serial, since: from, reason: reason.into() }));
            let issue = |ca: &Authority| {
                let above = root.then(|| ca.root()).transpose()?;
                above.as_ref().unwrap_or(ca).dated_crl(point.as_deref(), number, &revoked, from, until)
            };
            let list = match kind {
                TrialKind::Hpki => issue(TrialHpki::load(&dir)?.authority())?,
                TrialKind::HpkiAuthentication => issue(TrialHpkiAuthentication::load(&dir)?.authority())?,
                TrialKind::JpkiSignature => issue(TrialJpkiSignature::load(&dir)?.authority())?,
                TrialKind::Jpki => issue(TrialJpki::load(&dir)?.authority())?,
                TrialKind::Timestamp => issue(TimestampAuthority::load(&dir)?.authority())?,
            };
            write_pem(&out, "X509 CRL", vec![list.clone()])?;
            publish_crl(&dir, &list)?;
            Created { written: out, policy: None }
        }
        TrialCaCommand::Respond { dir, port } => return respond(&dir, port, console).await,
    };
    console.data(&output, || {
        let policy = output.policy.as_ref().map(|policy| format!("; its policy is {policy}")).unwrap_or_default();
        format!("TRIAL ONLY: {} written{policy}", output.written.display())
    });
    Ok(())
}

async fn respond(directory: &Path, port: Option<u16>, console: Console) -> Result<(), CommandError> {
    let interrupt = interrupted();
    let responder = TrialResponder::start(directory, (Ipv4Addr::LOCALHOST, port.unwrap_or(0)).into())?;
    let url = format!("http://{}/", responder.address);
    console.data(&serde_json::json!({ "url": url }), || format!("TRIAL ONLY: answering at {url} until Ctrl-C"));
    interrupt.await;
    Ok(())
}

fn serial(text: &str) -> Result<CertificateSerial, Box<dyn std::error::Error + Send + Sync>> {
    let digits = text.trim_start_matches(['0', ':']).replace(':', "");
    Ok(CertificateSerial::new(&hex::decode("0".repeat(digits.len() % 2) + &digits)?)?)
}

fn write_pem(path: &Path, label: &str, items: Vec<Vec<u8>>) -> Result<(), FileError> {
    let blocks = Vec::from_iter(items.into_iter().map(|der| pem::Pem::new(label, der)));
    files::write_new(path, pem::encode_many(&blocks).as_bytes(), MODE_PUBLIC)
}

/// Largest request file; a request has under 1 KiB.
const CSR_BYTES_MAX: usize = 16 * 1024;
