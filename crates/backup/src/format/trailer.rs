//! The checksum of the log that an object joins: before a segment, or at the last entry of a snapshot.
//!
//! It follows the last frame, where earlier versions stop reading, and has a CRC-32C of its own.
//!
//! Both numbers have 4 bytes, and the CRC-32C covers the object's name and the checksum. The trailer is optional.

use std::io::{self, ErrorKind, Read, Write};

fn encode(path: &str, link: u32) -> Vec<u8> {
    let sum = crc32c::crc32c_append(crc32c::crc32c(path.as_bytes()), &link.to_le_bytes());
    [link.to_le_bytes(), sum.to_le_bytes()].concat()
}

pub(crate) fn write_trailer(out: &mut impl Write, path: &str, link: Option<u32>) -> io::Result<()> {
    link.map_or(Ok(()), |link| out.write_all(&encode(path, link)))
}

/// Reads what follows the last frame of an object.
pub(crate) fn read_trailer(input: impl Read, path: &str) -> io::Result<Option<u32>> {
    let mut bytes = Vec::new();
    if input.take(8).read_to_end(&mut bytes)? == 0 {
        return Ok(None);
    }
    match bytes.first_chunk().copied().map(u32::from_le_bytes) {
        Some(link) if bytes == encode(path, link) => Ok(Some(link)),
        _ => Err(io::Error::new(
            ErrorKind::InvalidData,
            "wrong checksum after the last frame",
        )),
    }
}
