//! Parses the values of flags.

use crate::flag::{Flag, Kind};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// etcd's numbers and durations. As in Go, a leading zero makes a number octal, and a duration may be negative.
const GO_SYNTAX: &[&str] = &[
    "auth-token-ttl",
    "backend-batch-interval",
    "backend-batch-limit",
    "bcrypt-cost",
    "bootstrap-defrag-threshold-megabytes",
    "compact-hash-check-time",
    "compaction-batch-limit",
    "compaction-sleep-interval",
    "corrupt-check-time",
    "dial-keepalive-time",
    "discovery-keepalive-time",
    "distributed-tracing-sampling-rate",
    "downgrade-check-time",
    "election-timeout",
    "endpoints-auto-sync-interval",
    "grpc-keepalive-interval",
    "grpc-keepalive-min-time",
    "grpc-keepalive-timeout",
    "heartbeat-interval",
    "max-concurrent-streams",
    "max-learners",
    "max-recv-bytes",
    "max-request-bytes",
    "max-send-bytes",
    "max-snapshots",
    "max-txn-ops",
    "max-wals",
    "quota-backend-bytes",
    "raft-read-timeout",
    "raft-write-timeout",
    "resolver-ttl",
    "self-signed-cert-validity",
    "snapshot-catchup-entries",
    "snapshot-count",
    "warning-apply-duration",
    "warning-unary-request-duration",
    "watch-progress-notify-interval",
];

/// Checks that `value` has the form that the flag needs. The error is the reason.
pub fn check(flag: &Flag, value: &str) -> Result<(), String> {
    normalize(flag, value).map(drop)
}

/// Returns the value in its plainest form, in which numbers are decimal and have no unit. The error is the reason.
pub(crate) fn normalize(flag: &Flag, value: &str) -> Result<String, String> {
    let text = value.trim();
    let (normal, expected) = match flag.kind {
        Kind::Text | Kind::List => return Ok(value.to_owned()),
        Kind::Word(words) => return word(flag, words, text),
        Kind::Bool => (boolean(text).map(|_| text.to_owned()), "true or false"),
        Kind::Duration => (
            normalize_duration(text, GO_SYNTAX.contains(&flag.name)),
            "a duration such as 300ms, 10s or 1h30m",
        ),
        Kind::Unsigned | Kind::Signed => (
            normalize_number(flag, text),
            match unit(flag) {
                Some(_) => "a whole number, or a size such as 512MiB or 1.5GB",
                None => "a whole number",
            },
        ),
    };
    normal.ok_or_else(|| format!("must be {expected}"))
}

fn word(flag: &Flag, words: &[&str], text: &str) -> Result<String, String> {
    let known = |text: &str| words.iter().find(|word| word.eq_ignore_ascii_case(text));
    let normal = match (flag.name, text) {
        // etcd compares with this word only.
        ("metrics", "extensive") => text,
        ("metrics", _) | ("log-level" | "log-format" | "auto-compaction-mode", "") => flag.default,
        ("log-level", _) if text.eq_ignore_ascii_case("warning") => "warn",
        ("v2-deprecation", _) => match text.split(',').find(|stage| known(stage).is_none()) {
            None => text,
            // etcd's test suite expects the start of this text.
            Some("not-yet") => {
                return Err(r#"invalid value "not-yet": Quorate does not keep the keys of the v2 API; remove the flag"#.into());
            }
            Some(stage) => return Err(format!("invalid value {stage:?}")),
        },
        _ => known(text).ok_or_else(|| format!("must be one of {}", words.join(", ")))?,
    };
    Ok(normal.to_owned())
}

/// Returns the bytes that the number of a flag counts, if it is a size.
fn unit(flag: &Flag) -> Option<u64> {
    match flag.value {
        "BYTES" => Some(1),
        "MB" => Some(1 << 20),
        _ => None,
    }
}

fn normalize_number(flag: &Flag, text: &str) -> Option<String> {
    let sized = || unit(flag).zip(size(text));
    let number = integer(text, GO_SYNTAX.contains(&flag.name))
        .or_else(|| sized().map(|(unit, bytes)| bytes.div_ceil(unit).into()))?;
    let fits = match flag.kind {
        Kind::Signed => i64::try_from(number).is_ok(),
        _ => u64::try_from(number).is_ok(),
    };
    fits.then(|| number.to_string())
}

/// Parses an integer as Go's flags do: with underscores between digits, and with `0x`, `0o` or `0b`.
pub(crate) fn integer(text: &str, zero_means_octal: bool) -> Option<i128> {
    let (sign, digits) = match text.strip_prefix('-') {
        Some(digits) => (-1, digits),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    if !digits.starts_with(|first: char| first.is_ascii_digit()) || digits.contains(['+', '-']) {
        return None;
    }
    let digits = digits.replace('_', "").to_ascii_lowercase();
    let (radix, digits) = match digits.split_at_checked(2) {
        Some(("0x", rest)) => (16, rest),
        Some(("0o", rest)) => (8, rest),
        Some(("0b", rest)) => (2, rest),
        // In a file, etcd reads 089 as a decimal fraction.
        _ if zero_means_octal && digits.starts_with('0') && !digits.contains(['8', '9']) => (8, &*digits),
        _ => (10, &*digits),
    };
    i128::from_str_radix(digits, radix)
        .ok()
        .map(|number| sign * number)
}

/// Parses a number of bytes with an optional unit, such as `8GiB`, `8Gi`, `8 gb` or `1.5G`. Units with an `i` are powers of
/// 1,024, and the others are powers of 1,000.
pub(crate) fn size(text: &str) -> Option<u64> {
    let text = text.trim();
    let number = text.trim_end_matches(|last: char| last.is_ascii_alphabetic());
    let (number, unit) = (number.trim_end(), &text[number.len()..]);
    // A fraction without a unit is more likely a missing unit than a part of a byte.
    if number.contains(char::is_whitespace) || (unit.is_empty() && number.contains('.')) {
        return None;
    }
    parse_size::parse_size(format!("{number}{unit}")).ok()
}

/// Removes the spaces around units. A negative duration becomes zero, which has the same effect in etcd.
fn normalize_duration(text: &str, may_be_negative: bool) -> Option<String> {
    let mut joined = String::new();
    for part in text.split_whitespace() {
        if !joined.is_empty()
            && !joined.ends_with(char::is_alphabetic)
            && !part.starts_with(char::is_alphabetic)
        {
            return None;
        }
        joined.push_str(part);
    }
    match joined.strip_prefix('-').filter(|_| may_be_negative) {
        Some(positive) => duration(positive).map(|_| "0s".to_owned()),
        None => duration(&joined).map(|_| joined),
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

/// Parses a duration as Go's `time.ParseDuration` does, except negative ones: numbers with units, or `0`. It may also
/// begin with days of 24 hours, as in `7d` or `1d12h`.
pub fn duration(value: &str) -> Option<Duration> {
    support::go_duration::parse_with_days(value).ok()
}

/// Parses the duration in a flag that may also hold something else. Unlike [`duration`], allows spaces around units.
pub(crate) fn spaced_duration(value: &str) -> Option<Duration> {
    duration(&normalize_duration(value, false)?)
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

/// Returns the names in a value of `--initial-cluster`.
pub(crate) fn member_names(list: &str) -> BTreeSet<&str> {
    let entries = list.split(',').filter_map(|entry| entry.split_once('='));
    entries.map(|(name, _)| name.trim()).collect()
}

/// Returns the path, or `None` if it is empty.
pub fn path(value: &str) -> Option<PathBuf> {
    (!value.is_empty()).then(|| value.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn normal(name: &str, value: &str) -> Option<String> {
        normalize(crate::flag::find(name).unwrap(), value).ok()
    }

    #[test]
    fn durations_are_parsed_as_in_go() {
        assert_eq!(duration("1h2m0.5s"), Some(Duration::from_millis(3_720_500)));
        assert_eq!(duration("300ms"), Some(Duration::from_millis(300)));
        assert_eq!(duration("1µs"), Some(Duration::from_micros(1)));
        for wrong in ["", "5", "5 s", "s", "1x", "-1s", "999999999h"] {
            assert_eq!(duration(wrong), None, "{wrong:?}");
        }
    }

    #[test]
    fn durations_may_begin_with_days() {
        for (text, hours) in [("7d", 168), ("1d12h", 36), ("0.5d", 12), ("0d", 0)] {
            assert_eq!(duration(text), Some(Duration::from_secs(hours * 3600)), "{text}");
        }
    }

    #[test]
    fn sizes_have_decimal_and_binary_units() {
        for (text, bytes) in [
            ("8GiB", 8 << 30),
            ("8Gi", 8 << 30),
            (" 8 gib ", 8 << 30),
            ("1.5GiB", 3 << 29),
            ("1.5GB", 1_500_000_000),
            ("8G", 8_000_000_000),
            ("100k", 100_000),
            ("1_024B", 1024),
            ("7", 7),
        ] {
            assert_eq!(size(text), Some(bytes), "{text}");
        }
        for wrong in [
            "",
            "GiB",
            "1.5",
            "1,5GB",
            "1 5GB",
            "-1GB",
            "8GiBs",
            "8XB",
            "99999999TiB",
        ] {
            assert_eq!(size(wrong), None, "{wrong:?}");
        }
    }

    #[test]
    fn values_get_their_plainest_form() {
        for (name, value, expected) in [
            ("quota-backend-bytes", "8GiB", Some("8589934592")),
            ("quota-backend-bytes", "8_589_934_592", Some("8589934592")),
            ("quota-backend-bytes", "-1", Some("-1")),
            ("quota-backend-bytes", "8EiB", None),
            ("audit-max-file-megabytes", "1GiB", Some("1024")),
            ("audit-max-file-megabytes", "1kB", Some("1")),
            ("max-txn-ops", "0x1F", Some("31")),
            ("max-txn-ops", "0100", Some("64")),
            ("max-txn-keys", "0100", Some("100")),
            ("max-txn-ops", "1k", None),
            ("max-txn-ops", "-1", None),
            ("max-txn-ops", "0x-1", None),
            ("grpc-keepalive-interval", "-1s", Some("0s")),
            ("backup-interval", "-1s", None),
            ("backup-interval", " 1h 30 m", Some("1h30m")),
            ("backup-interval", "1 5s", None),
            ("log-level", "WARNING", Some("warn")),
            ("log-level", "", Some("info")),
            ("initial-cluster-state", "", None),
            ("metrics", "Extensive", Some("basic")),
            ("v2-deprecation", "gone,write-only", Some("gone,write-only")),
        ] {
            assert_eq!(normal(name, value).as_deref(), expected, "{name}={value}");
        }
    }
}
