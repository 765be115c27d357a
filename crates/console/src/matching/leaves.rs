//! Walks over the values in a document, each with its path, such as `spec.containers[0].image`.

use crate::formats::document::{Members, Node};
use crate::formats::json::{self, Tokens};
use std::borrow::Cow;
use std::fmt::Write;

/// A position in a document. Unlike a recursion, it can be kept between two slices.
pub(crate) struct Leaves<'a> {
    /// Path of the last leaf.
    pub(crate) path: String,
    /// Where its name begins in the path; `None` in a list.
    name_at: Option<usize>,
    root: Option<&'a Node<'a>>,
    /// Open lists and objects of the tree, each with the length of its path.
    open: Vec<(Open<'a>, usize)>,
    /// Rest of the JSON text that is being read.
    tokens: Tokens<'a>,
    /// Open lists and objects in that text: the length of the path, and for a list the next index.
    open_json: Vec<(usize, Option<usize>)>,
}

enum Open<'a> {
    List(&'a [Node<'a>], usize),
    Object(&'a Members<'a>, usize),
}

/// A value without parts.
pub(crate) struct Leaf<'a> {
    /// Contents, without the escapes of JSON.
    pub(crate) value: Cow<'a, [u8]>,
    /// Whether JSON has it in quotes.
    pub(crate) is_string: bool,
}

impl<'a> Leaves<'a> {
    pub(crate) fn new(document: &'a Node<'a>) -> Leaves<'a> {
        Leaves {
            path: String::new(),
            name_at: None,
            root: Some(document),
            open: Vec::new(),
            tokens: json::tokens(""),
            open_json: Vec::new(),
        }
    }

    /// Returns the most memory that a walk over the document in an encoded value uses.
    pub(crate) fn bytes_max(value: &[u8]) -> usize {
        4 * value.len() + 64 * memchr::memchr2_iter(b'[', b'{', value).count()
    }

    /// Returns the name of the last leaf; `None` in a list.
    pub(crate) fn name(&self) -> Option<&str> {
        self.path.get(self.name_at?..)
    }

    /// Returns the next leaf.
    pub(crate) fn next(&mut self) -> Option<Leaf<'a>> {
        let leaf = |value: &'a [u8], is_string| {
            let value = value.into();
            Some(Leaf { value, is_string })
        };
        loop {
            if let Some(leaf) = self.next_in_json() {
                return Some(leaf);
            }
            let len = |leaves: &Self| leaves.path.len();
            match self.root.take().or_else(|| self.next_node())? {
                Node::Literal(text) => return leaf(text.as_bytes(), false),
                Node::Text(text) => return leaf(text.as_bytes(), true),
                Node::Bytes(bytes) => return leaf(bytes, true),
                Node::Json(text) => self.tokens = json::tokens(text),
                Node::List(items) => self.open.push((Open::List(items, 0), len(self))),
                Node::Object(members) => self.open.push((Open::Object(members, 0), len(self))),
            }
        }
    }

    fn next_node(&mut self) -> Option<&'a Node<'a>> {
        loop {
            match self.open.pop()? {
                (Open::List(items, index), len) if index < items.len() => {
                    self.open.push((Open::List(items, index + 1), len));
                    self.enter_item(len, index);
                    return Some(&items[index]);
                }
                (Open::Object(members, index), len) if index < members.len() => {
                    self.open.push((Open::Object(members, index + 1), len));
                    self.enter_member(len, &members[index].0);
                    return Some(&members[index].1);
                }
                _ => {}
            }
        }
    }

    fn next_in_json(&mut self) -> Option<Leaf<'a>> {
        loop {
            let token = self.tokens.next()?;
            match (token, self.open_json.last_mut()) {
                ("," | ":", _) => continue,
                ("}" | "]", _) => {
                    self.open_json.pop();
                    continue;
                }
                (_, Some(&mut (len, None))) if self.tokens.peek() == Some(':') => {
                    self.enter_member(len, &json::unquote(token));
                    continue;
                }
                (_, Some((len, Some(next)))) => {
                    let (len, index) = (*len, std::mem::replace(next, *next + 1));
                    self.enter_item(len, index);
                }
                _ => {}
            }
            if matches!(token, "{" | "[") {
                self.open_json
                    .push((self.path.len(), (token == "[").then_some(0)));
                continue;
            }
            let value = match json::unquote(token) {
                Cow::Borrowed(text) => text.as_bytes().into(),
                Cow::Owned(text) => text.into_bytes().into(),
            };
            let is_string = token.starts_with('"');
            return Some(Leaf { value, is_string });
        }
    }

    fn enter_item(&mut self, len: usize, index: usize) {
        self.path.truncate(len);
        let _ = write!(self.path, "[{index}]");
        self.name_at = None;
    }

    fn enter_member(&mut self, len: usize, name: &str) {
        self.path.truncate(len);
        self.path.extend((len > 0).then_some('.'));
        self.name_at = Some(self.path.len());
        self.path.push_str(name);
    }
}
