//! A KEK in a PKCS#11 token: generated there, never outside of it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::session::{Session, UserType};
use cryptoki::slot::Slot;
use cryptoki::types::AuthPin;
use parking_lot::Mutex;
use warifu_protocol::secret_file::exposed_mode;
use warifu_protocol::{ClusterId, NodeId, text};
use zeroize::Zeroizing;

use super::provider::{KekError, KekGeneration, KekProvider, RECORD_KEY_LEN, WrappedKey};
use super::softhsm;
use super::token_key::{TokenKey, TokenMethod, failed};
use crate::disk::config::{KeyStorage, Pkcs11Settings};

/// The first word of every label.
const LABEL: &str = "warifu-kek";
/// The manufacturers that tpm2-pkcs11 and SoftHSM name. Both modules keep their keys in files.
const TPM_MODULE: &str = "tpm2-software.github.io";
const SOFTHSM_MODULE: &str = "SoftHSM";
/// Longest PIN file: PINs are short, and a wrong path must not be read whole.
const PIN_BYTES_MAX: u64 = 256;
/// Time for other calls of this process to end. One that hangs is not joined by more threads for ever.
const TURN_MAX: Duration = Duration::from_secs(20);

/// The login belongs to the process, not to a session: one call at a time in the whole process.
static TURN: Mutex<()> = Mutex::new(());

impl Pkcs11Settings {
    /// Checks that the module loads and that the PIN file is usable, without touching the token.
    pub(crate) fn check_files(&self) -> Result<(), KekError> {
        self.load_module()?;
        read_pin(&self.pin_file).map(drop)
    }

    fn load_module(&self) -> Result<Pkcs11, KekError> {
        Pkcs11::new(&self.module)
            .map_err(|source| KekError::Module { path: self.module.clone(), source: Box::new(source) })
    }

    /// Fails if the settings claim more than a module of this manufacturer gives.
    fn check_storage(&self, manufacturer: &str) -> Result<(), KekError> {
        let remedy = match (manufacturer, self.storage) {
            (TPM_MODULE, KeyStorage::Unstated | KeyStorage::Inside) => {
                "ties its keys to a TPM: set `kek.provider` to `tpm`"
            }
            (SOFTHSM_MODULE, KeyStorage::Inside) => "keeps its keys in files: remove `kek.stores_keys_inside`",
            _ => return Ok(()),
        };
        Err(KekError::Misdescribed { path: self.module.clone(), remedy })
    }
}

/// What [`Pkcs11Kek::try_key`] has tried.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TokenTrial {
    /// The node's newest key.
    Own(KekGeneration),
    /// A key that it has generated and destroyed, because the node has none.
    New(TokenMethod),
}

/// KEK generations as keys in a token: generated there, sensitive, and not extractable.
///
/// Nothing is touched before the first call, and each call opens and closes a session of its own: a token that is away,
/// and back later, is found. A PIN that the token has refused is not tried again until its file changes, so that
/// waiting for the token never locks it.
///
/// # Security
/// The module is native code inside this process and sees record keys and the PIN. A key that the token did not make
/// itself, or that was extractable at any time, is refused: [`KekProvider::proves_destruction`] rests on it, and on the
/// administrator's statement that the token stores its keys only inside itself.
pub struct Pkcs11Kek {
    settings: Pkcs11Settings,
    cluster: ClusterId,
    node: NodeId,
    module: Mutex<Option<Pkcs11>>,
    /// When the file of the PIN that was refused was written.
    refused_pin: Mutex<Option<SystemTime>>,
    /// As the token said when it was last asked.
    is_write_protected: AtomicBool,
}

impl Pkcs11Kek {
    /// For one node of one cluster; several may share a token.
    #[must_use]
    pub const fn new(settings: Pkcs11Settings, cluster: ClusterId, node: NodeId) -> Self {
        Self {
            settings,
            cluster,
            node,
            module: Mutex::new(None),
            refused_pin: Mutex::new(None),
            is_write_protected: AtomicBool::new(false),
        }
    }

    /// Wraps and unwraps a random key with a real key of the token. It does not spend the PIN's last attempt.
    pub fn try_key(&self) -> Result<TokenTrial, KekError> {
        let method = self.with_token(|module, slot| {
            if module.get_token_info(slot).map_err(failed("reading the token's state"))?.user_pin_final_try() {
                return Err(KekError::LastPinAttempt { token: self.settings.token.clone() });
            }
            self.method(module, slot)
        })?;
        let trial_id = [&self.key_id()[..], b"trial"].concat();
        let discard_trials =
            |session: &Session| TokenKey::find(session, &trial_id)?.into_iter().try_for_each(TokenKey::destroy);
        let tried = self.with_session(|session| {
            // An interrupted trial may have left its key.
            discard_trials(session)?;
            match self.keys(session)?.pop_last() {
                Some((generation, key)) => key.try_out().map(|()| TokenTrial::Own(generation)),
                None => TokenKey::generate(session, method, &trial_id, &format!("{LABEL} trial"))
                    .map(|_| TokenTrial::New(method)),
            }
        })?;
        // This needs a new login, because tpm2-pkcs11 does not unload a key that is destroyed while it is in use.
        if tried == TokenTrial::New(method) {
            self.with_session(discard_trials)?;
        }
        Ok(tried)
    }

    fn method(&self, module: &Pkcs11, slot: Slot) -> Result<TokenMethod, KekError> {
        let method = TokenMethod::of_token(module, slot).map_err(failed("listing the token's mechanisms"))?;
        method.ok_or_else(|| KekError::Mechanisms { token: self.settings.token.clone() })
    }

    fn with_token<T>(&self, work: impl FnOnce(&Pkcs11, Slot) -> Result<T, KekError>) -> Result<T, KekError> {
        let _turn =
            TURN.try_lock_for(TURN_MAX).ok_or_else(|| KekError::TokenBusy { token: self.settings.token.clone() })?;
        let outcome = self.module().and_then(|module| work(&module, self.find_token(&module)?));
        if matches!(outcome, Err(KekError::TokenAbsent { .. } | KekError::Token { .. }))
            && let Some(module) = self.module.lock().take()
        {
            // Modules do not find a token again that went away; one that starts anew does. If it cannot end, the next
            // start says so.
            let _ = module.finalize();
        }
        outcome.map_err(|error| match &error {
            KekError::TokenAbsent { .. } | KekError::Token { .. } => self.check_writable().err().unwrap_or(error),
            _ => error,
        })
    }

    fn with_session<T>(&self, work: impl FnOnce(&Session) -> Result<T, KekError>) -> Result<T, KekError> {
        self.with_token(|module, slot| {
            let session = match module.open_rw_session(slot) {
                // Its keys can be used all the same.
                Err(Error::Pkcs11(RvError::TokenWriteProtected, _)) => module.open_ro_session(slot),
                session => session,
            };
            let session = session.map_err(failed("opening a session with the token"))?;
            self.log_in(&session)?;
            let outcome = work(&session);
            // The session's end logs out as well; whether this does changes nothing.
            let _ = session.logout();
            outcome
        })
    }

    fn module(&self) -> Result<Pkcs11, KekError> {
        let mut held = self.module.lock();
        if let Some(module) = &*held {
            return Ok(module.clone());
        }
        let module = self.settings.load_module()?;
        match module.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)) {
            Ok(()) | Err(Error::Pkcs11(RvError::CryptokiAlreadyInitialized, _)) => {}
            Err(source) => return Err(failed("starting the PKCS#11 module")(source)),
        }
        let library = module.get_library_info().map_err(failed("reading the module's description"))?;
        self.settings.check_storage(library.manufacturer_id())?;
        *held = Some(module.clone());
        Ok(module)
    }

    fn find_token(&self, module: &Pkcs11) -> Result<Slot, KekError> {
        let slots = module.get_slots_with_token().map_err(failed("looking for the token"))?;
        let found = slots.into_iter().find_map(|slot| {
            let info = module.get_token_info(slot).ok().filter(|info| info.label() == self.settings.token)?;
            Some((slot, info.write_protected()))
        });
        let (slot, is_write_protected) =
            found.ok_or_else(|| KekError::TokenAbsent { token: self.settings.token.clone() })?;
        self.is_write_protected.store(is_write_protected, Ordering::Relaxed);
        Ok(slot)
    }

    fn log_in(&self, session: &Session) -> Result<(), KekError> {
        let (pin, written) = read_pin(&self.settings.pin_file)?;
        if *self.refused_pin.lock() == Some(written) {
            return Err(KekError::PinRefused { path: self.settings.pin_file.clone() });
        }
        match session.login(UserType::User, Some(&AuthPin::from(pin.as_str()))) {
            Ok(()) | Err(Error::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => Ok(()),
            Err(Error::Pkcs11(
                RvError::PinIncorrect | RvError::PinInvalid | RvError::PinLenRange | RvError::PinExpired,
                _,
            )) => {
                *self.refused_pin.lock() = Some(written);
                Err(KekError::PinRefused { path: self.settings.pin_file.clone() })
            }
            Err(source) => Err(failed("logging in to the token")(source)),
        }
    }

    /// Returns the id that marks a key as this node's: the cluster and the node.
    fn key_id(&self) -> Vec<u8> {
        [self.cluster.as_ref(), &[self.node.get()]].concat()
    }

    fn label(&self, generation: KekGeneration) -> String {
        let cluster = hex::encode(self.cluster.as_ref());
        let short = cluster.get(..16).unwrap_or(&cluster);
        format!("{LABEL} {short} node {} generation {}", self.node, generation.0)
    }

    /// This node's keys on the token. Several of one generation cannot be told apart, so none of them is used.
    fn keys<'a>(&self, session: &'a Session) -> Result<BTreeMap<KekGeneration, TokenKey<'a>>, KekError> {
        let mut found = BTreeMap::new();
        for key in TokenKey::find(session, &self.key_id())? {
            let number = std::str::from_utf8(&key.label).ok().and_then(|label| label.rsplit(' ').next()?.parse().ok());
            if let Some(twin) = number.and_then(|number| found.insert(KekGeneration(number), key)) {
                return Err(twin.unfit("the token has two keys of this generation".to_owned()));
            }
        }
        Ok(found)
    }

    fn key<'a>(&self, session: &'a Session, generation: KekGeneration) -> Result<TokenKey<'a>, KekError> {
        self.keys(session)?.remove(&generation).ok_or(KekError::UnknownGeneration { generation })
    }
}

impl KekProvider for Pkcs11Kek {
    fn generations(&self) -> Result<BTreeSet<KekGeneration>, KekError> {
        self.with_session(|session| Ok(self.keys(session)?.into_keys().collect()))
    }

    fn create(&self, above: KekGeneration) -> Result<KekGeneration, KekError> {
        let method = self.with_token(|module, slot| self.method(module, slot))?;
        self.with_session(|session| {
            let newest = self.keys(session)?.last_key_value().map_or(above, |(newest, _)| above.max(*newest));
            let generation = KekGeneration(newest.0.checked_add(1).ok_or(KekError::Library)?);
            TokenKey::generate(session, method, &self.key_id(), &self.label(generation))?;
            Ok(generation)
        })
    }

    fn wrap(
        &self,
        generation: KekGeneration,
        key: &[u8; RECORD_KEY_LEN],
        context: &[u8],
    ) -> Result<WrappedKey, KekError> {
        self.with_session(|session| self.key(session, generation)?.wrap(key, context))
    }

    fn unwrap(
        &self,
        generation: KekGeneration,
        wrapped: &WrappedKey,
        context: &[u8],
    ) -> Result<Zeroizing<[u8; RECORD_KEY_LEN]>, KekError> {
        let unwrapped = self.with_session(|session| self.key(session, generation)?.unwrap(wrapped, context))?;
        unwrapped.ok_or(KekError::Unwrap { generation })
    }

    /// Asks nothing of the token: it may be a machine that counts its calls.
    fn check_writable(&self) -> Result<(), KekError> {
        let unwritable =
            |reason| Err(KekError::Unwritable { place: format!("the token `{}`", self.settings.token), reason });
        if let Some((path, error)) = softhsm::obstacle(&self.settings.module) {
            return unwritable(format!("{}: {error}", path.display()));
        }
        if self.is_write_protected.load(Ordering::Relaxed) {
            unwritable("CKF_WRITE_PROTECTED".to_owned())
        } else {
            Ok(())
        }
    }

    fn proves_destruction(&self) -> bool {
        self.settings.storage == KeyStorage::Inside
    }

    fn destroy(&self, generation: KekGeneration) -> Result<(), KekError> {
        self.with_session(|session| {
            let mut keys = self.keys(session)?;
            if keys.last_key_value().is_some_and(|(newest, _)| *newest == generation) {
                return Err(KekError::Current { generation });
            }
            keys.remove(&generation).ok_or(KekError::UnknownGeneration { generation })?.destroy()?;
            match self.keys(session)?.get(&generation) {
                Some(key) => Err(key.unfit("it is still in the token after it was destroyed".to_owned())),
                None => Ok(()),
            }
        })
    }
}

impl fmt::Debug for Pkcs11Kek {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pkcs11Kek").field("settings", &self.settings).field("node", &self.node).finish_non_exhaustive()
    }
}

/// The PIN, and when its file was written.
fn read_pin(path: &Path) -> Result<(Zeroizing<String>, SystemTime), KekError> {
    let file = |source| KekError::File { path: path.to_owned(), source };
    let metadata = fs::metadata(path).map_err(file)?;
    if let Some(mode) = exposed_mode(&metadata) {
        return Err(KekError::Exposed { path: path.to_owned(), mode });
    }
    if metadata.len() > PIN_BYTES_MAX {
        return Err(KekError::Malformed {
            path: path.to_owned(),
            len: usize::try_from(metadata.len()).unwrap_or(usize::MAX),
        });
    }
    let text = Zeroizing::new(text::read_file(path).map_err(file)?);
    Ok((Zeroizing::new(text.trim_end_matches(['\r', '\n']).to_owned()), metadata.modified().map_err(file)?))
}
