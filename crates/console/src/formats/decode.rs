//! Detects the format of a value and makes it readable.

use super::descriptors::Descriptors;
use super::json;
use super::protobuf::{Decoder, as_text};
use super::text::BoundedText;
use crate::error::Result;
use crate::execution::budget::{Budget, CHECK_STEPS, complete};
use crate::kubernetes::{Object, take_managed_fields};
use model::pb::quorate::console::v1::{DecodedValue, Format};
use serde::Deserialize;

/// Maximum length of the readable form, in bytes.
const TEXT_LEN_MAX: usize = 4 << 20;
/// The readable form of a short value has at most the first length, plus the second for each byte. Only indentation makes
/// it so long, and 3 KB of nested lists would reach the limit above.
const TEXT_LEN_BASE: usize = 64 << 10;
const TEXT_LEN_PER_BYTE: usize = 32;

/// The fields that say which type of Kubernetes object a JSON value is.
#[derive(Deserialize)]
struct TypeMeta {
    #[serde(rename = "apiVersion")]
    api_version: String,
    kind: String,
}

/// Returns whether a text is the JSON of a Kubernetes object.
pub(crate) fn is_kubernetes_json(text: &str) -> bool {
    text.contains("\"apiVersion\"") && serde_json::from_str::<TypeMeta>(text).is_ok()
}

/// Returns a value in readable form.
pub fn decode(value: &[u8], descriptors: Option<&Descriptors>) -> DecodedValue {
    // Fails only for lack of memory.
    complete(decode_within(value, descriptors, &Budget::unlimited())).unwrap_or_default()
}

/// Decodes a value for the next response of a query.
pub(crate) async fn decode_within(
    value: &[u8],
    descriptors: Option<&Descriptors>,
    budget: &Budget,
) -> Result<DecodedValue> {
    budget.pause(CHECK_STEPS).await;
    let len_max = TEXT_LEN_MAX.min(TEXT_LEN_BASE + TEXT_LEN_PER_BYTE * value.len());
    // The names of the type, and the stack of the JSON parser, are at most as long as the value.
    let mut held = budget.hold(len_max + value.len())?;
    let mut out = BoundedText::new(len_max);
    let mut decoded = DecodedValue::default();
    let format = if let Some(object) = Object::parse(value)
        && object.write(descriptors, &mut out, budget)?
    {
        decoded.api_version = object.api_version.to_owned();
        decoded.kind = object.kind.to_owned();
        Format::Kubernetes
    } else if let Some(text) = as_text(value) {
        if json::is_json(text) {
            json::indent(text, &mut out);
            if let Ok(meta) = serde_json::from_str::<TypeMeta>(text) {
                decoded.api_version = meta.api_version;
                decoded.kind = meta.kind;
            }
            Format::Json
        } else {
            out.push(text);
            if is_yaml(text) { Format::Yaml } else { Format::Text }
        }
    } else {
        let mut decoder = Decoder::new(false, budget.hold(0)?);
        let message = decoder.message(value, 0);
        let _tree = decoder.finish()?;
        message.map_or(Format::Binary, |message| {
            message.write(&mut out, 0);
            Format::Protobuf
        })
    };
    decoded.set_format(format);
    (decoded.text, decoded.truncated) = out.finish();
    if !decoded.kind.is_empty() {
        held.grow(decoded.text.len())?;
        decoded.managed_fields = take_managed_fields(&mut decoded.text).unwrap_or_default();
    }
    decoded.text.shrink_to_fit();
    decoded.managed_fields.shrink_to_fit();
    drop(held);
    budget.keep(prost::Message::encoded_len(&decoded))?;
    Ok(decoded)
}

/// Returns whether a text looks like a YAML mapping or sequence. Does not parse it: aliases can make a document of a
/// few bytes very large.
fn is_yaml(text: &str) -> bool {
    let is_content = |line: &&str| !line.trim().is_empty() && !line.trim_start().starts_with('#');
    let lines = || text.lines().filter(is_content);
    let is_entry = |line: &str| {
        if line == "-" || line.starts_with("- ") {
            return true;
        }
        let Some(colon) = line.find(": ").or_else(|| line.strip_suffix(':').map(str::len)) else {
            return false;
        };
        let name = line[..colon].trim_matches(['"', '\'']);
        !name.is_empty() && !name.contains([' ', '\t'])
    };
    let mut outer = lines().filter(|line| !line.starts_with([' ', '\t']));
    let is_marker = |line: &str| line == "---" || line == "...";
    lines().nth(1).is_some() && outer.all(|line| is_marker(line) || is_entry(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn format(value: &[u8]) -> Format {
        decode(value, None).format()
    }

    #[test]
    fn formats_are_detected() {
        assert_eq!(format(b""), Format::Text);
        assert_eq!(format("grüße\n".as_bytes()), Format::Text);
        assert_eq!(format(b"42"), Format::Text);
        assert_eq!(format(b" {\"a\": 1}\n"), Format::Json);
        assert_eq!(format(b"{\"a\": 1"), Format::Text);
        assert_eq!(format(b"\x08\x96\x01"), Format::Protobuf);
        assert_eq!(format(b"\x00\x01\x02"), Format::Binary);
        assert_eq!(format(b"k8s\0broken"), Format::Binary);
    }

    #[test]
    fn yaml_differs_from_text_with_colons() {
        for yaml in [
            "name: web\nports:\n  - 80\n",
            "# comment\n---\n- a\n- b: 1\n",
            "a:\n  text with spaces\n\"b\": 2",
        ] {
            assert_eq!(format(yaml.as_bytes()), Format::Yaml, "{yaml}");
        }
        for text in [
            "name: web",
            "Dear reader: hello\nbye: now",
            "one\ntwo",
            "http://a\nhttp://b",
        ] {
            assert_eq!(format(text.as_bytes()), Format::Text, "{text}");
        }
    }

    #[test]
    fn custom_resources_have_their_type() {
        let decoded = decode(
            br#"{"apiVersion":"example.com/v1","kind":"Backup","spec":{}}"#,
            None,
        );
        assert_eq!(
            (&*decoded.api_version, &*decoded.kind),
            ("example.com/v1", "Backup")
        );
        assert!(decoded.text.starts_with("{\n  \"apiVersion\""));
    }
}
