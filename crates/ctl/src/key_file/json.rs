//! Splits a JSON object into its entries, which serde_json then parses one by one. Parsing the whole file would need
//! memory for all of it, hide repeated names, and turn `1.10` into `1.1`.

use super::contents::{Builder, KVS};
use super::syntax::{END, KEYS, PREFIX, decode};
use serde_json::Value;
use std::io::{BufRead, Error, Result};

pub(super) fn read(input: &mut dyn BufRead, builder: &mut Builder<'_>) -> Result<()> {
    let mut reader = Reader { input, line: 1 };
    let result = reader.file(builder);
    result.map_err(|error| Error::other(format!("line {}: {error}", reader.line)))
}

struct Reader<'a> {
    input: &'a mut dyn BufRead,
    line: usize,
}

impl Reader<'_> {
    fn file(&mut self, builder: &mut Builder<'_>) -> Result<()> {
        self.items(*b"{}", &mut |reader| reader.top_level(builder))?;
        match self.peek()? {
            Some(_) => Err(Error::other("there is more text after the JSON object")),
            None => Ok(()),
        }
    }

    fn top_level(&mut self, builder: &mut Builder<'_>) -> Result<()> {
        match self.name()?.as_str() {
            PREFIX => builder.field(PREFIX, &decode(self.text()?)?),
            END => builder.field(END, self.text()?.as_bytes()),
            KEYS => {
                builder.field(KEYS, &[])?;
                self.items(*b"{}", &mut |reader| {
                    builder.listed(&decode(reader.name()?)?, &decode(reader.text()?)?, 0)
                })
            }
            KVS if self.peek()? == Some(b'[') => {
                builder.field(KVS, &[])?;
                self.items(*b"[]", &mut |reader| builder.key_value(&reader.value()?.0))
            }
            name => builder.plain(name.as_bytes(), self.text()?.as_bytes()),
        }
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
            return Err(Error::other(
                "expected a name in double quotes; JSON has no comments or trailing commas",
            ));
        }
        let name = self.text()?;
        self.expect(b':')?;
        Ok(name)
    }

    /// Returns a string without its quotes, and any other value as it is written.
    fn text(&mut self) -> Result<String> {
        Ok(match self.value()? {
            (Value::String(text), _) => text,
            (_, source) => source.replace("\r\n", "\n"),
        })
    }

    /// Returns the next value and its source text.
    fn value(&mut self) -> Result<(Value, String)> {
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
            if end.is_some() {
                break;
            }
        }
        let source =
            String::from_utf8(source).map_err(|_| Error::other("the text is not UTF-8; save it as UTF-8"))?;
        let value = serde_json::from_str(&source).map_err(|error| {
            self.line += error.line().saturating_sub(1);
            // The position in the message counts from the start of the value.
            let message = error.to_string();
            Error::other(format!(
                "invalid JSON: {}",
                message.split(" at line ").next().unwrap_or_default()
            ))
        })?;
        self.line += source.matches('\n').count();
        Ok((value, source))
    }

    fn expect(&mut self, expected: u8) -> Result<()> {
        let found = self.peek()?.ok_or_else(truncated)?;
        if found != expected {
            return Err(Error::other(format!(
                "expected '{}', but found '{}'",
                char::from(expected),
                found.escape_ascii()
            )));
        }
        self.input.consume(1);
        Ok(())
    }

    /// Skips white space, and returns the next byte.
    fn peek(&mut self) -> Result<Option<u8>> {
        loop {
            match self.input.fill_buf()?.first().copied() {
                Some(b'\n') => self.line += 1,
                Some(b' ' | b'\t' | b'\r') => {}
                next => return Ok(next),
            }
            self.input.consume(1);
        }
    }
}

fn truncated() -> Error {
    Error::other("the file is truncated, or lacks a closing bracket")
}

/// Finds the end of a value without checking it.
#[derive(Default)]
struct Scanner {
    depth: usize,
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
            b'{' | b'[' => self.depth += 1,
            b'}' | b']' if self.depth > 0 => self.depth -= 1,
            b'}' | b']' | b',' | b':' | b' ' | b'\t' | b'\r' | b'\n' => return self.depth == 0,
            _ => {}
        }
        false
    }
}
