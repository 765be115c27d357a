//! Go's spellings of numbers and booleans in flags.

/// Parses an integer as `strconv.ParseInt` with base 0 does: `0x10`, `0o20`, `0b10000` and `1_6` are 16. Only a leading
/// zero differs. Go reads it as octal, but here it has always been decimal.
pub(crate) fn parse_integer(text: &str) -> Option<i64> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let sign = &text[..text.len() - unsigned.len()];
    let radix = match unsigned.as_bytes() {
        [b'0', b'x' | b'X', ..] => 16,
        [b'0', b'o' | b'O', ..] => 8,
        [b'0', b'b' | b'B', ..] => 2,
        _ => 10,
    };
    let digits = match radix {
        10 => unsigned,
        _ => unsigned[2..].strip_prefix('_').unwrap_or(&unsigned[2..]),
    };
    let is_group = |group: &str| !group.is_empty() && group.chars().all(|digit| digit.is_digit(radix));
    let number = format!("{sign}{}", digits.replace('_', ""));
    i64::from_str_radix(&number, radix)
        .ok()
        .filter(|_| digits.split('_').all(is_group))
}

/// Parses a boolean as `strconv.ParseBool` does.
pub(crate) fn parse_bool(text: &str) -> Result<bool, String> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Ok(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Ok(false),
        _ => Err(format!(
            "strconv.ParseBool: parsing {}: invalid syntax",
            super::quote(text.as_bytes())
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_have_gos_spellings() {
        for text in ["16", "+16", "016", "0x10", "0X_1_0", "0o20", "0b10000", "1_6"] {
            assert_eq!(parse_integer(text), Some(16), "{text}");
        }
        assert_eq!(parse_integer("-0x8000000000000000"), Some(i64::MIN));
        for text in [
            "",
            "-",
            "0x",
            "0x-1",
            "+-1",
            "_1",
            "1_",
            "1__6",
            "0b2",
            "1e3",
            " 1",
            "0é",
            "0x8000000000000000",
        ] {
            assert_eq!(parse_integer(text), None, "{text}");
        }
    }
}
