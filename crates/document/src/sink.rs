//! What a reader reports.

use crate::options::Options;
use crate::path::Path;
use crate::yaml_events::{Event, Source};
use std::fmt;
use std::io::Result;
use std::ops::RangeInclusive;

/// How a value is written. That decides whether it can be a number or null.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Leaf {
    /// A string in quotes, or a block of text.
    Text,
    /// YAML without quotes, which may be nothing at all.
    Plain,
    /// A number, a date, a boolean or null in JSON or TOML.
    Literal,
    /// A value in a format without types.
    #[default]
    Untyped,
    EmptyMapping,
    EmptyList,
}

/// Receives the parts of a document.
pub trait Sink {
    fn state(&mut self) -> &mut State;

    fn leaf(&mut self, path: &Path, value: &[u8], leaf: Leaf) -> Result<()>;

    /// Announces a value of JSON or YAML before its leaves. `tag` is one of YAML's custom tags.
    fn begin(&mut self, _path: &Path, _tag: Option<&str>) {}

    /// Offers an entry at the top level of YAML. Returns the first event of its value, unless the sink has read that.
    fn intercept(&mut self, _name: &[u8], value: Event, _next: &mut Source<'_>) -> Result<Option<Event>> {
        Ok(Some(value))
    }
}

/// What a reader shares with its sink.
pub struct State {
    pub options: Options,
    /// The line of the current entry, or of an error.
    pub line: u64,
    /// The number of documents in the file.
    pub documents: u32,
    /// One of each kind.
    pub warnings: Vec<Warning>,
    /// The lines of YAML that continue a quoted scalar or a block of text, in order.
    pub(crate) quoted_lines: Vec<RangeInclusive<u64>>,
}

impl State {
    pub fn new(options: Options) -> State {
        State {
            options,
            line: 1,
            documents: 1,
            warnings: Vec::new(),
            quoted_lines: Vec::new(),
        }
    }

    /// Adds a warning about the current line.
    pub(crate) fn warn(&mut self, concern: Concern, text: &'static str) {
        match self.warnings.iter_mut().find(|known| known.text == text) {
            Some(known) if known.last_line == self.line => {}
            Some(known) => (known.last_line, known.others) = (self.line, known.others + 1),
            None => self.warnings.push(Warning {
                concern,
                text,
                first_line: self.line,
                last_line: self.line,
                others: 0,
            }),
        }
    }
}

/// What may be wrong with a valid file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Concern {
    /// The format gives the line one meaning, but another program or its author may expect another value.
    Remark,
    /// The line has two likely meanings, and the file doesn't say which is meant.
    Ambiguity,
}

/// A doubt about some lines.
pub struct Warning {
    pub concern: Concern,
    text: &'static str,
    first_line: u64,
    last_line: u64,
    others: u64,
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Warning {
            text,
            first_line,
            last_line,
            ..
        } = self;
        match self.others {
            0 => write!(f, "line {first_line}: {text}"),
            1 => write!(f, "lines {first_line} and {last_line}: {text}"),
            others => write!(f, "line {first_line} and {others} others: {text}"),
        }
    }
}
