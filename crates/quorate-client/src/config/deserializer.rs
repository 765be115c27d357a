//! Reads a tree of keys with serde. Values are text, and the type that asks for one decides how it is parsed.

use crate::{Error, KeyValue, Snapshot};
use serde::de::value::{MapAccessDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{self, DeserializeOwned, Deserializer, Error as _, IntoDeserializer, Visitor};
use std::collections::BTreeMap;
use std::fmt::Display;

/// Keeps a key with thousands of slashes from overflowing the stack.
const DEPTH_MAX: usize = 64;

pub(super) fn parse<T: DeserializeOwned>(name: &str, snapshot: &Snapshot) -> crate::Result<T> {
    let root = match (name.strip_suffix('/'), snapshot.get(name)) {
        (Some(path), _) => Node {
            path: path.as_bytes(),
            below: snapshot.iter().collect(),
            ..Node::default()
        },
        (None, Some(kv)) => Node::leaf(kv.key(), kv.value()),
        (None, None) => {
            let reason = "the key does not exist; to read the keys below it, end the name with a slash";
            return Err(Error::invalid(name, reason));
        }
    };
    T::deserialize(root)
        .map_err(|problem| Error::invalid(problem.key.as_deref().unwrap_or(name), problem.reason))
}

#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
struct Problem {
    /// Set by the innermost node that the problem passes.
    key: Option<String>,
    missing_field: Option<&'static str>,
    reason: String,
}

impl Problem {
    fn at(mut self, path: &[u8]) -> Problem {
        let field = self
            .missing_field
            .map(|field| format!("/{field}"))
            .unwrap_or_default();
        self.key
            .get_or_insert_with(|| format!("{}{field}", String::from_utf8_lossy(path)));
        self
    }
}

impl de::Error for Problem {
    fn custom<T: Display>(reason: T) -> Problem {
        Problem {
            key: None,
            missing_field: None,
            reason: reason.to_string(),
        }
    }

    /// Leaves out the value, which may be a password.
    fn invalid_type(_: de::Unexpected<'_>, expected: &dyn de::Expected) -> Problem {
        Problem::custom(format!("expected {expected}"))
    }

    fn missing_field(field: &'static str) -> Problem {
        Problem {
            missing_field: Some(field),
            ..Problem::custom("the key does not exist")
        }
    }
}

type Result<T> = std::result::Result<T, Problem>;

/// A key, and the keys below it.
#[derive(Default)]
struct Node<'a> {
    path: &'a [u8],
    value: Option<&'a [u8]>,
    below: Vec<&'a KeyValue>,
    depth: usize,
    /// Whether the value is the name of a field, which is text unless its type says otherwise.
    is_name: bool,
}

impl<'a> Node<'a> {
    fn leaf(path: &'a [u8], value: &'a [u8]) -> Node<'a> {
        Node {
            path,
            value: Some(value),
            ..Node::default()
        }
    }

    fn bytes(&self) -> Result<&'a [u8]> {
        self.value
            .ok_or_else(|| Problem::custom("expected a value, but there are only keys below it"))
    }

    fn text(&self) -> Result<&'a str> {
        str::from_utf8(self.bytes()?).map_err(|_| Problem::custom("the value is not UTF-8"))
    }

    /// Returns the value if it stands for a whole struct or list.
    fn document(&self) -> Result<Option<&'a str>> {
        match self.value {
            None | Some([]) => Ok(None),
            Some(_) if self.below.is_empty() => Ok(Some(self.text()?.trim_start_matches('\u{feff}'))),
            Some(_) => Err(Problem::custom("the key has both a value and keys below it")),
        }
    }

    fn children(&self) -> Result<BTreeMap<&'a [u8], Node<'a>>> {
        if self.depth >= DEPTH_MAX {
            return Err(Problem::custom("the keys are nested too deeply"));
        }
        let mut children: BTreeMap<&[u8], Node<'_>> = BTreeMap::new();
        let start = self.path.len() + 1;
        // Some tools mark a folder with a key that ends in a slash.
        for kv in self.below.iter().filter(|kv| kv.key().len() > start) {
            let name = kv.key()[start..]
                .split(|byte| *byte == b'/')
                .next()
                .unwrap_or_default();
            let child = children.entry(name).or_default();
            (child.path, child.depth) = (&kv.key()[..start + name.len()], self.depth + 1);
            match child.path == kv.key() {
                true => child.value = Some(kv.value()),
                false => child.below.push(kv),
            }
        }
        Ok(children)
    }

    /// Visits the children. Blames the current one for a problem that its type finds after reading it.
    fn visit<T>(
        children: Vec<(&'a [u8], Node<'a>)>,
        visit: impl FnOnce(Children<'_, 'a>) -> Result<T>,
    ) -> Result<T> {
        let (mut children, mut current) = (children.into_iter(), None);
        let mut tracked = std::iter::from_fn(|| {
            let next = children.next();
            current = next.as_ref().map(|(_, child)| child.path);
            next.map(|(name, child)| {
                (
                    Node {
                        is_name: true,
                        ..Node::leaf(child.path, name)
                    },
                    child,
                )
            })
        });
        let result = visit(&mut tracked);
        result.map_err(|problem| match current {
            Some(path) => problem.at(path),
            None => problem,
        })
    }

    fn visit_map<V: Visitor<'a>>(&self, visitor: V) -> Result<V::Value> {
        let children = self.children()?.into_iter().collect();
        let result = Node::visit(children, |children| {
            visitor.visit_map(MapDeserializer::new(children))
        });
        result.map_err(|problem| problem.at(self.path))
    }

    fn visit_seq<V: Visitor<'a>>(&self, visitor: V) -> Result<V::Value> {
        let mut children = Vec::from_iter(self.children()?);
        children.sort_by_key(|(name, _)| index(name));
        Node::visit(children, |children| {
            SeqDeserializer::new(children.map(|(_, child)| child)).deserialize_any(visitor)
        })
    }

    fn visit_enum<V: Visitor<'a>>(&self, visitor: V) -> Result<V::Value> {
        let children = Vec::from_iter(self.children()?);
        if children.len() != 1 {
            return Err(Problem::custom("expected exactly one variant"));
        }
        Node::visit(children, |children| {
            visitor.visit_enum(MapAccessDeserializer::new(MapDeserializer::new(children)))
        })
    }
}

/// Names with their values.
type Children<'i, 'a> = &'i mut dyn Iterator<Item = (Node<'a>, Node<'a>)>;

fn index(name: &[u8]) -> Option<u64> {
    str::from_utf8(name).ok()?.parse().ok()
}

impl<'a> IntoDeserializer<'a, Problem> for Node<'a> {
    type Deserializer = Node<'a>;

    fn into_deserializer(self) -> Node<'a> {
        self
    }
}

macro_rules! parsed {
    ($($method:ident $visit:ident $kind:ty),*) => {$(
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
            match self.text()?.trim().to_ascii_lowercase().parse::<$kind>() {
                Ok(value) => visitor.$visit(value),
                Err(error) => Err(Problem::custom(format!("expected {}: {error}", stringify!($kind)))),
            }
        }
    )*};
}

macro_rules! nested {
    ($($method:ident($($argument:ident: $kind:ty),*) $visit:ident;)*) => {$(
        fn $method<V: Visitor<'a>>(self, $($argument: $kind,)* visitor: V) -> Result<V::Value> {
            match self.document()? {
                None => self.$visit(visitor),
                Some(text) if serde_json::from_str::<de::IgnoredAny>(text).is_ok() => {
                    serde_json::Deserializer::from_str(text).$method($($argument,)* visitor).map_err(Problem::custom)
                }
                Some(text) => {
                    serde_yaml::Deserializer::from_str(text).$method($($argument,)* visitor).map_err(Problem::custom)
                }
            }
        }
    )*};
}

macro_rules! direct {
    ($node:ident, $visitor:ident; $($($method:ident($($kind:ty)?))|+ => $body:expr;)*) => {$($(
        fn $method<V: Visitor<'a>>($node, $(_: $kind,)? $visitor: V) -> Result<V::Value> {
            $body
        }
    )+)*};
}

impl<'a> Deserializer<'a> for Node<'a> {
    type Error = Problem;

    parsed! {
        deserialize_bool visit_bool bool, deserialize_f32 visit_f32 f32, deserialize_f64 visit_f64 f64,
        deserialize_i8 visit_i8 i8, deserialize_i16 visit_i16 i16, deserialize_i32 visit_i32 i32,
        deserialize_i64 visit_i64 i64, deserialize_i128 visit_i128 i128,
        deserialize_u8 visit_u8 u8, deserialize_u16 visit_u16 u16, deserialize_u32 visit_u32 u32,
        deserialize_u64 visit_u64 u64, deserialize_u128 visit_u128 u128
    }

    nested! {
        deserialize_map() visit_map;
        deserialize_struct(name: &'static str, fields: &'static [&'static str]) visit_map;
        deserialize_seq() visit_seq;
        deserialize_tuple(len: usize) visit_seq;
        deserialize_tuple_struct(name: &'static str, len: usize) visit_seq;
        deserialize_enum(name: &'static str, variants: &'static [&'static str]) visit_enum;
    }

    direct! { self, visitor;
        deserialize_str() | deserialize_string() | deserialize_char() => visitor.visit_borrowed_str(self.text()?);
        deserialize_identifier() => visitor.visit_str(&String::from_utf8_lossy(self.bytes()?));
        deserialize_bytes() | deserialize_byte_buf() => visitor.visit_borrowed_bytes(self.bytes()?);
        deserialize_unit() | deserialize_ignored_any() | deserialize_unit_struct(&'static str) => visitor.visit_unit();
        deserialize_newtype_struct(&'static str) => visitor.visit_newtype_struct(self);
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        match self.below.is_empty()
            && self
                .value
                .is_none_or(|value| matches!(value, b"" | b"null" | b"~"))
        {
            true => visitor.visit_none(),
            false => visitor.visit_some(self),
        }
    }

    /// For flattened structs and untagged enums, which do not say what they want. A value is a number only if that loses
    /// nothing, so `007` and `1.10` stay text.
    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        if self.value.is_none() || !self.below.is_empty() {
            let children = self.children()?;
            let is_position = |name: &&[u8]| index(name).is_some_and(|index| index < children.len() as u64);
            return match !children.is_empty() && children.keys().all(is_position) {
                true => self.visit_seq(visitor),
                false => self.visit_map(visitor),
            };
        }
        let text = self.text()?;
        match serde_json::from_str::<serde_json::Value>(text) {
            _ if self.is_name => visitor.visit_borrowed_str(text),
            Ok(value) if is_exact(&value, text.trim()) => {
                value.deserialize_any(visitor).map_err(Problem::custom)
            }
            _ if self.depth == 0 => serde_yaml::Deserializer::from_str(text)
                .deserialize_any(visitor)
                .map_err(Problem::custom),
            _ => visitor.visit_borrowed_str(text),
        }
    }
}

fn is_exact(value: &serde_json::Value, text: &str) -> bool {
    match value {
        serde_json::Value::Number(number) => number.to_string() == text,
        value => !value.is_string() && !value.is_null(),
    }
}
