//! Logins that take too long, at a gateway whose clock the test sets.

use super::hospital::{FROM_EHR, Hospital, Served};
use super::*;

/// Runs the hospital's gateway for a while. `sato` must be logged in there, and `colleague`, who is `dr-2`, must not.
pub(super) fn steps_are_refused(hospital: &Hospital, colleague: &Holder) -> anyhow::Result<()> {
    if faketime::library().is_err() {
        return Ok(());
    }
    let clock = hospital.directory.join("clock");
    let set_ahead = |seconds: u32| faketime::set(&clock, &format!("+{seconds}\n"));
    set_ahead(0)?;
    let mut command = Command::new(WARIFU);
    command.envs(faketime::from_file(&clock)?);
    let _gateway = Served::start_as(command, "gateway", &hospital.directory.join("gateway.toml"))?;
    let pin = hospital.insert(colleague)?;
    hospital.without_signature(&pin, || {
        let (mut browser, page) = hospital.pin_page("dr-2")?;
        let link = hospital.login_url("ehr", "dr-2")?;
        let with_ticket = browser.send("GET", &hospital.login_url("ehr", "dr-2")?, &[FROM_EHR], "")?.next()?;
        set_ahead(2 * 60 + 1)?;
        browser.open(&with_ticket, &[])?.must_refuse("ticket-refused")?;
        browser.open(&link, &[FROM_EHR])?.must_refuse("ticket-refused")?;
        browser.get(&page.url)?.must_say("name=\"pin\"")?;
        set_ahead(5 * 60 + 1)?;
        browser.submit(&page, &pin)?.must_refuse("ticket-refused")
    })?;
    // The holder is not told to set the clock of her own machine.
    let (_, failure) = hospital.sign("ehr", "sato", "with-a-wrong-clock")?;
    let names_gateway = failure["en"].as_str().is_some_and(|text| text.contains("gateway's clock"));
    ensure!(failure["code"] == "clock-wrong" && names_gateway, "{failure}");
    Ok(())
}
