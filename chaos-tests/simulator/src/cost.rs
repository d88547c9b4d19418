//! The cost of threshold and signature arithmetic in a run, as distinct from the simulator's own cost. It is measured
//! in CPU time, so that other load on the machine does not affect it.
//!
//! What does nothing else is timed where it is called. Inside of what does more (applying entries, checking requests)
//! the signatures that are verified are counted, and taken to cost what one costs on this machine now.

use std::cell::RefCell;
use std::sync::LazyLock;
use std::time::Duration;

use curve25519_dalek::edwards::CompressedEdwardsY;
use ed25519_dalek::{Signer as _, SigningKey};
use serde::Serialize;
use warifu_core::site::CeremoniesStep;
use warifu_measure::thread_time;
use warifu_pki::{Certificate, verify_card_signature};
use warifu_protocol::{Command, OrderCommand};

use super::people::public;
use super::pki::{EPOCH, TrialPki};

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Cost {
    /// Seconds in key shares, nonces, signature shares and parts, aggregation and the checks of these, of both suites.
    pub threshold: f64,
    /// Seconds in signing and verifying everything else: requests, orders, messages of nodes, cards, certificates.
    pub signatures: f64,
    /// Seconds of the whole.
    pub total: f64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Of {
    /// FROST and threshold RSA.
    Threshold,
    /// Signatures that people, terminals, cards and CAs make, and those that invariants verify.
    Signatures,
}

#[derive(Clone, Copy, Default)]
struct Spent {
    threshold: Duration,
    signatures: Duration,
    ed25519: u64,
    rsa: u64,
    points: u64,
}

thread_local! {
    /// A run is one thread's.
    static SPENT: RefCell<Spent> = RefCell::default();
}

/// Begins a run. Gives the time now, for [`end`].
pub(super) fn begin() -> Duration {
    SPENT.set(Spent::default());
    thread_time()
}

/// Times a piece of work. Pieces are not inside of each other.
pub(super) fn of<T>(what: Of, work: impl FnOnce() -> T) -> T {
    let began = thread_time();
    let done = work();
    let took = thread_time().saturating_sub(began);
    SPENT.with_borrow_mut(|spent| match what {
        Of::Threshold => spent.threshold += took,
        Of::Signatures => spent.signatures += took,
    });
    done
}

/// Times a step of ceremonies that may find nothing to do: then it only read the state, which is no arithmetic.
pub(super) fn of_arithmetic(step: impl FnOnce() -> CeremoniesStep) -> CeremoniesStep {
    let before = SPENT.with_borrow(|spent| *spent);
    let done = of(Of::Threshold, step);
    if done.effects.is_empty() {
        SPENT.set(before);
    }
    done
}

/// So many signatures are verified inside of other work.
pub(super) fn count(ed25519: u64, rsa: u64) {
    SPENT.with_borrow_mut(|spent| spent.ed25519 += ed25519);
    SPENT.with_borrow_mut(|spent| spent.rsa += rsa);
}

/// So many points of FROST's commitments are read inside of other work.
pub(super) fn count_points(points: u64) {
    SPENT.with_borrow_mut(|spent| spent.points += points);
}

/// How many Ed25519 and RSA signatures are verified when a command is applied, as if nothing else were wrong with it.
pub(super) fn signatures_in(command: &Command) -> (u64, u64) {
    match command {
        Command::Order(order) => {
            let rsa = match &order.body.command {
                // The card's signature and its certificate's.
                OrderCommand::BindAuthenticator { bound_card: None, .. } | OrderCommand::BindWithNotice { .. } => 2,
                OrderCommand::BindAuthenticator { bound_card: Some(_), .. } => 4,
                OrderCommand::InstallCertificate { .. } => 1,
                _ => 0,
            };
            ((order.approvals.len() + order.consents.len()) as u64, rsa)
        }
        // Terminal and session key; card and certificate.
        Command::SessionOpened(_) => (2, 2),
        Command::CrlChunk { .. } | Command::SessionClosedByCard(_) => (0, 1),
        _ => (1, 0),
    }
}

pub(super) fn end(began: Duration) -> Cost {
    let total = thread_time().saturating_sub(began);
    let spent = SPENT.take();
    let Units { ed25519, rsa, point } = *UNIT_COSTS;
    let counted = ed25519.mul_f64(spent.ed25519 as f64) + rsa.mul_f64(spent.rsa as f64);
    let threshold = spent.threshold + point.mul_f64(spent.points as f64);
    Cost {
        threshold: threshold.as_secs_f64(),
        signatures: (spent.signatures + counted).as_secs_f64(),
        total: total.as_secs_f64(),
    }
}

impl Cost {
    pub(super) fn add(&mut self, other: &Self) {
        self.threshold += other.threshold;
        self.signatures += other.signatures;
        self.total += other.total;
    }

    /// The part of the time that is neither.
    pub fn outside(&self) -> f64 {
        if self.total > 0.0 { 1.0 - (self.threshold + self.signatures) / self.total } else { 0.0 }
    }
}

struct Units {
    ed25519: Duration,
    rsa: Duration,
    point: Duration,
}

/// The time for one Ed25519 and one RSA signature to be verified, and for one point to be read: the least of many, so
/// that a busy machine does not make it more.
static UNIT_COSTS: LazyLock<Units> = LazyLock::new(|| {
    let key = SigningKey::from_bytes(&[7; 32]);
    let (message, signature) = ([1_u8; 300], key.sign(&[1; 300]).to_bytes());
    let public = public(&key);
    let card = TrialPki::get().card(1, EPOCH.plus(1_000_000));
    let card = Certificate::parse(card.der.as_slice()).expect("a trial card is a certificate");
    let card_signature = TrialPki::get().card_sign(&message);
    let least = |verify: &dyn Fn() -> bool| {
        let time = |_| {
            let began = thread_time();
            std::hint::black_box(verify());
            thread_time().saturating_sub(began)
        };
        (0..60).map(time).min().unwrap_or_default()
    };
    let ed25519 = least(&|| public.verify(&message, &signature).is_ok());
    let rsa = least(&|| verify_card_signature(card.key(), &message, card_signature.as_slice()).is_ok());
    let encoded = key.verifying_key().to_bytes();
    let point = least(&|| {
        CompressedEdwardsY(std::hint::black_box(encoded)).decompress().is_some_and(|point| point.is_torsion_free())
    });
    Units { ed25519, rsa, point }
});

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timed_plus_counted_costs_add_up() {
        let busy = |until: Duration| while thread_time() < until {};
        let began = begin();
        of(Of::Threshold, || busy(thread_time() + Duration::from_millis(5)));
        busy(thread_time() + Duration::from_millis(5));
        count(20, 0);
        let cost = end(began);
        assert!(cost.threshold >= 0.005 && cost.signatures > 0.0, "{cost:?}");
        let outside = 1.0 - (cost.threshold + cost.signatures) / cost.total;
        assert!(cost.total >= 0.01 && (cost.outside() - outside).abs() < 1e-9, "{cost:?}");
        let began = begin();
        count_points(10);
        let points = end(began).threshold;
        assert!(points > 0.0 && points < cost.threshold, "a run takes along what was spent before");
    }
}
