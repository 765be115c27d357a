//! Dates in certificates.

use crate::der::Reader;
use std::fmt;

const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
const DAY: i64 = 24 * 3600;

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
        let year = i64::from(century) * 100 + i64::from(year);
        let [month, day, hour, minute, second] = [month, day, hour, minute, second].map(i64::from);
        let days = first_day(year, month) + day - 1;
        let is_date = (1..=12).contains(&month) && day > 0 && days < first_day(year, month + 1);
        let local = days * DAY + (hour * 60 + minute) * 60 + second;
        (is_date && hour < 24 && minute < 60 && second < 60).then_some(Date(local - offset(zone)?))
    }
}

/// Returns the days from 1970 to the start of a month. Month 13 is the next January. jiff would add two crates to
/// each Rust client for this, which exceeds the limit that `tidy` sets, and time would add five.
fn first_day(year: i64, month: i64) -> i64 {
    // Years that start in March have their leap day at the end, and 153 days in every five months.
    let (year, month) = (year + (month - 3).div_euclid(12), (month - 3).rem_euclid(12));
    let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    year * 365 + leap_days + (153 * month + 2) / 5 - 719_468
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
        let (days, seconds) = (self.0.div_euclid(DAY), self.0.rem_euclid(DAY));
        if !(first_day(0, 1)..first_day(10_000, 1)).contains(&days) {
            return write!(f, "{} seconds after 1970", self.0);
        }
        let estimate = 1970 + days * 400 / 146_097;
        let months = (estimate - 2..=estimate + 1).flat_map(|year| (1..=12).map(move |month| (year, month)));
        let (year, month) = months
            .take_while(|(year, month)| first_day(*year, *month) <= days)
            .last()
            .ok_or(fmt::Error)?;
        let day = days - first_day(year, month) + 1;
        let (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
        write!(
            f,
            "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_calendar_agrees_with_the_crate_time() {
        for year in (0..10_000)
            .step_by(97)
            .chain([1900, 1969, 1970, 2000, 2024, 2100, 9999])
        {
            for (month, day) in (0..=13).flat_map(|month| [0, 1, 28, 29, 30, 31, 32].map(|day| (month, day)))
            {
                let text = format!("{year:04}{month:02}{day:02}235907Z");
                let der = [&[GENERALIZED_TIME, 15], text.as_bytes()].concat();
                let date = time::Month::try_from(month)
                    .and_then(|month| time::Date::from_calendar_date(year, month, day));
                let expected = date.ok().map(|date| {
                    let seconds = date.with_hms(23, 59, 7).unwrap().assume_utc().unix_timestamp();
                    (seconds, format!("{date}T23:59:07Z"))
                });
                assert_eq!(
                    Date::read(&mut Reader(&der)).map(|date| (date.0, date.to_string())),
                    expected,
                    "{text}"
                );
            }
        }
    }

    #[test]
    fn dates_are_read_as_in_go() {
        for (tag, text, expected) in [
            (UTC_TIME, "491231235959Z", Some("2049-12-31T23:59:59Z")),
            (UTC_TIME, "500101000000Z", Some("1950-01-01T00:00:00Z")),
            (UTC_TIME, "2402291230Z", Some("2024-02-29T12:30:00Z")),
            (UTC_TIME, "240101000000+0130", Some("2023-12-31T22:30:00Z")),
            (GENERALIZED_TIME, "99991231235959Z", Some("9999-12-31T23:59:59Z")),
            (UTC_TIME, "230229000000Z", None),
            (UTC_TIME, "230228240000Z", None),
            (UTC_TIME, "230228000060Z", None),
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
