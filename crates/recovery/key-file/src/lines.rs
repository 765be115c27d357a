//! Lines of text.

use crate::options::Options;
use std::io::{BufRead, Error, Read, Result};

pub(crate) const NOT_UTF8: &str = "the text is not UTF-8; save it as UTF-8";

/// Lines without their ends, which are LF, CRLF or CR.
pub(crate) struct Lines<'a> {
    input: &'a mut dyn BufRead,
    options: &'a Options,
    /// The number of the last line.
    pub(crate) number: u64,
}

impl<'a> Lines<'a> {
    pub(crate) fn new(input: &'a mut dyn BufRead, options: &'a Options) -> Lines<'a> {
        Lines {
            input,
            options,
            number: 0,
        }
    }

    pub(crate) fn line(&mut self) -> Result<Option<Vec<u8>>> {
        let mut line = Vec::new();
        self.number += 1;
        loop {
            let chunk = self.input.fill_buf()?;
            if chunk.is_empty() {
                return Ok(Some(line).filter(|line| !line.is_empty()));
            }
            let length = chunk
                .iter()
                .position(|byte| matches!(byte, b'\n' | b'\r'))
                .unwrap_or(chunk.len());
            let end = chunk.get(length).copied();
            line.extend_from_slice(&chunk[..length]);
            self.options.check_value(line.len())?;
            self.input.consume(length + usize::from(end.is_some()));
            if end == Some(b'\r') && self.input.fill_buf()?.starts_with(b"\n") {
                self.input.consume(1);
            }
            if end.is_some() {
                return Ok(Some(line));
            }
        }
    }
}

/// Returns the numbers and the beginnings of the lines, for a look at a file of any kind.
pub(crate) fn beginnings(input: &mut dyn BufRead) -> impl Iterator<Item = (u64, String)> {
    (1..).zip(std::iter::from_fn(move || {
        let mut line = Vec::new();
        input.take(1024).read_until(b'\n', &mut line).ok()?;
        if *line.last()? != b'\n' {
            input.skip_until(b'\n').ok()?;
        }
        Some(String::from_utf8_lossy(&line).trim_end().to_owned())
    }))
}

pub(crate) fn utf8(bytes: Vec<u8>) -> Result<String> {
    String::from_utf8(bytes).map_err(|_| Error::other(NOT_UTF8))
}
