//! Times as auditors write them: in Japan Standard Time, unless they name an offset.

use jiff::civil::{Date, DateTime};
use jiff::tz::Offset;
use jiff::{Span, Timestamp};
use warifu_client::text::half_width;
use warifu_protocol::UnixMillis;

const JAPAN: Offset = Offset::constant(9);

/// A text that is not a time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected `today`, `yesterday`, `now`, a month (2026-04), a day (2026-04-01) or a time (2026-04-01 09:30), in Japan \
     time unless it has an offset (2026-04-01T00:30:00Z)"
)]
pub struct TimeError;

/// Parses the start of a period. A day or a month stands for its first instant.
pub fn parse_start(text: &str, now: UnixMillis) -> Result<UnixMillis, TimeError> {
    parse(text, now).map(|(start, _)| start).ok_or(TimeError)
}

/// Parses the end of a period, and returns the first instant after it. A day or a month is included in the period.
pub fn parse_end(text: &str, now: UnixMillis) -> Result<UnixMillis, TimeError> {
    parse(text, now).map(|(_, end)| end).ok_or(TimeError)
}

fn parse(text: &str, now: UnixMillis) -> Option<(UnixMillis, UnixMillis)> {
    let text: String = text.trim().chars().map(half_width).collect();
    let whole =
        |first: Date, length: Span| Some((millis(first.into())?, millis(first.checked_add(length).ok()?.into())?));
    let (day, month) = (Span::new().days(1), Span::new().months(1));
    let instant = |at: UnixMillis| Some((at, at));
    match text.to_ascii_lowercase().as_str() {
        "now" => return instant(now),
        "today" => return whole(in_japan(now)?.date(), day),
        "yesterday" => return whole(in_japan(now)?.date().yesterday().ok()?, day),
        _ => {}
    }
    if let Ok(time) = text.parse::<Timestamp>() {
        return instant(UnixMillis(time.as_millisecond().try_into().ok()?));
    }
    let (date, time) = text.split_once([' ', 'T']).unwrap_or((&text, ""));
    let numbers = |text: &str, separators: &[char]| -> Option<Vec<i16>> {
        text.split(separators).filter(|_| !text.is_empty()).map(|part| part.trim().parse().ok()).collect()
    };
    let small = |number: i16| i8::try_from(number).ok();
    let date_of = |year, month, day| Date::new(year, small(month)?, small(day)?).ok();
    match (numbers(date, &['-', '/'])?.as_slice(), numbers(time, &[':'])?.as_slice()) {
        (&[y, m], []) => whole(date_of(y, m, 1)?, month),
        (&[y, m, d], []) => whole(date_of(y, m, d)?, day),
        (&[y, m, d], &[hour, minute, ref second @ ..]) if second.len() <= 1 => {
            let second = second.first().copied().unwrap_or_default();
            let time = jiff::civil::Time::new(small(hour)?, small(minute)?, small(second)?, 0).ok()?;
            instant(millis(date_of(y, m, d)?.to_datetime(time))?)
        }
        _ => None,
    }
}

fn in_japan(at: UnixMillis) -> Option<DateTime> {
    Some(JAPAN.to_datetime(Timestamp::from_millisecond(at.0.try_into().ok()?).ok()?))
}

fn millis(time: DateTime) -> Option<UnixMillis> {
    Some(UnixMillis(JAPAN.to_timestamp(time).ok()?.as_millisecond().try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use warifu_report::japan_time;

    use super::*;

    /// 2026-01-01 00:30 in Japan, when it is still 2025 in UTC.
    const NOW: UnixMillis = UnixMillis(1_767_195_000_000);

    #[test]
    fn days_and_months_are_those_of_japan_and_an_end_includes_them() {
        for (text, start, end) in [
            ("today", "2026-01-01 00:00:00", "2026-01-02 00:00:00"),
            ("Yesterday", "2025-12-31 00:00:00", "2026-01-01 00:00:00"),
            ("now", "2026-01-01 00:30:00", "2026-01-01 00:30:00"),
            ("2026-02", "2026-02-01 00:00:00", "2026-03-01 00:00:00"),
            (" 2026/4/1 ", "2026-04-01 00:00:00", "2026-04-02 00:00:00"),
            ("２０２６／０４／０１", "2026-04-01 00:00:00", "2026-04-02 00:00:00"),
            ("2026-04-01 9:30", "2026-04-01 09:30:00", "2026-04-01 09:30:00"),
            ("2026-04-01T09:30:07", "2026-04-01 09:30:07", "2026-04-01 09:30:07"),
            ("2026-04-01T00:30:00Z", "2026-04-01 09:30:00", "2026-04-01 09:30:00"),
        ] {
            let found = (parse_start(text, NOW).map(japan_time), parse_end(text, NOW).map(japan_time));
            assert_eq!(found, (Ok(start.to_owned()), Ok(end.to_owned())), "{text}");
        }
        for text in ["", "2026", "2026-13", "2026-02-30", "1/4/2026", "26-04-01", "2026-04-01 25:00", "2026-04 9:30"] {
            assert_eq!(parse_start(text, NOW), Err(TimeError), "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn a_time_is_read_as_it_is_shown_and_no_text_panics(seconds in 0..200_000_000_000_u64, text in "[0-9T:/ +Z-]{0,24}") {
            let at = UnixMillis(seconds * 1000);
            assert_eq!(parse_start(&japan_time(at), NOW), Ok(at));
            assert!(parse_start(&text, NOW).ok() <= parse_end(&text, NOW).ok());
        }
    }
}
