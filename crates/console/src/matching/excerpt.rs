//! Parts of values that show where a match is.

use super::leaves::Leaves;
use super::matcher::Finder;
use crate::error::Result;
use crate::execution::budget::CHECK_STEPS;
use crate::formats::decode::is_kubernetes_json;
use crate::formats::document::Node;
use crate::formats::json;
use crate::formats::protobuf::{Decoder, as_text};
use crate::kubernetes::Object;
use model::pb::quorate::console::v1::Excerpt;
use std::ops::Range;

/// Bytes shown before the match.
const BEFORE: usize = 40;
/// Bytes shown of the match itself: a pattern can match a whole value.
const FOUND: usize = 200;
/// Bytes shown after the match.
const AFTER: usize = 80;

/// Longer paths of fields are cut: the keys of maps are chosen by clients.
const PATH_MAX: usize = 200;

/// Text in which a field is searched.
#[derive(Clone, Copy, PartialEq)]
enum Form {
    Value,
    /// `PATH: VALUE`, which ends like a line of YAML.
    Path,
    /// `"NAME": "VALUE"`, like a line of indented JSON.
    Json,
}

/// Returns the first occurrence in a value. In protobuf and in Kubernetes objects, that is a field with its path. These
/// objects also match by their names, numbers and times. JSON also matches without its escapes.
pub(crate) async fn in_value(finder: &mut Finder<'_>, value: &[u8]) -> Result<Option<Excerpt>> {
    if finder.matches_everything() {
        return Ok(None);
    }
    let budget = finder.budget;
    let raw = finder.find(value).await?;
    budget
        .pause(value.len().saturating_mul(16).min(CHECK_STEPS))
        .await;
    // For the JSON parser.
    let mut held = budget.hold(value.len())?;
    let (document, _tree) = if let Some(object) = Object::parse(value) {
        object.document(budget)?
    } else if let Some(text) = json_with_fields(value, raw.is_some()) {
        (Some(Node::Json(text)), budget.hold(0)?)
    } else if raw.is_some() && as_text(value).is_none() {
        let mut decoder = Decoder::new(false, budget.hold(0)?);
        (decoder.message(value, 0), decoder.finish()?)
    } else {
        (None, budget.hold(0)?)
    };
    let Some(document) = document else {
        return Ok(raw.map(|found| excerpt(value, found)));
    };
    held.grow(Leaves::bytes_max(value))?;
    let mut found = in_fields(finder, &document, false).await?;
    // managedFields repeats the names of all other fields.
    if found.is_none() && raw.is_some() {
        found = in_fields(finder, &document, true).await?;
    }
    let offset = raw.as_ref().map_or(0, |found| found.start as i64);
    let outside = raw.map(|found| match document {
        Node::Json(_) => excerpt(value, found),
        _ => excerpt(&value[found.clone()], 0..found.len()),
    });
    Ok(found.or(outside).map(|found| Excerpt { offset, ..found }))
}

/// Returns a value that is searched field by field: a Kubernetes object in JSON, or JSON whose escapes can hide a match.
fn json_with_fields(value: &[u8], has_match: bool) -> Option<&str> {
    let value = value.strip_prefix("\u{feff}".as_bytes()).unwrap_or(value);
    if !matches!(value.trim_ascii_start().first(), Some(b'{' | b'[')) {
        return None;
    }
    let text = std::str::from_utf8(value).ok()?;
    (is_kubernetes_json(text) || !has_match && text.contains('\\') && json::is_json(text)).then_some(text)
}

/// Returns the first occurrence in the value of a field, or else in a line with its name.
async fn in_fields(
    finder: &mut Finder<'_>,
    document: &Node<'_>,
    is_managed: bool,
) -> Result<Option<Excerpt>> {
    let mut line = Vec::new();
    for form in [Form::Value, Form::Path, Form::Json] {
        if form == Form::Json && !finder.has_quote() {
            break;
        }
        let mut leaves = Leaves::new(document);
        while let Some(leaf) = leaves.next() {
            let path = leaves.path.as_bytes();
            if path.starts_with(b"metadata.managedFields") != is_managed {
                finder.budget.pause(PATH_MAX).await;
                continue;
            }
            let quote = if leaf.is_string { &b"\""[..] } else { b"" };
            let parts: &[&[u8]] = match (form, leaves.name()) {
                (Form::Value, _) => &[],
                (Form::Path, _) => &[path_end(path), b": ", &leaf.value],
                (Form::Json, Some(name)) => &[
                    b"\"",
                    path_end(name.as_bytes()),
                    b"\": ",
                    quote,
                    &leaf.value,
                    quote,
                ],
                (Form::Json, None) => &[quote, &leaf.value, quote],
            };
            line.clear();
            line.reserve_exact(parts.iter().map(|part| part.len()).sum());
            parts.iter().for_each(|part| line.extend_from_slice(part));
            let text = if form == Form::Value {
                &leaf.value[..]
            } else {
                &line[..]
            };
            let Some(found) = finder.find(text).await? else {
                continue;
            };
            let mut found = excerpt(text, found);
            if form == Form::Value {
                let path = String::from_utf8_lossy(&path[..char_start(path, path.len().min(PATH_MAX))]);
                let cut = if found.offset as usize > BEFORE { "…" } else { "" };
                found.before = format!("{path}: {cut}{}", found.before);
            }
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// Returns the end of a path, which has the name of the field.
fn path_end(path: &[u8]) -> &[u8] {
    &path[char_start(path, path.len().saturating_sub(PATH_MAX))..]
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
