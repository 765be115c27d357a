//! Lines of text.

use crate::options::Options;
use std::io::{BufRead, Error, Result};

pub(crate) const NOT_UTF8: &str = "the text is not UTF-8; save the file as UTF-8";
pub(crate) const BEGINNING_BYTES: usize = 1024;

/// Lines without their ends, which are LF, CRLF or CR.
pub(crate) struct Lines<'a> {
    input: &'a mut dyn BufRead,
    options: Options,
    /// The number of the last line.
    pub(crate) number: u64,
}

impl<'a> Lines<'a> {
    pub(crate) fn new(input: &'a mut dyn BufRead, options: Options) -> Lines<'a> {
        Lines {
            input,
            options,
            number: 0,
        }
    }

    pub(crate) fn line(&mut self) -> Result<Option<Vec<u8>>> {
        self.number += 1;
        let mut line = Vec::new();
        let exists = read_line(self.input, &mut |part| {
            line.extend_from_slice(part);
            self.options.check_value(line.len())
        })?;
        Ok(exists.then_some(line))
    }
}

/// Passes on the parts of the next line, and returns whether there is one.
fn read_line(input: &mut dyn BufRead, take: &mut dyn FnMut(&[u8]) -> Result<()>) -> Result<bool> {
    let mut exists = false;
    loop {
        let chunk = input.fill_buf()?;
        if chunk.is_empty() {
            return Ok(exists);
        }
        exists = true;
        let length = chunk
            .iter()
            .position(|byte| matches!(byte, b'\n' | b'\r'))
            .unwrap_or(chunk.len());
        let end = chunk.get(length).copied();
        take(&chunk[..length])?;
        input.consume(length + usize::from(end.is_some()));
        if end == Some(b'\r') && input.fill_buf()?.starts_with(b"\n") {
            input.consume(1);
        }
        if end.is_some() {
            return Ok(true);
        }
    }
}

/// Returns the numbers and the beginnings of the lines, for a look at a file of any kind.
pub fn beginnings(input: &mut dyn BufRead) -> impl Iterator<Item = (u64, String)> {
    (1..).zip(std::iter::from_fn(move || {
        let mut line = Vec::new();
        let exists = read_line(input, &mut |part| {
            line.extend_from_slice(&part[..part.len().min(BEGINNING_BYTES - line.len())]);
            Ok(())
        });
        exists
            .ok()?
            .then(|| String::from_utf8_lossy(&line).trim_ascii_end().to_owned())
    }))
}

/// Returns the beginning of the first line that is neither empty nor a comment.
pub fn first_line(input: &mut dyn BufRead) -> Option<String> {
    let is_content = |line: &String| !line.is_empty() && !line.starts_with('#') && !line.starts_with("// ");
    beginnings(input)
        .map(|(_, line)| line.trim().to_owned())
        .find(is_content)
}

pub(crate) fn utf8(bytes: Vec<u8>) -> Result<String> {
    String::from_utf8(bytes).map_err(|_| Error::other(NOT_UTF8))
}
