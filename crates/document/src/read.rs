//! Runs the reader of a format.

use crate::diagnosis::{at_line, explain};
use crate::format::Format;
use crate::lines::beginnings;
use crate::options::{Layout, Options};
use crate::sink::{Concern, Sink, State};
use crate::slips::{self, CONFLICT, HIDDEN_VALUE};
use crate::{env, json, properties, toml, yaml};
use std::io::{BufRead, Error, Result, Seek};

/// Reads a whole text, which has no byte order mark. An error names its line.
pub fn read(text: &mut (impl BufRead + Seek), format: Format, sink: &mut dyn Sink) -> Result<()> {
    let mut empty_lines = Vec::new();
    let result = match format {
        Format::Json => json::read(start(text)?, sink),
        Format::Yaml => yaml::read(start(text)?, sink).map(|lines| empty_lines = lines),
        Format::Toml => toml::read(start(text)?, sink),
        Format::Properties => properties::read(start(text)?, sink),
        Format::Env => env::read(start(text)?, sink),
    };
    let state = sink.state();
    let last_line = state.line;
    let slip = match format {
        Format::Yaml => slips::in_yaml(start(text)?, &state.quoted_lines),
        // A conflict can be inside a string of several lines.
        Format::Toml => slips::conflict(start(text)?).map(|at| (at, CONFLICT)),
        Format::Json | Format::Properties | Format::Env => None,
    };
    match (result, slip) {
        (Err(_), Some((at, slip))) if at <= last_line => return Err(at_line(at, slip)),
        (Err(error), _) => return Err(explain(start(text)?, format, last_line, &error)),
        (Ok(()), Some((at, slip))) => {
            state.line = at;
            state.warn(Concern::Ambiguity, slip);
        }
        (Ok(()), None) => {}
    }
    find_hidden_values(start(text)?, &empty_lines, state);
    Ok(())
}

/// Checks the lines, in ascending order, on which YAML has no value. In `colour: #fff`, that was not meant.
fn find_hidden_values(text: &mut dyn BufRead, numbers: &[u64], state: &mut State) {
    let lines = beginnings(text).take(numbers.last().map_or(0, |last| *last as usize));
    for (at, line) in lines.filter(|(at, _)| numbers.binary_search(at).is_ok()) {
        let line = line.replace('\t', " ");
        let comment = line.split_once(" #").map_or("", |(_, comment)| comment);
        state.line = at;
        if slips::may_be_value(comment) {
            state.warn(Concern::Ambiguity, HIDDEN_VALUE);
        } else if comment.starts_with(|c: char| !c.is_whitespace()) {
            state.warn(
                Concern::Remark,
                "# starts a comment, so the value is empty. If it is part of the value, put that in quotes",
            );
        }
    }
}

/// Returns the first slip in YAML that another parser reads, whether or not it is valid.
pub fn find_slip(yaml: &str) -> Option<Error> {
    let mut state = State::new(Options {
        layout: Layout::Tree,
        document: None,
        value_bytes_max: 2 * yaml.len() + (1 << 20),
        held_bytes_max: 16 << 20,
        total_bytes_max: 16 << 20,
    });
    let is_valid = yaml::check(&mut yaml.as_bytes(), &mut state).is_ok();
    let found = slips::in_yaml(&mut yaml.as_bytes(), &state.quoted_lines).or_else(|| {
        let (at, line) = beginnings(&mut yaml.as_bytes()).find(|(at, _)| !is_valid && *at == state.line)?;
        Some((at, slips::in_invalid_yaml(&line)?))
    });
    found.map(|(at, slip)| at_line(at, slip))
}

/// Fails if a file of any kind has a git conflict.
pub fn check_conflicts(text: &mut dyn BufRead) -> Result<()> {
    slips::conflict(text).map_or(Ok(()), |at| Err(at_line(at, CONFLICT)))
}

/// Returns the text from its beginning.
pub fn start<T: Seek>(text: &mut T) -> Result<&mut T> {
    text.rewind().map(|()| text)
}
