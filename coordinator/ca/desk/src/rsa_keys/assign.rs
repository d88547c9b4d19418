//! Assignment of keys to holders: by the holder list, by the holder that the caller specified, or by the file name.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::iter;
use std::path::{Path, PathBuf};

use warifu_client::clock::now;
use warifu_pki::Certificate;
use warifu_protocol::{Blob, Name, SubjectFields};
use warifu_sheet::ListedHolder;

use super::KeyToImport;
use super::certificates::{Authorities, Given, of_key};
use super::error::KeyFault;
use super::files::{CheckedKey, KeyFile, is_descriptor, place};
use super::reason::KeyReason;
use crate::Remedy;

/// The source of the holders, apart from certificates.
pub(super) enum Holders<'a> {
    /// The path of a holder list, and the lines of each holder in it.
    Listed(&'a Path, BTreeMap<String, Vec<ListedHolder>>),
    /// The holder and subject that the caller specified for a single key, if any.
    Specified(Option<&'a Name>, Option<&'a SubjectFields>),
}

/// A holder as claimed, before a certificate confirms it.
struct Claim {
    holder: Name,
    subject: Option<SubjectFields>,
    /// The line of the holder list, unless the caller specified the holder.
    line: Option<usize>,
}

/// The keys seen so far, to detect a repeated holder, key or prime.
#[derive(Default)]
struct Earlier<'a> {
    keys: HashMap<[u8; 32], &'a Path>,
    primes: HashMap<[u8; 32], &'a Path>,
    holders: HashMap<Name, &'a Path>,
}

/// Assigns each key its holder and certificate, or records its faults.
///
/// `given` are certificates that were named for all keys.
pub(super) fn assign(
    files: Vec<KeyFile>,
    given: &[KeyFile],
    holders: &Holders<'_>,
    faults: &mut Vec<KeyFault>,
) -> Vec<KeyToImport> {
    let mut authorities = Authorities::default();
    files.iter().chain(given).for_each(|file| authorities.add(&file.certificates));
    faults.extend(given.iter().flat_map(|file| file.faults.clone()));
    let (mut keys, mut certificates) = (Vec::new(), HashMap::<(PathBuf, String), Vec<_>>::new());
    // A refused file already has a fault, so its holder's line is not also reported as lacking a key.
    let mut stems = HashSet::new();
    // A file that cannot be read may have the certificate of the key beside it.
    let mut unread = HashMap::new();
    for mut file in files {
        let (directory, stem) = place(&file.path);
        if file.key.is_some() || !file.faults.is_empty() {
            stems.insert(stem.clone());
        }
        if file.key.is_none() && !file.faults.is_empty() {
            unread.insert((directory.clone(), stem.clone()), file.path.clone());
        }
        faults.append(&mut file.faults);
        certificates.entry((directory.clone(), stem.clone())).or_default().extend(file.certificates);
        keys.extend(file.key.map(|key| (file.path, (directory, stem), key)));
    }
    let (mut earlier, mut assigned) = (Earlier::default(), Vec::new());
    let sources: Vec<PathBuf> = keys.iter().map(|(path, ..)| path.clone()).collect();
    for ((path, place, key), source) in keys.into_iter().zip(&sources) {
        let claim = holders.of(&path, &place.1);
        faults.extend(earlier.check(source, &key, claim.as_ref().ok().map(|claim| &claim.holder)));
        let mut refuse =
            |reason: KeyReason, remedy: Option<Remedy>| faults.push(KeyFault::file(source, reason).with(remedy));
        let named = given.iter().find(|file| !file.faults.is_empty()).map(|file| &file.path);
        if let Some(other) = unread.get(&place).or(named) {
            refuse(KeyReason::OtherUnreadable { other: other.clone() }, None);
        }
        let beside = certificates.get(&place).map(Vec::as_slice).unwrap_or_default();
        let given: Vec<&Given> =
            iter::once(beside).chain(given.iter().map(|file| file.certificates.as_slice())).collect();
        let remedy = matches!(holders, Holders::Specified(..)).then_some(Remedy::SpecifyHolder);
        let claim = claim.map_err(|reason| refuse(reason, remedy)).ok();
        let chosen = of_key(&key.public, &given, now()).map_err(|reason| refuse(reason, None)).ok();
        let (Some(claim), Some(chosen)) = (claim, chosen) else { continue };
        let certificate = chosen.map(|chosen| chosen.certificate);
        let remedy = certificate.is_none().then_some(Remedy::ProvideCertificate);
        let Ok(subject) = claim.subject(certificate).map_err(|reason| refuse(reason, remedy)) else { continue };
        let blob = |certificate: &Certificate| Blob::from(certificate.der());
        let intermediates = certificate.map(|one| authorities.above(one).into_iter().map(blob).collect());
        assigned.push(KeyToImport {
            holder: claim.holder,
            subject,
            key: key.public,
            primes: key.primes,
            shares_prime_with: key.shares_prime_with,
            renewal: chosen.and_then(|chosen| chosen.renewal),
            certificate: certificate.map(blob),
            intermediates: intermediates.unwrap_or_default(),
            names: None,
            source: path,
        });
    }
    if let Holders::Listed(list, listed) = holders {
        let without_key = listed.iter().filter(|(holder, _)| !stems.contains(*holder));
        for ListedHolder { holder, line, .. } in without_key.filter_map(|(_, lines)| lines.first()) {
            let reason = KeyReason::NoKeyFile { holder: holder.clone() };
            faults.push(KeyFault::line(list, *line, reason));
        }
    }
    assigned
}

impl Holders<'_> {
    fn of(&self, path: &Path, stem: &str) -> Result<Claim, KeyReason> {
        match self {
            Self::Listed(..) | Self::Specified(None, _) if is_descriptor(path) => Err(KeyReason::NoFileName),
            Self::Listed(list, listed) => {
                let Some([found, others @ ..]) = listed.get(stem).map(Vec::as_slice) else {
                    return Err(KeyReason::NotListed { stem: stem.to_owned(), list: list.to_path_buf() });
                };
                if others.iter().any(|other| other.subject != found.subject) {
                    return Err(KeyReason::LinesDiffer);
                }
                Ok(Claim { holder: found.holder.clone(), subject: Some(found.subject.clone()), line: Some(found.line) })
            }
            Self::Specified(holder, subject) => {
                let holder = match holder {
                    Some(holder) => (*holder).clone(),
                    None => stem.parse().map_err(KeyReason::FileName)?,
                };
                Ok(Claim { holder, subject: subject.cloned(), line: None })
            }
        }
    }
}

impl Claim {
    /// Returns the certificate's subject, which must match the claimed one. Otherwise one holder's file may have been
    /// given another holder's name.
    fn subject(&self, certificate: Option<&Certificate>) -> Result<SubjectFields, KeyReason> {
        let Some(certificate) = certificate else {
            return self.subject.clone().ok_or(KeyReason::NoCertificate);
        };
        let subject = certificate.subject().to_subject_fields().map_err(KeyReason::NoHolderSubject)?;
        let is_same = |claimed: &SubjectFields| {
            claimed.common_name().eq_ignore_ascii_case(subject.common_name())
                && claimed.serial_number() == subject.serial_number()
        };
        match &self.subject {
            Some(claimed) if !is_same(claimed) => Err(KeyReason::OtherSubject {
                subject: Box::new(subject),
                claimed: Box::new(claimed.clone()),
                line: self.line,
            }),
            _ => Ok(subject),
        }
    }
}

impl<'a> Earlier<'a> {
    /// Refuses both files of a conflicting pair, because either could be the wrong one.
    fn check(&mut self, path: &'a Path, key: &CheckedKey, holder: Option<&Name>) -> Vec<KeyFault> {
        let both = |first: &Path, reason: fn(PathBuf) -> KeyReason| {
            let pair = [(path, first), (first, path)];
            pair.map(|(one, other)| KeyFault::file(one, reason(other.to_owned()))).into()
        };
        let same_key = self.keys.insert(key.public.id().0, path);
        let same_prime = key.primes.map(|prime| self.primes.insert(prime, path)).into_iter().flatten().next();
        let same_holder = holder.and_then(|holder| self.holders.insert(holder.clone(), path));
        match (same_key, same_prime, same_holder) {
            (Some(first), ..) => both(first, |other| KeyReason::SameKey { other }),
            (None, Some(first), _) => both(first, |other| KeyReason::SamePrime { other }),
            (None, None, Some(first)) => both(first, |other| KeyReason::SameHolder { other }),
            (None, None, None) => Vec::new(),
        }
    }
}
