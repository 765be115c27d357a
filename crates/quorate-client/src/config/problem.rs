//! Why settings don't fit their type. A problem never contains a value, which may be a password.

use super::tree::Node;
use serde::de::{self, Expected, Unexpected};
use std::fmt::Display;

const HIDDEN: &str = "…";

#[derive(Debug, Default, thiserror::Error)]
#[error("{reason}")]
pub(super) struct Problem {
    reason: String,
    /// The way to it, from the innermost name outwards.
    names: Vec<String>,
    line: Option<u64>,
    is_missing: bool,
    /// Whether the reason comes from the program's own types, and has not been searched for values yet.
    is_foreign: bool,
}

impl Problem {
    pub(super) fn new(reason: impl ToString) -> Problem {
        Problem {
            reason: reason.to_string(),
            ..Problem::default()
        }
    }

    /// Notes that the problem lies within this node.
    pub(super) fn within(mut self, node: &Node) -> Problem {
        if std::mem::take(&mut self.is_foreign) {
            hide_values(&mut self.reason, node, true);
        }
        self.line = self.line.or(node.line.filter(|_| !self.is_missing));
        self
    }

    /// Notes that the problem lies within this child.
    pub(super) fn below(mut self, (name, child): &(Node, Node)) -> Problem {
        self.names
            .push(String::from_utf8_lossy(name.value.as_deref().unwrap_or_default()).into_owned());
        self.within(child)
    }

    /// Moves the place within a document into the reason, because the key is that of the whole document.
    pub(super) fn leave_document(self) -> Problem {
        // After a slip such as `{password:secret}`, a name contains its value.
        let names = self
            .names
            .iter()
            .rev()
            .map(|name| match name.len() < 100 && document::is_word(name) {
                true => name.as_str(),
                false => HIDDEN,
            });
        let place = match Vec::from_iter(names).join("/") {
            path if path.is_empty() => path,
            path => format!("{path}: "),
        };
        let line = self.line.map(|line| format!("line {line}: ")).unwrap_or_default();
        let reason = if self.is_missing {
            "the field is missing"
        } else {
            &self.reason
        };
        Problem::new(format!("{line}{place}{reason}"))
    }

    /// `name` is the key of the document, or the prefix of all keys.
    pub(super) fn into_error(self, name: &str) -> crate::Error {
        let below = self.names.iter().rev().map(String::as_str);
        let key = match self.names.is_empty() {
            true => name.to_owned(),
            false => {
                Vec::from_iter([name.strip_suffix('/').unwrap_or(name)].into_iter().chain(below)).join("/")
            }
        };
        crate::Error::invalid(&key, self.reason)
    }
}

/// Removes the values of a node from a message. A parser may quote a part of its input, so if the message is about a single
/// value, that applies to each of its words too.
fn hide_values(message: &mut String, node: &Node, is_single: bool) {
    if let Some(document) = node.parsed.get() {
        return hide_values(message, document, is_single);
    }
    for (_, child) in node.children() {
        hide_values(message, child, false);
    }
    let value = String::from_utf8_lossy(node.value.as_deref().unwrap_or_default());
    let escaped = format!("{:?}", value.trim());
    let words = value.split(|c: char| !c.is_alphanumeric()).filter(|_| is_single);
    for part in [value.trim(), &escaped[1..escaped.len() - 1]]
        .into_iter()
        .chain(words)
    {
        hide(message, part);
    }
}

/// Replaces a text in any case, except within a longer word.
fn hide(message: &mut String, text: &str) {
    if text.is_empty() || text.len() > message.len() {
        return;
    }
    let lower = message.to_ascii_lowercase();
    for (start, found) in lower.rmatch_indices(&text.to_ascii_lowercase()) {
        let end = start + found.len();
        if !lower[..start].ends_with(char::is_alphanumeric)
            && !lower[end..].starts_with(char::is_alphanumeric)
        {
            message.replace_range(start..end, HIDDEN);
        }
    }
}

/// serde's own versions of these functions quote the value.
impl de::Error for Problem {
    fn custom<T: Display>(reason: T) -> Problem {
        Problem {
            is_foreign: true,
            ..Problem::new(reason)
        }
    }

    fn invalid_type(_: Unexpected<'_>, expected: &dyn Expected) -> Problem {
        Problem::new(format!("expected {expected}"))
    }

    fn invalid_value(_: Unexpected<'_>, expected: &dyn Expected) -> Problem {
        Problem::new(format!("expected {expected}"))
    }

    fn unknown_variant(_: &str, expected: &'static [&'static str]) -> Problem {
        Problem::new(format!("unknown variant, expected one of {expected:?}"))
    }

    fn unknown_field(_: &str, expected: &'static [&'static str]) -> Problem {
        Problem::new(format!("unknown field, expected one of {expected:?}"))
    }

    fn duplicate_field(field: &'static str) -> Problem {
        Problem::new(format!("duplicate field `{field}`"))
    }

    fn missing_field(field: &'static str) -> Problem {
        Problem {
            names: vec![field.to_owned()],
            is_missing: true,
            ..Problem::new("the key does not exist")
        }
    }
}
