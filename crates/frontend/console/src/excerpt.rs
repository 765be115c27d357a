//! Parts of values that show where a match is.

use crate::document::Node;
use crate::kubernetes::Object;
use crate::matcher::Matcher;
use crate::pb::Excerpt;
use crate::protobuf::{Decoder, as_text};
use std::ops::Range;

/// Bytes shown before the match.
const BEFORE: usize = 40;
/// Bytes shown of the match itself: a pattern can match a whole value.
const FOUND: usize = 200;
/// Bytes shown after the match.
const AFTER: usize = 80;

/// Longer paths of fields are cut: the keys of maps are chosen by clients.
const PATH_MAX: usize = 200;

/// Returns the first occurrence in a value. In protobuf, that is a field with its path. Kubernetes objects also match by
/// their names, numbers and times, as they would in JSON.
pub(crate) fn in_value(matcher: &Matcher, value: &[u8]) -> Option<Excerpt> {
    if matcher.matches_everything() {
        return None;
    }
    let raw = matcher.find(value);
    let document = match Object::parse(value) {
        Some(object) => object.document(),
        None if raw.is_some() && as_text(value).is_none() => Decoder::new(false).message(value, 0),
        None => None,
    };
    let Some(document) = document else {
        return raw.map(|found| excerpt(value, found));
    };
    // managedFields repeats the names of all other fields.
    let in_field = in_fields(matcher, &document, false).or_else(|| {
        raw.as_ref()?;
        in_fields(matcher, &document, true)
    });
    let outside = || {
        raw.clone()
            .map(|found| excerpt(&value[found.clone()], 0..found.len()))
    };
    Some(Excerpt {
        offset: raw.as_ref().map_or(0, |found| found.start as i64),
        ..in_field.or_else(outside)?
    })
}

/// Returns the first occurrence in the value of a field, or else in the text `PATH: VALUE`.
fn in_fields(matcher: &Matcher, document: &Node<'_>, is_managed: bool) -> Option<Excerpt> {
    let is_searched = |path: &str| path.starts_with("metadata.managedFields") == is_managed;
    let mut path = String::new();
    let in_value = document.find_leaf(&mut path, &mut |path, value| {
        let mut found = excerpt(value, is_searched(path).then(|| matcher.find(value))??);
        let path = &path[..char_start(path.as_bytes(), path.len().min(PATH_MAX))];
        let cut = if found.offset as usize > BEFORE { "…" } else { "" };
        found.before = format!("{path}: {cut}{}", found.before);
        Some(found)
    });
    let mut line = Vec::new();
    in_value.or_else(|| {
        document.find_leaf(&mut path, &mut |path, value| {
            line.clear();
            for part in [&path.as_bytes()[..path.len().min(PATH_MAX)], b": ", value] {
                line.extend_from_slice(part);
            }
            Some(excerpt(&line, is_searched(path).then(|| matcher.find(&line))??))
        })
    })
}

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
