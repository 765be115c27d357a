//! JSON objects whose last field is a CRC-32C of the others. Earlier versions ignore that field and do not write it.

use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, ErrorKind};

const CHECKSUM_FIELD: &str = r#","crc32c":"#;

/// Encodes a struct with at least one field.
pub(crate) fn encode(value: &impl Serialize) -> io::Result<String> {
    let json = serde_json::to_string(value)?;
    Ok(with_checksum(json.strip_suffix('}').unwrap_or(&json)))
}

/// Decodes an object. Any damage is [`ErrorKind::InvalidData`].
pub(crate) fn decode<T: DeserializeOwned>(json: &[u8]) -> io::Result<T> {
    let text = String::from_utf8_lossy(json);
    let parts = text.rsplit_once(CHECKSUM_FIELD);
    if parts.is_some_and(|(fields, _)| with_checksum(fields) != text.trim_end()) {
        return Err(io::Error::new(ErrorKind::InvalidData, "it fails its checksum"));
    }
    serde_json::from_slice(json).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
}

fn with_checksum(fields: &str) -> String {
    format!("{fields}{CHECKSUM_FIELD}{}}}", crc32c::crc32c(fields.as_bytes()))
}
