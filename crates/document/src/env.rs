//! Reads `.env` files by the rules of Docker Compose, but leaves `$` as it is. The crate dotenvy always expands it.
//!
//! The format has no standard. What Compose, python-dotenv, Node's dotenv, systemd or the shell would make another value
//! of gets a warning. It is ambiguous if the line was probably written for that other value.

use crate::diagnosis::syntax_error;
use crate::format::is_word;
use crate::lines::{Lines, utf8};
use crate::path::Path;
use crate::sink::{Concern, Leaf, Sink, State};
use crate::slips::{self, CONFLICT, HIDDEN_VALUE, is_conflict_marker};
use std::io::{BufRead, Error, Result};

const DOLLARS: &str = "$$ is one dollar sign to Docker Compose, and two to other programs. Put the value in single quotes, with as many as you mean";
const VARIABLE: &str =
    "a variable such as ${NAME} is not expanded. If the $ is meant as text, put the value in single quotes";
const CONTINUED: &str = "a backslash at the end of a line is text to Docker Compose, but systemd and the shell join the next \
    line to it. Write the value on one line, or put it in single quotes";
const HASH: &str =
    "programs disagree about whether this # starts a comment. Put the value in quotes, even an empty one";
const ESCAPE: &str =
    "Docker Compose and python-dotenv disagree about a backslash in this value, or read it in another way";
const BACKTICKS: &str = "backticks are text to Docker Compose, quotes to Node's dotenv, and a command to the shell. Put the value in single quotes";
const HEADING: &str = "expected NAME=value, but this looks like nested YAML. Write NAME= for an empty value, or add --format yaml";
const NO_VALUE: &str = "a name without = would get its value from the environment. Write NAME=value, or remove the line; a value with several lines needs quotes";

pub(crate) fn read(input: &mut dyn BufRead, sink: &mut dyn Sink) -> Result<()> {
    let mut lines = Lines::new(input, sink.state().options);
    let mut previous_name = String::new();
    while let Some(line) = lines.line()? {
        let state = sink.state();
        state.line = lines.number;
        // The semicolon is systemd's.
        if matches!(line.trim_ascii_start(), [] | [b'#' | b';', ..]) {
            continue;
        }
        let line = utf8(line)?;
        if let Some(slip) = slips::in_line(line.strip_prefix("export ").unwrap_or(&line)) {
            state.warn(Concern::Ambiguity, slip);
        }
        let word = without_export(line.split(" #").next().unwrap_or_default());
        if is_word(word) {
            // In a shell script, `export NAME` follows the assignment.
            if word != previous_name {
                state.warn(Concern::Ambiguity, NO_VALUE);
            }
            continue;
        }
        let (name, rest) = split(&line)
            .ok_or_else(|| syntax_error("expected NAME=value; a value with several lines needs quotes"))?;
        if rest.trim_ascii().is_empty() && !line.contains('=') {
            state.warn(Concern::Ambiguity, HEADING);
        }
        name.clone_into(&mut previous_name);
        let value = match rest.trim_ascii_start().split_at_checked(1) {
            Some(("\"", rest)) => quoted('"', rest, &mut lines, state)?,
            Some(("'", rest)) => quoted('\'', rest, &mut lines, state)?,
            _ => unquoted(rest, state).to_owned(),
        };
        sink.leaf(
            &Path::default().entry(name, Leaf::Untyped)?,
            value.as_bytes(),
            Leaf::Untyped,
        )?;
    }
    Ok(())
}

fn without_export(name: &str) -> &str {
    let name = name.trim();
    let rest = name
        .strip_prefix("export")
        .filter(|rest| rest.starts_with([' ', '\t']));
    rest.map_or(name, str::trim)
}

fn unquoted<'a>(text: &'a str, state: &mut State) -> &'a str {
    let comment = [" #", "\t#"]
        .into_iter()
        .filter_map(|start| text.find(start))
        .min();
    let (value, comment) = text.split_at(comment.unwrap_or(text.len()));
    let value = value.trim_ascii();
    for (at, _) in value
        .match_indices('$')
        .filter(|(at, _)| !value[..*at].ends_with('$'))
    {
        check_dollar(&value[at + 1..], state);
    }
    // Node's dotenv ends a value at any #. Compose needs a value and then a space before it.
    if value.is_empty() && comment.get(2..).is_some_and(slips::may_be_value) {
        state.warn(Concern::Ambiguity, HIDDEN_VALUE);
    } else if value.contains('#') || comment.starts_with('\t') || (value.is_empty() && !comment.is_empty()) {
        state.warn(Concern::Remark, HASH);
    }
    if let Some(before) = value.strip_suffix('\\').filter(|_| comment.is_empty()) {
        let is_windows_path = (before.contains('\\') || before.ends_with(':')) && !before.ends_with(' ');
        if !is_windows_path {
            state.warn(Concern::Ambiguity, CONTINUED);
        }
    }
    if slips::has_odd_end(value) {
        state.warn(Concern::Ambiguity, slips::ODD_SPACE);
    }
    if value.starts_with('`') {
        state.warn(Concern::Ambiguity, BACKTICKS);
    }
    value
}

/// Checks the text after a dollar sign.
fn check_dollar(rest: &str, state: &mut State) {
    if rest.starts_with('$') {
        state.warn(Concern::Ambiguity, DOLLARS);
    } else if rest.starts_with(|c: char| c.is_ascii_alphabetic() || matches!(c, '{' | '_')) {
        state.warn(Concern::Remark, VARIABLE);
    }
}

fn split(line: &str) -> Option<(&str, &str)> {
    let (name, rest) = line.split_at(line.find(['=', ':'])?);
    let name = without_export(name);
    // Neither a URL nor one of YAML's blocks of text.
    let is_entry = rest.starts_with('=')
        || rest.trim_end() == ":"
        || rest
            .strip_prefix(": ")
            .is_some_and(|value| !value.starts_with(['|', '>']));
    (is_entry && is_word(&name.replace(['[', ']', '/'], ""))).then_some((name, &rest[1..]))
}

/// Reads up to the closing quote, which can be on a later line.
fn quoted(quote: char, start: &str, lines: &mut Lines<'_>, state: &mut State) -> Result<String> {
    let (mut value, mut line) = (String::new(), start.to_owned());
    loop {
        let mut rest = line.chars();
        while let Some(c) = rest.next() {
            let is_at_end = |rest: &str| matches!(rest.trim_ascii_start().as_bytes(), [] | [b'#', ..]);
            if c == quote {
                let mismatch = || Error::other("the quotes don't match, or text follows the closing one");
                return is_at_end(rest.as_str()).then_some(value).ok_or_else(mismatch);
            }
            let escaped = match (c, quote, rest.clone().next()) {
                ('\\', '"', Some('n')) => Some('\n'),
                ('\\', '"', Some('r')) => Some('\r'),
                ('\\', '"', Some('t')) => Some('\t'),
                ('\\', '"', next @ Some('"' | '\\' | '$')) => next,
                // Unless it is a path such as 'C:\temp\'.
                ('\\', '\'', next @ Some('\'')) if !is_at_end(&rest.as_str()[1..]) => next,
                _ => None,
            };
            match (c, quote, rest.clone().next()) {
                ('$', '"', _) if !value.ends_with('$') => check_dollar(rest.as_str(), state),
                ('\\', '"', None) => state.warn(Concern::Ambiguity, CONTINUED),
                ('\\', '"', Some('a' | 'b' | 'f' | 'v' | '0' | '$' | '\''))
                | ('\\', '\'', Some('\\' | '\'')) => state.warn(Concern::Remark, ESCAPE),
                _ => {}
            }
            value.push(escaped.inspect(|_| _ = rest.next()).unwrap_or(c));
        }
        value.push('\n');
        state.options.check_value(value.len())?;
        line = utf8(
            lines
                .line()?
                .ok_or_else(|| Error::other("the closing quote is missing"))?,
        )?;
        if is_conflict_marker(&line) {
            state.warn(Concern::Ambiguity, CONFLICT);
        }
    }
}
