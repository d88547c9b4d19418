//! Emulated tokens for a KEK. As with [SoftHSM2](crate::softhsm), the test's body runs in a child process.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use crate::must_pass_with;
use crate::softhsm::{must_make_token, must_start, with_mechanisms};

/// Set in the child that runs a test's body.
const TPM_CHILD: &str = "WARIFU_TEST_TPM_CHILD";
const TPM_START_MAX: Duration = Duration::from_secs(60);

/// A kind of token without AES-GCM.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Emulation {
    /// SoftHSM2 with nothing but AES key wrap.
    KeyWrap,
    /// SoftHSM2 with the mechanisms for AES and RSA that the module of a YubiHSM 2 lists.
    YubiHsm,
    /// tpm2-pkcs11 on swtpm.
    Tpm,
}

impl Emulation {
    /// Runs `body` with the path of a module that has the new token `warifu`, whose PIN is [`crate::USER_PIN`].
    pub fn run(self, body: impl FnOnce(&Path)) {
        let mechanisms = match self {
            Self::KeyWrap => "CKM_AES_KEY_GEN,CKM_AES_KEY_WRAP_PAD",
            Self::YubiHsm => {
                "CKM_AES_KEY_GEN,CKM_AES_ECB,CKM_AES_CBC,CKM_AES_CBC_PAD,CKM_RSA_PKCS_KEY_PAIR_GEN,CKM_RSA_PKCS,\
                 CKM_SHA256_RSA_PKCS,CKM_RSA_PKCS_PSS,CKM_RSA_PKCS_OAEP"
            }
            Self::Tpm => return with_tpm(body),
        };
        with_mechanisms(mechanisms, |hsm| {
            hsm.must_make_token("warifu");
            hsm.pkcs11.clone().finalize().expect("the module ends");
            body(&hsm.module);
        });
    }
}

fn with_tpm(body: impl FnOnce(&Path)) {
    if env::var_os(TPM_CHILD).is_some() {
        let module = PathBuf::from(format!("/usr/lib/{}-linux-gnu/pkcs11/libtpm2_pkcs11.so", env::consts::ARCH));
        assert!(module.exists(), "tpm2-pkcs11 is not installed (Debian: libtpm2-pkcs11-1)");
        let pkcs11 = must_start(&module);
        must_make_token(&pkcs11, "warifu");
        pkcs11.finalize().expect("the module ends");
        return body(&module);
    }
    let directory = tempfile::tempdir().expect("a temporary directory");
    let store = directory.path().join("store");
    fs::create_dir(&store).expect("a directory for the keys");
    let tpm = SoftwareTpm::start(directory.path());
    let address = OsString::from(format!("swtpm:path={}", tpm.socket.display()));
    must_pass_with([("TPM2_PKCS11_STORE", store.into()), ("TPM2_PKCS11_TCTI", address), (TPM_CHILD, "1".into())]);
}

struct SoftwareTpm {
    process: Child,
    socket: PathBuf,
}

impl SoftwareTpm {
    fn start(directory: &Path) -> Self {
        let mut command = Command::new("swtpm");
        command.args(["socket", "--tpm2", "--tpmstate", "dir=.", "--flags", "not-need-init,startup-clear"]);
        command.args(["--server", "type=unixio,path=tpm", "--ctrl", "type=unixio,path=tpm.ctrl"]);
        // It logs the end of each command.
        command.args(["--log", "file=tpm.log"]);
        let process = command.current_dir(directory).spawn().expect("swtpm is installed (Debian: swtpm)");
        let (tpm, started) = (Self { process, socket: directory.join("tpm") }, Instant::now());
        while !(tpm.socket.exists() && directory.join("tpm.ctrl").exists()) {
            assert!(started.elapsed() < TPM_START_MAX, "swtpm does not listen");
            thread::sleep(Duration::from_millis(10));
        }
        tpm
    }
}

impl Drop for SoftwareTpm {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
