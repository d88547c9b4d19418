//! The logins that are under way, as a state machine without I/O. `login_steps` describes the steps.

use std::collections::BTreeMap;

use warifu_protocol::{Blob, Name, Sha256, UnixMillis};

use super::links::Link;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::login_steps::Nonce;

/// Logins by the hash of their ticket. `O` is an offer: a statement for one card, with its session key.
pub(super) struct Logins<O>(BTreeMap<Sha256, Login<O>>);

struct Login<O> {
    link: Link,
    ticket: Nonce,
    /// The URL to return to.
    back: Option<String>,
    /// The hash of the cookie of the browser that began it.
    browser: Sha256,
    /// The hash of the verifier, once that browser has brought it from its agent.
    challenge: Option<Sha256>,
    /// The end of the time for the next step.
    deadline: UnixMillis,
    /// Cards that were looked up at the cluster.
    cards: u32,
    stage: Stage<O>,
}

enum Stage<O> {
    Begun,
    Confirmed(Option<O>),
    Signed {
        offer: O,
        signature: Blob,
        code: Nonce,
    },
    /// The code was used. Its browser may come again, after a double click or with the Back button.
    Finished(Nonce),
    /// The login stays until its link has expired, so that the link cannot be used again.
    Over,
}

/// The state of a login, for the agent that has its verifier.
pub(super) enum LoginStatus<T> {
    /// The card has this offer.
    Offered(Link, T),
    /// The card must be looked up.
    NewCard(Link),
    Signed(Nonce),
}

/// A login whose session can be opened.
pub(super) struct Finished<O> {
    pub(super) link: Link,
    pub(super) back: Option<String>,
    /// The offer and the card's signature, unless an earlier visit has taken them.
    pub(super) signed: Option<(O, Blob)>,
}

impl<O> Logins<O> {
    pub(super) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Uses a link up, and binds `ticket` to it and to the browser. Returns the ticket, which is the earlier one if the
    /// same browser comes again.
    pub(super) fn begin(
        &mut self,
        link: Link,
        back: Option<String>,
        browser: Nonce,
        ticket: Nonce,
        now: UnixMillis,
    ) -> Result<Nonce, ErrorBody> {
        self.0.retain(|_, login| now <= login.deadline);
        if let Some(earlier) = self.0.values().find(|login| login.link == link) {
            let may_repeat = earlier.browser == browser.digest() && !matches!(earlier.stage, Stage::Over);
            return may_repeat.then_some(earlier.ticket).ok_or_else(refused);
        }
        if now > link.issued.plus(TICKET_MILLIS) {
            return Err(refused());
        }
        let is_of_tenant = |other: &&Link| (&other.application, &other.facility) == (&link.application, &link.facility);
        // A finished login took a card's signature, so it cannot be used to fill the memory.
        let open = self.0.values().filter(|login| !matches!(login.stage, Stage::Finished(_)));
        let of_tenant = open.map(|login| &login.link).filter(is_of_tenant);
        let of_holder = of_tenant.clone().filter(|other| other.holder == link.holder);
        if of_holder.count() >= HOLDER_LOGINS_MAX || of_tenant.count() >= TENANT_LOGINS_MAX {
            return Err(ErrorBody::with_detail(Code::Busy, "too many logins were begun in the last few minutes"));
        }
        let (browser, deadline) = (browser.digest(), link.issued.plus(TICKET_MILLIS));
        let login = Login { link, ticket, back, browser, challenge: None, deadline, cards: 0, stage: Stage::Begun };
        self.0.insert(ticket.digest(), login);
        Ok(ticket)
    }

    /// Uses the ticket up. Returns its facility.
    pub(super) fn confirm(
        &mut self,
        ticket: Nonce,
        browser: Option<Nonce>,
        challenge: Sha256,
        now: UnixMillis,
    ) -> Result<Name, ErrorBody> {
        let login = self.live(ticket, now).ok_or_else(refused)?;
        if let Some(earlier) = login.challenge {
            let is_repeated = earlier == challenge && login.is_of(browser);
            return is_repeated.then(|| login.link.facility.clone()).ok_or_else(refused);
        }
        login.check_browser(browser)?;
        (login.stage, login.challenge) = (Stage::Confirmed(None), Some(challenge));
        login.deadline = login.deadline.max(now.plus(PIN_MILLIS));
        Ok(login.link.facility.clone())
    }

    /// Tells an agent where its login stands. `view` returns something of an offer if that is for the agent's card.
    pub(super) fn status<T>(
        &mut self,
        ticket: Nonce,
        verifier: Nonce,
        facility: &Name,
        view: impl FnOnce(&O) -> Option<T>,
        now: UnixMillis,
    ) -> Result<LoginStatus<T>, ErrorBody> {
        let login = self.of_agent(ticket, verifier, now)?;
        if login.link.facility != *facility {
            return Err(ErrorBody::new(Code::GatewayRefused));
        }
        match &login.stage {
            Stage::Signed { code, .. } | Stage::Finished(code) => Ok(LoginStatus::Signed(*code)),
            Stage::Confirmed(offer) => match offer.as_ref().and_then(view) {
                Some(viewed) => Ok(LoginStatus::Offered(login.link.clone(), viewed)),
                None if login.cards < CARDS_MAX => {
                    login.cards += 1;
                    Ok(LoginStatus::NewCard(login.link.clone()))
                }
                None => Err(refused()),
            },
            Stage::Begun | Stage::Over => Err(refused()),
        }
    }

    /// Stores the offer for a new card, and returns its `view`. After a double click the card may have one already, which a
    /// page may be showing.
    pub(super) fn offer<T>(
        &mut self,
        ticket: Nonce,
        offer: O,
        view: impl Fn(&O) -> Option<T>,
        now: UnixMillis,
    ) -> Result<T, ErrorBody> {
        let Stage::Confirmed(stored) = &mut self.live(ticket, now).ok_or_else(refused)?.stage else {
            return Err(refused());
        };
        stored.as_ref().and_then(&view).or_else(|| view(stored.insert(offer))).ok_or_else(refused)
    }

    /// Stores the card's signature if it is valid for the offer, and binds `code` to it.
    pub(super) fn sign(
        &mut self,
        ticket: Nonce,
        verifier: Nonce,
        signature: Blob,
        is_valid: impl FnOnce(&O, &Blob) -> bool,
        code: Nonce,
        now: UnixMillis,
    ) -> Result<(), ErrorBody> {
        let login = self.of_agent(ticket, verifier, now)?;
        let Stage::Confirmed(offer @ Some(_)) = &mut login.stage else { return Err(refused()) };
        let invalid = || ErrorBody::with_detail(Code::CardRefused, "the card's signature does not verify");
        let offer = offer.take_if(|offer| is_valid(offer, &signature)).ok_or_else(invalid)?;
        login.stage = Stage::Signed { offer, signature, code };
        login.deadline = login.deadline.max(now.plus(TICKET_MILLIS));
        Ok(())
    }

    /// Uses the code up.
    pub(super) fn finish(
        &mut self,
        ticket: Nonce,
        browser: Option<Nonce>,
        given: Nonce,
        now: UnixMillis,
    ) -> Result<Finished<O>, ErrorBody> {
        let login = self.live(ticket, now).ok_or_else(refused)?;
        login.check_browser(browser)?;
        let signed = match std::mem::replace(&mut login.stage, Stage::Over) {
            Stage::Signed { offer, signature, code } if code.digest() == given.digest() => Some((offer, signature)),
            Stage::Finished(code) if code.digest() == given.digest() => None,
            _ => return Err(refused()),
        };
        login.stage = Stage::Finished(given);
        Ok(Finished { link: login.link.clone(), back: login.back.clone(), signed })
    }

    /// Ends a login for its own browser, and returns its return address.
    pub(super) fn cancel(&mut self, ticket: Nonce, browser: Option<Nonce>, now: UnixMillis) -> Option<Option<String>> {
        let login = self.live(ticket, now).filter(|login| login.is_of(browser))?;
        login.stage = Stage::Over;
        Some(login.back.clone())
    }

    fn live(&mut self, ticket: Nonce, now: UnixMillis) -> Option<&mut Login<O>> {
        self.0.get_mut(&ticket.digest()).filter(|login| now <= login.deadline && !matches!(login.stage, Stage::Over))
    }

    fn of_agent(&mut self, ticket: Nonce, verifier: Nonce, now: UnixMillis) -> Result<&mut Login<O>, ErrorBody> {
        let login = self.live(ticket, now).ok_or_else(refused)?;
        if login.challenge == Some(verifier.digest()) { Ok(login) } else { Err(ErrorBody::new(Code::BrowserRefused)) }
    }
}

impl<O> Login<O> {
    fn is_of(&self, browser: Option<Nonce>) -> bool {
        browser.map(Nonce::digest) == Some(self.browser)
    }

    /// Ends the login if another browser has its ticket. Otherwise whoever forwarded it could ask for the URL at which
    /// that browser was refused, and go on from there.
    fn check_browser(&mut self, browser: Option<Nonce>) -> Result<(), ErrorBody> {
        if self.is_of(browser) {
            return Ok(());
        }
        self.stage = Stage::Over;
        Err(ErrorBody::new(Code::BrowserRefused))
    }
}

fn refused() -> ErrorBody {
    ErrorBody::new(Code::TicketRefused)
}

/// The life of a link with its ticket, and the least time for a code. Only redirects lie between their steps.
const TICKET_MILLIS: u64 = 2 * 60 * 1000;
/// Time to find the card and type the PIN. With the time for the code, the statement stays young enough for the nodes.
const PIN_MILLIS: u64 = 5 * 60 * 1000;
/// Logins of one holder through one application and facility. Further ones get `busy` until earlier ones expire.
const HOLDER_LOGINS_MAX: usize = 16;
/// Logins through one application and facility: a large hospital's whole staff at once.
const TENANT_LOGINS_MAX: usize = 2048;
/// Cards that one login may have looked up, since each costs requests to a coordinator.
const CARDS_MAX: u32 = 16;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gateway::links::tests::link;

    /// The values that the parties of one login hold, which a test falsifies one at a time.
    #[derive(Clone)]
    struct Values {
        ticket: Nonce,
        browser: Option<Nonce>,
        verifier: Nonce,
        facility: Name,
        is_signature_valid: bool,
        code: Nonce,
        now: UnixMillis,
    }

    const STEPS: [&str; 5] = ["begin", "confirm", "fields", "sign", "finish"];

    fn step(logins: &mut Logins<()>, name: &str, link: &Link, values: &Values) -> Result<(), String> {
        let Values { ticket, browser, verifier, facility, is_signature_valid, code, now } = values.clone();
        let outcome = match name {
            "begin" => logins.begin(link.clone(), None, browser.expect("a cookie"), ticket, now).map(drop),
            "confirm" => logins.confirm(ticket, browser, verifier.digest(), now).map(drop),
            "fields" => logins
                .status(ticket, verifier, &facility, |()| None::<()>, now)
                .and_then(|_| logins.offer(ticket, (), |()| Some(()), now)),
            "sign" => logins.sign(ticket, verifier, Blob(Vec::new()), |(), _| is_signature_valid, code, now),
            _ => logins.finish(ticket, browser, code, now).map(drop),
        };
        outcome.map_err(|failure| failure.code)
    }

    fn values() -> Values {
        let [ticket, browser, verifier, code] = [(); 4].map(|()| Nonce::random());
        let (browser, facility) = (Some(browser), "1".parse().expect("a name"));
        Values { ticket, browser, verifier, facility, is_signature_valid: true, code, now: UnixMillis(0) }
    }

    /// Returns a login before the step with this name, or after its last step.
    fn before(name: &str) -> (Logins<()>, Link, Values) {
        let (mut logins, link, values) = (Logins::new(), link("1", "dr-1"), values());
        for earlier in STEPS.iter().take_while(|step| **step != name) {
            step(&mut logins, earlier, &link, &values).expect(earlier);
        }
        (logins, link, values)
    }

    #[test]
    fn each_step_refuses_a_false_or_late_value() {
        type Change = fn(&mut Values);
        let rows: [(&str, Change, &str); 14] = [
            ("begin", |values| values.now = UnixMillis(TICKET_MILLIS + 1), "ticket-refused"),
            ("confirm", |values| values.now = UnixMillis(TICKET_MILLIS + 1), "ticket-refused"),
            ("confirm", |values| values.ticket = Nonce::random(), "ticket-refused"),
            ("confirm", |values| values.browser = Some(Nonce::random()), "browser-refused"),
            ("confirm", |values| values.browser = None, "browser-refused"),
            ("fields", |values| values.verifier = Nonce::random(), "browser-refused"),
            ("fields", |values| values.facility = "2".parse().expect("a name"), "gateway-refused"),
            ("fields", |values| values.now = UnixMillis(PIN_MILLIS + 1), "ticket-refused"),
            ("sign", |values| values.verifier = Nonce::random(), "browser-refused"),
            ("sign", |values| values.is_signature_valid = false, "card-refused"),
            ("finish", |values| values.code = Nonce::random(), "ticket-refused"),
            ("finish", |values| values.browser = Some(Nonce::random()), "browser-refused"),
            ("finish", |values| values.browser = None, "browser-refused"),
            ("finish", |values| values.now = UnixMillis(PIN_MILLIS + 1), "ticket-refused"),
        ];
        for (row, (name, change, code)) in rows.into_iter().enumerate() {
            let (mut logins, link, mut values) = before(name);
            change(&mut values);
            assert_eq!(step(&mut logins, name, &link, &values), Err(code.to_owned()), "row {row}");
        }
    }

    #[test]
    fn login_steps_cannot_be_skipped_or_repeated() {
        for due in STEPS.into_iter().skip(1).chain(["over"]) {
            for tried in STEPS {
                let (mut logins, link, values) = before(due);
                let is_allowed = tried == due
                    || matches!((tried, due), ("begin" | "confirm", _) | ("fields", "sign") | ("finish", "over"));
                assert_eq!(step(&mut logins, tried, &link, &values).is_ok(), is_allowed, "{tried} for {due}");
            }
        }
    }

    #[test]
    fn a_ticket_that_another_browser_showed_is_void() {
        let (mut logins, link, values) = before("confirm");
        step(&mut logins, "confirm", &link, &Values { browser: None, ..values.clone() }).expect_err("forwarded");
        assert_eq!(step(&mut logins, "confirm", &link, &values), Err("ticket-refused".to_owned()));
    }

    #[test]
    fn one_holder_or_login_exhausts_only_its_own_limit() {
        let (mut logins, own, first) = before("fields");
        let looked_up = (0..2 * CARDS_MAX).filter(|_| step(&mut logins, "fields", &own, &first).is_ok());
        assert_eq!(looked_up.count(), CARDS_MAX as usize);
        let mut begin = |facility, holder, now| {
            let link = Link { issued: UnixMillis(now), ..link(facility, holder) };
            step(&mut logins, "begin", &link, &Values { now: UnixMillis(now), ..values() })
        };
        (1..HOLDER_LOGINS_MAX).for_each(|_| begin("1", "dr-1", 0).expect("within the limit"));
        assert_eq!(begin("1", "dr-1", 0), Err("busy".to_owned()));
        assert_eq!([begin("1", "dr-2", 0), begin("2", "dr-1", 0)], [Ok(()), Ok(())]);
        assert_eq!((begin("1", "dr-1", PIN_MILLIS + 1), logins.0.len()), (Ok(()), 1));
    }

    #[test]
    fn only_its_own_browser_repeats_or_cancels_a_login() {
        let (mut logins, link, own) = before("fields");
        let other = Values { browser: Some(Nonce::random()), ..own.clone() };
        for (name, values) in
            [("begin", &other), ("confirm", &other), ("confirm", &Values { verifier: Nonce::random(), ..own.clone() })]
        {
            assert_eq!(step(&mut logins, name, &link, values), Err("ticket-refused".to_owned()));
        }
        assert_eq!([&other, &own].map(|one| logins.cancel(one.ticket, one.browser, one.now)), [None, Some(None)]);
        assert!(STEPS.iter().all(|name| step(&mut logins, name, &link, &own).is_err()));
    }

    #[test]
    fn a_double_click_does_not_replace_the_statement_on_the_page() {
        let (mut logins, Values { ticket, browser, verifier, now, .. }) = (Logins::new(), values());
        logins.begin(link("1", "dr-1"), None, browser.expect("a cookie"), ticket, now).expect("begins");
        logins.confirm(ticket, browser, verifier.digest(), now).expect("confirms");
        assert_eq!([1, 2].map(|offer| logins.offer(ticket, offer, |offer| Some(*offer), now).ok()), [Some(1); 2]);
    }
}
