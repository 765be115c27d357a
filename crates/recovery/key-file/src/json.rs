//! Splits a JSON object into its entries, which serde_json then parses one by one. Parsing the whole file would need
//! memory for all of it, hide repeated names, and turn `1.10` into `1.1`.

use crate::contents::{Builder, KVS, NOT_CONSUL};
use crate::diagnosis::syntax_error;
use crate::lines::utf8;
use crate::options::{Nesting, Options, check_depth};
use crate::syntax::{END, KEYS, PREFIX, below, decode};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;
use std::io::{BufRead, Error, Result};

/// More fields than an entry of etcd or Consul has.
const RECORD_FIELDS_MAX: usize = 32;

pub(super) fn read(input: &mut dyn BufRead, builder: &mut Builder<'_>) -> Result<()> {
    with_reader(input, builder, |reader, builder| reader.file(builder))
}

/// Checks only the syntax.
pub(super) fn check(input: &mut dyn BufRead, builder: &mut Builder<'_>) -> Result<()> {
    with_reader(input, builder, |reader, builder| reader.leaves(b"", 1, builder))
}

fn with_reader(
    input: &mut dyn BufRead,
    builder: &mut Builder<'_>,
    read: fn(&mut Reader<'_>, &mut Builder<'_>) -> Result<()>,
) -> Result<()> {
    let mut reader = Reader {
        input,
        options: builder.options,
        line: 1,
    };
    let result = read(&mut reader, builder).and_then(|()| match reader.peek()? {
        Some(_) => Err(Error::other("there is more text after the JSON object")),
        None => Ok(()),
    });
    builder.line = reader.line;
    result
}

struct Reader<'a> {
    input: &'a mut dyn BufRead,
    options: &'a Options,
    line: u64,
}

impl Reader<'_> {
    fn file(&mut self, builder: &mut Builder<'_>) -> Result<()> {
        if self.peek()? != Some(b'[') {
            return self.items(*b"{}", &mut |reader| reader.top_level(builder));
        }
        self.items(*b"[]", &mut |reader| match reader.peek()? {
            Some(b'{') | None => reader.record(builder).and_then(|record| builder.consul(&record)),
            Some(_) => Err(Error::other(NOT_CONSUL)),
        })?;
        builder.require_keys()
    }

    fn top_level(&mut self, builder: &mut Builder<'_>) -> Result<()> {
        let name = self.name()?;
        builder.line = self.line;
        match name.as_str() {
            PREFIX => builder.field(PREFIX, &decode(self.text()?)?),
            END => builder.field(END, self.text()?.as_bytes()),
            KEYS => {
                builder.field(KEYS, &[])?;
                self.items(*b"{}", &mut |reader| {
                    let name = decode(reader.name()?)?;
                    builder.line = reader.line;
                    builder.listed(&name, &decode(reader.text()?)?, 0)
                })
            }
            KVS if self.peek()? == Some(b'[') => {
                builder.field(KVS, &[])?;
                self.items(*b"[]", &mut |reader| {
                    reader
                        .record(builder)
                        .and_then(|record| builder.key_value(&record))
                })
            }
            name if self.options.nesting == Nesting::Flatten => self.leaves(name.as_bytes(), 2, builder),
            name => {
                if matches!(self.peek()?, Some(b'{' | b'[')) && name != "header" {
                    builder
                        .note("Nested values are stored as JSON text. For one key per leaf, add --flatten.");
                }
                builder.plain(name.as_bytes(), self.text()?.as_bytes())
            }
        }
    }

    /// Adds a key for each leaf of the next value.
    fn leaves(&mut self, path: &[u8], depth: usize, builder: &mut Builder<'_>) -> Result<()> {
        let first = self.peek()?;
        builder.line = self.line;
        let brackets = match first {
            Some(b'{') => *b"{}",
            Some(b'[') => *b"[]",
            _ => return builder.plain(path, self.text()?.as_bytes()),
        };
        check_depth(depth)?;
        let mut count: u64 = 0;
        self.items(brackets, &mut |reader| {
            let name = if first == Some(b'{') {
                reader.name()?
            } else {
                count.to_string()
            };
            count += 1;
            reader.leaves(&below(path, name)?, depth + 1, builder)
        })?;
        if count == 0 {
            builder.plain(path, b"")
        } else {
            Ok(())
        }
    }

    /// Returns an object without its nested values, whose trees would take many times the memory of their text.
    fn record(&mut self, builder: &mut Builder<'_>) -> Result<Value> {
        self.peek()?;
        builder.line = self.line;
        let mut fields = serde_json::Map::new();
        self.items(*b"{}", &mut |reader| {
            let name = reader.name()?;
            let value = match reader.peek()? {
                Some(b'{' | b'[') => reader.text().map(|_| Value::Array(Vec::new()))?,
                _ => reader.value()?.0,
            };
            if fields.len() < RECORD_FIELDS_MAX {
                fields.insert(name, value);
            }
            Ok(())
        })?;
        Ok(fields.into())
    }

    /// Reads an object or an array, and calls `item` for each of its items.
    fn items(&mut self, [open, close]: [u8; 2], item: &mut dyn FnMut(&mut Self) -> Result<()>) -> Result<()> {
        self.expect(open)?;
        let mut is_first = true;
        while self.peek()? != Some(close) {
            if !std::mem::take(&mut is_first) {
                self.expect(b',')?;
            }
            item(self)?;
        }
        self.expect(close)
    }

    fn name(&mut self) -> Result<String> {
        if self.peek()?.ok_or_else(truncated)? != b'"' {
            return Err(syntax_error(
                "expected a name in double quotes (or no comma before the closing bracket)",
            ));
        }
        let name = self.text()?;
        self.expect(b':')?;
        Ok(name)
    }

    /// Returns a string without its quotes, and any other value as it is written.
    fn text(&mut self) -> Result<String> {
        Ok(match self.peek()? {
            Some(b'"') => self.value()?.0,
            _ => self.value::<IgnoredAny>()?.1.replace("\r\n", "\n"),
        })
    }

    /// Returns the next value and its source text.
    fn value<T: DeserializeOwned>(&mut self) -> Result<(T, String)> {
        self.peek()?;
        let mut source = Vec::new();
        let mut scanner = Scanner::default();
        loop {
            let chunk = self.input.fill_buf()?;
            if chunk.is_empty() {
                return Err(truncated());
            }
            let end = chunk.iter().position(|byte| scanner.is_after_value(*byte));
            let length = end.unwrap_or(chunk.len());
            source.extend_from_slice(&chunk[..length]);
            self.input.consume(length);
            check_depth(scanner.deepest)?;
            // Base64 adds a third.
            self.options.check_value(source.len() / 4 * 3)?;
            if end.is_some() {
                break;
            }
        }
        let source = utf8(source)?;
        let value = serde_json::from_str(&source).map_err(|error| {
            self.line += error.line().saturating_sub(1) as u64;
            // The position in the message counts from the start of the value.
            let message = error.to_string();
            syntax_error(format!(
                "invalid JSON: {}",
                message.split(" at line ").next().unwrap_or_default()
            ))
        })?;
        self.line += source.matches('\n').count() as u64;
        Ok((value, source))
    }

    fn expect(&mut self, expected: u8) -> Result<()> {
        let found = self.peek()?.ok_or_else(truncated)?;
        if found != expected {
            return Err(syntax_error(format!(
                "expected '{}', but found '{}'",
                char::from(expected),
                found.escape_ascii()
            )));
        }
        self.input.consume(1);
        Ok(())
    }

    /// Skips white space and comments, and returns the next byte.
    fn peek(&mut self) -> Result<Option<u8>> {
        loop {
            match self.input.fill_buf()?.first().copied() {
                Some(b'\n') => self.line += 1,
                Some(b' ' | b'\t' | b'\r') => {}
                Some(b'/') => self.comment()?,
                next => return Ok(next),
            }
            self.input.consume(1);
        }
    }

    /// Moves to the last byte of a comment. Many configuration files have them, although JSON does not.
    fn comment(&mut self) -> Result<()> {
        let mut next = || {
            self.input.consume(1);
            let byte = self.input.fill_buf()?.first().copied();
            self.line += u64::from(byte == Some(b'\n'));
            Result::Ok(byte)
        };
        match next()? {
            Some(b'/') => while next()?.is_some_and(|byte| byte != b'\n') {},
            Some(b'*') => {
                let mut last = [0; 2];
                while last != *b"*/" {
                    last = [last[1], next()?.ok_or_else(truncated)?];
                }
            }
            _ => return Err(syntax_error("text needs double quotes")),
        }
        Ok(())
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

impl Scanner {
    fn is_after_value(&mut self, byte: u8) -> bool {
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'"' => self.is_in_string = !self.is_in_string,
            b'\\' => self.is_escaped = true,
            // A string cannot span lines, so a missing quote is reported where it is missing.
            _ if self.is_in_string => return byte == b'\n',
            b'{' | b'[' => {
                self.depth += 1;
                self.deepest = self.deepest.max(self.depth);
            }
            b'}' | b']' if self.depth > 0 => self.depth -= 1,
            b'}' | b']' | b',' | b':' | b'/' | b' ' | b'\t' | b'\r' | b'\n' => return self.depth == 0,
            _ => {}
        }
        false
    }
}
