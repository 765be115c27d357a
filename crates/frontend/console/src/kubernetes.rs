//! Objects that Kubernetes stores as protobuf: a prefix and an envelope (`runtime.Unknown`) around the message of the
//! object. Its metadata has the same fields in all types. For the other fields, the names are not in the data.

use crate::descriptors::Descriptors;
use crate::protobuf::{KnownField, MessageWriter, Shape, Value, fields};
use crate::text::BoundedText;

/// First bytes of such a value.
const PREFIX: &[u8] = b"k8s\0";

/// The decoded envelope.
pub(crate) struct Object<'a> {
    pub api_version: &'a str,
    pub kind: &'a str,
    message: &'a [u8],
}

const fn scalar(number: u32, name: &'static str) -> KnownField {
    known(number, name, Shape::Scalar)
}

const fn known(number: u32, name: &'static str, shape: Shape) -> KnownField {
    KnownField { number, name, shape }
}

/// Fields of every object.
const OBJECT: &[KnownField] = &[known(1, "metadata", Shape::Message(METADATA))];

const METADATA: &[KnownField] = &[
    scalar(1, "name"),
    scalar(2, "generateName"),
    scalar(3, "namespace"),
    scalar(4, "selfLink"),
    scalar(5, "uid"),
    scalar(6, "resourceVersion"),
    scalar(7, "generation"),
    known(8, "creationTimestamp", Shape::Time),
    known(9, "deletionTimestamp", Shape::Time),
    scalar(10, "deletionGracePeriodSeconds"),
    known(11, "labels", Shape::Map),
    known(12, "annotations", Shape::Map),
    known(13, "ownerReferences", Shape::Messages(OWNER)),
    known(14, "finalizers", Shape::Texts),
    known(17, "managedFields", Shape::Messages(MANAGED_FIELDS)),
];

const OWNER: &[KnownField] = &[
    scalar(1, "kind"),
    scalar(3, "name"),
    scalar(4, "uid"),
    scalar(5, "apiVersion"),
    scalar(6, "controller"),
    scalar(7, "blockOwnerDeletion"),
];

const MANAGED_FIELDS: &[KnownField] = &[
    scalar(1, "manager"),
    scalar(2, "operation"),
    scalar(3, "apiVersion"),
    known(4, "time", Shape::Time),
    scalar(6, "fieldsType"),
    scalar(7, "fieldsV1"),
    scalar(8, "subresource"),
];

impl<'a> Object<'a> {
    /// Decodes the envelope. Returns `None` for any other value.
    pub fn parse(value: &'a [u8]) -> Option<Object<'a>> {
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
    pub fn write(&self, descriptors: Option<&Descriptors>, out: &mut BoundedText) -> bool {
        let json = descriptors.and_then(|found| found.to_json(self.api_version, self.kind, self.message));
        if let Some(json) = json {
            out.push(&json);
            return true;
        }
        let Some(fields) = fields(self.message) else {
            return false;
        };
        let mut writer = MessageWriter {
            out,
            omits_defaults: true,
        };
        writer.out.push("{\n  \"apiVersion\": ");
        writer.string(self.api_version);
        writer.out.push(",\n  \"kind\": ");
        writer.string(self.kind);
        writer.members(fields, OBJECT, 1, false);
        out.push("\n}");
        true
    }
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

    #[test]
    fn metadata_has_names_and_other_fields_have_numbers() {
        let pod = pod();
        let object = Object::parse(&pod).unwrap();
        assert_eq!((object.api_version, object.kind), ("v1", "Pod"));
        let mut out = BoundedText::new(1 << 20);
        assert!(object.write(None, &mut out));
        let expected = r#"{
  "apiVersion": "v1",
  "kind": "Pod",
  "metadata": {
    "name": "web-0",
    "namespace": "default",
    "creationTimestamp": "2023-11-14T22:13:20Z",
    "labels": {
      "app": "web"
    },
    "finalizers": [
      "example.com/wait"
    ]
  },
  "2": {
    "2": {
      "1": "main",
      "2": "nginx",
      "3": [
        "-g",
        ""
      ]
    }
  }
}"#;
        assert_eq!(out.finish().0, expected);
    }

    #[test]
    fn descriptors_add_the_other_names() {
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
        assert!(Object::parse(&pod).unwrap().write(Some(&descriptors), &mut out));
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
                object.write(None, &mut BoundedText::new(1 << 20));
            }
        }
    }
}
