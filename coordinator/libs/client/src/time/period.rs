//! Instants, days and months: in Japan Standard Time, unless they name an offset.

use jiff::{Span, Timestamp, civil};
use warifu_protocol::limits::DAY_MILLIS;
use warifu_protocol::{Period, UnixMillis};

use super::date::{Date, DateError};
use crate::clock;
use warifu_pki::folding::half_width;

/// A text that is not a time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected an existing day from 1970 on (2026-04-01, 2026/4/1, 令和8年4月1日), a month (2026-04), a time \
     (2026-04-01 09:30), `today`, `yesterday`, `now` or days from now (30d); a time is in Japan \
     unless it has an offset (2026-04-01T00:30:00Z)"
)]
pub struct TimeError;

impl warifu_pages::Explain for TimeError {
    fn japanese(&self) -> String {
        "日付は 2026-04-01、2026/4/1、令和8年4月1日 のように入力してください。".to_owned()
    }
}

/// Parses the start of a period. A day or a month stands for its first instant.
pub fn parse_start(text: &str, now: UnixMillis) -> Result<UnixMillis, TimeError> {
    parse(text, now).map(|(start, _)| start).ok_or(TimeError)
}

/// Parses the end of a period, and returns the first instant after it. A day or a month is included in the period.
pub fn parse_end(text: &str, now: UnixMillis) -> Result<UnixMillis, TimeError> {
    parse(text, now).map(|(_, end)| end).ok_or(TimeError)
}

/// Parses a month. It refuses a day, which does not say whether the rest of its month is meant.
#[must_use]
pub fn parse_month(text: &str) -> Option<Period> {
    let (start, _) = parse(text, clock::now()).filter(|(start, end)| start.distance(*end) > DAY_MILLIS)?;
    start.format_in_japan("%Y-%m").parse().ok()
}

impl Date {
    /// Returns true if this day has not begun in Japan at that instant.
    #[must_use]
    pub fn is_after(self, instant: UnixMillis) -> bool {
        instant.in_japan().is_some_and(|time| self.0 > time.date())
    }

    /// Reads a typed day. Unlike a date in a file, it may be relative to now, such as `today`, or have a time.
    pub fn parse_typed(text: &str) -> Result<Self, DateError> {
        let within_a_day = |(start, end): &(UnixMillis, UnixMillis)| start.distance(*end) <= DAY_MILLIS;
        let of_time = || Some(Self(parse(text, clock::now()).filter(within_a_day)?.0.in_japan()?.date()));
        text.parse().or_else(|error| of_time().ok_or(error))
    }
}

fn parse(text: &str, now: UnixMillis) -> Option<(UnixMillis, UnixMillis)> {
    let text: String = text.trim().trim_end_matches(" JST").chars().map(half_width).collect();
    let start = |date: civil::Date| UnixMillis::from_japan(date.into());
    let whole = |first: civil::Date, length: Span| Some((start(first)?, start(first.checked_add(length).ok()?)?));
    let (day, month) = (Span::new().days(1), Span::new().months(1));
    let instant = |at: UnixMillis| Some((at, at));
    match text.to_ascii_lowercase().as_str() {
        "now" => return instant(now),
        "today" => return whole(now.in_japan()?.date(), day),
        "yesterday" => return whole(now.in_japan()?.date().yesterday().ok()?, day),
        _ => {}
    }
    if let Some(days) = text.strip_suffix('d').and_then(|days| days.parse::<u16>().ok()) {
        return instant(now.plus(u64::from(days) * DAY_MILLIS));
    }
    if let Ok(time) = text.replace(" +", "+").parse::<Timestamp>() {
        return instant(UnixMillis(time.as_millisecond().try_into().ok()?));
    }
    let date = |text: &str| text.parse::<Date>().ok().map(|date| date.0);
    if let Some((before, after)) = text.split_once(':') {
        let (named, hour) = before.trim_end().rsplit_once([' ', '\u{3000}', 'T', '日'])?;
        let (minute, second) = after.split_once(':').unwrap_or((after, "0"));
        let [hour, minute, second] = [hour, minute, second].map(|part| part.trim().parse().ok());
        let time = civil::Time::new(hour?, minute?, second?, 0).ok()?;
        return instant(UnixMillis::from_japan(date(named)?.to_datetime(time))?);
    }
    match date(&text) {
        Some(date) => whole(date, day),
        // The 28th, because an era may begin within a month.
        None => whole(date(&format!("{}-28", text.trim_end_matches('月')))?.first_of_month(), month),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn japan_time(at: UnixMillis) -> String {
        at.format_in_japan("%Y-%m-%d %H:%M:%S")
    }

    /// 2026-01-01 00:30 in Japan, when it is still 2025 in UTC.
    const NOW: UnixMillis = UnixMillis(1_767_195_000_000);

    #[test]
    fn a_day_is_in_the_future_until_it_begins_in_japan() {
        let is_future = |text: &str| text.parse::<Date>().expect(text).is_after(NOW);
        assert_eq!(["1950-01-01", "2026-01-01", "2026-01-02"].map(is_future), [false, false, true]);
    }

    #[test]
    fn a_month_has_the_forms_of_a_day_but_is_never_one() {
        let months = ["2020/4", "令和2年4月", "２０２０－０４"].map(|text| parse_month(text).expect(text).to_string());
        assert_eq!(months, ["2020-04"; 3]);
        assert_eq!(["2020-04-01", "today", "40d", "2020"].map(parse_month), [None; 4]);
    }

    #[test]
    fn periods_use_japan_time_with_inclusive_end() {
        for (text, start, end) in [
            ("today", "2026-01-01 00:00:00", "2026-01-02 00:00:00"),
            ("Yesterday", "2025-12-31 00:00:00", "2026-01-01 00:00:00"),
            ("now", "2026-01-01 00:30:00", "2026-01-01 00:30:00"),
            ("2026-02", "2026-02-01 00:00:00", "2026-03-01 00:00:00"),
            (" 2026/4/1 ", "2026-04-01 00:00:00", "2026-04-02 00:00:00"),
            ("２０２６／０４／０１", "2026-04-01 00:00:00", "2026-04-02 00:00:00"),
            ("２０２６年４月１日", "2026-04-01 00:00:00", "2026-04-02 00:00:00"),
            ("2026-04-01 09:30:00 JST", "2026-04-01 09:30:00", "2026-04-01 09:30:00"),
            ("2026-04-01 09:30 +08:00", "2026-04-01 10:30:00", "2026-04-01 10:30:00"),
            ("R8.4.1", "2026-04-01 00:00:00", "2026-04-02 00:00:00"),
            ("令和8年4月", "2026-04-01 00:00:00", "2026-05-01 00:00:00"),
            ("令和8年4月1日 9:30", "2026-04-01 09:30:00", "2026-04-01 09:30:00"),
            ("2026-04-01 0:00", "2026-04-01 00:00:00", "2026-04-01 00:00:00"),
            ("30d", "2026-01-31 00:30:00", "2026-01-31 00:30:00"),
            ("2026-04-01T09:00:00+09:00", "2026-04-01 09:00:00", "2026-04-01 09:00:00"),
            ("2026-04-01 9:30", "2026-04-01 09:30:00", "2026-04-01 09:30:00"),
            ("2026-04-01T09:30:07", "2026-04-01 09:30:07", "2026-04-01 09:30:07"),
            ("2026-04-01T00:30:00Z", "2026-04-01 09:30:00", "2026-04-01 09:30:00"),
        ] {
            let found = (parse_start(text, NOW).map(japan_time), parse_end(text, NOW).map(japan_time));
            assert_eq!(found, (Ok(start.to_owned()), Ok(end.to_owned())), "{text}");
        }
        for text in [
            "",
            "2026",
            "2026-13",
            "2026-02-30",
            "1/4/2026",
            "26-04-01",
            "2026-04-01 25:00",
            "2026-04 9:30",
            "2026-04-1 9",
            "-1d",
            "1969-12-31T23:59:59Z",
        ] {
            assert_eq!(parse_start(text, NOW), Err(TimeError), "{text}");
        }
    }

    #[test]
    fn typed_day_may_be_relative_but_is_no_month() {
        let read = |text| Date::parse_typed(text).map(String::from);
        assert_eq!(read("S30.4.1").as_deref(), Ok("1955-04-01"));
        assert_eq!(read("2026-03-31T15:00:00Z").as_deref(), Ok("2026-04-01"));
        assert!(read("today").is_ok() && "today".parse::<Date>().is_err() && read("2026-04").is_err());
    }

    proptest::proptest! {
        #[test]
        fn displayed_time_parses_back(seconds in 0..200_000_000_000_u64, text in "[0-9T:/ +Z-]{0,24}") {
            let at = UnixMillis(seconds * 1000);
            assert_eq!(parse_start(&japan_time(at), NOW), Ok(at));
            assert!(parse_start(&text, NOW).ok() <= parse_end(&text, NOW).ok());
        }
    }
}
