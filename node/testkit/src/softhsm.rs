//! SoftHSM2 in the place of a card or an HSM, in a child process: SoftHSM2 finds its tokens through an environment
//! variable that a process cannot set for itself safely, so a test runs its body in a child, this same program told to
//! run that one test with the variable set.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::session::UserType;
use cryptoki::slot::Slot;
use cryptoki::types::AuthPin;

use crate::must_pass_with;

pub const USER_PIN: &str = "4711";

/// Set in the child that runs a test's body.
const CHILD: &str = "WARIFU_TEST_SOFTHSM_CHILD";

/// Where distributions put SoftHSM2.
const MODULES: [&str; 5] = [
    "/usr/lib/softhsm/libsofthsm2.so",
    "/usr/lib/x86_64-linux-gnu/softhsm/libsofthsm2.so",
    "/usr/lib/aarch64-linux-gnu/softhsm/libsofthsm2.so",
    "/usr/lib64/pkcs11/libsofthsm2.so",
    "/usr/local/lib/softhsm/libsofthsm2.so",
];

/// The module with its tokens.
pub struct SoftHsm {
    pub module: PathBuf,
    pub pkcs11: Pkcs11,
    /// Where the tokens are: moved away, they are gone.
    pub tokens: PathBuf,
}

/// Runs `body` in a process whose SoftHSM2 has a fresh, empty token directory.
pub fn with_softhsm(body: impl FnOnce(&SoftHsm)) {
    with_mechanisms("ALL", body);
}

/// As [`with_softhsm`], but the tokens have only these mechanisms.
pub(crate) fn with_mechanisms(mechanisms: &str, body: impl FnOnce(&SoftHsm)) {
    let module = MODULES.iter().map(PathBuf::from).find(|path| path.exists());
    let module = module.expect("SoftHSM2 is installed (Debian: softhsm2)");
    if let Some(tokens) = env::var_os(CHILD) {
        body(&SoftHsm { pkcs11: must_start(&module), module, tokens: PathBuf::from(tokens) });
        return;
    }
    let directory = tempfile::tempdir().expect("a temporary directory");
    let tokens = directory.path().join("tokens");
    fs::create_dir(&tokens).expect("a directory for tokens");
    let configuration = directory.path().join("softhsm2.conf");
    let place = tokens.display();
    let settings = format!("directories.tokendir = {place}\nlog.level = ERROR\nslots.mechanisms = {mechanisms}\n");
    fs::write(&configuration, settings).expect("a configuration");
    must_pass_with([("SOFTHSM2_CONF", configuration.into()), (CHILD, tokens.into())]);
}

impl SoftHsm {
    /// Makes a token with the user's PIN set.
    pub fn must_make_token(&self, label: &str) -> Slot {
        must_make_token(&self.pkcs11, label)
    }
}

pub(crate) fn must_start(module: &Path) -> Pkcs11 {
    let pkcs11 = Pkcs11::new(module).expect("the module loads");
    pkcs11.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)).expect("the module starts");
    pkcs11
}

pub(crate) fn must_make_token(pkcs11: &Pkcs11, label: &str) -> Slot {
    let free = pkcs11.get_slots_with_token().expect("slots");
    let initialized = pkcs11.get_slots_with_initialized_token().expect("slots");
    let slot = free.into_iter().find(|slot| !initialized.contains(slot)).expect("a free slot");
    let officer_pin = AuthPin::from("87654321");
    pkcs11.init_token(slot, &officer_pin, label).expect("a token");
    let session = pkcs11.open_rw_session(slot).expect("a session");
    session.login(UserType::So, Some(&officer_pin)).expect("the officer's login");
    session.init_pin(&AuthPin::from(USER_PIN)).expect("the user's PIN");
    slot
}
