//! Recognizes what a failed download leaves in a file instead of the keys.

use crate::doubts::{Doubts, Prevents};
use document::{Format, Leaf};
use serde_json::Value;
use std::collections::BTreeSet;

/// The names in the error responses of HTTP APIs, among them those of etcd 3.5.
const ERROR_FIELDS: [&str; 10] = [
    "error",
    "errors",
    "message",
    "code",
    "status",
    "details",
    "documentation_url",
    "grpc_code",
    "http_code",
    "http_status",
];
/// More than any of these names, or an error of our API, can take.
const NAME_BYTES_MAX: usize = 64;
const ERROR_BYTES_MAX: usize = 16 << 10;

/// The first few names of a file, which are the same with and without `--flatten`.
#[derive(Default)]
pub(crate) struct Outline {
    names: BTreeSet<String>,
    /// Whether there is a field `code` with the number of a gRPC error.
    has_grpc_code: bool,
    /// Whether there is a field `header` with the ID of a cluster, as in all responses.
    has_header: bool,
}

impl Outline {
    pub(crate) fn add(&mut self, name: &[u8], value: &[u8], leaf: Leaf) {
        let json = || -> Value {
            let text = Some(value).filter(|_| leaf != Leaf::Text && value.len() <= ERROR_BYTES_MAX);
            text.and_then(|text| serde_json::from_slice(text).ok())
                .unwrap_or_default()
        };
        let is_code = |value: &Value| matches!(value.as_u64(), Some(1..=16));
        match name {
            b"code" | b"error/code" => self.has_grpc_code |= is_code(&json()),
            b"error" => self.has_grpc_code |= is_code(&json()["code"]),
            b"header/cluster_id" => self.has_header = true,
            b"header" => self.has_header |= !json()["cluster_id"].is_null(),
            _ => {}
        }
        if self.names.len() > ERROR_FIELDS.len() {
            return;
        }
        let name = String::from_utf8_lossy(&name[..name.len().min(NAME_BYTES_MAX)]);
        // The error of a stream is wrapped in this field.
        let inner = name
            .strip_prefix("error/")
            .inspect(|_| _ = self.names.insert("error".to_owned()));
        let name = inner.unwrap_or(&name);
        let name = match name.split_once('/') {
            Some(("details", _)) => "details",
            Some(("errors", rest)) if rest.starts_with(|c: char| c.is_ascii_digit()) => "errors",
            _ => name,
        };
        self.names.insert(name.to_owned());
    }

    pub(crate) fn has_only(&self, known: &[&str]) -> bool {
        self.names.iter().all(|name| known.contains(&name.as_str()))
    }

    /// Adds a doubt if these are not keys. `is_confirmed` says that the user has named the format.
    pub(crate) fn check(&self, format: Format, is_confirmed: bool, doubts: &mut Doubts) {
        let names = Vec::from_iter(self.names.iter().map(String::as_str));
        let is_telling = |name: &&str| name.starts_with("error") || *name == "documentation_url";
        let is_error = match names[..] {
            [name]
                if ["Error", "errors", "etcdserver"].contains(&name)
                    || matches!(name.parse(), Ok(400..600)) =>
            {
                true
            }
            _ => format == Format::Json && names.iter().any(is_telling) && self.has_only(&ERROR_FIELDS),
        };
        // Pipelines name the format of their standard input, so that must not confirm an answer of our own API.
        let text = if self.has_grpc_code
            && self.has_only(&ERROR_FIELDS)
            && names.iter().any(|name| ["message", "error"].contains(name))
        {
            "the file looks like an error message of the JSON API. If these are your keys, put the code in quotes".to_owned()
        } else if matches!(names[..], [r#"{"code""# | r#"{"error""#]) && format == Format::Properties {
            "the file looks like an error message of the JSON API, rather than properties".to_owned()
        } else if self.has_header {
            "the file looks like a response without any keys. If these are your keys, rename \"header\""
                .to_owned()
        } else if is_error && !is_confirmed {
            format!(
                "the file looks like an error message. If these are your keys, add --format {}",
                format.flag()
            )
        } else {
            return;
        };
        doubts.add(Prevents::AnyDeletion, text);
    }
}
