//! Field tables of the response messages, built once from the descriptors. Descriptors have shared reference counts, which
//! would slow down conversions that run at the same time.

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use std::collections::HashMap;

/// A message type and all types that it contains.
pub(super) struct Layout {
    /// The message type itself is the first.
    messages: Vec<Vec<Field>>,
}

/// One field of a message type.
pub(super) struct Field {
    pub(crate) number: u32,
    /// Name in JSON, with quotes and colon.
    pub(crate) key: String,
    pub(crate) is_repeated: bool,
    /// Whether a default value on the wire differs from an absent field.
    pub(crate) has_presence: bool,
    pub(crate) kind: FieldKind,
}

/// Type of a field, as far as it matters for JSON.
pub(super) enum FieldKind {
    Bool,
    Int32,
    Uint32,
    Int64,
    Uint64,
    /// Not repeated.
    Float,
    Double,
    /// Numbers and names of the values.
    Enum(Vec<(i32, String)>),
    String,
    Bytes,
    /// Index of the message type, for [`Layout::field`].
    Message(usize),
}

impl Layout {
    /// Returns `None` if a field has a type that no response contains, for example a map.
    pub(crate) fn new(message: &MessageDescriptor) -> Option<Layout> {
        let mut types = vec![message.clone()];
        let mut indexes = HashMap::from([(message.full_name().to_owned(), 0)]);
        let mut messages = Vec::new();
        while let Some(message) = types.get(messages.len()).cloned() {
            let mut index = |message: MessageDescriptor| {
                *indexes.entry(message.full_name().to_owned()).or_insert_with(|| {
                    types.push(message);
                    types.len() - 1
                })
            };
            let fields = message.fields().map(|descriptor| field(&descriptor, &mut index));
            messages.push(fields.collect::<Option<Vec<_>>>()?);
        }
        Some(Layout { messages })
    }

    /// Returns a field of the message type with this index.
    pub(crate) fn field(&self, message: usize, number: u32) -> Option<&Field> {
        self.messages
            .get(message)?
            .iter()
            .find(|field| field.number == number)
    }
}

fn field(descriptor: &FieldDescriptor, index: &mut impl FnMut(MessageDescriptor) -> usize) -> Option<Field> {
    if descriptor.is_map() {
        return None;
    }
    let kind = match descriptor.kind() {
        Kind::Bool => FieldKind::Bool,
        Kind::Int32 => FieldKind::Int32,
        Kind::Uint32 => FieldKind::Uint32,
        Kind::Int64 => FieldKind::Int64,
        Kind::Uint64 => FieldKind::Uint64,
        Kind::Float if !descriptor.is_list() => FieldKind::Float,
        Kind::Double if !descriptor.is_list() => FieldKind::Double,
        Kind::Enum(values) => {
            let values = values.values();
            FieldKind::Enum(
                values
                    .map(|value| (value.number(), value.name().to_owned()))
                    .collect(),
            )
        }
        Kind::String => FieldKind::String,
        Kind::Bytes => FieldKind::Bytes,
        Kind::Message(message) => FieldKind::Message(index(message)),
        _ => return None,
    };
    Some(Field {
        number: descriptor.number(),
        key: format!("\"{}\":", descriptor.name()),
        is_repeated: descriptor.is_list(),
        has_presence: descriptor.supports_presence(),
        kind,
    })
}
