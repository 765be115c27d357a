//! A decoded protobuf message as a tree with the shape of JSON.

use super::json;
use super::text::BoundedText;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use std::borrow::Cow;

/// Bytes that are encoded at a time, so that a long text needs no second copy. A multiple of three, for base64.
const PART_BYTES: usize = 3 << 10;

/// Members of an object, in order.
pub(crate) type Members<'a> = Vec<(Cow<'a, str>, Node<'a>)>;

/// A value in the tree.
#[derive(PartialEq, Debug)]
pub(crate) enum Node<'a> {
    /// A number, `true`, `false` or `null`.
    Literal(Cow<'a, str>),
    Text(Cow<'a, str>),
    /// Shown in base64.
    Bytes(&'a [u8]),
    /// A valid JSON document.
    Json(&'a str),
    List(Vec<Node<'a>>),
    Object(Members<'a>),
}

impl Node<'_> {
    /// Writes indented JSON.
    pub(crate) fn write(&self, out: &mut BoundedText, level: usize) {
        match self {
            Node::Literal(text) => out.push(text),
            Node::Text(text) => string(text, out),
            Node::Bytes(bytes) => {
                out.push("\"");
                for part in bytes.chunks(PART_BYTES) {
                    out.push(&BASE64_STANDARD.encode(part));
                }
                out.push("\"");
            }
            Node::Json(text) => json::indent_at(text, out, level),
            Node::List(items) => write_all(["[", "]"], items.iter().map(|item| (None, item)), out, level),
            Node::Object(members) => {
                let members = members.iter().map(|(name, value)| (Some(&**name), value));
                write_all(["{", "}"], members, out, level);
            }
        }
    }
}

fn write_all<'a>(
    [open, close]: [&str; 2],
    items: impl Iterator<Item = (Option<&'a str>, &'a Node<'a>)>,
    out: &mut BoundedText,
    level: usize,
) {
    out.push(open);
    let mut is_empty = true;
    for (name, value) in items {
        if out.is_truncated() {
            return;
        }
        if !std::mem::take(&mut is_empty) {
            out.push(",");
        }
        out.new_line(level + 1);
        if let Some(name) = name {
            string(name, out);
            out.push(": ");
        }
        value.write(out, level + 1);
    }
    if !is_empty {
        out.new_line(level);
    }
    out.push(close);
}

fn string(mut text: &str, out: &mut BoundedText) {
    out.push("\"");
    while !text.is_empty() && !out.is_truncated() {
        let end = (PART_BYTES..text.len()).find(|end| text.is_char_boundary(*end));
        let (part, rest) = text.split_at(end.unwrap_or(text.len()));
        let quoted = serde_json::Value::from(part).to_string();
        out.push(&quoted[1..quoted.len() - 1]);
        text = rest;
    }
    out.push("\"");
}
