//! Converts a protobuf message to compact JSON in one pass, without a tree of its fields and with pauses wherever the
//! caller wants them. The result is that of protojson without default values, with the field names of the .proto files.
//!
//! Relies on fields that are encoded in the order of their numbers, as all encoders of this server do.

use super::layout::{Field, FieldKind, Layout};
use super::message_bytes::MessageBytes;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Buf;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use std::fmt::Write;
use tonic::Status;

/// Position in a message that is being converted.
pub(super) struct JsonEncoder {
    layout: &'static Layout,
    input: MessageBytes,
    /// The message and, within it, the messages that are not complete yet.
    open: Vec<OpenMessage>,
}

struct OpenMessage {
    /// Index of the type in the layout.
    message: usize,
    /// Length of the input that follows this message.
    after: usize,
    /// Number of the last field that was written; 0 before the first.
    last_field: u32,
    /// Whether the last field is an array that has not been closed.
    in_array: bool,
}

impl JsonEncoder {
    pub(crate) fn new(layout: &'static Layout, message: MessageBytes) -> JsonEncoder {
        JsonEncoder {
            layout,
            input: message,
            open: Vec::new(),
        }
    }

    /// Returns the length of the input that has not been converted.
    pub(crate) fn remaining(&self) -> usize {
        self.input.remaining()
    }

    /// Appends to `json` until it has at least `len_min` bytes or the message is complete. Returns whether it is complete.
    pub(crate) fn write(&mut self, json: &mut String, len_min: usize) -> Result<bool, Status> {
        if self.open.is_empty() {
            self.begin_message(json, 0, self.input.remaining())?;
        }
        while let Some(open) = self.open.last_mut() {
            if json.len() >= len_min {
                return Ok(false);
            }
            if self.input.remaining() > open.after {
                self.write_field(json)?;
                continue;
            }
            if self.input.remaining() < open.after {
                return Err(corrupt("field exceeds its message"));
            }
            json.push_str(if open.in_array { "]}" } else { "}" });
            self.open.pop();
        }
        Ok(true)
    }

    fn begin_message(&mut self, json: &mut String, message: usize, len: usize) -> Result<(), Status> {
        let after = self.input.remaining().checked_sub(len);
        self.open.push(OpenMessage {
            message,
            after: after.ok_or_else(|| corrupt("message exceeds its buffer"))?,
            last_field: 0,
            in_array: false,
        });
        json.push('{');
        Ok(())
    }

    fn write_field(&mut self, json: &mut String) -> Result<(), Status> {
        let (number, wire_type) = decode_key(&mut self.input).map_err(invalid)?;
        let Some(open) = self.open.last_mut() else {
            return Ok(());
        };
        let Some(field) = self.layout.field(open.message, number) else {
            return skip_field(wire_type, number, &mut self.input, DecodeContext::default()).map_err(invalid);
        };
        let expected = match field.kind {
            FieldKind::String | FieldKind::Bytes | FieldKind::Message(_) => WireType::LengthDelimited,
            FieldKind::Float => WireType::ThirtyTwoBit,
            FieldKind::Double => WireType::SixtyFourBit,
            _ => WireType::Varint,
        };
        if wire_type == WireType::LengthDelimited && expected == WireType::Varint && field.is_repeated {
            // Packed numbers.
            let len = decode_varint(&mut self.input).map_err(invalid)? as usize;
            let after = self.input.remaining().checked_sub(len);
            let after = after.ok_or_else(|| corrupt("field exceeds its buffer"))?;
            while self.input.remaining() > after {
                let number = decode_varint(&mut self.input).map_err(invalid)?;
                open.begin_field(field, json)?;
                write_number(json, &field.kind, number);
            }
            return Ok(());
        }
        if wire_type != expected {
            return Err(corrupt("unexpected wire type"));
        }
        // The value of a number, or the length of anything else.
        let number = match expected {
            WireType::ThirtyTwoBit => self.input.try_get_u32_le().map_err(invalid)?.into(),
            WireType::SixtyFourBit => self.input.try_get_u64_le().map_err(invalid)?,
            _ => decode_varint(&mut self.input).map_err(invalid)?,
        };
        if number == 0 && !field.is_repeated && !field.has_presence {
            return Ok(());
        }
        open.begin_field(field, json)?;
        let len = number as usize;
        if expected == WireType::LengthDelimited && len > self.input.remaining() {
            return Err(corrupt("field exceeds its buffer"));
        }
        match &field.kind {
            FieldKind::Message(message) => return self.begin_message(json, *message, len),
            FieldKind::Bytes => {
                json.push('"');
                BASE64_STANDARD.encode_string(self.input.copy_to_bytes(len), json);
                json.push('"');
            }
            FieldKind::String => {
                let bytes = self.input.copy_to_bytes(len);
                let text = std::str::from_utf8(&bytes).map_err(invalid)?;
                json.push_str(&serde_json::to_string(text).map_err(invalid)?);
            }
            kind => write_number(json, kind, number),
        }
        Ok(())
    }
}

impl OpenMessage {
    /// Writes what precedes the value of a field.
    fn begin_field(&mut self, field: &Field, json: &mut String) -> Result<(), Status> {
        if field.number == self.last_field && field.is_repeated {
            json.push(',');
            return Ok(());
        }
        if field.number <= self.last_field {
            return Err(corrupt("fields out of order"));
        }
        if self.in_array {
            json.push(']');
        }
        if self.last_field != 0 {
            json.push(',');
        }
        json.push_str(&field.key);
        if field.is_repeated {
            json.push('[');
        }
        self.last_field = field.number;
        self.in_array = field.is_repeated;
        Ok(())
    }
}

fn write_number(json: &mut String, kind: &FieldKind, number: u64) {
    // Writing to a string cannot fail.
    let _ = match kind {
        FieldKind::Bool => write!(json, "{}", number != 0),
        FieldKind::Int32 => write!(json, "{}", number as i32),
        FieldKind::Uint32 => write!(json, "{}", number as u32),
        FieldKind::Int64 => write!(json, "\"{}\"", number as i64),
        FieldKind::Float => match f32::from_bits(number as u32) {
            f32::INFINITY => write!(json, "\"Infinity\""),
            f32::NEG_INFINITY => write!(json, "\"-Infinity\""),
            float if float.is_nan() => write!(json, "\"NaN\""),
            float => write!(json, "{}", serde_json::to_string(&float).unwrap_or_default()),
        },
        FieldKind::Double => match f64::from_bits(number) {
            f64::INFINITY => write!(json, "\"Infinity\""),
            f64::NEG_INFINITY => write!(json, "\"-Infinity\""),
            float if float.is_nan() => write!(json, "\"NaN\""),
            float => write!(json, "{}", serde_json::to_string(&float).unwrap_or_default()),
        },
        FieldKind::Enum(values) => match values.iter().find(|(value, _)| *value == number as i32) {
            Some((_, name)) => write!(json, "\"{name}\""),
            None => write!(json, "{}", number as i32),
        },
        _ => write!(json, "\"{number}\""),
    };
}

fn invalid(error: impl Into<Box<dyn std::error::Error>>) -> Status {
    corrupt(&error.into().to_string())
}

fn corrupt(reason: &str) -> Status {
    Status::internal(format!("cannot convert response to JSON: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::schema;
    use api::methods::Rpc;
    use bytes::Bytes;
    use prost::Message;
    use prost_reflect::{
        DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, SerializeOptions, Value,
    };
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    fn random_message(descriptor: &MessageDescriptor, random: &mut StdRng, depth: usize) -> DynamicMessage {
        let mut message = DynamicMessage::new(descriptor.clone());
        for field in descriptor.fields().filter(|_| depth > 0) {
            if random.random_bool(0.3) {
                continue;
            }
            let value = match field.is_list() {
                true => {
                    let len = random.random_range(0..4);
                    Value::List((0..len).map(|_| random_value(&field, random, depth)).collect())
                }
                false => random_value(&field, random, depth),
            };
            message.set_field(&field, value);
        }
        message
    }

    fn random_value(field: &FieldDescriptor, random: &mut StdRng, depth: usize) -> Value {
        let len = random.random_range(0..40);
        let number = match random.random_range(0..4) {
            0 => 0,
            1 => random.random(),
            _ => random.random_range(-3..100),
        };
        match field.kind() {
            Kind::Bool => Value::Bool(random.random()),
            Kind::Int32 => Value::I32(number as i32),
            Kind::Uint32 => Value::U32(number as u32),
            Kind::Int64 => Value::I64(number),
            Kind::Uint64 => Value::U64(number as u64),
            Kind::Float => Value::F32([number as f32 / 7.0, f32::INFINITY, f32::NAN][len % 3]),
            Kind::Double => Value::F64([number as f64 / 7.0, f64::INFINITY, f64::NAN][len % 3]),
            Kind::Enum(_) => Value::EnumNumber(random.random_range(-1..4)),
            Kind::Bytes => Value::Bytes((0..len).map(|_| random.random()).collect()),
            Kind::String => {
                let characters = ['a', '"', '\\', '\n', '\u{1}', '\u{7f}', 'ä', '\u{2028}', '😀'];
                let text = (0..len).map(|_| characters[random.random_range(0..characters.len())]);
                Value::String(text.collect())
            }
            Kind::Message(message) => Value::Message(random_message(&message, random, depth - 1)),
            other => panic!("no response contains {other:?}"),
        }
    }

    /// The library builds a tree of the message. It converts the requests, and defines what is correct.
    fn reference(message: &DynamicMessage) -> String {
        let options = SerializeOptions::new().use_proto_field_name(true);
        let mut json = Vec::new();
        let mut serializer = serde_json::Serializer::new(&mut json);
        message.serialize_with_options(&mut serializer, &options).unwrap();
        String::from_utf8(json).unwrap()
    }

    #[test]
    fn all_responses_are_converted_like_whole_messages_regardless_of_chunks() {
        let pool = DescriptorPool::decode(api::DESCRIPTORS).unwrap();
        let mut random = StdRng::seed_from_u64(22);
        let mut checked = 0;
        let listed = Rpc::ALL
            .iter()
            .map(|method| (method.service().name(), method.name(), schema::find(*method)));
        for (service, method, schema) in listed {
            let Some(service) = pool.get_service_by_name(service) else {
                continue;
            };
            let descriptor = service.methods().find(|found| found.name() == method);
            let descriptor = descriptor.unwrap().output();
            let schema = schema.expect("only known field types");
            for _ in 0..50 {
                let message = random_message(&descriptor, &mut random, 5);
                let expected = reference(&message);
                let bytes = Bytes::from(message.encode_to_vec());
                let mut input = MessageBytes::default();
                let size = random.random_range(1..200);
                bytes
                    .chunks(size)
                    .for_each(|buffer| input.push(bytes.slice_ref(buffer)));
                let mut encoder = schema.encoder(input);
                let mut json = String::new();
                let chunk = random.random_range(1..300);
                let mut len_min = chunk;
                while !encoder.write(&mut json, len_min).unwrap() {
                    len_min = json.len() + chunk;
                }
                assert_eq!(json, expected, "{method:?}");
                checked += 1;
            }
        }
        assert!(checked > 2000, "{checked} messages");
    }

    #[test]
    fn damaged_messages_cause_errors() {
        let schema = schema::find(Rpc::Range).unwrap();
        let kv = model::encode_key_value(b"key", 2, 3, 1, b"value", 9);
        let response = model::pb::etcdserverpb::RangeResponse {
            header: Some(Default::default()),
            kvs: vec![kv.clone(), kv],
            count: 2,
            more: true,
        };
        let whole = response.encode_to_vec();
        let mut random = StdRng::seed_from_u64(22);
        for _ in 0..20_000 {
            let mut damaged = whole.clone();
            damaged.truncate(random.random_range(0..=whole.len()));
            if let Some(len) = damaged.len().checked_sub(1) {
                damaged[random.random_range(0..=len)] = random.random();
            }
            let mut json = String::new();
            let mut encoder = schema.encoder(Bytes::from(damaged).into());
            // Any result is fine as long as it is valid JSON.
            if encoder.write(&mut json, usize::MAX).is_ok() {
                serde_json::from_str::<serde_json::Value>(&json).unwrap();
            }
        }
    }
}
