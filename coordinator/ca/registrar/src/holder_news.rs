//! Tells holders of their stops and next keys, and reminds them before a card or a certificate ends.
//!
//! All of it comes from the sites' signed lists of duties, which are sorted by time. Only the part of a list that can
//! cause a notice is read, so the cost follows the news and the coming ends, and not the number of holders.

use std::time::{Duration, Instant};

use warifu_client::clock::now;
use warifu_pages::{Text, text};
use warifu_protocol::credential_history::{DuePlace, DueQuery, DueRow, Duty};
use warifu_protocol::limits::DAY_MILLIS;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{AuthenticatorKind, CredentialId, UnixMillis};

use crate::error::Failure;
use crate::notice::{HolderNotice, Kind, Notice, Recipient};
use crate::service::Registrar;

/// The interval at which new stops and keys are read.
const NEWS_PAUSE: Duration = Duration::from_secs(20);
/// The interval at which the coming ends are read, and the certificates that a CRL lists.
const ENDS_PAUSE: Duration = Duration::from_secs(60 * 60);
/// A registrar that starts tells nobody of something older.
const NEWS_MILLIS: u64 = 7 * DAY_MILLIS;
/// Each reading goes back this far before the last, because nodes may have been behind.
const OVERLAP_MILLIS: u64 = 10 * 60 * 1000;
/// The days before an end on which she is reminded. Reminders that were missed are not made up for.
const REMINDER_DAYS: [u64; 3] = [7, 30, 90];
/// A node answers no other fact while it reads a page.
const PAGE_ROWS: u16 = 64;

/// Queues the notices, forever.
pub(crate) async fn watch(registrar: &Registrar) {
    let (mut since, mut ends_read) = (UnixMillis(0), None::<Instant>);
    loop {
        let began = now();
        match read_news(registrar, since.max(began.minus(NEWS_MILLIS))).await {
            Ok(()) => since = began.minus(OVERLAP_MILLIS),
            Err(error) => tracing::warn!(%error, "cannot look for stops and next keys"),
        }
        if ends_read.is_none_or(|at| at.elapsed() >= ENDS_PAUSE) {
            match read_ends(registrar).await {
                Ok(()) => ends_read = Some(Instant::now()),
                Err(error) => tracing::warn!(%error, "cannot look for cards and certificates that end"),
            }
        }
        tokio::time::sleep(NEWS_PAUSE).await;
    }
}

async fn read_news(registrar: &Registrar, since: UnixMillis) -> Result<(), Failure> {
    // A revoked holder leaves one list with her key's destruction, and the other with the CA's CRL.
    for duty in [Duty::Suspension, Duty::Revocation, Duty::Destruction, Duty::NextKey] {
        read(registrar, duty, since, now()).await?;
    }
    Ok(())
}

async fn read_ends(registrar: &Registrar) -> Result<(), Failure> {
    let horizon = now().plus(REMINDER_DAYS[REMINDER_DAYS.len() - 1] * DAY_MILLIS);
    // A certificate that a CRL lists has the time 0.
    read(registrar, Duty::CertificateEnd, UnixMillis(0), UnixMillis(1)).await?;
    read(registrar, Duty::CertificateEnd, now(), horizon).await?;
    read(registrar, Duty::CardEnd, now(), horizon).await
}

async fn read(registrar: &Registrar, duty: Duty, from: UnixMillis, horizon: UnixMillis) -> Result<(), Failure> {
    let mut after = Some(DuePlace { at: from, credential: CredentialId::new([0; CredentialId::LEN]) });
    while after.is_some() {
        let query = DueQuery { duty, now: now(), horizon, after: after.take(), limit: PAGE_ROWS };
        for page in registrar.sites.due(&[query]).await? {
            let notices = page.rows.iter().filter_map(|row| notice_of(duty, row, now())).collect();
            registrar.store(|store| store.tell_once(notices, now()))?;
            after = page.next;
        }
    }
    Ok(())
}

/// Returns the notice for a row of a duty's list. The same cause always gives the same identifier.
pub(crate) fn notice_of(duty: Duty, DueRow { at, history }: &DueRow, now: UnixMillis) -> Option<HolderNotice> {
    let (row, installed) = (&history.keys.holder, history.certificates.last()?);
    let tell = |event, text: Text, occasion: &str, until| {
        let notice = Notice::new(event, Recipient::Holder, text, &format!("{} {occasion}", row.credential));
        let notice = Notice { holder: Some(row.holder.clone()), ..notice };
        Some(HolderNotice { credential: row.credential, notice, until })
    };
    let minute = |at: UnixMillis| at.format_in_japan("%Y-%m-%d %H:%M");
    if let Some(ended_at) = history.ended_at {
        let (at, until) = (minute(ended_at), ended_at.plus(NEWS_MILLIS));
        let text = text!(
            "あなたの署名用の鍵は、{at} に永久停止されました。この鍵では署名できません。ご不明な点は、登録局へお問い合わせください。",
            "Your signing key was revoked at {at} JST, and will not sign again. Ask the registration authority if you did not expect that."
        );
        return tell(Kind::Revoked, text, "", until).filter(|_| now <= until);
    }
    let is_blocked = history.leaked_since().is_some() || (duty == Duty::CertificateEnd && at.0 == 0);
    match duty {
        // A suspension for a leak comes onto this list only with her new key, and she has heard of it by then.
        Duty::Suspension if history.keys.keys.former.last().is_some_and(|former| former.switched_at >= *at) => None,
        Duty::Suspension => {
            let since = minute(*at);
            let text = text!(
                "あなたの署名用の鍵は、{since} に一時停止されました。再開されるまで署名できません。ご不明な点は、登録局へお問い合わせください。",
                "Your signing key was suspended at {since} JST, and cannot sign until it is resumed. Ask the registration authority if you did not expect that."
            );
            tell(Kind::Suspended, text, &at.0.to_string(), at.plus(NEWS_MILLIS))
        }
        // The CRL that follows the report of a leak is no further news.
        Duty::CertificateEnd | Duty::Revocation if is_blocked => {
            let text = text!(
                "あなたの署名用の鍵は、証明書の失効か保留、または鍵の漏えいのため、一時停止されました。登録局へご連絡ください。",
                "Your signing key is suspended, because its certificate is revoked or on hold, or the key has leaked. Contact the registration authority."
            );
            let is_news = row.state == CredentialState::Suspended && now <= installed.not_after;
            tell(Kind::Suspended, text, &installed.hash.to_string(), installed.not_after).filter(|_| is_news)
        }
        Duty::NextKey => {
            let (next, since) = (history.keys.keys.next?, minute(*at));
            let text = text!(
                "{since} に、あなたの新しい署名用の鍵の作成が指示されました。証明書が登録されると、現在の鍵に代わって使われます。カードはそのまま使えます。ご不明な点は、登録局へお問い合わせください。",
                "A new signing key was ordered for you at {since} JST. It replaces your present key once its certificate is installed, and your card stays the same. Ask the registration authority if you did not expect that."
            );
            tell(Kind::NextKey, text, &next.handle.to_string(), at.plus(NEWS_MILLIS))
        }
        Duty::CertificateEnd => {
            let (days, end) = (reminder(*at, now)?, minute(*at));
            let text = text!(
                "あなたの署名用の証明書は、{end} に期限が切れます。その後は署名できません。更新の手続きがまだであれば、登録局へ申請してください。",
                "Your signing certificate ends at {end} JST, and you cannot sign afterwards. Apply for its renewal, unless that has begun."
            );
            tell(Kind::CertificateEnding, text, &days.to_string(), *at)
        }
        Duty::CardEnd => {
            let (days, end) = (reminder(*at, now)?, minute(*at));
            let is_mnc =
                history.cards.iter().any(|one| one.ends == Some(*at) && one.kind == AuthenticatorKind::MyNumberCard);
            let text = if is_mnc {
                text!(
                    "マイナンバーカードの電子証明書は、{end} に期限が切れます。市区町村の窓口で更新する前に、引き継ぎコードを作成してください。更新の後では作成できません。",
                    "The certificate of your My Number Card ends at {end} JST. Make a handover code before the municipal office renews the card. Afterwards it is too late."
                )
            } else {
                text!(
                    "HPKI カードの電子証明書は、{end} に期限が切れます。それまでに新しいカードを受け取り、登録局へ申請してください。",
                    "The certificate of your HPKI card ends at {end} JST. Get a new card, and apply with it before then."
                )
            };
            tell(Kind::CardEnding, text, &days.to_string(), *at)
        }
        _ => None,
    }
}

/// Returns the days of the latest reminder that is due.
fn reminder(end: UnixMillis, now: UnixMillis) -> Option<u64> {
    REMINDER_DAYS.into_iter().find(|days| now <= end && end <= now.plus(days * DAY_MILLIS))
}
