//! Bounds the length of a text.

use std::borrow::Cow;

/// Room for the note that replaces the middle.
const NOTE_BYTES: usize = "[... 18446744073709551615 bytes omitted ...]".len();

/// Returns at most `bytes_max` bytes, which must leave room for a short note. Omits the middle of a longer text, because
/// the cause of an error often follows its quotation.
pub fn shorten(text: &str, bytes_max: usize) -> Cow<'_, str> {
    if text.len() <= bytes_max {
        return text.into();
    }
    let kept = bytes_max.saturating_sub(NOTE_BYTES) / 2;
    let head = (0..=kept).rev().find_map(|end| text.get(..end));
    let tail = (text.len() - kept..=text.len()).find_map(|start| text.get(start..));
    let (head, tail) = (head.unwrap_or_default(), tail.unwrap_or_default());
    let omitted = text.len() - head.len() - tail.len();
    format!("{head}[... {omitted} bytes omitted ...]{tail}").into()
}

#[cfg(test)]
#[test]
fn both_ends_are_kept_within_the_limit() {
    let text = format!("key {}: too long", "aé€😀".repeat(50));
    for bytes_max in 70..text.len() {
        let short = shorten(&text, bytes_max);
        assert!(short.len() <= bytes_max, "{short}");
        let (head, rest) = short.split_once("[... ").unwrap();
        let (omitted, tail) = rest.split_once(" bytes omitted ...]").unwrap();
        assert!(
            head.starts_with("key ") && tail.ends_with(": too long"),
            "{short}"
        );
        assert_eq!(
            head.len() + omitted.parse::<usize>().unwrap() + tail.len(),
            text.len()
        );
    }
    assert_eq!(shorten(&text, text.len()), text);
}
