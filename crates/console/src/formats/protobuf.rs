//! Protobuf messages of unknown types, as JSON with field numbers as names.

use super::document::{Members, Node};
use crate::error::{QueryError, Result};
use crate::execution::budget::Held;

/// Levels of nested messages that are decoded. Deeper ones are shown as bytes.
const DEPTH_MAX: usize = 32;
/// Fields of a value that are decoded.
const FIELDS_MAX: usize = 500_000;
/// Memory for a decoded field: as [`Field`], and as a member in a list that has room for up to four.
const FIELD_BYTES: usize = size_of::<Field<'_>>() + 4 * size_of::<(String, Node<'_>)>() + 32;
/// Highest number that a field can have.
const NUMBER_MAX: u64 = (1 << 29) - 1;

/// A field of a message.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Field<'a> {
    pub(crate) number: u32,
    pub(crate) value: Value<'a>,
}

/// A value as far as the wire format determines it.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Value<'a> {
    Varint(u64),
    Fixed64(u64),
    Fixed32(u32),
    /// Text, bytes, or a message.
    Bytes(&'a [u8]),
}

/// Visits the fields of a message. Returns `None` if it is not valid. Accepts no groups, which are obsolete.
fn visit_fields<'a>(mut message: &'a [u8], mut visit: impl FnMut(Field<'a>)) -> Option<()> {
    while !message.is_empty() {
        let key = varint(&mut message)?;
        let number = key >> 3;
        if number == 0 || number > NUMBER_MAX {
            return None;
        }
        let value = match key & 7 {
            0 => Value::Varint(varint(&mut message)?),
            1 => Value::Fixed64(u64::from_le_bytes(take(&mut message)?)),
            2 => {
                let len = usize::try_from(varint(&mut message)?).ok()?;
                let (bytes, rest) = message.split_at_checked(len)?;
                message = rest;
                Value::Bytes(bytes)
            }
            5 => Value::Fixed32(u32::from_le_bytes(take(&mut message)?)),
            _ => return None,
        };
        visit(Field {
            number: number as u32,
            value,
        });
    }
    Some(())
}

fn varint(input: &mut &[u8]) -> Option<u64> {
    prost::encoding::decode_varint(input).ok()
}

fn take<const N: usize>(input: &mut &[u8]) -> Option<[u8; N]> {
    let (bytes, rest) = input.split_first_chunk()?;
    *input = rest;
    Some(*bytes)
}

/// Returns text without control characters, apart from white space.
pub(crate) fn as_text(bytes: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(bytes).ok()?;
    let is_readable = |c: char| !c.is_control() || matches!(c, '\n' | '\r' | '\t');
    text.chars().all(is_readable).then_some(text)
}

/// Converts messages to trees of bounded size.
pub(crate) struct Decoder<'h> {
    /// Fields that may still be decoded.
    remaining: usize,
    /// Whether to leave out empty texts and zeros, for encoders that write all fields.
    omits_defaults: bool,
    /// Memory of the tree.
    held: Held<'h>,
    /// Why there was no memory for a part of the tree.
    failure: Option<QueryError>,
}

impl<'h> Decoder<'h> {
    pub(crate) fn new(omits_defaults: bool, held: Held<'h>) -> Decoder<'h> {
        Decoder {
            remaining: FIELDS_MAX,
            omits_defaults,
            held,
            failure: None,
        }
    }

    /// Returns the charge for the tree. Fails if the tree is incomplete for lack of memory.
    pub(crate) fn finish(self) -> Result<Held<'h>> {
        self.failure.map_or(Ok(self.held), Err)
    }

    /// Returns the fields of a message in order of numbers. Returns `None` if it is invalid, too deep or too large.
    pub(crate) fn fields<'a>(&mut self, message: &'a [u8], depth: usize) -> Option<Vec<Field<'a>>> {
        if depth > DEPTH_MAX || self.failure.is_some() {
            return None;
        }
        let mut count = 0;
        visit_fields(message, |_| count += 1)?;
        self.remaining = self.remaining.checked_sub(count)?;
        if let Err(error) = self.held.grow(count * FIELD_BYTES) {
            self.failure = Some(error);
            return None;
        }
        let mut fields = Vec::with_capacity(count);
        visit_fields(message, |field| fields.push(field))?;
        fields.sort_by_key(|field| field.number);
        Some(fields)
    }

    /// Decodes a message of an unknown type.
    pub(crate) fn message<'a>(&mut self, message: &'a [u8], depth: usize) -> Option<Node<'a>> {
        let mut members = Members::new();
        for values in self.fields(message, depth)?.chunk_by(|a, b| a.number == b.number) {
            self.add_unknown(values, &mut members, depth);
        }
        Some(Node::Object(members))
    }

    /// Adds the values of one field, with its number as name. Repeated fields become lists.
    pub(crate) fn add_unknown<'a>(&mut self, values: &[Field<'a>], members: &mut Members<'a>, depth: usize) {
        let node = match values {
            [one] if self.omits_defaults && one.value.is_default() => return,
            [one] => self.value(one.value, depth),
            _ => Node::List(values.iter().map(|one| self.value(one.value, depth)).collect()),
        };
        members.push((values[0].number.to_string().into(), node));
    }

    fn value<'a>(&mut self, value: Value<'a>, depth: usize) -> Node<'a> {
        let bytes = match value {
            Value::Varint(number) | Value::Fixed64(number) => {
                return Node::Literal(number.to_string().into());
            }
            Value::Fixed32(number) => return Node::Literal(number.to_string().into()),
            Value::Bytes(bytes) => bytes,
        };
        let text = as_text(bytes);
        // A message often begins with a line feed, which is the key of a text in field 1. Texts hardly ever do.
        let may_be_message = text.is_none() || bytes.starts_with(b"\n");
        let message = may_be_message.then(|| self.message(bytes, depth + 1)).flatten();
        message.unwrap_or(text.map_or(Node::Bytes(bytes), |text| Node::Text(text.into())))
    }
}

impl<'a> Value<'a> {
    /// Returns the text in a field of a text type.
    pub(crate) fn as_text(self) -> Option<&'a str> {
        match self {
            Value::Bytes(bytes) => std::str::from_utf8(bytes).ok(),
            _ => None,
        }
    }

    /// Returns the last value of a field, if this is a message that has it.
    pub(crate) fn field(self, number: u32) -> Option<Value<'a>> {
        let Value::Bytes(bytes) = self else { return None };
        let mut found = None;
        visit_fields(bytes, |field| {
            found = (field.number == number).then_some(field.value).or(found)
        })?;
        found
    }

    pub(crate) fn is_default(self) -> bool {
        matches!(self, Value::Varint(0) | Value::Bytes([]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::execution::budget::Budget;
    use crate::formats::text::BoundedText;
    use model::pb::etcdserverpb::{Member, MemberListResponse, ResponseHeader};
    use prost::Message;

    fn fields(message: &[u8]) -> Option<Vec<Field<'_>>> {
        Decoder::new(false, Budget::unlimited().hold(0).unwrap()).fields(message, 0)
    }

    fn json(message: &[u8]) -> String {
        let mut out = BoundedText::new(1 << 20);
        Decoder::new(false, Budget::unlimited().hold(0).unwrap())
            .message(message, 0)
            .unwrap()
            .write(&mut out, 0);
        let (text, _) = out.finish();
        serde_json::from_str::<serde_json::Value>(&text)
            .unwrap_or_else(|error| panic!("{error}: {text}"))
            .to_string()
    }

    #[test]
    fn varints_beyond_64_bits_are_not_protobuf() {
        let field = |last: u8| [&[8][..], &[0xff; 9], &[last]].concat();
        assert_eq!(fields(&field(1)).unwrap()[0].value, Value::Varint(u64::MAX));
        assert_eq!(fields(&field(2)), None);
    }

    #[test]
    fn nested_and_repeated_fields_become_objects_and_arrays() {
        let member = |id, urls: &[&str]| Member {
            id,
            name: "ünï\"code".into(),
            peer_urls: urls.iter().map(|url| (*url).to_owned()).collect(),
            ..Default::default()
        };
        let response = MemberListResponse {
            header: Some(ResponseHeader {
                revision: 7,
                ..Default::default()
            }),
            members: vec![member(1, &["http://a", "http://b"]), member(2, &[])],
        };
        assert_eq!(
            json(&response.encode_to_vec()),
            r#"{"1":{"3":7},"2":[{"1":1,"2":"ünï\"code","3":["http://a","http://b"]},{"1":2,"2":"ünï\"code"}]}"#
        );
    }

    /// Fault: bytes from a client cause a panic, endless recursion, or invalid JSON.
    #[test]
    fn any_bytes_are_rejected_or_become_valid_json() {
        let mut seed = 1u64;
        let mut random = || {
            seed = seed
                .wrapping_mul(6364136223846793005)
                .wrapping_add(1442695040888963407);
            (seed >> 33) as u8
        };
        let mut decoded = 0;
        for len in 0..20_000usize {
            // Small numbers are the keys and lengths of short fields.
            let bytes: Vec<u8> = (0..len % 24).map(|_| random() % 32).collect();
            if fields(&bytes).is_some() {
                json(&bytes);
                decoded += 1;
            }
        }
        assert!(decoded > 500, "only {decoded} messages");
        let mut nested = Vec::new();
        for _ in 0..5000 {
            let mut outer = vec![0x0a];
            prost::encoding::encode_varint(nested.len() as u64, &mut outer);
            outer.append(&mut nested);
            nested = outer;
        }
        json(&nested);
    }
}
