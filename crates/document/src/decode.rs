//! Turns the bytes of a file into text.

use crate::diagnosis::at_line;
use crate::lines::NOT_UTF8;
use encoding_rs::{DecoderResult, UTF_8};
use std::io::{BufRead, Error, Result, Write};

const BINARY: &str = "the file is binary, or is UTF-16 without a byte order mark; save the file as UTF-8";

/// Copies UTF-8, or UTF-16 with a byte order mark, as UTF-8 without the mark. An error names the first line that is not text.
pub fn decode(input: &mut dyn BufRead, out: &mut dyn Write) -> Result<()> {
    let mut decoder = UTF_8.new_decoder();
    let mut buffer = [0; 8 << 10];
    let mut line = 1;
    loop {
        let chunk = input.fill_buf()?;
        let is_last = chunk.is_empty();
        let (result, read, written) = decoder.decode_to_utf8_without_replacement(chunk, &mut buffer, is_last);
        input.consume(read);
        for byte in &buffer[..written] {
            match byte {
                0 => return Err(at_line(line, BINARY)),
                b'\n' => line += 1,
                _ => {}
            }
        }
        out.write_all(&buffer[..written])?;
        match result {
            DecoderResult::Malformed(..) => return Err(at_line(line, NOT_UTF8)),
            DecoderResult::InputEmpty if is_last => return Ok(()),
            DecoderResult::InputEmpty | DecoderResult::OutputFull => {}
        }
    }
}

/// Returns the text of a file that is in memory, by the rules of [`decode`].
pub fn text(mut bytes: &[u8]) -> Result<String> {
    let mut text = Vec::new();
    decode(&mut bytes, &mut text)?;
    String::from_utf8(text).map_err(Error::other)
}
