//! JSON texts of records. Written by hand, because records are put together in parts, on the threads that serve requests.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use std::io::Write;

/// Bytes that are recorded of a key or value.
const BYTES_MAX: usize = 16 << 10;

/// Appends `"name":"text",`. A long text is cut like a [key](bytes).
pub(super) fn text(out: &mut Vec<u8>, name: &str, text: &str) {
    if text.len() > BYTES_MAX {
        return bytes(out, name, text.as_bytes());
    }
    whole_text(out, name, text);
}

fn whole_text(out: &mut Vec<u8>, name: &str, text: &str) {
    field_name(out, name);
    if text.bytes().all(|byte| byte < 0x7f) {
        // Writing to a vector cannot fail.
        let _ = serde_json::to_writer(&mut *out, text);
    } else {
        let json = serde_json::Value::from(text).to_string();
        out.extend_from_slice(support::quoting::escape_json(&json).as_bytes());
    }
    out.push(b',');
}

/// Appends `"name":number,`.
pub(super) fn number(out: &mut Vec<u8>, name: &str, number: impl std::fmt::Display) {
    field_name(out, name);
    let _ = write!(out, "{number},");
}

/// Appends a key or value: as text if it is UTF-8, otherwise in base64 as `name_base64`. Only the beginning of a long one
/// is recorded, with the length in `name_bytes`.
pub(super) fn bytes(out: &mut Vec<u8>, name: &str, bytes: &[u8]) {
    let kept = &bytes[..bytes.len().min(BYTES_MAX)];
    let valid = match std::str::from_utf8(kept) {
        Ok(valid) => Some(valid),
        // The limit can split a character.
        Err(error) if kept.len() < bytes.len() && error.error_len().is_none() => {
            std::str::from_utf8(&kept[..error.valid_up_to()]).ok()
        }
        Err(_) => None,
    };
    match valid {
        Some(valid) => whole_text(out, name, valid),
        None => whole_text(out, &format!("{name}_base64"), &BASE64_STANDARD.encode(kept)),
    }
    if kept.len() < bytes.len() {
        number(out, &format!("{name}_bytes"), bytes.len());
    }
}

/// Appends `"name":`.
pub(super) fn field_name(out: &mut Vec<u8>, name: &str) {
    out.push(b'"');
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b"\":");
}

/// Replaces the comma after the last field or element by `end`.
pub(super) fn end(out: &mut Vec<u8>, end: u8) {
    if out.last() == Some(&b',') {
        out.pop();
    }
    out.push(end);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_bounded_and_cannot_control_a_terminal() {
        let mut out = b"{".to_vec();
        text(&mut out, "user", &"\u{9b}\u{202e}".repeat(100_000));
        end(&mut out, b'}');
        assert!(out.is_ascii() && out.len() < 50_000);
        let record: serde_json::Value = serde_json::from_slice(&out).unwrap();
        assert!(record["user"].as_str().unwrap().starts_with("\u{9b}\u{202e}"));
        assert_eq!(record["user_bytes"], 500_000);
    }
    use serde_json::Value;

    fn encoded(value: &[u8]) -> Value {
        let mut out = vec![b'{'];
        bytes(&mut out, "key", value);
        end(&mut out, b'}');
        serde_json::from_slice(&out).unwrap()
    }

    /// Fault: a key with quotes or line breaks forges fields or lines.
    #[test]
    fn keys_cannot_forge_records() {
        assert_eq!(encoded(b"a\",\"user\":\"root\n")["key"], "a\",\"user\":\"root\n");
        assert_eq!(encoded(b"\xff")["key_base64"], "/w==");
        let long = "ä".repeat(BYTES_MAX);
        let shown = encoded(&long.as_bytes()[1..][..long.len() - 1]);
        assert!(shown["key_base64"].is_string());
        let shown = encoded(["a", &long].concat().as_bytes());
        assert_eq!(shown["key"].as_str().unwrap().len(), BYTES_MAX - 1);
        assert_eq!(shown["key_bytes"], long.len() + 1);
    }
}
