//! The life of a PKCS#11 module in a process.
#![cfg(unix)]

use std::fs;
use std::process::Command;

use warifu_client::card::{CardError, Pkcs11Card, Pkcs11Options, readers, unload_modules};

use crate::support::command::Ends as _;

#[test]
fn module_is_loaded_once_unless_it_fails() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let [module, events, broken] = ["module.so", "events", "broken"].map(|name| directory.path().join(name));
    let options = Pkcs11Options { module: module.clone(), token: None, certificate: None, private_key: None };
    let look = || Pkcs11Card::open(&options).expect_err("there is no reader");
    assert!(look().to_string().contains("no PKCS#11 module is installed"), "{}", look());
    fs::write(&module, "made for another system")?;
    assert!(look().to_string().contains("no PKCS#11 module that can be loaded"), "{}", look());

    let mut compiler = Command::new("cc");
    compiler.args(["-Wall", "-Werror", "-shared", "-fPIC", "-o"]).arg(&module);
    compiler.args([format!("-DEVENTS={events:?}"), format!("-DBROKEN={broken:?}")]);
    compiler.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/counting_module.c")).ends(0)?;
    for _ in 0..3 {
        assert!(matches!(look(), CardError::NoToken { .. }));
        assert!(readers(&module)?.is_empty());
    }
    assert_eq!(fs::read_to_string(&events)?, "LI");
    fs::write(&broken, "")?;
    assert!(matches!(look(), CardError::NoToken { .. }));
    unload_modules();
    assert_eq!(fs::read_to_string(&events)?, "LIFIFU");

    fs::remove_file(&events)?;
    Command::new(env!("CARGO_BIN_EXE_warifu")).args(["card", "show", "--pkcs11-module"]).arg(&module).output()?;
    assert_eq!(fs::read_to_string(&events)?, "LIFU");
    Ok(())
}
