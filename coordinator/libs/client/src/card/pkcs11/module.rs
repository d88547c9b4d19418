//! The PKCS#11 modules of this process. Each is loaded once, called by one thread at a time, and finalized before it is
//! unloaded: vendors' modules start threads and hold the reader, and many ignore `CKF_OS_LOCKING_OK`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};
use parking_lot::{Mutex, ReentrantMutex, ReentrantMutexGuard};

use crate::card::error::CardError;

static MODULES: Mutex<BTreeMap<PathBuf, Arc<Module>>> = Mutex::new(BTreeMap::new());

/// A loaded and initialized module.
pub(super) struct Module {
    /// Reentrant, since a card describes itself in the middle of signing.
    pkcs11: ReentrantMutex<Pkcs11>,
    /// False if other code in this process initialized it first; that code finalizes it.
    is_ours: bool,
}

impl Module {
    /// Returns the module at this path, loading it if necessary. A failure is not cached, so software that is installed
    /// later is found.
    pub(super) fn load(path: &Path) -> Result<Arc<Self>, CardError> {
        // A bare name is for the system's loader to find.
        let key = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let mut modules = MODULES.lock();
        if let Some(module) = modules.get(&key) {
            return Ok(Arc::clone(module));
        }
        let failed = |source| CardError::NoModule { path: path.to_owned(), source };
        let pkcs11 = Pkcs11::new(path).map_err(failed)?;
        let is_ours = match initialize(&pkcs11) {
            Ok(()) => true,
            Err(Error::Pkcs11(RvError::CryptokiAlreadyInitialized, _)) => false,
            Err(source) => return Err(failed(source)),
        };
        Ok(Arc::clone(modules.entry(key).or_insert(Arc::new(Self { pkcs11: ReentrantMutex::new(pkcs11), is_ours }))))
    }

    /// Locks the module. Sessions must be closed before the guard is dropped.
    pub(super) fn lock(&self) -> ReentrantMutexGuard<'_, Pkcs11> {
        self.pkcs11.lock()
    }

    /// Runs a search for cards or readers. If the module itself fails, as it does once the system's smart-card service
    /// has restarted, it is initialized anew and the search runs once more.
    pub(super) fn search<T>(&self, search: impl Fn(&Pkcs11) -> Result<T, CardError>) -> Result<T, CardError> {
        let pkcs11 = self.lock();
        match search(&pkcs11) {
            Err(CardError::Token { .. }) if self.is_ours => {
                // Only the result of the next initialization matters.
                let _ = pkcs11.clone().finalize();
                initialize(&pkcs11).map_err(|source| CardError::Token { doing: "restarting the module", source })?;
                search(&pkcs11)
            }
            outcome => outcome,
        }
    }
}

impl Drop for Module {
    fn drop(&mut self) {
        if self.is_ours {
            // Nothing can be done about a failure here.
            let _ = self.pkcs11.get_mut().clone().finalize();
        }
    }
}

/// Finalizes and unloads the modules when the process exits. A module that a card still uses is unloaded when that card
/// is dropped.
pub fn unload_modules() {
    if let Some(mut modules) = MODULES.try_lock_for(UNLOAD_WAIT) {
        modules.clear();
    }
}

/// Restarts the modules that no card is using. OpenSC otherwise goes on listing the readers that are gone.
pub fn restart_idle_modules() {
    for module in MODULES.lock().values().filter(|module| module.is_ours && Arc::strong_count(module) == 1) {
        let pkcs11 = module.lock();
        // The next search reports a failure.
        let _ = pkcs11.clone().finalize().and_then(|()| initialize(&pkcs11));
    }
}

fn initialize(pkcs11: &Pkcs11) -> Result<(), Error> {
    pkcs11.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK))
}

/// A module that hangs while loading must not keep the process from exiting.
const UNLOAD_WAIT: Duration = Duration::from_secs(2);
