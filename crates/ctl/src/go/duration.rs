//! Go's durations and its error messages for them, with days as an additional unit.

use std::time::Duration;
use support::go_duration::{ParseError, parse_with_days};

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

#[cfg(test)]
mod tests {
    use super::*;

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
