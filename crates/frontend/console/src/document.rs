//! A decoded protobuf message as a tree with the shape of JSON.

use crate::json;
use crate::text::BoundedText;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use std::borrow::Cow;
use std::fmt::Write;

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
    pub fn write(&self, out: &mut BoundedText, level: usize) {
        match self {
            Node::Literal(text) => out.push(text),
            Node::Text(text) => string(text, out),
            Node::Bytes(bytes) => string(&BASE64_STANDARD.encode(bytes), out),
            Node::Json(text) => json::indent_at(text, out, level),
            Node::List(items) => write_all(["[", "]"], items.iter().map(|item| (None, item)), out, level),
            Node::Object(members) => {
                let members = members.iter().map(|(name, value)| (Some(&**name), value));
                write_all(["{", "}"], members, out, level);
            }
        }
    }

    /// Calls `find` with the path and contents of each leaf, such as `spec.containers[0].image`, until it has a result.
    pub fn find_leaf<T>(
        &self,
        path: &mut String,
        find: &mut impl FnMut(&str, &[u8]) -> Option<T>,
    ) -> Option<T> {
        let len = path.len();
        let found = match self {
            Node::Literal(text) | Node::Text(text) => find(path, text.as_bytes()),
            Node::Json(text) => find(path, text.as_bytes()),
            Node::Bytes(bytes) => find(path, bytes),
            Node::List(items) => items.iter().enumerate().find_map(|(index, item)| {
                path.truncate(len);
                let _ = write!(path, "[{index}]");
                item.find_leaf(path, find)
            }),
            Node::Object(members) => members.iter().find_map(|(name, value)| {
                path.truncate(len);
                path.extend([if len > 0 { "." } else { "" }, name]);
                value.find_leaf(path, find)
            }),
        };
        path.truncate(len);
        found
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

fn string(text: &str, out: &mut BoundedText) {
    out.push(&serde_json::Value::from(text).to_string());
}
