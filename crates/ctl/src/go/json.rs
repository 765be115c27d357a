//! JSON as `encoding/json` writes Go's structs: fields in their order, numbers as numbers, bytes in base64, and zero
//! values omitted where the struct's tags require it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::fmt::Display;

/// An object under construction.
pub(crate) struct Object(String);

impl Default for Object {
    fn default() -> Object {
        Object::new()
    }
}

impl Object {
    /// Returns an object without fields.
    pub(crate) fn new() -> Object {
        Object(String::from('{'))
    }

    /// Adds a field whose value is already JSON.
    pub(crate) fn field(mut self, name: &str, json: impl Display) -> Object {
        if self.0.len() > 1 {
            self.0.push(',');
        }
        self.0 += &json_string(name);
        self.0.push(':');
        self.0 += &json.to_string();
        self
    }

    /// Adds a number or boolean, unless it is zero or false.
    pub(crate) fn nonzero<T: Display + Default + PartialEq>(self, name: &str, value: T) -> Object {
        match value == T::default() {
            true => self,
            false => self.field(name, value),
        }
    }

    /// Adds a string, unless it is empty.
    pub(crate) fn string(self, name: &str, value: &str) -> Object {
        match value.is_empty() {
            true => self,
            false => self.field(name, json_string(value)),
        }
    }

    /// Adds bytes in base64, unless there are none.
    pub(crate) fn bytes(self, name: &str, value: &[u8]) -> Object {
        match value.is_empty() {
            true => self,
            false => self.field(name, json_bytes(value)),
        }
    }

    /// Adds a list of JSON values, unless it is empty.
    pub(crate) fn list(self, name: &str, values: impl IntoIterator<Item = String>) -> Object {
        let array = Array::from(values);
        match array.is_empty() {
            true => self,
            false => self.field(name, array.finish()),
        }
    }

    /// Adds an encoded value if there is one.
    pub(crate) fn optional(self, name: &str, value: Option<impl Display>) -> Object {
        match value {
            None => self,
            Some(json) => self.field(name, json),
        }
    }

    /// Returns the JSON text.
    pub(crate) fn finish(mut self) -> String {
        self.0.push('}');
        self.0
    }
}

/// A list of JSON values.
pub(crate) struct Array(Vec<String>);

impl Array {
    /// Creates a list of values that are already JSON.
    pub(crate) fn from(values: impl IntoIterator<Item = String>) -> Array {
        Array(values.into_iter().collect())
    }

    /// Returns whether the list is empty.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the JSON text, `[]` for an empty list.
    pub(crate) fn finish(self) -> String {
        format!("[{}]", self.0.join(","))
    }

    /// Returns the JSON text, `null` for an empty list, as Go writes a nil slice.
    pub(crate) fn finish_or_null(self) -> String {
        match self.is_empty() {
            true => "null".to_owned(),
            false => self.finish(),
        }
    }
}

/// Returns bytes as a JSON string in base64.
pub(crate) fn json_bytes(bytes: &[u8]) -> String {
    format!("\"{}\"", STANDARD.encode(bytes))
}

/// Returns a JSON string. Like Go, escapes characters that could end a script element.
pub fn json_string(text: &str) -> String {
    let mut out = String::from('"');
    for c in text.chars() {
        match c {
            '"' => out += "\\\"",
            '\\' => out += "\\\\",
            '\x08' => out += "\\b",
            '\x0c' => out += "\\f",
            '\n' => out += "\\n",
            '\r' => out += "\\r",
            '\t' => out += "\\t",
            '<' | '>' | '&' | '\u{2028}' | '\u{2029}' | '\0'..='\x1f' => {
                out += &format!("\\u{:04x}", c as u32)
            }
            c => out.push(c),
        }
    }
    out.push('"');
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_values_are_left_out_and_scripts_stay_closed() {
        let json = Object::new()
            .field("always", 0)
            .nonzero("never", 0)
            .nonzero("yes", true)
            .string("text", "a<b>\n\u{1}é")
            .bytes("bytes", b"\xff")
            .list("none", [])
            .finish();
        assert_eq!(
            json,
            r#"{"always":0,"yes":true,"text":"a\u003cb\u003e\n\u0001é","bytes":"/w=="}"#
        );
    }
}
