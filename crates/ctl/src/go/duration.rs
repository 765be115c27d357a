//! Go's durations and its error messages for them, with days as an additional unit.

use std::time::Duration;
use support::go_duration::{ParseError, parse};

/// Parses a duration such as `300ms`, `1.5h`, `2h45m` or `7d`. Errors have the text of Go's `time.ParseDuration`.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let quoted = || super::quote(text.as_bytes());
    parse_with_days(text).map_err(|error| match error {
        ParseError::Invalid => format!("time: invalid duration {}", quoted()),
        ParseError::MissingUnit => format!("time: missing unit in duration {}", quoted()),
        ParseError::UnknownUnit(unit) => {
            let unit = super::quote(unit.as_bytes());
            format!("time: unknown unit {unit} in duration {}", quoted())
        }
    })
}

fn parse_with_days(text: &str) -> Result<Duration, ParseError<'_>> {
    let is_number = |days: &str| days.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let is_unit = |rest: &str| !rest.starts_with(char::is_alphabetic);
    let Some((days, rest)) = text
        .split_once('d')
        .filter(|(days, rest)| is_number(days) && is_unit(rest))
    else {
        return parse(text);
    };
    let days = parse(&format!("{days}h")).or(Err(ParseError::Invalid))? * 24;
    let total = days
        + if rest.is_empty() {
            Duration::ZERO
        } else {
            parse(rest)?
        };
    i64::try_from(total.as_nanos()).map_or(Err(ParseError::Invalid), |_| Ok(total))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_has_24_hours() {
        for (text, hours) in [("7d", 168), ("1.5d", 36), ("1d12h", 36), ("0d", 0), ("48h", 48)] {
            assert_eq!(
                parse_duration(text),
                Ok(Duration::from_secs(hours * 3600)),
                "{text}"
            );
        }
        for text in ["d", "-1d", "7days", "1d5", "1d1d", "200000d", "1.2.3d"] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn errors_have_gos_text() {
        for (text, error) in [
            ("", r#"time: invalid duration """#),
            ("5", r#"time: missing unit in duration "5""#),
            ("5x", r#"time: unknown unit "x" in duration "5x""#),
        ] {
            assert_eq!(parse_duration(text), Err(error.to_owned()));
        }
    }
}
