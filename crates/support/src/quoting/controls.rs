//! Escapes the characters that control a terminal, break a line, or reorder the text around them.

use std::borrow::Cow;

fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns a text for one line, with escapes such as `\n` and `\u{202e}`.
pub fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if is_control(c) {
            out.extend(c.escape_default());
        } else {
            out.push(c);
        }
    }
    out
}

/// Returns JSON with the same meaning. JSON itself only requires escapes for the controls below U+0020.
pub fn escape_json(json: &str) -> Cow<'_, str> {
    if json.bytes().all(|byte| byte < 0x7f) {
        return json.into();
    }
    let mut out = String::with_capacity(json.len());
    for c in json.chars() {
        // Valid JSON has these only in strings.
        if c > ' ' && is_control(c) {
            out += &format!("\\u{:04x}", u32::from(c));
        } else {
            out.push(c);
        }
    }
    out.into()
}

#[cfg(test)]
#[test]
fn controls_are_escaped_and_letters_are_not() {
    assert_eq!(escape("é\n\u{9b}\u{202e}"), r"é\n\u{9b}\u{202e}");
    assert_eq!(
        escape_json("[\"é\\n\u{7f}\u{9b}\u{202e}\"]\n"),
        "[\"é\\n\\u007f\\u009b\\u202e\"]\n"
    );
}
