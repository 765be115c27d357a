//! Protobuf messages of unknown types, as JSON with field numbers as names.

use crate::text::BoundedText;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;

/// Levels of nested messages that are decoded. Deeper ones are shown as bytes.
const DEPTH_MAX: usize = 32;
/// Highest number that a field can have.
const NUMBER_MAX: u64 = (1 << 29) - 1;

/// A field of a message.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Field<'a> {
    pub number: u32,
    pub value: Value<'a>,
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

/// Splits a message into its fields. Returns `None` if it is not valid. Accepts no groups, which are obsolete.
pub(crate) fn fields(mut message: &[u8]) -> Option<Vec<Field<'_>>> {
    let mut fields = Vec::new();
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
        fields.push(Field {
            number: number as u32,
            value,
        });
    }
    Some(fields)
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

/// Name and type of a field that is known.
pub(crate) struct KnownField {
    pub number: u32,
    pub name: &'static str,
    pub shape: Shape,
}

/// Type of a known field, as far as the wire format does not determine it.
pub(crate) enum Shape {
    /// A number or a text.
    Scalar,
    /// Texts, also if there is only one.
    Texts,
    /// A map from text to text.
    Map,
    /// Seconds since 1970 in field 1.
    Time,
    /// A message with known fields.
    Message(&'static [KnownField]),
    /// Messages with known fields, also if there is only one.
    Messages(&'static [KnownField]),
}

/// Writes messages as indented JSON.
pub(crate) struct MessageWriter<'a> {
    pub out: &'a mut BoundedText,
    /// Whether to leave out empty texts and zeros, for encoders that write all fields.
    pub omits_defaults: bool,
}

impl MessageWriter<'_> {
    /// Writes a JSON object with the fields. Repeated fields become arrays.
    pub fn object(&mut self, fields: Vec<Field<'_>>, known: &[KnownField], level: usize) {
        self.out.push("{");
        let is_empty = !self.members(fields, known, level + 1, true);
        if !is_empty {
            self.out.new_line(level);
        }
        self.out.push("}");
    }

    /// Writes the members of an object, each on its own line. Returns whether there are any.
    pub fn members(
        &mut self,
        mut fields: Vec<Field<'_>>,
        known: &[KnownField],
        level: usize,
        is_first: bool,
    ) -> bool {
        fields.sort_by_key(|field| field.number);
        let omits = |values: &&[Field<'_>]| {
            !(self.omits_defaults && matches!(values, [one] if one.value.is_default()))
        };
        let members: Vec<_> = fields
            .chunk_by(|a, b| a.number == b.number)
            .filter(omits)
            .collect();
        for (position, values) in members.iter().enumerate() {
            if self.out.is_truncated() {
                break;
            }
            if position > 0 || !is_first {
                self.out.push(",");
            }
            self.out.new_line(level);
            let number = values[0].number;
            match known.iter().find(|field| field.number == number) {
                Some(field) => {
                    self.out.push(&format!("\"{}\": ", field.name));
                    self.known(values, &field.shape, level);
                }
                None => {
                    self.out.push(&format!("\"{number}\": "));
                    match values {
                        [single] => self.value(single.value, &[], level),
                        _ => self.array(values, &[], level),
                    }
                }
            }
        }
        !members.is_empty()
    }

    fn known(&mut self, values: &[Field<'_>], shape: &Shape, level: usize) {
        match (shape, values) {
            (Shape::Texts, _) => self.array(values, &[], level),
            (Shape::Messages(known), _) => self.array(values, known, level),
            (Shape::Message(known), [single]) => self.value(single.value, known, level),
            (Shape::Time, [single]) => match single.value.as_time() {
                Some(time) => self.string(&time),
                None => self.value(single.value, &[], level),
            },
            (Shape::Map, _) => self.map(values, level),
            (_, [single]) => self.value(single.value, &[], level),
            _ => self.array(values, &[], level),
        }
    }

    fn array(&mut self, values: &[Field<'_>], known: &[KnownField], level: usize) {
        self.out.push("[");
        for (position, field) in values.iter().enumerate() {
            if self.out.is_truncated() {
                return;
            }
            if position > 0 {
                self.out.push(",");
            }
            self.out.new_line(level + 1);
            self.value(field.value, known, level + 1);
        }
        self.out.new_line(level);
        self.out.push("]");
    }

    /// Writes a map, whose entries are messages with a key and a value.
    fn map(&mut self, entries: &[Field<'_>], level: usize) {
        self.out.push("{");
        for (position, entry) in entries.iter().enumerate() {
            if self.out.is_truncated() {
                return;
            }
            let text = |number| entry.value.field(number).and_then(|value| value.as_text());
            if position > 0 {
                self.out.push(",");
            }
            self.out.new_line(level + 1);
            self.string(text(1).unwrap_or_default());
            self.out.push(": ");
            self.string(text(2).unwrap_or_default());
        }
        self.out.new_line(level);
        self.out.push("}");
    }

    fn value(&mut self, value: Value<'_>, known: &[KnownField], level: usize) {
        match value {
            Value::Varint(number) | Value::Fixed64(number) => self.out.push(&number.to_string()),
            Value::Fixed32(number) => self.out.push(&number.to_string()),
            Value::Bytes(bytes) => self.bytes(bytes, known, level),
        }
    }

    fn bytes(&mut self, bytes: &[u8], known: &[KnownField], level: usize) {
        let text = as_text(bytes);
        // A message often begins with a line feed, which is the key of a text in field 1. Texts hardly ever do.
        let may_be_message = text.is_none() || bytes.starts_with(b"\n") || !known.is_empty();
        let message = (may_be_message && level < DEPTH_MAX)
            .then(|| fields(bytes))
            .flatten();
        match (message, text) {
            (Some(fields), _) => self.object(fields, known, level),
            (None, Some(text)) => self.string(text),
            (None, None) => {
                self.out.push("\"");
                self.out.push(&BASE64_STANDARD.encode(bytes));
                self.out.push("\"");
            }
        }
    }

    /// Writes a JSON string.
    pub fn string(&mut self, text: &str) {
        self.out.push(&serde_json::Value::from(text).to_string());
    }
}

impl<'a> Value<'a> {
    /// Returns the text in a field of a text type.
    pub fn as_text(self) -> Option<&'a str> {
        match self {
            Value::Bytes(bytes) => std::str::from_utf8(bytes).ok(),
            _ => None,
        }
    }

    /// Returns the last value of a field, if this is a message that has it.
    pub fn field(self, number: u32) -> Option<Value<'a>> {
        let Value::Bytes(bytes) = self else { return None };
        let found = fields(bytes)?.into_iter().rfind(|field| field.number == number);
        found.map(|field| field.value)
    }

    fn as_time(self) -> Option<String> {
        let Some(Value::Varint(seconds)) = self.field(1) else {
            return None;
        };
        Some(jiff::Timestamp::from_second(seconds as i64).ok()?.to_string())
    }

    fn is_default(self) -> bool {
        matches!(self, Value::Varint(0) | Value::Bytes([]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::pb::etcdserverpb::{Member, MemberListResponse, ResponseHeader};
    use prost::Message;

    fn json(message: &[u8]) -> String {
        let mut out = BoundedText::new(1 << 20);
        let mut writer = MessageWriter {
            out: &mut out,
            omits_defaults: false,
        };
        writer.object(fields(message).unwrap(), &[], 0);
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
