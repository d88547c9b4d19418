//! Calendar dates, as people in Japan write them.

use std::fmt;
use std::str::FromStr;

use jiff::civil;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use warifu_pki::folding::half_width;

/// A day, written as `1985-04-01`.
// It may be a birth date, so `Debug` hides it and no error quotes it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(try_from = "String", into = "String")]
#[schema(value_type = String, format = Date)]
pub struct Date(pub(super) civil::Date);

/// A text is not a date.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("write an existing date as 2010-04-01, 2010/4/1, 平成22年4月1日 or H22.4.1")]
pub struct DateError;

/// The names of each era, and its first day.
const ERAS: [(&[&str], civil::Date); 5] = [
    (&["明治", "明", "㍾", "M"], civil::date(1868, 1, 25)),
    (&["大正", "大", "㍽", "T"], civil::date(1912, 7, 30)),
    (&["昭和", "昭", "㍼", "S"], civil::date(1926, 12, 25)),
    (&["平成", "平", "㍻", "H"], civil::date(1989, 1, 8)),
    (&["令和", "令", "㋿", "R"], civil::date(2019, 5, 1)),
];

impl FromStr for Date {
    type Err = DateError;

    /// Reads a Gregorian date or one by era, in half-width or full-width characters. An era's last year counts to its end,
    /// as on forms that were printed before the change. Any other date outside its era is refused, and so is
    /// every form that does not begin with its year.
    fn from_str(text: &str) -> Result<Self, DateError> {
        let text: String = text.chars().map(|character| half_width(character).to_ascii_uppercase()).collect();
        let text = text.trim();
        // A spreadsheet or a database adds midnight to a value that it keeps as a time.
        let text = text.rsplit_once([' ', 'T']).filter(|(_, time)| is_midnight(time)).map_or(text, |(day, _)| day);
        let words: Vec<&str> = text.split_whitespace().collect();
        // "4/1 9" is not the 19th.
        if words.windows(2).any(|pair| pair[0].ends_with(char::is_numeric) && pair[1].starts_with(char::is_numeric))
            && !words.concat().chars().all(char::is_numeric)
        {
            return Err(DateError);
        }
        let text = words.concat().replace("元年", "1年");
        let era = ERAS.iter().enumerate().find_map(|(index, (names, _))| {
            names.iter().find_map(|name| text.strip_prefix(name)).map(|rest| (index, rest))
        });
        let [year, month, day] = parts(era.map_or(text.as_str(), |(_, rest)| rest)).ok_or(DateError)?;
        let (first, end) = match era {
            Some((index, _)) => (ERAS[index].1, ERAS.get(index + 1).map(|(_, next)| *next)),
            None => (ERAS[0].1, None),
        };
        let year = match era {
            Some(_) if year > 99 => return Err(DateError),
            Some(_) => first.year() - 1 + year,
            None => year,
        };
        let small = |number: i16| i8::try_from(number).map_err(|_| DateError);
        let date = civil::Date::new(year, small(month)?, small(day)?).map_err(|_| DateError)?;
        if date >= first && end.is_none_or(|end| date.year() <= end.year()) { Ok(Self(date)) } else { Err(DateError) }
    }
}

fn is_midnight(time: &str) -> bool {
    let (clock, fraction) = time.split_once('.').unwrap_or((time, "0"));
    ["0:00", "0:00:00", "00:00", "00:00:00"].contains(&clock) && fraction.bytes().all(|digit| digit == b'0')
}

/// Splits year, month and day.
fn parts(text: &str) -> Option<[i16; 3]> {
    let is_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    let parts: Vec<&str> = if text.len() == 8 && is_digits(text) {
        vec![&text[..4], &text[4..6], &text[6..]]
    } else {
        text.strip_suffix('日').unwrap_or(text).split(['-', '/', '.', '年', '月', '−', '‐', 'ー']).collect()
    };
    let numbers = parts.into_iter().map(|part| part.parse().ok().filter(|_| is_digits(part)));
    numbers.collect::<Option<Vec<i16>>>()?.try_into().ok()
}

impl TryFrom<String> for Date {
    type Error = DateError;

    fn try_from(text: String) -> Result<Self, DateError> {
        text.parse()
    }
}

impl From<Date> for String {
    fn from(date: Date) -> Self {
        date.to_string()
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Date(<redacted>)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<String, DateError> {
        text.parse::<Date>().map(String::from)
    }

    #[test]
    fn dates_parse_in_common_formats() {
        for text in [
            "1985-04-01",
            "1985/4/1",
            "19850401",
            "１９８５／４／１",
            " 1985年 4月 1日 ",
            "昭和60年4月1日",
            "昭和６０年０４月０１日",
            "S60.4.1",
            "ｓ60/04/01",
            "㍼60年4月1日",
            "1985/4/1 0:00",
            "1985-04-01 00:00:00.000",
            "1985-04-01T00:00:00",
        ] {
            assert_eq!(read(text).as_deref(), Ok("1985-04-01"), "{text}");
        }
        assert_eq!(read("令和元年5月1日").as_deref(), Ok("2019-05-01"));
        assert_eq!(read("平成31年5月10日").as_deref(), Ok("2019-05-10"));
        assert_eq!(read("S64.1.7").as_deref(), Ok("1989-01-07"));
    }

    #[test]
    fn nothing_is_guessed() {
        for text in [
            "",
            "4/1/1985",
            "85/4/1",
            "31138",
            "1985-02-30",
            "1985-04",
            "S65.1.1",
            "R1.4.30",
            "H0.1.1",
            "####",
            "1985-04-01 15:00:00.000",
        ] {
            assert_eq!(read(text), Err(DateError), "{text}");
        }
    }

    #[test]
    fn the_year_of_an_era_has_at_most_two_digits() {
        assert_eq!(["R2026.4.1", "R32767.4.1"].map(read), [Err(DateError), Err(DateError)]);
    }

    #[test]
    fn whatever_is_read_is_read_again_from_its_text() {
        bolero::check!().with_type::<(u8, u16, u8, u8, String)>().for_each(|(era, year, month, day, noise)| {
            let era = ["", "S", "平成", "令和"][usize::from(era % 4)];
            for text in [format!("{era}{}/{}/{}", year % 2100, month % 14, day % 33), format!("{era}{noise}")] {
                if let Ok(date) = text.parse::<Date>() {
                    assert_eq!(date.to_string().parse(), Ok(date));
                }
            }
        });
    }
}
