//! Reads Java's properties, by the rules of `java.util.Properties.load`. The crate java-properties rejects surrogate pairs.
//!
//! Any text is valid there, so lines that suggest another kind of file get a warning.

use crate::diagnosis::{CONFLICT, FULL_WIDTH, has_full_width_separator, is_conflict_marker};
use crate::format::Format;
use crate::lines::{Lines, NOT_UTF8};
use crate::path::Path;
use crate::sink::{Concern, Leaf, Sink, State};
use std::io::{BufRead, Error, Result};

const BLANKS: [char; 3] = [' ', '\t', '\x0c'];
const OTHER_FORMAT: &str = "expected name=value, but this looks like another kind of file";
const NO_COMMENT: &str = "this is read as an entry, because only # and ! start a comment in properties";

pub(crate) fn read(input: &mut dyn BufRead, sink: &mut dyn Sink) -> Result<()> {
    let options = sink.state().options;
    let mut lines = Lines::new(input, options);
    let (mut has_entries, mut starts_document, mut was_heading) = (false, false, false);
    // The entries with `=` or `:`, less those without, and the line of the first of those.
    let (mut balance, mut first_bare) = (0i64, None);
    while let Some(line) = lines.line()? {
        let state = sink.state();
        state.line = lines.number;
        // Spring separates the documents for its profiles in this way.
        starts_document |= has_entries && matches!(line.trim_ascii_end(), b"#---" | b"!---");
        // A backslash with nothing to continue does not turn a comment on the next line into an entry.
        if matches!(line.trim_ascii_start(), [] | [b'\\'] | [b'#' | b'!', ..]) {
            continue;
        }
        state.documents += u32::from(std::mem::take(&mut starts_document));
        has_entries = true;
        let is_indented = line[0].is_ascii_whitespace();
        let line = decode(join(line, &mut lines, state)?, state)?;
        let (name, separator, value) = split(&line);
        if is_conflict_marker(&line) {
            return Err(Error::other(CONFLICT));
        }
        if has_full_width_separator(&line) {
            state.warn(Concern::Entries, FULL_WIDTH);
        }
        if [";", "//", "/*"].iter().any(|start| name.starts_with(start)) && !name.starts_with("/**") {
            state.warn(Concern::Value, NO_COMMENT);
        }
        let is_markup = name.starts_with(['<', '{', '[', '"'])
            || ["", "-", "export"].contains(&name) && separator.is_none();
        if is_markup || name.is_empty() || (was_heading && is_indented) {
            state.warn(Concern::Format, OTHER_FORMAT);
        }
        was_heading = !is_indented && separator == Some(':') && value.is_empty();
        balance += if separator.is_some() { 1 } else { -1 };
        first_bare = first_bare.or(separator.is_none().then_some(state.line));
        if options.wants_document(state.documents, Format::Properties)? {
            let path = Path::default().entry(unescape(name)?, Leaf::Untyped)?;
            sink.leaf(&path, unescape(value)?.as_bytes(), Leaf::Untyped)?;
        }
    }
    let state = sink.state();
    let has_warned = state
        .warnings
        .iter()
        .any(|warning| warning.concern != Concern::Value);
    if let Some(line) = first_bare.filter(|_| balance <= 0 && !has_warned) {
        state.line = line;
        state.warn(Concern::Format, OTHER_FORMAT);
    }
    Ok(())
}

/// Adds the lines that follow a backslash.
fn join(mut part: Vec<u8>, lines: &mut Lines<'_>, state: &State) -> Result<Vec<u8>> {
    let mut line = Vec::new();
    loop {
        line.extend_from_slice(part.trim_ascii_start());
        state.options.check_value(line.len())?;
        if part.iter().rev().take_while(|byte| **byte == b'\\').count() % 2 == 0 {
            return Ok(line);
        }
        line.pop();
        part = lines.line()?.unwrap_or_default();
    }
}

/// Falls back to the format's original encoding, in which the bytes 0x80 to 0x9f are not text.
fn decode(line: Vec<u8>, state: &mut State) -> Result<String> {
    String::from_utf8(line).or_else(|error| {
        if error.as_bytes().iter().any(|byte| (0x80..0xa0).contains(byte)) {
            return Err(Error::other(NOT_UTF8));
        }
        state.warn(
            Concern::Value,
            "the text is not UTF-8, so it is read as ISO 8859-1. If it has another encoding, save it as UTF-8",
        );
        Ok(error.as_bytes().iter().copied().map(char::from).collect())
    })
}

fn split(line: &str) -> (&str, Option<char>, &str) {
    let mut is_escaped = false;
    let end = line.find(|c: char| {
        let ends = !is_escaped && (matches!(c, '=' | ':') || BLANKS.contains(&c));
        is_escaped = !is_escaped && c == '\\';
        ends
    });
    let (name, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    match rest.strip_prefix(['=', ':']) {
        Some(value) => (name, rest.chars().next(), value.trim_start_matches(BLANKS)),
        None => (name, None, rest),
    }
}

fn unescape(text: &str) -> Result<String> {
    let invalid = || Error::other("\\u must start a character such as \\u00e9; write \\\\ for a backslash");
    let (mut units, mut rest) = (Vec::new(), text.chars());
    while let Some(c) = rest.next() {
        let c = match (c == '\\').then(|| rest.next()).flatten() {
            Some('u') => {
                let digit = |code: u32, _| Some(code * 16 + rest.next()?.to_digit(16)?);
                units.push((0..4).try_fold(0, digit).ok_or_else(invalid)? as u16);
                continue;
            }
            Some('t') => '\t',
            Some('n') => '\n',
            Some('r') => '\r',
            Some('f') => '\x0c',
            escaped => escaped.unwrap_or(c),
        };
        units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).map_err(|_| invalid())
}
