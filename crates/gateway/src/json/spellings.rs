//! Spellings of values that Go's protojson accepts, and prost-reflect does not.

use prost_reflect::{Kind, MessageDescriptor};
use serde_json::Value;

/// Up to this size, a floating-point number holds every integer.
const EXACT_MAX: f64 = (1_u64 << 53) as f64;

/// Rewrites the values of a message in their usual spelling. Returns whether any has changed.
pub(super) fn normalize(descriptor: &MessageDescriptor, message: &mut Value) -> bool {
    let mut has_changed = false;
    for (name, value) in message.as_object_mut().into_iter().flatten() {
        let field = descriptor.get_field_by_json_name(name);
        let Some(field) = field.or_else(|| descriptor.get_field_by_name(name)) else {
            continue;
        };
        let values = match value {
            Value::Array(values) => &mut values[..],
            value => std::slice::from_mut(value),
        };
        for value in values {
            has_changed |= normalize_value(&field.kind(), value);
        }
    }
    has_changed
}

fn normalize_value(kind: &Kind, value: &mut Value) -> bool {
    let number = match (kind, &mut *value) {
        (Kind::Message(descriptor), value) => return normalize(descriptor, value),
        // The base64 tool, Ruby, Perl and MIME encoders break lines.
        (Kind::Bytes, Value::String(text)) => {
            let len = text.len();
            text.retain(|character| !matches!(character, '\r' | '\n'));
            return text.len() < len;
        }
        // Languages with one type of numbers write `"60.0"` or `"1e+06"`.
        (Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64, Value::String(text))
            if text.contains(['.', 'e', 'E']) =>
        {
            text.parse().ok()
        }
        (Kind::Enum(_), Value::Number(number)) if number.is_f64() => number.as_f64(),
        _ => None,
    };
    let integer = number.filter(|number| number.fract() == 0.0 && number.abs() < EXACT_MAX);
    integer.map(|integer| *value = (integer as i64).into()).is_some()
}
