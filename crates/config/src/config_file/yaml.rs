//! Reads YAML into a tree, with the rules of etcd's library (go-yaml 2): merge keys work, and the last of two equal keys
//! counts. Scalars stay text, because their type depends on the setting.

use base64::Engine;
use serde::Deserialize;
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error, IgnoredAny, MapAccess, SeqAccess, VariantAccess,
    Visitor,
};
use serde_yaml::Value;
use std::fmt;

/// serde_yaml hides this standard tag, but reports a local one. Both have the same length, so positions do not change.
const BINARY: (&str, &str) = ("!!binary ", "!_binary ");

/// A value.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Node {
    Null,
    Scalar { text: String, is_quoted: bool },
    List(Vec<Node>),
    Map(Vec<Entry>),
}

/// A key of a mapping with its value.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Entry {
    pub(crate) key: String,
    pub(crate) value: Node,
    /// `None` if the key has escapes.
    pub(crate) line: Option<usize>,
    /// The value has an anchor, and an alias refers to it.
    pub(crate) is_template: bool,
    /// The values of earlier entries with the same key.
    pub(crate) replaced: Vec<Node>,
}

impl Entry {
    /// Puts the line number in front of a message.
    pub(crate) fn message(&self, text: impl fmt::Display) -> String {
        match self.line {
            Some(line) => format!("line {line}: {text}"),
            None => text.to_string(),
        }
    }
}

/// Decodes a file: UTF-8, or UTF-16 with a byte order mark.
pub(crate) fn decode(bytes: &[u8]) -> Result<String, String> {
    document::text(bytes).map_err(|error| error.to_string())
}

/// Returns the documents of a text. An invalid one is the last.
pub(crate) fn documents(text: &str) -> Vec<Result<Node, String>> {
    let text = text.replace(BINARY.0, BINARY.1);
    let pass = || serde_yaml::Deserializer::from_str(&text);
    let mut found = Vec::new();
    // serde_yaml reports either the type of a value or its text, and `1.10` is not the name `1.1`. So the first pass
    // finds the shape, and the second one asks for the text of each scalar.
    for (first, second) in pass().zip(pass()) {
        let node = Shape::deserialize(first).and_then(|shape| {
            let reader = Reader {
                shape: &shape,
                source: &text,
            };
            reader.deserialize(second)
        });
        let is_valid = node.is_ok();
        found.push(node.map_err(|error| error.to_string()));
        if !is_valid {
            break;
        }
    }
    found
}

enum Shape {
    Null,
    Scalar,
    Binary,
    List(Vec<Shape>),
    /// The shapes of the values.
    Map(Vec<Shape>),
}

impl<'de> Deserialize<'de> for Shape {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Shape, D::Error> {
        deserializer.deserialize_any(ShapeVisitor)
    }
}

struct ShapeVisitor;

macro_rules! scalars {
    ($($method:ident $type:ty),*) => {
        $(fn $method<E>(self, _: $type) -> Result<Shape, E> {
            Ok(Shape::Scalar)
        })*
    };
}

impl<'de> Visitor<'de> for ShapeVisitor {
    type Value = Shape;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("any value")
    }

    scalars!(visit_bool bool, visit_i64 i64, visit_u64 u64, visit_i128 i128, visit_u128 u128, visit_f64 f64, visit_str &str);

    fn visit_unit<E>(self) -> Result<Shape, E> {
        Ok(Shape::Null)
    }

    fn visit_none<E>(self) -> Result<Shape, E> {
        Ok(Shape::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Shape, A::Error> {
        let items = std::iter::from_fn(|| list.next_element().transpose());
        items.collect::<Result<_, _>>().map(Shape::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Shape, A::Error> {
        let mut values = Vec::new();
        while let Some((IgnoredAny, value)) = map.next_entry()? {
            values.push(value);
        }
        Ok(Shape::Map(values))
    }

    /// Reads a value with a local tag, which etcd ignores.
    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<Shape, A::Error> {
        let (tag, value): (String, _) = tagged.variant()?;
        Ok(match value.newtype_variant()? {
            Shape::Scalar if tag == "_binary" => Shape::Binary,
            shape => shape,
        })
    }
}

/// Reads a value of a known shape.
#[derive(Clone, Copy)]
struct Reader<'a> {
    shape: &'a Shape,
    source: &'a str,
}

impl<'de> DeserializeSeed<'de> for Reader<'_> {
    type Value = Node;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Node, D::Error> {
        let token = match self.shape {
            Shape::Null => return IgnoredAny::deserialize(deserializer).map(|_| Node::Null),
            Shape::List(_) => return deserializer.deserialize_seq(self),
            Shape::Map(_) => return deserializer.deserialize_map(self),
            Shape::Scalar | Shape::Binary => TokenIn(self.source).deserialize(deserializer)?,
        };
        let is_quoted = token.is_quoted(self.source);
        let mut text = token.text;
        if matches!(self.shape, Shape::Binary) {
            let bytes = base64::prelude::BASE64_STANDARD.decode(text.replace(['\r', '\n'], ""));
            text = (bytes.ok().and_then(|bytes| String::from_utf8(bytes).ok()))
                .ok_or_else(|| D::Error::custom("a !!binary value must be text in base64"))?;
        }
        Ok(Node::Scalar { text, is_quoted })
    }
}

impl<'a> Reader<'a> {
    fn children(self) -> impl Iterator<Item = Reader<'a>> {
        let shapes = match self.shape {
            Shape::List(shapes) | Shape::Map(shapes) => &shapes[..],
            _ => &[],
        };
        shapes.iter().map(move |shape| Reader { shape, ..self })
    }
}

impl<'de> Visitor<'de> for Reader<'_> {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a list or a mapping")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Node, A::Error> {
        let items = self
            .children()
            .filter_map(|reader| list.next_element_seed(reader).transpose());
        items.collect::<Result<_, _>>().map(Node::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Node, A::Error> {
        let mut entries: Vec<Entry> = Vec::new();
        let mut own_values: Vec<(String, Node)> = Vec::new();
        let mut insert = |entry: Entry| {
            entries.retain(|earlier| earlier.key != entry.key);
            entries.push(entry);
        };
        for reader in self.children() {
            let Some((key, value)) = map.next_entry_seed(TokenIn(self.source), reader)? else {
                break;
            };
            if key.text == "<<" && !key.is_quoted(self.source) {
                // Unlike the specification, go-yaml 2 lets a merge replace the keys above it.
                merged(value)?.into_iter().for_each(&mut insert);
                continue;
            }
            let earlier = own_values.iter().filter(|(earlier, _)| *earlier == key.text);
            let replaced = earlier.map(|(_, value)| value.clone()).collect();
            own_values.push((key.text.clone(), value.clone()));
            insert(Entry {
                line: key.end.map(|end| self.source[..end].split('\n').count()),
                is_template: key.is_before_used_anchor(self.source),
                replaced,
                key: key.text,
                value,
            });
        }
        Ok(Node::Map(entries))
    }
}

/// Returns the entries that a merge key adds. Those of the first mapping in a list are last, so that they count.
fn merged<E: Error>(value: Node) -> Result<Vec<Entry>, E> {
    let maps = match value {
        Node::List(maps) => maps,
        map => vec![map],
    };
    let mut entries = Vec::new();
    for map in maps.into_iter().rev() {
        let Node::Map(map) = map else {
            return Err(E::custom(
                "the value of << must be a mapping or a list of mappings",
            ));
        };
        entries.extend(map);
    }
    Ok(entries)
}

/// The text of a scalar.
struct Token {
    text: String,
    /// Offset of its end in the source, if it stands there literally.
    end: Option<usize>,
}

impl Token {
    fn is_quoted(&self, source: &str) -> bool {
        self.end.is_none_or(|end| source[end..].starts_with(['"', '\'']))
    }

    fn is_before_used_anchor(&self, source: &str) -> bool {
        let anchor = || {
            let value = source[self.end?..].trim_start_matches(['"', '\'', ':', ' ', '\r', '\n']);
            value.strip_prefix('&')?.split_whitespace().next()
        };
        anchor().is_some_and(|anchor| source.contains(&format!("*{anchor}")))
    }
}

/// Reads a [`Token`] of this source.
struct TokenIn<'a>(&'a str);

impl<'de> DeserializeSeed<'de> for TokenIn<'_> {
    type Value = Token;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Token, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl<'de> Visitor<'de> for TokenIn<'_> {
    type Value = Token;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a plain key")
    }

    fn visit_str<E>(self, text: &str) -> Result<Token, E> {
        // serde_yaml has no positions for values, but it lends the text from the source where it can.
        let start = text.as_ptr().addr().checked_sub(self.0.as_ptr().addr());
        let end = start.map(|start| start + text.len());
        Ok(Token {
            text: text.replace(BINARY.1, BINARY.0),
            end: end.filter(|end| self.0.is_char_boundary(*end)),
        })
    }
}

/// Reads a node as a type of serde.
pub(crate) fn deserialize<T: serde::de::DeserializeOwned>(node: &Node) -> Result<T, String> {
    serde_yaml::from_value(to_value(node)).map_err(|error| error.to_string())
}

/// Converts a node for serde. All scalars become strings.
fn to_value(node: &Node) -> Value {
    match node {
        Node::Null => Value::Null,
        Node::Scalar { text, .. } => text.as_str().into(),
        Node::List(items) => items.iter().map(to_value).collect(),
        Node::Map(entries) => {
            let pair = |entry: &Entry| (entry.key.as_str().into(), to_value(&entry.value));
            Value::Mapping(entries.iter().map(pair).collect())
        }
    }
}

/// Returns the text of the number or truth value for which an unquoted scalar stands.
pub(crate) fn typed_text(scalar: &str) -> Option<String> {
    match serde_yaml::from_str(scalar).ok()? {
        Value::Bool(value) => Some(value.to_string()),
        Value::Number(number) if number.is_f64() => Some(number.as_f64()?.to_string()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}
