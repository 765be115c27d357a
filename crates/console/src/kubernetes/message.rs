//! Decodes messages with known fields to what kubectl prints for them.

use super::schema::{INLINE, KnownField, SCHEMA, Shape, Type, WHOLE};
use crate::formats::document::{Members, Node};
use crate::formats::json;
use crate::formats::protobuf::{Decoder, Field, Value};

const NULL: Node<'static> = Node::Literal(std::borrow::Cow::Borrowed("null"));

/// Adds the fields of a message. Those that are not known, or have another type, get their numbers as names.
pub(super) fn add_members<'a>(
    decoder: &mut Decoder<'_>,
    message: &'a [u8],
    known: &[KnownField],
    members: &mut Members<'a>,
    depth: usize,
) -> Option<()> {
    for values in decoder
        .fields(message, depth)?
        .chunk_by(|a, b| a.number == b.number)
    {
        let field = known.iter().find(|field| field.number == values[0].number);
        match field.and_then(|field| Some((field, decode_field(decoder, field, values, depth)?))) {
            None => decoder.add_unknown(values, members, depth),
            Some((field, Node::Object(inner))) if field.name == INLINE => members.extend(inner),
            // The API server writes all fields that are not pointers.
            Some((field, node)) if field.shape == Shape::Single && !field.keeps_empty && is_empty(&node) => {}
            Some((field, node)) => members.push((field.name.into(), node)),
        }
    }
    Some(())
}

fn is_empty(node: &Node<'_>) -> bool {
    match node {
        Node::Literal(text) => matches!(&**text, "0" | "false" | "null"),
        Node::Text(text) => text.is_empty(),
        Node::Bytes(bytes) => bytes.is_empty(),
        Node::Object(members) => members.is_empty(),
        Node::List(_) | Node::Json(_) => false,
    }
}

fn decode_field<'a>(
    decoder: &mut Decoder<'_>,
    field: &KnownField,
    values: &[Field<'a>],
    depth: usize,
) -> Option<Node<'a>> {
    let mut decode = |value| decode_value(decoder, field.kind, value, depth);
    let values = values.iter().map(|field| field.value);
    match field.shape {
        Shape::Single if values.len() == 1 => values.map(decode).next()?,
        Shape::Single => None,
        Shape::List => values.map(decode).collect::<Option<_>>().map(Node::List),
        Shape::Map => {
            let entry = |entry: Value<'a>| {
                let value = entry.field(2).unwrap_or(Value::Bytes(&[]));
                Some((entry.field(1)?.as_text()?.into(), decode(value)?))
            };
            values.map(entry).collect::<Option<_>>().map(Node::Object)
        }
    }
}

fn decode_value<'a>(
    decoder: &mut Decoder<'_>,
    kind: Type,
    value: Value<'a>,
    depth: usize,
) -> Option<Node<'a>> {
    let text = |value: Value<'a>| Some(Node::Text(value.as_text()?.into()));
    let number = |number| match value.field(number) {
        Some(Value::Varint(number)) => number as i64,
        _ => 0,
    };
    Some(match (kind, value) {
        (Type::String, _) => text(value)?,
        (Type::Bytes, Value::Bytes(bytes)) => Node::Bytes(bytes),
        (Type::Bool, Value::Varint(number)) => {
            Node::Literal(if number == 0 { "false" } else { "true" }.into())
        }
        (Type::Int, Value::Varint(number)) => Node::Literal((number as i64).to_string().into()),
        (Type::Time | Type::MicroTime | Type::Json, Value::Bytes([])) => NULL,
        (Type::Time | Type::MicroTime, Value::Bytes(_)) => {
            value.field(1)?;
            let time = jiff::Timestamp::from_second(number(1)).ok()?;
            Node::Text(match kind {
                Type::Time => time.to_string().into(),
                _ => format!("{}.{:06}Z", time.strftime("%FT%T"), number(2) / 1000).into(),
            })
        }
        (Type::Quantity, _) => text(value.field(1)?)?,
        (Type::IntOrString, Value::Bytes(_)) => match number(1) {
            0 => Node::Literal(number(2).to_string().into()),
            _ => text(value.field(3)?)?,
        },
        (Type::Json, _) => match value.field(1)? {
            Value::Bytes(bytes) => match std::str::from_utf8(bytes) {
                Ok(text) if json::is_json(text) => Node::Json(text),
                _ => Node::Bytes(bytes),
            },
            _ => return None,
        },
        (Type::Message(index), Value::Bytes(message)) => {
            let (known, mut members) = (SCHEMA.fields(index), Members::new());
            add_members(decoder, message, known, &mut members, depth + 1)?;
            match (known, members.len()) {
                ([only], 0) if only.name == WHOLE => Node::List(Vec::new()),
                (_, 1) if members[0].0 == WHOLE => members.pop()?.1,
                _ => Node::Object(members),
            }
        }
        _ => return None,
    })
}
