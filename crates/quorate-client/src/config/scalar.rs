//! Numbers as YAML and TOML write them. An import stores them as they were typed, so keys have these forms too.

use document::Leaf;
use serde::de::{Error, Visitor};

/// Returns the sign and the digits of an integer such as `-1_000` or `0xFF`, and their radix.
pub(super) fn digits(text: &str) -> (String, u32) {
    let text = normalize(text);
    let (sign, rest) = text.split_at(usize::from(text.starts_with(['+', '-'])));
    for (prefix, radix) in [("0x", 16), ("0o", 8), ("0b", 2)] {
        if let Some(digits) = rest
            .strip_prefix(prefix)
            .filter(|digits| !digits.starts_with(['+', '-']))
        {
            return (format!("{sign}{digits}"), radix);
        }
    }
    (text, 10)
}

/// Returns a number or a boolean in the form that Rust parses.
pub(super) fn normalize(text: &str) -> String {
    let text = text.trim().to_ascii_lowercase();
    let is_digit = |c: char| c.is_ascii_hexdigit();
    match text.trim_start_matches(['+', '-']) {
        ".inf" | ".nan" => text.replace('.', ""),
        _ if text
            .match_indices('_')
            .all(|(at, _)| text[..at].ends_with(is_digit) && text[at + 1..].starts_with(is_digit)) =>
        {
            text.replace('_', "")
        }
        _ => text,
    }
}

pub(super) fn is_null(text: &[u8], leaf: Leaf) -> bool {
    match leaf {
        Leaf::Plain => matches!(text, b"" | b"~" | b"null" | b"Null" | b"NULL"),
        Leaf::Untyped => matches!(text, b"" | b"~" | b"null"),
        Leaf::Literal => text == b"null",
        _ => false,
    }
}

/// Visits a value without quotes as the type that its format gives it. For YAML, that is the core schema of version 1.2.
pub(super) fn visit<'a, V: Visitor<'a>, E: Error>(
    text: &'a str,
    leaf: Leaf,
    visitor: V,
) -> Result<V::Value, E> {
    let unsigned = text.trim_start_matches(['+', '-']);
    let has_leading_zero =
        unsigned.len() > 1 && unsigned.starts_with('0') && unsigned.bytes().all(|byte| byte.is_ascii_digit());
    let is_numeric = unsigned.starts_with(|c: char| c.is_ascii_digit() || c == '.');
    let (digits, radix) = digits(text);
    match text {
        "true" | "True" | "TRUE" => visitor.visit_bool(true),
        "false" | "False" | "FALSE" => visitor.visit_bool(false),
        _ if leaf == Leaf::Plain && (has_leading_zero || !is_numeric || text.contains('_')) => {
            visitor.visit_borrowed_str(text)
        }
        _ => match (
            u64::from_str_radix(&digits, radix),
            i64::from_str_radix(&digits, radix),
            normalize(text).parse::<f64>(),
        ) {
            (Ok(number), ..) => visitor.visit_u64(number),
            (_, Ok(number), _) => visitor.visit_i64(number),
            // A commit such as 12e4567 is too large for a number.
            (.., Ok(number)) if number.is_finite() || !text.contains(|c: char| c.is_ascii_digit()) => {
                visitor.visit_f64(number)
            }
            _ => visitor.visit_borrowed_str(text),
        },
    }
}
