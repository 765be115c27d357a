//! Dates in certificates.

use crate::der::Reader;
use std::fmt;
use time::{Month, OffsetDateTime};

const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;

/// Seconds since 1970. Displayed as in RFC 3339.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Date(pub i64);

impl Date {
    pub(crate) fn is_next(reader: &Reader<'_>) -> bool {
        reader.is_at(UTC_TIME) || reader.is_at(GENERALIZED_TIME)
    }

    /// Reads a UTCTime or a GeneralizedTime. Beyond RFC 5280, Go accepts time zones, and a UTCTime without seconds.
    pub(crate) fn read(reader: &mut Reader<'_>) -> Option<Date> {
        let (tag, text) = reader.any()?;
        let (digits, zone) = text.split_at(text.iter().position(|byte| !byte.is_ascii_digit())?);
        let century = |year: u8| if year < 50 { 20 } else { 19 };
        let [century, year, month, day, hour, minute, second] = match (tag, &pairs(digits)?[..]) {
            (UTC_TIME, &[year, a, b, c, d]) => [century(year), year, a, b, c, d, 0],
            (UTC_TIME, &[year, a, b, c, d, e]) => [century(year), year, a, b, c, d, e],
            (GENERALIZED_TIME, all) => all.try_into().ok()?,
            _ => return None,
        };
        let year = i32::from(century) * 100 + i32::from(year);
        let date = time::Date::from_calendar_date(year, Month::try_from(month).ok()?, day).ok()?;
        let local = date.with_hms(hour, minute, second).ok()?;
        Some(Date(local.assume_utc().unix_timestamp() - offset(zone)?))
    }
}

/// Splits digits into numbers of two.
fn pairs(digits: &[u8]) -> Option<Vec<u8>> {
    let number = |pair: &[u8]| match pair {
        [tens @ b'0'..=b'9', ones @ b'0'..=b'9'] => Some((tens - b'0') * 10 + (ones - b'0')),
        _ => None,
    };
    digits.chunks(2).map(number).collect()
}

/// Returns the seconds by which a time zone is ahead of UTC. UTC itself must be written `Z`.
fn offset(zone: &[u8]) -> Option<i64> {
    let (sign, digits) = match zone {
        b"Z" => return Some(0),
        [b'+', digits @ ..] => (1, digits),
        [b'-', digits @ ..] => (-1, digits),
        _ => return None,
    };
    match pairs(digits)?[..] {
        [0, 0] => None,
        [hours @ ..=24, minutes @ ..60] => Some(sign * (i64::from(hours) * 60 + i64::from(minutes)) * 60),
        _ => None,
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Ok(date) = OffsetDateTime::from_unix_timestamp(self.0) else {
            return write!(f, "{} seconds after 1970", self.0);
        };
        let (hour, minute, second) = date.to_hms();
        write!(f, "{}T{hour:02}:{minute:02}:{second:02}Z", date.date())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_read_as_in_go() {
        for (tag, text, expected) in [
            (UTC_TIME, "491231235959Z", Some("2049-12-31T23:59:59Z")),
            (UTC_TIME, "500101000000Z", Some("1950-01-01T00:00:00Z")),
            (UTC_TIME, "2402291230Z", Some("2024-02-29T12:30:00Z")),
            (UTC_TIME, "240101000000+0130", Some("2023-12-31T22:30:00Z")),
            (GENERALIZED_TIME, "99991231235959Z", Some("9999-12-31T23:59:59Z")),
            (UTC_TIME, "230229000000Z", None),
            (UTC_TIME, "240101000000+0000", None),
            (UTC_TIME, "240101000000", None),
            (GENERALIZED_TIME, "202401010000Z", None),
            (GENERALIZED_TIME, "20240101000000.5Z", None),
        ] {
            let der = [&[tag, text.len() as u8], text.as_bytes()].concat();
            let date = Date::read(&mut Reader(&der)).map(|date| date.to_string());
            assert_eq!(date.as_deref(), expected, "{text}");
        }
    }
}
