//! Whose a key is: by the list of holders, by what was said of the one key, or by the name of its file.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::iter;
use std::path::{Path, PathBuf};

use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_pki::Certificate;
use warifu_protocol::{Blob, Name, SubjectFields};

use super::KeyToImport;
use super::certificates::{Authorities, Given, of_key};
use super::error::KeyFault;
use super::files::{CheckedKey, KeyFile, stem};
use crate::holders::ListedHolder;

/// What is known of the holders, beside certificates.
pub(super) enum Holders<'a> {
    /// Where a list stands, and the lines of each holder in it.
    Listed(&'a Path, BTreeMap<String, Vec<ListedHolder>>),
    /// What was said of the one key, if anything.
    Said(Option<&'a Name>, Option<&'a SubjectFields>),
}

/// A holder as claimed, before a certificate confirms it.
struct Claim {
    holder: Name,
    subject: Option<SubjectFields>,
    /// Where the subject stands.
    said_in: String,
}

/// Keys that came before: nobody has two keys, and no key or prime comes twice.
#[derive(Default)]
struct Earlier<'a> {
    keys: HashMap<[u8; 32], &'a Path>,
    primes: HashMap<[u8; 32], &'a Path>,
    holders: HashMap<Name, &'a Path>,
}

/// Gives each key its holder and its certificate, or says of every one what is in the way.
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
    // A file that was refused was named already, so its holder's line is not without a key.
    let mut stems = HashSet::new();
    // A file that cannot be read may have the certificate of the key beside it.
    let mut unread = HashMap::new();
    for mut file in files {
        let stem = stem(&file.path);
        if file.key.is_some() || !file.faults.is_empty() {
            stems.insert(stem.clone());
        }
        let directory = file.path.parent().map(Path::to_owned).unwrap_or_default();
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
        let claim = holders.of(&place.1);
        faults.extend(earlier.check(source, &key, claim.as_ref().ok().map(|claim| &claim.holder)));
        let mut refuse = |reason: String| faults.push(KeyFault::file(source, reason));
        let named = given.iter().find(|file| !file.faults.is_empty()).map(|file| &file.path);
        if let Some(other) = unread.get(&place).or(named) {
            refuse(format!("`{}` may belong to it, and cannot be read", other.display()));
        }
        let beside = certificates.get(&place).map(Vec::as_slice).unwrap_or_default();
        let given: Vec<&Given> =
            iter::once(beside).chain(given.iter().map(|file| file.certificates.as_slice())).collect();
        let claim = claim.map_err(&mut refuse).ok();
        let chosen = of_key(&key.public, &given, now()).map_err(&mut refuse).ok();
        let (Some(claim), Some(chosen)) = (claim, chosen) else { continue };
        let certificate = chosen.map(|chosen| chosen.certificate);
        let Ok(subject) = claim.subject(certificate).map_err(&mut refuse) else { continue };
        let blob = |certificate: &Certificate| Blob::from(certificate.der());
        let intermediates = certificate.map(|one| authorities.above(one).into_iter().map(blob).collect());
        assigned.push(KeyToImport {
            holder: claim.holder,
            subject,
            key: key.public,
            shares_prime_with: key.shares_prime_with,
            renewal: chosen.and_then(|chosen| chosen.renewal),
            certificate: certificate.map(blob),
            intermediates: intermediates.unwrap_or_default(),
            source: path,
        });
    }
    if let Holders::Listed(list, listed) = holders {
        let without_key = listed.iter().filter(|(holder, _)| !stems.contains(*holder));
        for ListedHolder { holder, line, .. } in without_key.filter_map(|(_, lines)| lines.first()) {
            let reason = format!("there is no key of holder {holder}: no file is called `{holder}` before its ending");
            faults.push(KeyFault::line(list, *line, reason));
        }
    }
    assigned
}

impl Holders<'_> {
    fn of(&self, stem: &str) -> Result<Claim, String> {
        match self {
            Self::Listed(list, listed) => {
                let Some([found, others @ ..]) = listed.get(stem).map(Vec::as_slice) else {
                    return Err(format!(
                        "no line of `{}` that can be read has the holder `{stem}`, as the file is called: add one, \
                         rename the file, or take it away",
                        list.display()
                    ));
                };
                if others.iter().any(|other| other.subject != found.subject) {
                    return Err("the list has its holder more than once, with different names or numbers".to_owned());
                }
                let said_in = format!("line {} of the list", found.line);
                Ok(Claim { holder: found.holder.clone(), subject: Some(found.subject.clone()), said_in })
            }
            Self::Said(holder, subject) => {
                let holder = match holder {
                    Some(holder) => (*holder).clone(),
                    None => stem.parse().map_err(|error| {
                        format!(
                            "the file is not called by its holder's identifier: {error}. Rename it, or say whose the \
                             key is by `--holder` or a list"
                        )
                    })?,
                };
                Ok(Claim { holder, subject: subject.cloned(), said_in: "the command".to_owned() })
            }
        }
    }
}

impl Claim {
    /// The subject in the certificate, which must be the one that was claimed: else the file of one holder may have
    /// got the name of another.
    fn subject(&self, certificate: Option<&Certificate>) -> Result<SubjectFields, String> {
        let Some(certificate) = certificate else {
            return self.subject.clone().ok_or_else(|| {
                "there is no certificate of this key to say whom it names: put it beside the key under the same name \
                 with the ending `.crt`, or give `--certificate`; if there is none, say it by `--common-name` and \
                 `--serial-number` or by a list"
                    .to_owned()
            });
        };
        let subject = certificate.subject().to_subject_fields();
        let subject = subject
            .map_err(|error| format!("its certificate does not name a holder as HPKI does: {}", chain(&error)))?;
        let is_same = |claimed: &SubjectFields| {
            claimed.common_name().eq_ignore_ascii_case(subject.common_name())
                && claimed.serial_number() == subject.serial_number()
        };
        match &self.subject {
            Some(claimed) if !is_same(claimed) => Err(format!(
                "its certificate names `{subject}`, and {} `{claimed}`: correct the one that is wrong, or the name of the file",
                self.said_in
            )),
            _ => Ok(subject),
        }
    }
}

impl<'a> Earlier<'a> {
    /// Refuses both files of a pair: nothing says which of them is the right one.
    fn check(&mut self, path: &'a Path, key: &CheckedKey, holder: Option<&Name>) -> Vec<KeyFault> {
        let both = |first: &Path, fault: &str, advice: &str| {
            let pair = [(path, first), (first, path)];
            pair.map(|(one, other)| KeyFault::file(one, format!("{fault} `{}`{advice}", other.display()))).into()
        };
        let same_key = self.keys.insert(key.public.id().0, path);
        let same_prime = key.primes.map(|prime| self.primes.insert(prime, path)).into_iter().flatten().next();
        let same_holder = holder.and_then(|holder| self.holders.insert(holder.clone(), path));
        match (same_key, same_prime, same_holder) {
            (Some(first), ..) => {
                both(first, "it has the same key as", ": take one of the files away, if they are of one holder")
            }
            (None, Some(first), _) => both(
                first,
                "its key has a prime in common with that of",
                ", so that anybody can compute both: have both replaced at once",
            ),
            (None, None, Some(first)) => {
                both(first, "there is another key of this holder in", ": take the one away that is not in use")
            }
            (None, None, None) => Vec::new(),
        }
    }
}
