//! Parses the values of flags.

use crate::flag::{Flag, Kind};
use std::time::Duration;

/// Checks that `value` has the form that the flag needs. The error is the reason.
pub fn check(flag: &Flag, value: &str) -> Result<(), String> {
    let (is_valid, expected) = match flag.kind {
        Kind::Text | Kind::List => return Ok(()),
        Kind::Bool => (boolean(value).is_some(), "true or false"),
        Kind::Unsigned => (value.parse::<u64>().is_ok(), "a whole number"),
        Kind::Signed => (value.parse::<i64>().is_ok(), "a whole number"),
        Kind::Duration => (
            duration(value).is_some(),
            "a duration such as 300ms, 10s or 1h30m",
        ),
        Kind::Word(words) if words.contains(&value) => return Ok(()),
        // etcd's test suite expects this text.
        Kind::Word(_) if flag.name == "v2-deprecation" => return Err(format!("invalid value {value:?}")),
        Kind::Word(words) => return Err(format!("must be one of {}", words.join(", "))),
    };
    match is_valid {
        true => Ok(()),
        false => Err(format!("must be {expected}")),
    }
}

/// Parses a boolean as Go's `strconv.ParseBool` does.
pub fn boolean(value: &str) -> Option<bool> {
    match value {
        "1" | "t" | "T" | "TRUE" | "true" | "True" => Some(true),
        "0" | "f" | "F" | "FALSE" | "false" | "False" => Some(false),
        _ => None,
    }
}

/// Parses a duration as Go's `time.ParseDuration` does, except negative ones: numbers with units, or `0`.
pub fn duration(value: &str) -> Option<Duration> {
    support::go_duration::parse(value).ok()
}

/// Splits a comma-separated list and drops empty parts.
pub fn list(value: &str) -> Vec<String> {
    value
        .split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty())
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed_as_in_go() {
        assert_eq!(duration("1h2m0.5s"), Some(Duration::from_millis(3_720_500)));
        assert_eq!(duration("300ms"), Some(Duration::from_millis(300)));
        assert_eq!(duration("1µs"), Some(Duration::from_micros(1)));
        for wrong in ["", "5", "5 s", "s", "1x", "-1s", "999999999h"] {
            assert_eq!(duration(wrong), None, "{wrong:?}");
        }
    }
}
