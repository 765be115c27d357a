//! Chooses the one format in which a file is read.

use crate::key_file::syntax::{END, KEYS, PREFIX};
use document::{Format, beginnings, start};
use std::io::{BufRead, Result, Seek};
use std::path::Path;

/// How exports and lists of keys begin in JSON, without white space: those of `quoratectl`, of the console and of
/// `get -w json`, and the lists of Apollo, Consul and `jq .kvs`.
const JSON_SIGNATURES: [&str; 5] = [
    r#"{"quorate-"#,
    r#"{"header":{"revision":"#,
    r#"{"header":{"cluster_id":"#,
    r#"{"kvs":["#,
    r#"[{""#,
];
/// More than the longest signature.
const SIGNATURE_BYTES: usize = 32;

/// Returns the format of a file without `--format`.
///
/// The name decides, except that an export says what it is in its first field. Its name often doesn't: `export >keys.yaml`
/// writes JSON, and Apollo calls its list `application.properties`.
pub(crate) fn of(name: &Path, text: &mut (impl BufRead + Seek)) -> Result<Option<Format>> {
    let mut head = String::new();
    for (_, line) in beginnings(start(text)?) {
        if !line.trim_start().starts_with('#') && line != "---" {
            head.extend(line.split_ascii_whitespace());
        }
        if head.len() >= SIGNATURE_BYTES {
            break;
        }
    }
    if JSON_SIGNATURES
        .iter()
        .any(|signature| head.starts_with(signature))
    {
        return Ok(Some(Format::Json));
    }
    let is_first = |field: &&str| head.strip_prefix(field).is_some_and(|rest| rest.starts_with(':'));
    if [PREFIX, KEYS, END].iter().any(is_first) {
        return Ok(Some(Format::Yaml));
    }
    Ok(Format::named(name))
}
