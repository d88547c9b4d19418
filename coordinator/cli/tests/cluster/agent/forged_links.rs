//! Links, tickets, tokens and cards that must lead to no signature of a card.

use super::hospital::{CLINIC, FROM_EHR, FROM_PHARMACY, Hospital, PHARMACY};
use super::*;

/// The hospital's gateway and machine must be running, and nobody may be logged in.
pub(super) fn are_refused(hospital: &Hospital, run: &Running, sato: &Holder, colleague: &Holder) -> anyhow::Result<()> {
    let pin = hospital.insert(sato)?;
    hospital.without_signature(&pin, || {
        a_link_from_elsewhere(hospital)?;
        a_foreign_return_address(hospital)?;
        a_second_use(hospital)?;
        a_step_from_another_browser(hospital, &pin)?;
        another_tenants_login(hospital, &pin)?;
        another_gateway(hospital, run, &pin)?;
        a_token_of_another_facility(hospital)?;
        a_page_on_the_web(hospital, &pin)
    })?;
    anothers_card(hospital, colleague)?;
    must_fail_with(&hospital.sign("ehr", "sato", "early")?, "login-needed", "login")
}

/// A link that was sent in a message or put on another page. Trying it does not use it up.
fn a_link_from_elsewhere(hospital: &Hospital) -> anyhow::Result<()> {
    let (mut doctor, link) = (hospital.fresh.clone(), hospital.login_url("ehr", "sato")?);
    for headers in [&[][..], &[FROM_PHARMACY], &["referer: https://ehr.example.evil/"]] {
        doctor.open(&link, headers)?.must_refuse("browser-refused")?;
    }
    doctor.open(&link, &[FROM_EHR])?.must_say("name=\"pin\"")?;
    let of_desktop = hospital.login_url("desktop", "sato")?;
    for header in [FROM_EHR, "sec-fetch-site: cross-site"] {
        doctor.open(&of_desktop, &[header])?.must_refuse("browser-refused")?;
    }
    doctor.open(&of_desktop, &["sec-fetch-site: none"])?.must_say("name=\"pin\"")
}

fn a_foreign_return_address(hospital: &Hospital) -> anyhow::Result<()> {
    let link = hospital.login_url("ehr", "sato")?;
    for back in ["https://pharmacy.example/", "https://ehr.example@evil/", "//evil", "", "https://ehr.example/%0D%0Ax"]
    {
        hospital.fresh.clone().open(&format!("{link}&return={back}"), &[FROM_EHR])?.must_refuse("return-refused")?;
    }
    Ok(())
}

/// The link and its ticket, which only their own browser may use again.
fn a_second_use(hospital: &Hospital) -> anyhow::Result<()> {
    let (mut doctor, link) = (hospital.fresh.clone(), hospital.login_url("ehr", "sato")?);
    let page = doctor.open(&link, &[FROM_EHR])?;
    page.must_say("name=\"pin\"")?;
    for url in [link, page.url.replace("/gateway/pin", "/gateway/login")] {
        hospital.fresh.clone().open(&url, &[FROM_EHR])?.must_refuse("ticket-refused")?;
        doctor.open(&url, &[FROM_EHR])?.must_say("name=\"pin\"")?;
    }
    Ok(())
}

/// Somebody begins a login in his browser, and sends her the URL of each later step. She may have cookies of her own.
fn a_step_from_another_browser(hospital: &Hospital, pin: &str) -> anyhow::Result<()> {
    let (mut known, _) = hospital.pin_page("sato")?;
    for steps in 1..=3 {
        for mut doctor in [hospital.fresh.clone(), known.clone()] {
            let (mut sender, mut url) = (hospital.fresh.clone(), hospital.login_url("ehr", "sato")?);
            for _ in 0..steps {
                url = sender.send("GET", &url, &[FROM_EHR], "")?.next()?;
            }
            doctor.open(&url, &[])?.must_refuse("browser-refused")?;
        }
    }
    known.submit(&hospital.pin_page("sato")?.1, pin)?.must_refuse("browser-refused")
}

/// The pharmacy's login on the clinic's machine, as it is and with the clinic's number in the place of its own.
fn another_tenants_login(hospital: &Hospital, pin: &str) -> anyhow::Result<()> {
    let (mut doctor, form) = hospital.pin_page("sato")?;
    let arrival = doctor.send("GET", &hospital.login_url("pharmacy", "sato")?, &[FROM_PHARMACY], "")?.next()?;
    doctor.open(&arrival, &[])?.must_refuse("gateway-refused")?;
    let refused = doctor.open(&arrival.replace(PHARMACY, CLINIC), &[])?;
    refused.must_refuse("gateway-refused")?;
    doctor.open(&refused.url.replace(PHARMACY, CLINIC), &[])?.must_refuse("gateway-refused")?;
    let form = form.with_field("ticket", ticket_of(&arrival)?)?;
    doctor.submit(&form.with_field("facility", PHARMACY)?, pin)?.must_refuse("gateway-refused")?;
    doctor.submit(&form, pin)?.must_refuse("gateway-refused")
}

/// A second gateway, which the machine does not name. Neither gateway knows the other's links and tickets.
fn another_gateway(hospital: &Hospital, run: &Running, pin: &str) -> anyhow::Result<()> {
    let other = Hospital::configure(run, "other-gateway", &run.cluster.url())?;
    let _serving = other.start_gateway()?;
    let (mut doctor, form) = hospital.pin_page("sato")?;
    let mut at_other = other.fresh.clone();
    let arrival = at_other.send("GET", &other.login_url("ehr", "sato")?, &[FROM_EHR], "")?.next()?;
    let arrival = arrival.replace(&other.agent_url, &hospital.agent_url);
    let refused = doctor.open(&arrival, &[])?;
    refused.must_refuse("gateway-refused")?;
    ensure!(refused.back().is_err(), "the page links to a gateway that the settings lack");
    let port = |url: &str| format!("%3A{}&", url.rsplit(':').next().unwrap_or_default());
    doctor.open(&arrival.replace(&port(&other.url), &port(&hospital.url)), &[])?.must_refuse("ticket-refused")?;
    let form = form.with_field("ticket", ticket_of(&arrival)?)?;
    doctor.submit(&form.with_field("gateway", &other.url)?, pin)?.must_refuse("gateway-refused")?;
    doctor.submit(&form, pin)?.must_refuse("ticket-refused")?;
    let elsewhere = hospital.login_url("ehr", "sato")?.replace(&hospital.url, &other.url);
    at_other.open(&elsewhere, &[FROM_EHR])?.must_refuse("ticket-refused")
}

/// The pharmacy's application gets no link for the clinic, and cannot tell it from a facility that does not exist.
fn a_token_of_another_facility(hospital: &Hospital) -> anyhow::Result<()> {
    for facility in [CLINIC, "1"] {
        let header = format!("warifu-facility: {facility}");
        let answer = hospital.call("pharmacy", "POST /v1/sessions", &[&header], &json!({ "holder": "sato" }))?;
        must_fail_with(&answer, "facility-refused", "no")?;
        ensure!(answer.1["login_url"].is_null(), "{answer:?}");
    }
    Ok(())
}

/// A page on the web has no link and no ticket, cannot post the PIN form, and cannot frame it.
fn a_page_on_the_web(hospital: &Hospital, pin: &str) -> anyhow::Result<()> {
    let (mut doctor, page) = hospital.pin_page("sato")?;
    for path in ["/login", "/login?holder=sato", "/login?link=", "/login/confirm?ticket=1", "/login/finish"] {
        doctor.open(&format!("{}{path}", hospital.url), &[FROM_EHR])?.must_refuse("ticket-refused")?;
    }
    let made_up = page.url.replace(ticket_of(&page.url)?, &"0".repeat(64));
    for url in [made_up.replace("/gateway/pin", "/gateway/login"), made_up] {
        doctor.open(&url, &[])?.must_refuse("ticket-refused")?;
    }
    doctor.submit_from("https://ehr.example", &page, pin)?.must_say("page-refused")?;
    ensure!(page.header("x-frame-options") == Some("DENY"), "{page:?}");
    Ok(())
}

/// Another's card is refused when the page is shown, and also if it takes her card's place afterwards.
fn anothers_card(hospital: &Hospital, colleague: &Holder) -> anyhow::Result<()> {
    let (mut browser, page) = hospital.pin_page("sato")?;
    let pin = hospital.insert(colleague)?;
    hospital.without_signature(&pin, || {
        browser.submit(&page, &pin)?.must_refuse("card-refused")?;
        browser.get(&page.url)?.must_refuse("card-refused")?;
        // A name under which nobody has logged in does not go to the first card.
        hospital.pin_page("dr-3")?.1.must_refuse("card-refused")
    })
}

fn ticket_of(url: &str) -> anyhow::Result<&str> {
    Ok(url.split_once("ticket=").context("a ticket")?.1)
}
