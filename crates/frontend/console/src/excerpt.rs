//! Parts of values that show where a match is.

use crate::pb::Excerpt;
use std::ops::Range;

/// Bytes shown before the match.
const BEFORE: usize = 40;
/// Bytes shown of the match itself: a pattern can match a whole value.
const FOUND: usize = 200;
/// Bytes shown after the match.
const AFTER: usize = 80;

/// Returns the match with its surroundings.
pub(crate) fn excerpt(text: &[u8], found: Range<usize>) -> Excerpt {
    let start = char_start(text, found.start.saturating_sub(BEFORE));
    let found_end = char_start(text, found.end.min(found.start + FOUND)).max(found.start);
    let end = char_start(text, text.len().min(found_end + AFTER)).max(found_end);
    let string = |range: Range<usize>| String::from_utf8_lossy(&text[range]).into_owned();
    Excerpt {
        before: string(start.min(found.start)..found.start),
        found: string(found.start..found_end),
        after: string(found_end..end),
        offset: found.start as i64,
    }
}

/// Returns the first position from `at` on that does not split a UTF-8 character.
fn char_start(text: &[u8], at: usize) -> usize {
    /// Bytes of a character after its first.
    const CONTINUATIONS_MAX: usize = 3;
    let rest = text[at..].iter().take(CONTINUATIONS_MAX);
    let is_continuation = |byte: &&u8| **byte & 0xc0 == 0x80;
    at + rest.take_while(is_continuation).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn surroundings_are_cut_between_characters() {
        let text = format!("{}match{}", "€".repeat(100), "€".repeat(100));
        let excerpt = excerpt(text.as_bytes(), 300..305);
        assert_eq!((&*excerpt.found, excerpt.offset), ("match", 300));
        assert_eq!(excerpt.before, "€".repeat(13));
        assert_eq!(excerpt.after, "€".repeat(27));
    }

    #[test]
    fn long_matches_and_invalid_text_are_shortened_and_replaced() {
        let text = [0xff; 5000];
        let excerpt = excerpt(&text, 10..5000);
        assert_eq!(excerpt.before, "\u{fffd}".repeat(10));
        assert_eq!(excerpt.found, "\u{fffd}".repeat(200));
        assert_eq!(excerpt.after.chars().count(), 80);
        assert_eq!(super::excerpt(b"ab", 2..2).before, "ab");
        let continuations = [0x80; 300];
        for position in 0..300 {
            super::excerpt(&continuations, position..position + 1);
        }
    }
}
