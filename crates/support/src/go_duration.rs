//! Durations in the format of Go's `time.Duration`.

use std::time::Duration;

/// Reason why a duration cannot be parsed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ParseError<'a> {
    /// The text is empty, negative or out of range, or contains a malformed number.
    Invalid,
    /// A number has no unit.
    MissingUnit,
    /// The unit does not exist.
    UnknownUnit(&'a str),
}

/// Parses a duration such as `300ms`, `1.5h` or `2h45m`. `0` needs no unit. The maximum is 292 years, Go's range in
/// nanoseconds. Negative durations are rejected, because no flag needs them.
pub fn parse(text: &str) -> Result<Duration, ParseError<'_>> {
    parse_parts(text, false)
}

/// Like [`parse`], but the duration may begin with days of 24 hours, as in `7d` or `1d12h`, which Go lacks.
pub fn parse_with_days(text: &str) -> Result<Duration, ParseError<'_>> {
    parse_parts(text, true)
}

fn parse_parts(text: &str, mut allows_days: bool) -> Result<Duration, ParseError<'_>> {
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    if rest == "0" {
        return Ok(Duration::ZERO);
    }
    if rest.is_empty() {
        return Err(ParseError::Invalid);
    }
    let mut total = 0u64;
    while !rest.is_empty() {
        let digits = rest
            .find(|c: char| !c.is_ascii_digit() && c != '.')
            .ok_or(ParseError::MissingUnit)?;
        let number = &rest[..digits];
        rest = &rest[digits..];
        let unit_len = rest
            .find(|c: char| c.is_ascii_digit() || c == '.')
            .unwrap_or(rest.len());
        let unit = match &rest[..unit_len] {
            "ns" => 1,
            "us" | "µs" | "μs" => 1_000,
            "ms" => 1_000_000,
            "s" => 1_000_000_000,
            "m" => 60_000_000_000,
            "h" => 3_600_000_000_000,
            "d" if allows_days => 86_400_000_000_000,
            unit => return Err(ParseError::UnknownUnit(unit)),
        };
        allows_days = false;
        rest = &rest[unit_len..];
        total = nanos(number, unit)
            .and_then(|nanos| total.checked_add(nanos))
            .filter(|total| *total <= i64::MAX as u64)
            .ok_or(ParseError::Invalid)?;
    }
    Ok(Duration::from_nanos(total))
}

/// Converts a number with or without decimals to nanoseconds, rounded down. `unit` is the length of its unit.
fn nanos(number: &str, unit: u64) -> Option<u64> {
    let (whole, part) = number.split_once('.').unwrap_or((number, ""));
    let mut nanos = match whole {
        "" if part.is_empty() => return None,
        "" => 0,
        whole => whole.parse::<u64>().ok()?.checked_mul(unit)?,
    };
    if !part.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    // Digits after the eighteenth are below a nanosecond, even for days.
    let part = &part[..part.len().min(18)];
    if !part.is_empty() {
        let scaled = u128::from(part.parse::<u64>().ok()?) * u128::from(unit) / 10u128.pow(part.len() as u32);
        nanos = nanos.checked_add(scaled as u64)?;
    }
    Some(nanos)
}

/// Formats a duration, such as `2.095242ms`, `1m30s` or `0s`.
pub fn format(duration: Duration) -> String {
    let nanos = duration.as_nanos();
    let decimal = |nanos: u128, unit: u128, name: &str| {
        let (whole, part) = (nanos / unit, nanos % unit);
        let width = unit.ilog10() as usize;
        let part = format!("{part:0width$}");
        let part = part.trim_end_matches('0');
        match part {
            "" => format!("{whole}{name}"),
            _ => format!("{whole}.{part}{name}"),
        }
    };
    if nanos == 0 {
        return "0s".to_owned();
    }
    if nanos < 1_000 {
        return format!("{nanos}ns");
    }
    if nanos < 1_000_000 {
        return decimal(nanos, 1_000, "µs");
    }
    if nanos < 1_000_000_000 {
        return decimal(nanos, 1_000_000, "ms");
    }
    let minutes = duration.as_secs() / 60;
    let seconds = decimal(nanos - u128::from(minutes) * 60_000_000_000, 1_000_000_000, "s");
    match (minutes / 60, minutes % 60) {
        (0, 0) => seconds,
        (0, minutes) => format!("{minutes}m{seconds}"),
        (hours, minutes) => format!("{hours}h{minutes}m{seconds}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_and_written() {
        for (text, nanos, written) in [
            ("5s", 5_000_000_000u64, "5s"),
            ("1.5h", 5_400_000_000_000, "1h30m0s"),
            ("2h45m", 9_900_000_000_000, "2h45m0s"),
            ("300ms", 300_000_000, "300ms"),
            ("1.000001ms", 1_000_001, "1.000001ms"),
            ("12us", 12_000, "12µs"),
            ("7ns", 7, "7ns"),
            ("0", 0, "0s"),
            ("1m0.5s", 60_500_000_000, "1m0.5s"),
            (".5s", 500_000_000, "500ms"),
            ("0.3333333333333333333h", 1_199_999_999_999, "19m59.999999999s"),
            (
                "9223372036854775807ns",
                i64::MAX as u64,
                "2562047h47m16.854775807s",
            ),
        ] {
            let duration = parse(text).unwrap();
            assert_eq!(duration, Duration::from_nanos(nanos), "{text}");
            assert_eq!(format(duration), written);
        }
        for bad in [
            "",
            "5",
            "s",
            "5x",
            "-1s",
            "1..2s",
            "99999999999999999999999999h",
            ".s",
            "9223372036854775808ns",
            "2562048h",
        ] {
            assert!(parse(bad).is_err(), "{bad:?}");
        }
        assert_eq!(parse("5m3"), Err(ParseError::MissingUnit));
        assert_eq!(parse("5 s"), Err(ParseError::UnknownUnit(" s")));
    }

    #[test]
    fn days_have_24_hours_and_come_first() {
        for (text, hours) in [
            ("7d", 168),
            ("+7d", 168),
            ("1.5d", 36),
            ("1d12h", 36),
            ("0d", 0),
            ("48h", 48),
        ] {
            assert_eq!(parse_with_days(text), Ok(Duration::from_hours(hours)), "{text}");
        }
        for bad in "d 1dd 1d1d 1h1d 1d5 1d+1h -1d 7days 200000d 1.2.3d".split(' ') {
            assert!(parse_with_days(bad).is_err(), "{bad}");
        }
        assert_eq!(parse("7d"), Err(ParseError::UnknownUnit("d")));
    }
}
