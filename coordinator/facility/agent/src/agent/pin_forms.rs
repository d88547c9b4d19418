//! The one way by which a PIN gets from a page to a card, which a few wrong PINs lock.
//!
//! - A form is carried out once, even if the browser hangs up. After a double click or a reload, the browser shows only
//!   the later response, so that request waits for the first and repeats its answer.
//! - A machine carries out one form at a time. A wrong PIN outdates all its open forms, because they show a try that the
//!   card no longer has.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::watch;
use warifu_pages::Explain as _;
use warifu_pages::forms::Forms;

use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::error_texts::Message;
use crate::shared::server::run_to_completion;

/// What all PIN forms of a machine share.
#[derive(Default)]
pub(crate) struct Readers {
    turn: tokio::sync::Mutex<()>,
    wrong_pins: AtomicU64,
}

/// The requests that get a form's answer. Every request is told of a wrong PIN.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// Those that arrive before the work ends. "You are logged out" and "the gateway cannot be reached" do not stay true,
    /// and a secret must not be kept.
    WhileRunning,
    Always,
}

/// The PIN forms of one page, whose work results in a `T`.
pub(crate) struct PinForms<T> {
    readers: Arc<Readers>,
    repeat: Repeat,
    forms: Forms<Arc<Mutex<Form<T>>>>,
}

/// A hash of what was typed beside the PIN. After Back, somebody else may fill in the same form, and must not get the
/// first person's answer.
type Facts = [u8; 32];
type Answer<T> = Result<Arc<T>, ErrorBody>;
type Pending<T> = watch::Receiver<Option<Answer<T>>>;

enum Form<T> {
    Open { wrong_pins: u64 },
    Sent(Pending<T>, Facts),
    Spent,
}

impl<T: Send + Sync + 'static> PinForms<T> {
    pub(crate) fn new(readers: &Arc<Readers>, repeat: Repeat) -> Self {
        Self { readers: Arc::clone(readers), repeat, forms: Forms::default() }
    }

    /// Returns the token of a new form. Call it before reading the card's tries, so that no wrong PIN falls in between.
    pub(crate) fn issue(&self) -> String {
        let wrong_pins = self.readers.wrong_pins.load(Ordering::SeqCst);
        self.forms.issue(Arc::new(Mutex::new(Form::Open { wrong_pins })))
    }

    /// As [`Self::issue`], for the next page of the same form. It keeps a token that is still good.
    pub(crate) fn carry_over(&self, token: &str) -> String {
        let current = self.readers.wrong_pins.load(Ordering::SeqCst);
        let is_good =
            |form: Arc<Mutex<Form<T>>>| matches!(*form.lock(), Form::Open { wrong_pins } if wrong_pins == current);
        if self.forms.find(token).is_some_and(is_good) { token.to_owned() } else { self.issue() }
    }

    /// Waits for the answer to a form, if that was sent with these facts.
    pub(crate) async fn answer_to(&self, token: &str, facts: Facts) -> Option<Answer<T>> {
        let form = self.forms.find(token)?;
        let pending = match &*form.lock() {
            Form::Sent(pending, first) if *first == facts => pending.clone(),
            _ => return None,
        };
        Some(wait(pending).await)
    }

    /// Runs `work` if the form is sent for the first time, and returns the form's answer.
    pub(crate) async fn submit(
        &self,
        token: &str,
        work: impl Future<Output = Result<T, ErrorBody>> + Send + 'static,
    ) -> Answer<T> {
        self.submit_with(token, Facts::default(), work).await
    }

    /// As [`Self::submit`], for a form that has more fields than the PIN.
    pub(crate) async fn submit_with(
        &self,
        token: &str,
        facts: Facts,
        work: impl Future<Output = Result<T, ErrorBody>> + Send + 'static,
    ) -> Answer<T> {
        let form = self.forms.find(token).ok_or_else(spent)?;
        let (pending, is_repeated) = {
            let mut state = form.lock();
            match &*state {
                Form::Sent(pending, first) if *first == facts => (pending.clone(), true),
                Form::Sent(..) | Form::Spent => return Err(spent()),
                Form::Open { wrong_pins } => {
                    let pending = self.start(Arc::clone(&form), *wrong_pins, work);
                    *state = Form::Sent(pending.clone(), facts);
                    (pending, false)
                }
            }
        };
        // She may have typed another PIN this time, and must not conclude that it is wrong too.
        wait(pending).await.map_err(|failure| {
            if is_repeated && failure.is(Code::PinWrong) {
                failure.after(Message::FormRepeated.text())
            } else {
                failure
            }
        })
    }

    fn start(
        &self,
        form: Arc<Mutex<Form<T>>>,
        shown: u64,
        work: impl Future<Output = Result<T, ErrorBody>> + Send + 'static,
    ) -> Pending<T> {
        let (sender, pending) = watch::channel(None);
        let readers = Arc::clone(&self.readers);
        let repeat = self.repeat;
        let work = Box::pin(work);
        tokio::spawn(async move {
            let _turn = readers.turn.lock().await;
            let is_outdated = readers.wrong_pins.load(Ordering::SeqCst) != shown;
            let answer = if is_outdated {
                Err(ErrorBody::form_refused(Message::FormOutdated))
            } else {
                run_to_completion(work).await
            };
            match &answer {
                Err(failure) if failure.is(Code::PinWrong) => {
                    readers.wrong_pins.fetch_add(1, Ordering::SeqCst);
                }
                _ if repeat == Repeat::WhileRunning => *form.lock() = Form::Spent,
                _ => {}
            }
            sender.send_replace(Some(answer.map(Arc::new)));
        });
        pending
    }
}

async fn wait<T>(mut pending: Pending<T>) -> Answer<T> {
    let answer = pending.wait_for(Option::is_some).await.ok().and_then(|answer| (*answer).clone());
    answer.unwrap_or_else(|| Err(spent()))
}

/// Returns the answer to a form of which nothing is known any more. It may have cost a try, as before a restart.
pub(crate) fn spent() -> ErrorBody {
    ErrorBody::form_refused(Message::FormSpent)
}

/// Returns true if the remedy for a failure is a new form.
pub(crate) fn needs_new_form(failure: &ErrorBody) -> bool {
    failure.is(Code::PinWrong) || failure.is(Code::PageRefused)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    /// Counts the PINs that reach it.
    #[derive(Clone, Default)]
    struct SlowCard(Arc<AtomicU64>);

    impl SlowCard {
        async fn gets(self, is_right: bool) -> Result<(), ErrorBody> {
            self.0.fetch_add(1, Ordering::SeqCst);
            for _ in 0..8 {
                tokio::task::yield_now().await;
            }
            if is_right { Ok(()) } else { Err(ErrorBody::new(Code::PinWrong)) }
        }

        fn tries(&self) -> u64 {
            self.0.load(Ordering::SeqCst)
        }
    }

    #[tokio::test]
    async fn a_wrong_pin_costs_one_try_however_often_it_is_sent() {
        let card = SlowCard::default();
        let forms = PinForms::new(&Arc::default(), Repeat::WhileRunning);
        let token = forms.issue();
        assert!(forms.submit(&token, card.clone().gets(false)).now_or_never().is_none(), "the browser hangs up");
        for is_right in [false, false, true] {
            let failure = forms.submit(&token, card.clone().gets(is_right)).await.expect_err("the first answer");
            assert_eq!(failure.en, format!("{}The PIN is wrong.", Message::FormRepeated));
        }
        assert_eq!(forms.submit("from before a restart", card.clone().gets(true)).await, Err(spent()));
        assert_eq!(card.tries(), 1);
    }

    #[tokio::test]
    async fn repeated_submit_tries_pin_once() {
        for (repeat, later) in [(Repeat::WhileRunning, Err(spent())), (Repeat::Always, Ok(Arc::new(())))] {
            let card = SlowCard::default();
            let forms = PinForms::new(&Arc::default(), repeat);
            let token = forms.issue();
            let send = || forms.submit(&token, card.clone().gets(true));
            assert!(matches!(tokio::join!(send(), send()), (Ok(_), Ok(_))));
            assert_eq!(send().await, later);
            assert_eq!(forms.answer_to(&token, Facts::default()).await.is_some(), later.is_ok());
            assert_eq!(card.tries(), 1);
        }
    }

    #[tokio::test]
    async fn other_facts_in_the_same_form_get_no_earlier_answer() {
        for is_right in [true, false] {
            let card = SlowCard::default();
            let forms = PinForms::new(&Arc::default(), Repeat::Always);
            let token = forms.issue();
            assert_eq!(forms.submit_with(&token, [1; 32], card.clone().gets(is_right)).await.is_ok(), is_right);
            assert_eq!(forms.answer_to(&token, [2; 32]).await, None);
            assert_eq!(forms.submit_with(&token, [2; 32], card.clone().gets(true)).await, Err(spent()));
        }
    }

    #[tokio::test]
    async fn a_wrong_pin_outdates_the_forms_of_other_tabs() {
        let card = SlowCard::default();
        let readers = Arc::default();
        let [login, logout] = [(); 2].map(|()| PinForms::new(&readers, Repeat::WhileRunning));
        let [first, second, third] = [&login, &logout, &logout].map(PinForms::issue);
        assert_eq!(logout.carry_over(&third), third);
        let (_, answer) = tokio::join!(
            login.submit(&first, card.clone().gets(false)),
            logout.submit(&second, card.clone().gets(false))
        );
        assert_eq!((answer, card.tries()), (Err(ErrorBody::form_refused(Message::FormOutdated)), 1));
        assert!(logout.submit(&logout.carry_over(&third), card.clone().gets(true)).await.is_ok());
    }
}
