//! Reads keys and documents with serde. Values are text, and the type that asks for one decides how it is parsed.

use super::problem::Problem;
use super::scalar;
use super::tree::{self, DEPTH_MAX, Node, Shape};
use crate::{Error, Snapshot};
use document::Leaf;
use serde::de::value::{BorrowedStrDeserializer, MapAccessDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{self, DeserializeOwned, Deserializer, IntoDeserializer, Visitor};

pub(super) fn parse<T: DeserializeOwned>(name: &str, snapshot: &Snapshot) -> crate::Result<T> {
    let mut root = Node::default();
    if name.ends_with('/') {
        for kv in snapshot.iter() {
            root.add_key(&kv.key()[name.len()..], kv.value(), None);
        }
    } else {
        let reason = "the key does not exist; to read the keys below it, end the name with a slash";
        let kv = snapshot.get(name).ok_or_else(|| Error::invalid(name, reason))?;
        root = Node::scalar(kv.value(), Leaf::Untyped);
    }
    T::deserialize(Place::new(&root, name.as_bytes(), 0)).or_else(|problem| {
        // Some types, such as `RawValue`, work only with serde_json. Its errors quote values.
        let json = root
            .value
            .as_deref()
            .filter(|text| text.trim_ascii_start().starts_with(b"{"));
        json.and_then(|text| serde_json::from_slice(text).ok())
            .ok_or_else(|| problem.within(&root).into_error(name))
    })
}

type Result<T> = std::result::Result<T, Problem>;

/// A node that is being read.
#[derive(Clone, Copy)]
struct Place<'a> {
    node: &'a Node,
    name: &'a [u8],
    depth: usize,
    /// `None` once the tag has selected a variant.
    tag: Option<&'a Node>,
}

/// Names with their values.
type Children<'i, 'a> = &'i mut dyn Iterator<Item = (Place<'a>, Place<'a>)>;

impl<'a> Place<'a> {
    fn new(node: &'a Node, name: &'a [u8], depth: usize) -> Place<'a> {
        let tag = node.tag.as_deref();
        Place {
            node,
            name,
            depth,
            tag,
        }
    }

    fn bytes(&self) -> Result<&'a [u8]> {
        match (self.node.value.as_deref(), self.node.shape) {
            (Some(b"null"), _) if self.node.leaf == Leaf::Literal => {
                Err(Problem::new("expected a value, but it is null"))
            }
            (Some(value), _) => Ok(value),
            (None, Some(Shape::Mapping | Shape::List)) => Err(Problem::new("expected a single value")),
            (None, _) => Err(Problem::new("expected a value, but there are only keys below it")),
        }
    }

    fn text(&self) -> Result<&'a str> {
        str::from_utf8(self.bytes()?).map_err(|_| Problem::new("the value is not UTF-8"))
    }

    /// Reads a struct, a list or an enum, for which the value of a key stands as a document.
    fn nested<T>(self, may_be_scalar: bool, read: impl FnOnce(Place<'a>) -> Result<T>) -> Result<T> {
        let text = match (self.node.value.as_deref(), self.node.shape) {
            (None | Some([]), _) => return read(self),
            (Some(_), Some(_)) => return Err(Problem::new("the key has both a value and keys below it")),
            (Some(_), None) if self.node.leaf != Leaf::Untyped => return read(self),
            (Some(text), None) => text,
        };
        let name = String::from_utf8_lossy(self.name);
        let (root, warnings) = tree::parse(&name, text, may_be_scalar).map_err(Problem::new)?;
        for warning in warnings {
            tracing::warn!(key = &*name, %warning, "the settings may not be read as they were meant");
        }
        let root = self.node.parsed.get_or_init(|| Box::new(root));
        let result = read(Place::new(root, self.name, self.depth + 1));
        result.map_err(|problem| problem.within(root).leave_document())
    }

    fn children(&self) -> Result<Vec<&'a (Node, Node)>> {
        match self.node.shape == Some(Shape::Keys) && self.depth >= DEPTH_MAX {
            true => Err(Problem::new("the keys are nested too deeply")),
            false => Ok(self.node.children()),
        }
    }

    /// Fails if the node cannot have this shape. Nothing at all can be an empty mapping or list.
    fn require(&self, shape: Shape, expected: &dyn de::Expected) -> Result<()> {
        let has_value =
            self.node.value.as_ref().is_some_and(|value| !value.is_empty()) || self.node.leaf == Leaf::Text;
        match self.node.shape {
            None if !has_value => Ok(()),
            Some(own) if own == shape || own == Shape::Keys => Ok(()),
            _ => Err(Problem::new(format!("expected {expected}"))),
        }
    }

    /// Visits the children. Blames the current one for a problem that its type finds after reading it.
    fn visit<T>(
        &self,
        children: Vec<&'a (Node, Node)>,
        visit: impl FnOnce(Children<'_, 'a>) -> Result<T>,
    ) -> Result<T> {
        let (mut children, mut current) = (children.into_iter(), None);
        let mut tracked = std::iter::from_fn(|| {
            current = children.next();
            let (name, child) = current?;
            let place = |node| Place::new(node, name.value.as_deref().unwrap_or_default(), self.depth + 1);
            Some((place(name), place(child)))
        });
        let result = visit(&mut tracked);
        result.map_err(|problem| match current {
            Some(child) => problem.below(child),
            None => problem,
        })
    }

    fn visit_map<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        self.require(Shape::Mapping, &visitor)?;
        self.visit(self.children()?, |children| {
            visitor.visit_map(MapDeserializer::new(children))
        })
    }

    fn visit_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        self.require(Shape::List, &visitor)?;
        let mut children = self.children()?;
        children.sort_by_key(|(name, _)| index(name));
        self.visit(children, |children| {
            SeqDeserializer::new(children.map(|(_, child)| child)).deserialize_any(visitor)
        })
    }

    fn visit_enum<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        if let Some(tag) = self.tag {
            let variant = [(
                Place::new(tag, self.name, self.depth),
                Place { tag: None, ..self },
            )];
            return visitor.visit_enum(MapAccessDeserializer::new(MapDeserializer::new(
                variant.into_iter(),
            )));
        }
        if self.node.value.is_some() && self.node.shape.is_none() {
            return visitor.visit_enum(BorrowedStrDeserializer::new(self.text()?));
        }
        let children = self.children()?;
        if children.len() != 1 || self.node.shape == Some(Shape::List) {
            return Err(Problem::new("expected exactly one variant"));
        }
        self.visit(children, |children| {
            visitor.visit_enum(MapAccessDeserializer::new(MapDeserializer::new(children)))
        })
    }

    /// Visits the value of a key. It is a number only if that loses nothing, so `007` and `1.10` stay text.
    fn visit_untyped<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        let text = self.text()?;
        match serde_json::from_str(text) {
            Ok(serde_json::Value::Object(_) | serde_json::Value::Array(_)) => {}
            Ok(serde_json::Value::Bool(value)) => return visitor.visit_bool(value),
            Ok(serde_json::Value::Number(number)) if number.to_string() == text.trim() => {
                return scalar::visit(text.trim(), Leaf::Literal, visitor);
            }
            _ if self.depth == 0 && text.is_empty() => return visitor.visit_unit(),
            _ if self.depth == 0 => {}
            _ => return visitor.visit_borrowed_str(text),
        }
        self.nested(true, |document| {
            match document.node.value.is_none() && document.node.shape.is_none() {
                true => visitor.visit_unit(),
                false => document.deserialize_any(visitor),
            }
        })
    }
}

fn index(name: &Node) -> Option<u64> {
    str::from_utf8(name.value.as_deref()?).ok()?.parse().ok()
}

impl<'a> IntoDeserializer<'a, Problem> for Place<'a> {
    type Deserializer = Place<'a>;

    fn into_deserializer(self) -> Place<'a> {
        self
    }
}

macro_rules! parsed {
    ($parse:ident; $($method:ident $visit:ident $kind:ty),*) => {$(
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
            match parsed!(@$parse $kind, self.text()?) {
                Ok(value) => visitor.$visit(value),
                Err(error) => Err(Problem::new(format!("expected {}: {error}", stringify!($kind)))),
            }
        }
    )*};
    (@integer $kind:ty, $text:expr) => {{
        let (digits, radix) = scalar::digits($text);
        <$kind>::from_str_radix(&digits, radix)
    }};
    (@other $kind:ty, $text:expr) => {
        scalar::normalize($text).parse::<$kind>()
    };
}

macro_rules! direct {
    ($place:ident, $visitor:ident; $($($method:ident($($kind:ty),*))|+ => $body:expr;)*) => {$($(
        fn $method<V: Visitor<'a>>($place, $(_: $kind,)* $visitor: V) -> Result<V::Value> {
            $body
        }
    )+)*};
}

impl<'a> Deserializer<'a> for Place<'a> {
    type Error = Problem;

    parsed! { other; deserialize_bool visit_bool bool, deserialize_f32 visit_f32 f32, deserialize_f64 visit_f64 f64 }

    parsed! { integer;
        deserialize_i8 visit_i8 i8, deserialize_i16 visit_i16 i16, deserialize_i32 visit_i32 i32,
        deserialize_i64 visit_i64 i64, deserialize_i128 visit_i128 i128,
        deserialize_u8 visit_u8 u8, deserialize_u16 visit_u16 u16, deserialize_u32 visit_u32 u32,
        deserialize_u64 visit_u64 u64, deserialize_u128 visit_u128 u128
    }

    direct! { self, visitor;
        deserialize_str() | deserialize_string() | deserialize_char() => visitor.visit_borrowed_str(self.text()?);
        deserialize_identifier() => visitor.visit_str(&String::from_utf8_lossy(self.bytes()?));
        deserialize_bytes() | deserialize_byte_buf() => visitor.visit_borrowed_bytes(self.bytes()?);
        deserialize_unit() | deserialize_ignored_any() | deserialize_unit_struct(&'static str) => visitor.visit_unit();
        deserialize_newtype_struct(&'static str) => visitor.visit_newtype_struct(self);
        deserialize_map() | deserialize_struct(&'static str, &'static [&'static str]) =>
            self.nested(false, |place| place.visit_map(visitor));
        deserialize_seq() | deserialize_tuple(usize) | deserialize_tuple_struct(&'static str, usize) =>
            self.nested(false, |place| place.visit_seq(visitor));
        deserialize_enum(&'static str, &'static [&'static str]) => self.nested(true, |place| place.visit_enum(visitor));
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        let is_null = self
            .node
            .value
            .as_ref()
            .is_none_or(|value| scalar::is_null(value, self.node.leaf));
        match is_null && self.node.shape.is_none() && self.tag.is_none() {
            true => visitor.visit_none(),
            false => visitor.visit_some(self),
        }
    }

    /// For flattened structs and untagged enums, which do not say what they want.
    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        match (self.node.shape, &self.node.value) {
            _ if self.tag.is_some() => self.visit_enum(visitor),
            (Some(Shape::List), _) => self.visit_seq(visitor),
            (Some(Shape::Keys), _) => {
                let children = self.children()?;
                let is_position = |(name, _): &&(Node, Node)| {
                    index(name).is_some_and(|index| index < children.len() as u64)
                };
                match !children.is_empty() && children.iter().all(is_position) {
                    true => self.visit_seq(visitor),
                    false => self.visit_map(visitor),
                }
            }
            (Some(Shape::Mapping), _) | (None, None) => self.visit_map(visitor),
            (None, Some(value)) => match self.node.leaf {
                Leaf::Untyped => self.visit_untyped(visitor),
                leaf if scalar::is_null(value, leaf) => visitor.visit_unit(),
                leaf @ (Leaf::Plain | Leaf::Literal) => scalar::visit(self.text()?, leaf, visitor),
                _ => visitor.visit_borrowed_str(self.text()?),
            },
        }
    }
}
