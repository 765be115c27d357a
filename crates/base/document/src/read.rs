//! Runs the reader of a format.

use crate::diagnosis::explain;
use crate::format::Format;
use crate::lines::beginnings;
use crate::sink::{Concern, Sink, State};
use crate::{env, json, properties, toml, yaml};
use std::io::{BufRead, Result, Seek};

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
    if let Err(error) = result {
        return Err(explain(start(text)?, format, sink.state().line, &error));
    }
    find_hidden_values(start(text)?, &empty_lines, sink.state());
    Ok(())
}

/// Checks the lines, in ascending order, on which YAML has no value. In `colour: #fff`, that was not meant.
fn find_hidden_values(text: &mut dyn BufRead, numbers: &[u64], state: &mut State) {
    let lines = beginnings(text).take(numbers.last().map_or(0, |last| *last as usize));
    for (at, line) in lines.filter(|(at, _)| numbers.binary_search(at).is_ok()) {
        let line = line.replace('\t', " ");
        let comment = line.split_once(" #").map_or("", |(_, comment)| comment);
        if comment.starts_with(|c: char| !c.is_whitespace()) {
            state.line = at;
            state.warn(
                Concern::Value,
                "# starts a comment, so the value is empty. If it is part of the value, put that in quotes",
            );
        }
    }
}

/// Returns the text from its beginning.
pub fn start<T: Seek>(text: &mut T) -> Result<&mut T> {
    text.rewind().map(|()| text)
}
