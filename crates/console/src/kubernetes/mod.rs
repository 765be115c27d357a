//! Objects that Kubernetes stores as protobuf: a prefix and an envelope (`runtime.Unknown`) around the message of the
//! object. The names of its fields are not in the data, and come from [`schema`].

mod message;
mod schema;

use crate::error::Result;
use crate::execution::budget::{Budget, Held};
use crate::formats::descriptors::Descriptors;
use crate::formats::document::Node;
use crate::formats::protobuf::{Decoder, Value};
use crate::formats::text::BoundedText;

/// First bytes of such a value.
const PREFIX: &[u8] = b"k8s\0";

/// The decoded envelope.
pub(crate) struct Object<'a> {
    pub(crate) api_version: &'a str,
    pub(crate) kind: &'a str,
    message: &'a [u8],
}

impl<'a> Object<'a> {
    /// Decodes the envelope. Returns `None` for any other value.
    pub(crate) fn parse(value: &'a [u8]) -> Option<Object<'a>> {
        let envelope = Value::Bytes(value.strip_prefix(PREFIX)?);
        let kind = envelope.field(1)?;
        let text = |number| kind.field(number).and_then(Value::as_text).unwrap_or_default();
        let Some(Value::Bytes(message)) = envelope.field(2) else {
            return None;
        };
        Some(Object {
            api_version: text(1),
            kind: text(2),
            message,
        })
    }

    /// Writes the object as JSON. Returns `false` if its message cannot be decoded.
    pub(crate) fn write(
        &self,
        descriptors: Option<&Descriptors>,
        out: &mut BoundedText,
        budget: &Budget,
    ) -> Result<bool> {
        // Without memory for the descriptors' tree, the built-in names are used, as for a large object.
        if let Some(descriptors) = descriptors
            && let Some(Ok(_held)) = Descriptors::bytes_max(self.message).map(|bytes| budget.hold(bytes))
            && let Some(json) = descriptors.to_json(self.api_version, self.kind, self.message)
        {
            out.push(&json);
            return Ok(true);
        }
        let (document, _held) = self.document(budget)?;
        Ok(document.map(|document| document.write(out, 0)).is_some())
    }

    /// Decodes the object with the built-in names. Returns the tree with its charge.
    pub(crate) fn document<'h>(&self, budget: &'h Budget) -> Result<(Option<Node<'a>>, Held<'h>)> {
        let mut members = vec![
            ("apiVersion".into(), Node::Text(self.api_version.into())),
            ("kind".into(), Node::Text(self.kind.into())),
        ];
        let known = schema::SCHEMA.kind(self.api_version, self.kind);
        let mut decoder = Decoder::new(true, budget.hold(0)?);
        let added = message::add_members(&mut decoder, self.message, known, &mut members, 0);
        Ok((added.map(|()| Node::Object(members)), decoder.finish()?))
    }
}

/// Removes `metadata.managedFields` from the indented JSON of an object, and returns it. It is often longer than all
/// other fields, and kubectl hides it too.
pub(crate) fn take_managed_fields(json: &mut String) -> Option<String> {
    // Strings cannot contain line breaks, so the indentation tells the level.
    const NAME: &str = "\n    \"managedFields\": ";
    const END: &str = "\n    ]";
    let metadata = json.find("\n  \"metadata\": {\n")?;
    let metadata_end = metadata + json[metadata..].find("\n  }")?;
    let name = metadata + json[metadata..metadata_end].find(&format!("{NAME}[\n"))?;
    let end = name + json[name..].find(END)? + END.len();
    let list = json[name + NAME.len()..end].replace("\n    ", "\n");
    let removed = match (json[end..].starts_with(','), json[..name].ends_with(',')) {
        (true, _) => name..end + 1,
        (false, true) => name - 1..end,
        (false, false) => name..end,
    };
    json.replace_range(removed, "");
    Some(list)
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::encoding::WireType::{LengthDelimited, Varint};
    use prost::encoding::{encode_key, encode_varint};

    /// Appends a field with bytes.
    fn field(number: u32, value: &[u8], message: &mut Vec<u8>) {
        encode_key(number, LengthDelimited, message);
        encode_varint(value.len() as u64, message);
        message.extend_from_slice(value);
    }

    fn message(fields: &[(u32, &[u8])]) -> Vec<u8> {
        let mut message = Vec::new();
        for (number, value) in fields {
            field(*number, value, &mut message);
        }
        message
    }

    /// A pod as the API server writes it, with empty fields.
    fn pod() -> Vec<u8> {
        let mut time = Vec::new();
        encode_key(1, Varint, &mut time);
        encode_varint(1_700_000_000, &mut time);
        let label = message(&[(1, b"app"), (2, b"web")]);
        let metadata = message(&[
            (1, b"web-0"),
            (2, b""),
            (3, b"default"),
            (8, &time),
            (11, &label),
            (14, b"example.com/wait"),
        ]);
        let container = message(&[(1, b"main"), (2, b"nginx"), (3, b"-g"), (3, b"")]);
        let spec = message(&[(2, &container)]);
        let pod = message(&[(1, &metadata), (2, &spec), (3, b"")]);
        let kind = message(&[(1, b"v1"), (2, b"Pod")]);
        [PREFIX, &message(&[(1, &kind), (2, &pod), (3, b""), (4, b"")])].concat()
    }

    fn object(api_version: &str, kind: &str, object: &[u8]) -> Vec<u8> {
        let kind = message(&[(1, api_version.as_bytes()), (2, kind.as_bytes())]);
        [PREFIX, &message(&[(1, &kind), (2, object)])].concat()
    }

    fn json(value: &[u8]) -> serde_json::Value {
        serde_json::from_str(&crate::decode(value, None).text).unwrap()
    }

    fn number(field: u32, value: i64) -> Vec<u8> {
        let mut message = Vec::new();
        encode_key(field, Varint, &mut message);
        encode_varint(value as u64, &mut message);
        message
    }

    #[test]
    fn built_in_kinds_have_all_names() {
        let expected = serde_json::json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "name": "web-0",
                "namespace": "default",
                "creationTimestamp": "2023-11-14T22:13:20Z",
                "labels": { "app": "web" },
                "finalizers": ["example.com/wait"],
            },
            "spec": { "containers": [{ "name": "main", "image": "nginx", "command": ["-g", ""] }] },
            "status": {},
        });
        assert_eq!(json(&pod()), expected);
    }

    #[test]
    fn special_types_look_as_in_kubectl() {
        let cpu = message(&[(1, b"cpu"), (2, &message(&[(1, b"250m")]))]);
        let port = [number(1, 0), number(2, 8080), message(&[(3, b"")])].concat();
        let probe = message(&[(1, &message(&[(3, &message(&[(1, &port)]))]))]);
        let container = message(&[(1, b"main"), (8, &message(&[(1, &cpu)])), (10, &probe)]);
        // hostNetwork is omitted if it is false. The pointers priority and enableServiceLinks are not.
        let spec = [
            message(&[(2, &container)]),
            number(11, 0),
            number(25, -5),
            number(30, 0),
        ]
        .concat();
        let expected = serde_json::json!({
            "containers": [{
                "name": "main",
                "resources": { "limits": { "cpu": "250m" } },
                "livenessProbe": { "tcpSocket": { "port": 8080 } },
            }],
            "priority": -5,
            "enableServiceLinks": false,
        });
        assert_eq!(
            json(&object("v1", "Pod", &message(&[(2, &spec)])))["spec"],
            expected
        );
    }

    #[test]
    fn unknown_kinds_and_fields_have_numbers() {
        let body = message(&[(1, &message(&[(1, b"a")])), (99, b"new")]);
        for kind in ["Pod", "Future"] {
            let json = json(&object("v1", kind, &body));
            assert_eq!(
                (&json["metadata"]["name"], &json["99"]),
                (&"a".into(), &"new".into())
            );
        }
    }

    #[test]
    fn managed_fields_are_separate_wherever_they_are() {
        let managed = r#""managedFields":[{"manager":"kubectl","fieldsV1":{"f:data":[1]}}]"#;
        for (before, after) in [("", ""), (r#""name":"a","#, ""), ("", r#","uid":"b""#)] {
            let text =
                |metadata: &str| format!(r#"{{"apiVersion":"a/v1","kind":"B","metadata":{{{metadata}}}}}"#);
            let value = text(&format!("{before}{managed}{after}"));
            let without = text(format!("{before}{after}").trim_matches(','));
            assert_eq!(json(value.as_bytes()), json(without.as_bytes()));
            let list = crate::decode(value.as_bytes(), None).managed_fields;
            assert!(
                list.starts_with("[\n  {\n    \"manager\"") && list.ends_with("}\n]"),
                "{list}"
            );
        }
    }

    #[test]
    fn matches_name_their_field() {
        let found = |value: &[u8], query: &str, is_regex| {
            let matcher = crate::Matcher::new(query, is_regex, false).unwrap();
            let excerpt = matcher.in_value(value)?;
            Some(format!("{}<{}>{}", excerpt.before, excerpt.found, excerpt.after))
        };
        let in_pod = |query, is_regex| found(&pod(), query, is_regex);
        assert_eq!(in_pod("NGI", false).unwrap(), "spec.containers[0].image: <ngi>nx");
        assert_eq!(in_pod("^web$", true).unwrap(), "metadata.labels.app: <web>");
        assert_eq!(
            in_pod("image: ng", false).unwrap(),
            "spec.containers[0].<image: ng>inx"
        );
        assert_eq!(
            in_pod("2023-11", false).unwrap(),
            "metadata.creationTimestamp: <2023-11>-14T22:13:20Z"
        );
        assert_eq!(in_pod("k8s", false).unwrap(), "<k8s>");
        assert_eq!(in_pod("apache", false), None);
        let secret = object(
            "v1",
            "Secret",
            &message(&[(2, &message(&[(1, b"pin"), (2, b"1234")]))]),
        );
        assert_eq!(found(&secret, "23", false).unwrap(), "data.pin: 1<23>4");
        assert_eq!(
            found(&message(&[(1, b"\0"), (4, b"other")]), "the", false).unwrap(),
            "4: o<the>r"
        );
    }

    #[test]
    fn descriptors_replace_the_built_in_names() {
        let directory = std::env::temp_dir().join(format!("descriptors-{}", std::process::id()));
        std::fs::create_dir_all(&directory).unwrap();
        let proto = r#"
            syntax = "proto2";
            package k8s.io.api.core.v1;
            message Time { optional int64 seconds = 1; optional int32 nanos = 2; }
            message Meta { optional string name = 1; optional Time creationTimestamp = 8; map<string, string> labels = 11; }
            message Container { optional string name = 1; optional string image = 2; repeated string command = 3; }
            message Spec { repeated Container containers = 2; }
            message Pod { optional Meta metadata = 1; optional Spec spec = 2; }
        "#;
        std::fs::write(directory.join("core.proto"), proto).unwrap();
        let set = protox::compile(["core.proto"], [&directory]).unwrap();
        std::fs::remove_dir_all(&directory).unwrap();
        let descriptors = Descriptors::decode(&prost::Message::encode_to_vec(&set)).unwrap();
        let pod = pod();
        let mut out = BoundedText::new(1 << 20);
        assert!(
            Object::parse(&pod)
                .unwrap()
                .write(Some(&descriptors), &mut out, &Budget::unlimited())
                .unwrap()
        );
        let json: serde_json::Value = serde_json::from_str(&out.finish().0).unwrap();
        let expected = serde_json::json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "name": "web-0",
                "creationTimestamp": "2023-11-14T22:13:20Z",
                "labels": { "app": "web" },
            },
            "spec": { "containers": [{ "name": "main", "image": "nginx", "command": ["-g", ""] }] },
        });
        assert_eq!(json, expected);
    }

    #[test]
    fn other_values_are_not_objects() {
        let pod = pod();
        assert!(Object::parse(b"k8s\0").is_none());
        assert!(Object::parse(&pod[1..]).is_none());
        for len in 0..pod.len() {
            if let Some(object) = Object::parse(&pod[..len]) {
                object
                    .write(None, &mut BoundedText::new(1 << 20), &Budget::unlimited())
                    .unwrap();
            }
        }
    }
}
