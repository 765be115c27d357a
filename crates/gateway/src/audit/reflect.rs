//! Parameters of all other requests, by the descriptors of their messages.

use super::encode;
use super::key_span::KeySpan;
use prost_reflect::{DynamicMessage, Kind, ReflectMessage, Value};

/// Fields that are recorded. All others could contain secrets, such as passwords.
const FIELDS: &[&str] = &[
    "name",
    "user",
    "role",
    "perm",
    "permType",
    "key",
    "keys",
    "changes",
    "range_end",
    "prefix",
    "revision",
    "from_revision",
    "to_revision",
    "min_revision",
    "max_revision",
    "physical",
    "ID",
    "TTL",
    "peerURLs",
    "isLearner",
    "action",
    "memberID",
    "alarm",
    "targetID",
    "version",
    "leader",
    "lease",
    "leases",
    "voters",
    "replicas",
    "dry_run",
    "force",
];

/// Fields that are recorded with the values. The console searches for parts of values.
const VALUES: &[&str] = &["value", "query"];

/// Adds the keys that a request visits.
pub(super) fn add_spans<'a>(message: &'a DynamicMessage, spans: &mut Vec<KeySpan<'a>>) {
    let visits_prefix = message
        .fields()
        .any(|(field, value)| field.name() == "prefix" && *value == Value::Bool(true));
    if let Some(key) = key_field(message, "key") {
        spans.push(match visits_prefix {
            true => KeySpan::Prefix(key),
            false => KeySpan::Range(key, key_field(message, "range_end").unwrap_or_default()),
        });
    } else if let Some(prefix) = key_field(message, "prefix").or_else(|| key_field(message, "name")) {
        // Locks and elections have their keys below their name.
        spans.push(KeySpan::Prefix(prefix));
    }
    for (field, value) in message.fields() {
        for item in value.as_list().unwrap_or(std::slice::from_ref(value)) {
            match item {
                Value::Message(nested) => add_spans(nested, spans),
                Value::Bytes(key) if field.name() == "keys" => spans.push(KeySpan::Range(key, b"")),
                _ => {}
            }
        }
    }
}

/// Returns the value of a field, if its type is that of keys. Other fields with these names contain names of users.
fn key_field<'a>(message: &'a DynamicMessage, name: &str) -> Option<&'a [u8]> {
    let descriptor = message.descriptor().get_field_by_name(name)?;
    if descriptor.kind() != Kind::Bytes {
        return None;
    }
    let value = message.fields().find(|(field, _)| field.name() == name);
    Some(
        value
            .and_then(|(_, value)| value.as_bytes())
            .map(|bytes| &bytes[..])
            .unwrap_or_default(),
    )
}

/// Appends the message as a JSON object.
pub(super) fn encode(out: &mut Vec<u8>, message: &DynamicMessage, with_values: bool) {
    out.push(b'{');
    for (field, value) in message.fields() {
        let name = field.name();
        if FIELDS.contains(&name) || with_values && VALUES.contains(&name) {
            encode_field(out, name, &field.kind(), value, with_values);
        }
    }
    encode::end(out, b'}');
}

fn encode_field(out: &mut Vec<u8>, name: &str, kind: &Kind, value: &Value, with_values: bool) {
    match value {
        Value::Bool(value) => encode::number(out, name, value),
        Value::I32(value) => encode::number(out, name, value),
        Value::I64(value) => encode::number(out, name, value),
        Value::U32(value) => encode::number(out, name, value),
        Value::U64(value) => encode::number(out, name, value),
        Value::EnumNumber(number) => {
            let value = kind.as_enum().and_then(|values| values.get_value(*number));
            match value {
                Some(value) => encode::text(out, name, value.name()),
                None => encode::number(out, name, number),
            }
        }
        Value::String(value) => encode::text(out, name, value),
        Value::Bytes(value) => encode::bytes(out, name, value),
        Value::Message(nested) => {
            encode::field_name(out, name);
            encode(out, nested, with_values);
            out.push(b',');
        }
        Value::List(values) if *kind == Kind::String => {
            let texts: Vec<&str> = values.iter().filter_map(Value::as_str).collect();
            encode::text(out, name, &texts.join(","));
        }
        Value::List(values) => {
            encode::field_name(out, name);
            out.push(b'[');
            for value in values {
                encode_item(out, value, with_values);
                out.push(b',');
            }
            encode::end(out, b']');
            out.push(b',');
        }
        Value::F32(_) | Value::F64(_) | Value::Map(_) => {}
    }
}

fn encode_item(out: &mut Vec<u8>, value: &Value, with_values: bool) {
    match value {
        Value::Message(nested) => encode(out, nested, with_values),
        // An object, because the name of the field says how a binary key is encoded.
        Value::Bytes(key) => {
            out.push(b'{');
            encode::bytes(out, "key", key);
            encode::end(out, b'}');
        }
        Value::I64(id) => out.extend_from_slice(id.to_string().as_bytes()),
        Value::U64(id) => out.extend_from_slice(id.to_string().as_bytes()),
        _ => out.extend_from_slice(b"null"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::request_descriptor;
    use api::methods::Rpc;
    use model::pb::{authpb, etcdserverpb as pb, v3lockpb};
    use prost::Message;

    fn decoded(method: Rpc, message: &impl Message) -> DynamicMessage {
        let descriptor = request_descriptor(method).unwrap();
        DynamicMessage::decode(descriptor, &message.encode_to_vec()[..]).unwrap()
    }

    fn encoded(method: Rpc, message: &impl Message) -> String {
        let mut out = Vec::new();
        encode(&mut out, &decoded(method, message), true);
        String::from_utf8(out).unwrap()
    }

    /// Fault: a password is written to the audit log.
    #[test]
    fn passwords_are_never_recorded() {
        let login = pb::AuthenticateRequest {
            name: "ada".into(),
            password: "secret".into(),
        };
        assert_eq!(encoded(Rpc::Authenticate, &login), r#"{"name":"ada"}"#);
        let user = pb::AuthUserAddRequest {
            name: "ada".into(),
            password: "secret".into(),
            hashed_password: "secret".into(),
            ..Default::default()
        };
        assert_eq!(encoded(Rpc::UserAdd, &user), r#"{"name":"ada"}"#);
        let change = pb::AuthUserChangePasswordRequest {
            name: "ada".into(),
            password: "secret".into(),
            hashed_password: "secret".into(),
        };
        assert_eq!(encoded(Rpc::UserChangePassword, &change), r#"{"name":"ada"}"#);
    }

    #[test]
    fn keys_of_locks_and_permissions_are_found() {
        let lock = decoded(
            Rpc::Lock,
            &v3lockpb::LockRequest {
                name: "jobs".into(),
                lease: 7,
            },
        );
        let grant = pb::AuthRoleGrantPermissionRequest {
            name: "reader".into(),
            perm: Some(authpb::Permission {
                perm_type: 1,
                key: "a".into(),
                range_end: "b".into(),
            }),
        };
        assert_eq!(
            encoded(Rpc::RoleGrantPermission, &grant),
            r#"{"name":"reader","perm":{"permType":"WRITE","key":"a","range_end":"b"}}"#
        );
        let grant = decoded(Rpc::RoleGrantPermission, &grant);
        let mut spans = Vec::new();
        add_spans(&lock, &mut spans);
        add_spans(&grant, &mut spans);
        assert_eq!(spans, [KeySpan::Prefix(b"jobs"), KeySpan::Range(b"a", b"b")]);
    }
}
