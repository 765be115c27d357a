//! What the writer and the readers of exports agree on.

use document::yaml::decode_binary;
use std::io;
use std::path::Path;

/// The fields of an export. Each one identifies the file as an export, so their order does not matter, and a truncated
/// export never passes for a plain file.
pub(super) const PREFIX: &str = "quorate-prefix";
pub(super) const KEYS: &str = "quorate-keys";
/// Last field in YAML, where a truncated file is usually still valid.
pub(super) const END: &str = "quorate-end";
/// Precedes base64. It is YAML's tag for binary data, and a part of the string in JSON.
pub(super) const BINARY: &str = "!!binary";

/// The syntax of an export.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Syntax {
    Json,
    Yaml,
}

impl Syntax {
    /// Returns the syntax that the file's extension names.
    pub fn of(path: &Path) -> Option<Syntax> {
        match path.extension()?.to_ascii_lowercase().to_str()? {
            "json" => Some(Syntax::Json),
            "yaml" | "yml" => Some(Syntax::Yaml),
            _ => None,
        }
    }
}

/// Returns the bytes that a name or value of an export stands for.
pub(super) fn decode(text: String) -> io::Result<Vec<u8>> {
    match text.strip_prefix(BINARY) {
        Some(encoded) => decode_binary(encoded),
        None => Ok(text.into_bytes()),
    }
}
