//! Splits JSON into its values, which serde_json then parses one by one. Parsing the whole file would need memory for
//! all of it, hide repeated names, and turn `1.10` into `1.1`.
//!
//! A serde_json visitor would stream too, but it gets `1.10` as a float and no line numbers. It also buffers a string
//! of any size, and stops at 127 levels instead of the documented 128.
//!
//! Comments and trailing commas are allowed everywhere, as in the configuration files of .NET and VS Code.

use crate::diagnosis::{quote, syntax_error};
use crate::lines::utf8;
use crate::options::{Options, check_depth};
use crate::path::Path;
use crate::sink::{Leaf, Sink};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;
use std::io::{BufRead, Error, Result};

/// More fields than an entry of etcd or Consul has.
const RECORD_FIELDS_MAX: usize = 32;

pub(crate) fn read(input: &mut dyn BufRead, sink: &mut dyn Sink) -> Result<()> {
    read_with(input, sink, |reader, sink| reader.leaves(&Path::default(), sink))
}

/// Lets `read` take the one value of a file.
pub fn read_with<S: Sink + ?Sized>(
    input: &mut dyn BufRead,
    sink: &mut S,
    read: fn(&mut Reader<'_>, &mut S) -> Result<()>,
) -> Result<()> {
    let mut reader = Reader {
        input,
        options: sink.state().options,
        line: 1,
    };
    let result = read(&mut reader, sink).and_then(|()| match reader.peek()? {
        Some(_) => Err(Error::other("there is more text after the JSON object")),
        None => Ok(()),
    });
    sink.state().line = reader.line;
    result
}

/// An object in a list of keys.
pub struct Record {
    /// Its fields. Nested ones are empty lists, because their trees would take many times the memory of their text.
    pub fields: Value,
    /// The field `value` as it is written, unless it is a string or null.
    pub literal: Option<String>,
}

pub struct Reader<'a> {
    input: &'a mut dyn BufRead,
    options: Options,
    pub line: u64,
}

impl Reader<'_> {
    /// Passes on each leaf of the next value.
    pub fn leaves(&mut self, path: &Path, sink: &mut dyn Sink) -> Result<()> {
        let first = self.peek()?;
        sink.state().line = self.line;
        sink.begin(path, None);
        let (brackets, empty) = match first {
            Some(b'{') => (*b"{}", Leaf::EmptyMapping),
            Some(b'[') => (*b"[]", Leaf::EmptyList),
            Some(b'"') => return sink.leaf(path, self.text()?.as_bytes(), Leaf::Text),
            _ => return sink.leaf(path, self.text()?.as_bytes(), Leaf::Literal),
        };
        check_depth(path.depth() + 1)?;
        let mut count: u64 = 0;
        self.items(brackets, &mut |reader| {
            let below = match empty {
                Leaf::EmptyMapping => path.entry(reader.name()?, Leaf::Text)?,
                _ => path.element(count)?,
            };
            count += 1;
            reader.leaves(&below, sink)
        })?;
        if count == 0 {
            sink.leaf(path, b"", empty)
        } else {
            Ok(())
        }
    }

    /// Returns an entry of a list of keys.
    pub fn record(&mut self) -> Result<Record> {
        let mut fields = serde_json::Map::new();
        let mut literal = None;
        self.items(*b"{}", &mut |reader| {
            let name = reader.name()?;
            let is_value = name.eq_ignore_ascii_case("value");
            let value = match reader.peek()? {
                Some(b'"' | b'n') => reader.value()?.0,
                _ if is_value => reader
                    .text()
                    .map(|text| literal = Some(text))
                    .map(|()| Value::Array(Vec::new()))?,
                Some(b'{' | b'[') => reader.text().map(|_| Value::Array(Vec::new()))?,
                _ => reader.value()?.0,
            };
            if fields.len() < RECORD_FIELDS_MAX && fields.insert(name.clone(), value).is_some() {
                return Err(Error::other(format!(
                    "the name {} occurs twice",
                    quote(name.as_bytes())
                )));
            }
            Ok(())
        })?;
        Ok(Record {
            fields: fields.into(),
            literal,
        })
    }

    /// Reads an object or an array, and calls `item` for each of its items.
    pub fn items(
        &mut self,
        [open, close]: [u8; 2],
        item: &mut dyn FnMut(&mut Self) -> Result<()>,
    ) -> Result<()> {
        self.expect(open)?;
        while self.peek()? != Some(close) {
            item(self)?;
            if self.peek()? != Some(close) {
                self.expect(b',')?;
            }
        }
        self.expect(close)
    }

    pub fn name(&mut self) -> Result<String> {
        if self.peek()?.ok_or_else(truncated)? != b'"' {
            return Err(syntax_error("expected a name in double quotes"));
        }
        let name = self.text()?;
        self.expect(b':')?;
        Ok(name)
    }

    /// Returns a string without its quotes, and any other value as it is written, less its comments and trailing commas.
    pub fn text(&mut self) -> Result<String> {
        Ok(match self.peek()? {
            Some(b'"') => self.value()?.0,
            _ => self.value::<IgnoredAny>()?.1.replace("\r\n", "\n"),
        })
    }

    /// Returns the next value and its source text.
    fn value<T: DeserializeOwned>(&mut self) -> Result<(T, String)> {
        self.peek()?;
        let first_line = self.line;
        let source = utf8(self.source()?)?;
        let value = serde_json::from_str(&source).map_err(|error| {
            self.line = first_line + error.line().saturating_sub(1) as u64;
            // The position in the message counts from the start of the value.
            let message = error.to_string();
            syntax_error(format!(
                "invalid JSON: {}",
                message.split(" at line ").next().unwrap_or_default()
            ))
        })?;
        self.line = first_line + source.matches('\n').count() as u64;
        Ok((value, source))
    }

    /// Returns the next value as standard JSON. Its lines keep their numbers.
    fn source(&mut self) -> Result<Vec<u8>> {
        let (mut source, mut scanner) = (Vec::new(), Scanner::default());
        loop {
            let chunk = self.input.fill_buf()?;
            if chunk.is_empty() {
                let is_whole = !source.is_empty() && scanner.depth == 0 && !scanner.is_in_string;
                return is_whole.then_some(source).ok_or_else(truncated);
            }
            let stop = (0..)
                .zip(chunk)
                .find_map(|(at, byte)| Some((at, scanner.stop(*byte)?)));
            let length = stop.map_or(chunk.len(), |(at, _)| at);
            source.extend_from_slice(&chunk[..length]);
            self.input.consume(length);
            check_depth(scanner.deepest)?;
            // Base64 adds a third.
            self.options.check_value(source.len() / 4 * 3)?;
            match stop {
                None => {}
                Some((_, Stop::End)) => return Ok(source),
                Some((_, Stop::Comment)) => {
                    let line_breaks = self.comment().inspect_err(|_| {
                        self.line += source.iter().filter(|byte| **byte == b'\n').count() as u64;
                    })?;
                    while source.pop_if(|byte| matches!(byte, b' ' | b'\t')).is_some() {}
                    source.resize(source.len() + line_breaks, b'\n');
                    // The comment may be all that separates two numbers.
                    if !matches!(self.input.fill_buf()?, [b' ' | b'\r' | b'\n', ..]) {
                        source.push(b' ');
                    }
                }
                Some((_, Stop::Close(bracket))) => {
                    if let Some(before) = source.trim_ascii_end().strip_suffix(b",")
                        && !matches!(before.trim_ascii_end(), [.., b'[' | b'{' | b','])
                    {
                        source.remove(before.len());
                    }
                    source.push(bracket);
                    self.input.consume(1);
                }
            }
        }
    }

    fn expect(&mut self, expected: u8) -> Result<()> {
        if self.peek()?.ok_or_else(truncated)? != expected {
            return Err(syntax_error(format!(
                "invalid JSON: expected '{}'",
                char::from(expected)
            )));
        }
        self.input.consume(1);
        Ok(())
    }

    /// Skips white space and comments, and returns the next byte.
    pub fn peek(&mut self) -> Result<Option<u8>> {
        loop {
            match self.input.fill_buf()?.first().copied() {
                Some(b'\n') => self.line += 1,
                Some(b' ' | b'\t' | b'\r') => {}
                Some(b'/') => {
                    self.line += self.comment()? as u64;
                    continue;
                }
                next => return Ok(next),
            }
            self.input.consume(1);
        }
    }

    /// Skips a comment, and returns the number of line breaks in it.
    fn comment(&mut self) -> Result<usize> {
        let mut next = || {
            self.input.consume(1);
            Result::Ok(self.input.fill_buf()?.first().copied())
        };
        let mut line_breaks = 0;
        match next()? {
            Some(b'/') => while !matches!(next()?, None | Some(b'\n' | b'\r')) {},
            Some(b'*') => {
                let mut last = [0; 2];
                while last != *b"*/" {
                    let unclosed = || Error::other("a comment lacks its closing */");
                    last = [last[1], next()?.ok_or_else(unclosed)?];
                    line_breaks += usize::from(last[1] == b'\n');
                }
                next()?;
            }
            _ => return Err(syntax_error("text needs double quotes")),
        }
        Ok(line_breaks)
    }
}

fn truncated() -> Error {
    Error::other("the file is truncated, or lacks a closing bracket")
}

/// Finds the end of a value without checking it.
#[derive(Default)]
struct Scanner {
    depth: usize,
    deepest: usize,
    is_in_string: bool,
    is_escaped: bool,
}

/// A byte that cannot simply be copied.
#[derive(Clone, Copy)]
enum Stop {
    /// It follows the value.
    End,
    Comment,
    Close(u8),
}

impl Scanner {
    fn stop(&mut self, byte: u8) -> Option<Stop> {
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'"' => self.is_in_string = !self.is_in_string,
            b'\\' => self.is_escaped = true,
            // A string cannot span lines, so a missing quote is reported where it is missing.
            _ if self.is_in_string => return (byte == b'\n').then_some(Stop::End),
            b'{' | b'[' => {
                self.depth += 1;
                self.deepest = self.deepest.max(self.depth);
            }
            b'}' | b']' | b',' | b':' | b'/' | b' ' | b'\t' | b'\r' | b'\n' if self.depth == 0 => {
                return Some(Stop::End);
            }
            b'}' | b']' => {
                self.depth -= 1;
                return Some(Stop::Close(byte));
            }
            b'/' => return Some(Stop::Comment),
            _ => {}
        }
        None
    }
}
