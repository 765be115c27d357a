//! Reads Java's properties, by the rules of `java.util.Properties.load`. The crate java-properties rejects surrogate pairs.
//!
//! Any text is valid there, so lines that suggest another kind of file are refused unless the user names the format.

use crate::contents::Builder;
use crate::diagnosis::{CONFLICT, FULL_WIDTH, has_full_width_separator, is_conflict_marker};
use crate::format::Format;
use crate::lines::{Lines, NOT_UTF8};
use std::io::{BufRead, Error, Result};

const BLANKS: [char; 3] = [' ', '\t', '\x0c'];

pub(super) fn read(input: &mut dyn BufRead, builder: &mut Builder<'_>) -> Result<()> {
    let options = builder.options;
    let mut lines = Lines::new(input, options);
    let (mut has_entries, mut starts_document, mut was_heading) = (false, false, false);
    // The entries with `=` or `:`, less those without, and the line of the first of those.
    let (mut balance, mut first_bare) = (0i64, None);
    while let Some(line) = lines.line()? {
        builder.line = lines.number;
        // Spring separates the documents for its profiles in this way.
        starts_document |= has_entries && matches!(line.trim_ascii_end(), b"#---" | b"!---");
        if matches!(line.trim_ascii_start(), [] | [b'#' | b'!', ..]) {
            continue;
        }
        builder.documents += u32::from(std::mem::take(&mut starts_document));
        has_entries = true;
        let is_indented = line[0].is_ascii_whitespace();
        let line = decode(join(line, &mut lines, builder)?, builder)?;
        let (name, separator, value) = split(&line);
        if is_conflict_marker(&line) {
            return Err(Error::other(CONFLICT));
        }
        if has_full_width_separator(&line) && options.format.is_none() {
            return Err(Error::other(FULL_WIDTH));
        }
        let is_markup = name.starts_with(['<', '{', '[', '"'])
            || ["", "-", "export"].contains(&name) && separator.is_none();
        if (is_markup || name.is_empty() || (was_heading && is_indented)) && options.format.is_none() {
            return Err(other_format());
        }
        was_heading = !is_indented && separator == Some(':') && value.is_empty();
        balance += if separator.is_some() { 1 } else { -1 };
        first_bare = first_bare.or(separator.is_none().then_some(builder.line));
        if options.wants_document(builder.documents, Format::Properties)? {
            builder.plain(unescape(name)?.as_bytes(), unescape(value)?.as_bytes())?;
        }
    }
    if let Some(line) = first_bare.filter(|_| balance <= 0 && options.format.is_none()) {
        builder.line = line;
        return Err(other_format());
    }
    Ok(())
}

fn other_format() -> Error {
    Error::other(
        "expected name=value, but this looks like another kind of file. If it isn't, add --format properties",
    )
}

/// Adds the lines that follow a backslash.
fn join(mut part: Vec<u8>, lines: &mut Lines<'_>, builder: &Builder<'_>) -> Result<Vec<u8>> {
    let mut line = Vec::new();
    loop {
        line.extend_from_slice(part.trim_ascii_start());
        builder.options.check_value(line.len())?;
        if part.iter().rev().take_while(|byte| **byte == b'\\').count() % 2 == 0 {
            return Ok(line);
        }
        line.pop();
        part = lines.line()?.unwrap_or_default();
    }
}

/// Falls back to the format's original encoding. Long runs of other bytes than ASCII mean GBK or the like.
fn decode(line: Vec<u8>, builder: &mut Builder<'_>) -> Result<String> {
    String::from_utf8(line).or_else(|error| {
        let bytes = error.as_bytes();
        if bytes
            .split(u8::is_ascii)
            .any(|run| run.len() > 3 || run.iter().any(|byte| *byte < 0xa0))
        {
            return Err(Error::other(NOT_UTF8));
        }
        builder.note("The file is not UTF-8, so it is read as ISO 8859-1.");
        Ok(bytes.iter().copied().map(char::from).collect())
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
