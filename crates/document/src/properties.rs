//! Reads Java's properties, by the rules of `java.util.Properties.load`. The crate java-properties rejects surrogate pairs.
//!
//! Any text is valid there, so a line that its author can hardly have meant as an entry is ambiguous.

use crate::format::Format;
use crate::lines::{Lines, utf8};
use crate::path::Path;
use crate::sink::{Concern, Leaf, Sink, State};
use crate::slips::{self, CONFLICT, FULL_WIDTH, has_full_width_separator, is_conflict_marker};
use std::io::{BufRead, Error, Result};

const BLANKS: [char; 3] = [' ', '\t', '\x0c'];
const OTHER_FORMAT: &str = "expected name=value. Begin a comment with #, or choose another --format";
const NO_COMMENT: &str = "only # and ! start a comment in properties. Use #, or put a backslash before a name that begins \
    like this";
const PROFILE: &str = "this begins one of Spring's documents, but a #--- next to a comment does not separate them. Put an \
    empty line before and after it";

pub(crate) fn read(input: &mut dyn BufRead, sink: &mut dyn Sink) -> Result<()> {
    let options = sink.state().options;
    let mut lines = Lines::new(input, options);
    let mut separators = Separators::default();
    let mut has_entries = false;
    let mut was_heading = false;
    while let Some(line) = lines.line()? {
        let state = sink.state();
        state.line = lines.number;
        separators.add(&line);
        // A backslash with nothing to continue does not turn a comment on the next line into an entry.
        if matches!(line.trim_ascii_start(), [] | [b'\\'] | [b'#' | b'!', ..]) {
            continue;
        }
        let found = std::mem::take(&mut separators);
        state.documents += u32::from(has_entries && found.is_separated);
        let follows_banner = has_entries && found.has_dashes && !found.is_separated;
        has_entries = true;
        let is_indented = line[0].is_ascii_whitespace();
        let line = utf8(join(line, &mut lines, state)?)?;
        if is_conflict_marker(&line) {
            return Err(Error::other(CONFLICT));
        }
        let (name, separator, value) = split(&line);
        if let Some(slip) = slips::in_line(&line).or_else(|| ambiguity(&line, name, separator)) {
            state.warn(Concern::Ambiguity, slip);
        } else if was_heading && is_indented {
            state.warn(Concern::Ambiguity, OTHER_FORMAT);
        } else if follows_banner && name.starts_with("spring.config.activate.") {
            state.warn(Concern::Ambiguity, PROFILE);
        }
        was_heading = !is_indented && separator == Some(':') && value.is_empty();
        if options.wants_document(state.documents, Format::Properties)? {
            let path = Path::default().entry(unescape(name)?, Leaf::Untyped)?;
            sink.leaf(&path, unescape(value)?.as_bytes(), Leaf::Untyped)?;
        }
    }
    Ok(())
}

/// Finds the `#---` with which Spring separates the documents for its profiles, in the lines up to the next entry. It
/// counts only if the lines before and after it are not comments with the same character.
#[derive(Default)]
struct Separators {
    /// The first character of the previous line.
    previous: Option<u8>,
    /// Whether the previous line is a separator, unless a comment follows.
    is_pending: bool,
    is_separated: bool,
    has_dashes: bool,
}

impl Separators {
    fn add(&mut self, line: &[u8]) {
        let first = line.trim_ascii_start().first().copied();
        let is_dashes = matches!(line.trim_ascii_end(), b"#---" | b"!---");
        self.is_separated |= self.is_pending && first != self.previous;
        self.is_pending = is_dashes && first != self.previous;
        self.has_dashes |= is_dashes;
        self.previous = first;
    }
}

fn ambiguity(line: &str, name: &str, separator: Option<char>) -> Option<&'static str> {
    // With a separator, `/**` is a pattern of URLs, and `[0]` is an index.
    let is_bare = separator.is_none();
    let is_json = name.trim_start_matches('[').starts_with("{\"");
    let is_markup = is_bare && (name.starts_with(['<', '{', '[', '"']) || ["-", "export"].contains(&name));
    if has_full_width_separator(line) {
        Some(FULL_WIDTH)
    } else if is_bare && name.contains(slips::is_odd_space) {
        Some(slips::ODD_SPACE)
    } else if name.starts_with(';') || name.starts_with("//") || (is_bare && name.starts_with("/*")) {
        Some(NO_COMMENT)
    } else {
        (is_json || is_markup || name.is_empty()).then_some(OTHER_FORMAT)
    }
}

/// Adds the lines that follow a backslash.
fn join(mut part: Vec<u8>, lines: &mut Lines<'_>, state: &mut State) -> Result<Vec<u8>> {
    let mut line = Vec::new();
    loop {
        line.extend_from_slice(part.trim_ascii_start());
        state.options.check_value(line.len())?;
        if part.iter().rev().take_while(|byte| **byte == b'\\').count() % 2 == 0 {
            return Ok(line);
        }
        line.pop();
        part = lines.line()?.unwrap_or_default();
        // A full-width space can be the indentation of Chinese prose.
        let is_odd = |c| slips::is_odd_space(c) && c != '\u{3000}';
        if String::from_utf8_lossy(part.trim_ascii_start()).starts_with(is_odd) {
            let entry = std::mem::replace(&mut state.line, lines.number);
            state.warn(Concern::Ambiguity, slips::ODD_SPACE);
            state.line = entry;
        }
    }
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
