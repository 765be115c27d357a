//! Explains a parser's error by the slip that usually causes it. Messages never show values, which may be secret.

use crate::format::{ASSIGNMENT_ADVICE, Format, is_assignment, is_word};
use crate::lines::beginnings;
use crate::slips::{self, CONFLICT, FULL_WIDTH, has_full_width_separator, is_conflict_marker};
use std::io::{BufRead, Error, ErrorKind};

pub(crate) const NO_SPACE: &str =
    "the colon after a name needs a space behind it; quote the text if it is a value";

/// Returns an error whose cause [`explain`] looks for.
pub fn syntax_error(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::InvalidData, message.into())
}

pub(crate) fn at_line(number: u64, message: impl std::fmt::Display) -> Error {
    Error::other(format!("line {number}: {message}"))
}

/// Returns whether a line reads `name:value`, and is no URL.
pub(crate) fn lacks_space(line: &str) -> bool {
    line.split_once(':').is_some_and(|(name, value)| {
        is_word(&name.replace('/', ""))
            && value.starts_with(|c: char| !c.is_whitespace())
            && !value.starts_with("//")
    })
}

/// Adds the line to an error, or replaces it with a better one.
pub fn explain(text: &mut dyn BufRead, format: Format, number: u64, error: &Error) -> Error {
    let (mut previous, mut found) = ((0, String::new()), None);
    for (at, line) in beginnings(text) {
        if is_conflict_marker(&line) {
            return at_line(at, CONFLICT);
        }
        if at == number && error.kind() == ErrorKind::InvalidData {
            found = match format {
                Format::Yaml => yaml_slip((previous.0, &previous.1), (at, &line)),
                _ => punctuation_slip(&line).map(|cause| at_line(at, cause)),
            };
        }
        if !line.is_empty() && !line.trim_start().starts_with('#') {
            previous = (at, line);
        }
    }
    found.unwrap_or_else(|| at_line(number, error))
}

fn punctuation_slip(line: &str) -> Option<&'static str> {
    let outside_quotes: String = line.split('"').step_by(2).collect();
    let outside_quotes = outside_quotes.split(['/', '#']).next()?;
    if let Some(slip) = slips::in_line(line) {
        Some(slip)
    } else if outside_quotes.contains(slips::is_odd_space) {
        Some(slips::ODD_SPACE)
    } else if outside_quotes.contains(['：', '＝']) {
        Some(FULL_WIDTH)
    } else if outside_quotes.contains(['“', '”', '，']) {
        Some("typographic quotes and full-width commas must be an ASCII \" or ,")
    } else {
        None
    }
}

fn yaml_slip((before, previous): (u64, &str), (at, line): (u64, &str)) -> Option<Error> {
    let indentation = |line: &str| line.len() - line.trim_start().len();
    let name_slip = |line: &str| match line.trim_start() {
        line if has_full_width_separator(line) => Some(FULL_WIDTH),
        line if lacks_space(line) && !line.contains(": ") => Some(NO_SPACE),
        line if is_assignment(line) && before == 0 => Some(ASSIGNMENT_ADVICE),
        line if is_assignment(line) && !line.contains(": ") => {
            Some("YAML needs 'name: value' instead of 'name=value'")
        }
        _ => None,
    };
    if let Some(cause) = slips::in_invalid_yaml(line) {
        return Some(at_line(at, cause));
    }
    // The parser takes such a line for the start of a long text, and stumbles over the next one.
    if let Some(cause) = name_slip(previous).filter(|_| indentation(previous) <= indentation(line)) {
        return Some(at_line(before, cause));
    }
    // The last line of an export.
    if previous.starts_with("quorate-end") {
        return Some(at_line(
            at,
            "keys belong under quorate-keys, before the line with quorate-end",
        ));
    }
    let entry = line.trim_start();
    let value = entry
        .split_once(": ")
        .map_or(entry.trim_start_matches("- "), |(_, value)| value.trim_start());
    let cause = match value.chars().next() {
        _ if name_slip(line).is_some() => name_slip(line)?.to_owned(),
        Some('"') if value.contains('\\') => {
            "in double quotes, a backslash starts an escape; use single quotes".to_owned()
        }
        Some('"' | '\'') => "the quotes don't match, or text follows the closing one".to_owned(),
        Some(first @ ('*' | '&' | '@' | '`' | '%' | '!' | '|' | '>' | '[' | '{' | ',' | '?')) => {
            format!(
                "{first} has a special meaning at the start of a value; if this is text, put it in quotes"
            )
        }
        _ if entry.contains(": ") && (value.contains(": ") || value.ends_with(':')) => {
            "a value that contains a colon and a space needs quotes".to_owned()
        }
        _ if before > 0 && entry.contains(':') && indentation(line) != indentation(previous) => {
            "the indentation doesn't match that of the lines before".to_owned()
        }
        _ => return None,
    };
    Some(at_line(at, cause))
}

/// Returns the beginning of a name in quotes.
pub(crate) fn quote(name: &[u8]) -> String {
    let (start, rest) = name.split_at(name.len().min(200));
    let more = if rest.is_empty() { "" } else { "..." };
    format!("{:?}{more}", String::from_utf8_lossy(start))
}
