//! Splits a body that arrives in chunks into its JSON objects.

use bytes::{Bytes, BytesMut};
use std::fmt;

/// Incremental scanner for top-level JSON objects. Scans each byte once, regardless of how the body is split.
pub(super) struct JsonObjectSplitter {
    buffer: BytesMut,
    /// The most that the allocation of `buffer` has held.
    peak: usize,
    scanned: usize,
    depth: usize,
    in_string: bool,
    escaped: bool,
    bytes_max: usize,
    has_object: bool,
    /// Whether other text has followed an object. etcd ignores it, and everything after it.
    has_ended: bool,
}

/// Error in the sequence of objects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Error {
    /// Neither an object nor whitespace at the start.
    NotAnObject,
    /// An object of more than this number of bytes.
    TooLarge(usize),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::NotAnObject => f.write_str("request body is not a sequence of JSON objects"),
            Error::TooLarge(max) => write!(f, "request object larger than {max} bytes"),
        }
    }
}

impl JsonObjectSplitter {
    /// Creates a splitter for objects of at most `bytes_max` bytes.
    pub(crate) fn new(bytes_max: usize) -> JsonObjectSplitter {
        JsonObjectSplitter {
            buffer: BytesMut::new(),
            peak: 0,
            scanned: 0,
            depth: 0,
            in_string: false,
            escaped: false,
            bytes_max,
            has_object: false,
            has_ended: false,
        }
    }

    /// Appends the next bytes of the body.
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        if !self.has_ended {
            self.buffer.extend_from_slice(bytes);
            self.peak = self.peak.max(self.buffer.len());
        }
    }

    /// Returns the next complete object. Only its braces and strings are checked, not its contents.
    pub(crate) fn next(&mut self) -> Result<Option<Bytes>, Error> {
        while let Some(byte) = self.buffer.get(self.scanned).copied() {
            self.scanned += 1;
            if self.scanned > self.bytes_max {
                return Err(Error::TooLarge(self.bytes_max));
            }
            match byte {
                _ if self.escaped => self.escaped = false,
                b'\\' if self.in_string => self.escaped = true,
                b'"' if self.depth > 0 => self.in_string = !self.in_string,
                _ if self.in_string => {}
                b'{' => self.depth += 1,
                b'}' if self.depth > 0 => {
                    self.depth -= 1;
                    if self.depth == 0 {
                        let object = self.buffer.split_to(self.scanned).freeze();
                        self.scanned = 0;
                        self.has_object = true;
                        return Ok(Some(object));
                    }
                }
                _ if self.depth > 0 => {}
                _ if byte.is_ascii_whitespace() => {
                    let _ = self.buffer.split_to(self.scanned);
                    self.scanned = 0;
                }
                _ if self.has_object => (self.buffer, self.has_ended) = (BytesMut::new(), true),
                _ => return Err(Error::NotAnObject),
            }
        }
        // A stream must not keep the memory of its largest object.
        if self.buffer.len() < self.peak / 2 {
            (self.buffer, self.peak) = (BytesMut::from(&self.buffer[..]), self.buffer.len());
        }
        Ok(None)
    }

    /// Returns whether the body currently ends within an object.
    pub(crate) fn is_inside(&self) -> bool {
        self.depth > 0
    }

    /// Returns how many bytes are buffered: those of an incomplete object once [`next`](Self::next) has returned `None`.
    pub(crate) fn buffered(&self) -> usize {
        self.buffer.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(body: &str, size: usize) -> Result<Vec<String>, Error> {
        let mut splitter = JsonObjectSplitter::new(100);
        let mut objects = Vec::new();
        for chunk in body.as_bytes().chunks(size) {
            splitter.push(chunk);
            while let Some(object) = splitter.next()? {
                objects.push(String::from_utf8(object.to_vec()).unwrap());
            }
        }
        assert!(!splitter.is_inside());
        Ok(objects)
    }

    #[test]
    fn objects_are_found_regardless_of_chunk_size() {
        let body = "\n{\"a\":{\"b\":\"}\\\"{\\\\\"}} {}\r\n{\"c\":[{}]}{\"d\":1}\n";
        for size in 1..=body.len() {
            assert_eq!(
                split(body, size).unwrap(),
                [
                    "{\"a\":{\"b\":\"}\\\"{\\\\\"}}",
                    "{}",
                    "{\"c\":[{}]}",
                    "{\"d\":1}"
                ]
            );
        }
    }

    #[test]
    fn other_values_and_large_objects_are_rejected() {
        assert_eq!(split("[]", 1), Err(Error::NotAnObject));
        assert_eq!(
            split("{}} {} {", 1).unwrap(),
            ["{}"],
            "text after an object ends the body"
        );
        assert_eq!(split("}", 1), Err(Error::NotAnObject));
        assert_eq!(
            split(&format!("{{\"a\":\"{}\"}}", "x".repeat(200)), 7),
            Err(Error::TooLarge(100))
        );
    }
}
