//! Byte order marks and UTF-16, which PowerShell uses for redirected output.

use crate::buffer::Buffer;
use restore_prefix::TempFiles;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};

/// Returns a copy in UTF-8 without a byte order mark. Unlike a pipe, the copy can be read twice.
pub(super) fn to_utf8(input: &mut dyn Read, files: &TempFiles) -> io::Result<Buffer> {
    let mut head = Vec::new();
    input.take(3).read_to_end(&mut head)?;
    let mut copy = BufWriter::new(Buffer::new(files));
    match &head[..] {
        [0xff, 0xfe, rest @ ..] => from_utf16(&mut rest.chain(input), u16::from_le_bytes, &mut copy)?,
        [0xfe, 0xff, rest @ ..] => from_utf16(&mut rest.chain(input), u16::from_be_bytes, &mut copy)?,
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => _ = io::copy(&mut rest.chain(input), &mut copy)?,
    }
    let mut copy = copy.into_inner()?;
    copy.rewind()?;
    Ok(copy)
}

fn from_utf16(input: &mut dyn Read, unit: fn([u8; 2]) -> u16, out: &mut dyn Write) -> io::Result<()> {
    let invalid = || io::Error::other("the file is not valid UTF-16; save it as UTF-8");
    let mut bytes = BufReader::new(input).bytes();
    let mut result = Ok(());
    let units = std::iter::from_fn(|| {
        let pair = bytes
            .next()?
            .and_then(|first| Ok([first, bytes.next().ok_or_else(invalid)??]));
        pair.map(unit).map_err(|error| result = Err(error)).ok()
    });
    for character in char::decode_utf16(units) {
        out.write_all(
            character
                .map_err(|_| invalid())?
                .encode_utf8(&mut [0; 4])
                .as_bytes(),
        )?;
    }
    result
}
