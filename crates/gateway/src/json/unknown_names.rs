//! Names in a write that its message does not have. etcd drops them all, so `compares` makes a transaction unconditional.
//!
//! Clients send needless fields, such as all attributes of an object, so only those that look like a real one are rejected.

use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value};
use std::collections::HashMap;

/// Limit for the different unknown names of a request, because each is compared with all real ones.
const NAMES_MAX: usize = 128;
/// Longer names are neither misspellings nor attributes of a client.
const NAME_BYTES_MAX: usize = 256;
/// Shorter parts of names occur in unrelated ones.
const PART_LEN_MIN: usize = 3;

/// Fields, and what they are called in other APIs and in etcd's tools.
const SYNONYMS: &[(&str, &[&str])] = &[
    (
        "compare",
        &[
            "if",
            "cmp",
            "cmps",
            "cond",
            "condition",
            "conditions",
            "comparison",
            "comparisons",
            "when",
            "check",
            "checks",
        ],
    ),
    (
        "success",
        &["then", "succeed", "succeeded", "ops", "operations", "requests"],
    ),
    ("failure", &["else", "otherwise", "failed"]),
    ("result", &["op", "operator"]),
    ("target", &["type", "field"]),
    ("value", &["data"]),
    ("range_end", &["prefix", "recursive", "fromkey"]),
    ("lease", &["ttl", "expire", "expires", "expiry", "session", "id"]),
    (
        "TTL",
        &[
            "timetolive",
            "seconds",
            "duration",
            "timeout",
            "expire",
            "expires",
            "expiry",
        ],
    ),
    ("ID", &["lease", "leaseid", "member", "memberid"]),
    ("memberID", &["id"]),
    ("targetID", &["id"]),
    ("name", &["key", "user", "role"]),
    ("password", &["pw", "pwd", "secret"]),
    ("permType", &["permission", "access"]),
];
/// Names that ask for a condition, which only a transaction can have.
const CONDITIONS: &[&str] = &["compare", "compares", "prevvalue", "previndex", "prevexist"];
const MISPLACED_CONDITION: &str = "a condition belongs in \"compare\" of a transaction";

/// What the sender of an unknown name may have meant.
enum Intent {
    /// This field, whose name is nearly the same.
    Spelling(FieldDescriptor),
    /// This field, unless the message has it too.
    Synonym(FieldDescriptor),
    /// A field of a message below this field.
    Nested(FieldDescriptor),
    Condition,
}

/// Removes the needless fields of a request, and returns whether there were any. The error names one that is not needless.
pub(super) fn remove(descriptor: &MessageDescriptor, request: &mut Value) -> Result<bool, String> {
    let mut walk = Walk::default();
    walk.message(descriptor, request)?;
    Ok(walk.has_removed)
}

#[derive(Default)]
struct Walk {
    /// By the name of the message type, and the unknown name.
    intents: HashMap<(String, String), Vec<Intent>>,
    has_removed: bool,
}

impl Walk {
    /// The parser has limited the depth.
    fn message(&mut self, descriptor: &MessageDescriptor, message: &mut Value) -> Result<(), String> {
        let Some(object) = message.as_object_mut() else {
            return Ok(());
        };
        for (name, value) in &*object {
            if find(descriptor, name).is_none() && !value.is_null() {
                self.check(descriptor, object, name, value)?;
            }
        }
        let len = object.len();
        object.retain(
            |name, value| match find(descriptor, name).map(|field| field.kind()) {
                Some(Kind::Enum(values)) => !means_default(&values, value),
                kind => kind.is_some(),
            },
        );
        self.has_removed |= object.len() < len;
        for (name, value) in object {
            if let Some(Kind::Message(inner)) = find(descriptor, name).map(|field| field.kind()) {
                match value {
                    Value::Array(items) => {
                        items.iter_mut().try_for_each(|item| self.message(&inner, item))?
                    }
                    value => self.message(&inner, value)?,
                }
            }
        }
        Ok(())
    }

    fn check(
        &mut self,
        descriptor: &MessageDescriptor,
        object: &Map<String, Value>,
        name: &str,
        value: &Value,
    ) -> Result<(), String> {
        if self.intents.len() > NAMES_MAX || name.len() > NAME_BYTES_MAX {
            return Err("too many unknown fields, or one with a very long name".into());
        }
        let key = (descriptor.name().to_owned(), name.to_owned());
        let intents = self
            .intents
            .entry(key)
            .or_insert_with(|| intents(descriptor, name));
        let given =
            |field: &FieldDescriptor| object.get(field.name()).or_else(|| object.get(field.json_name()));
        let advice = intents.iter().find_map(|intent| match intent {
            Intent::Spelling(field) if is_default(value) && given(field).is_some() => None,
            // Some clients send two spellings, for different versions of etcd.
            Intent::Spelling(field) if given(field) != Some(value) => {
                Some(format!("did you mean {:?}?", field.name()))
            }
            // `"prevExist": false` and `"prevIndex": 0` are conditions too.
            Intent::Condition if value.is_boolean() || value.is_number() => Some(MISPLACED_CONDITION.into()),
            _ if is_default(value) => None,
            Intent::Synonym(field) if given(field).is_none_or(is_default) => {
                Some(format!("did you mean {:?}?", field.name()))
            }
            Intent::Nested(field) => Some(format!("it belongs inside {:?}", field.name())),
            Intent::Condition => Some(MISPLACED_CONDITION.into()),
            Intent::Spelling(_) | Intent::Synonym(_) => None,
        });
        let lacks = |field: &FieldDescriptor| given(field).is_none_or(is_default);
        let advice = advice.or_else(|| {
            let field = guarding_field(descriptor, name, value).filter(lacks)?;
            Some(format!("did you mean {:?}?", field.name()))
        });
        let is_repetition = intents.iter().any(|intent| match intent {
            Intent::Spelling(field) | Intent::Synonym(field) => given(field) == Some(value),
            Intent::Nested(_) | Intent::Condition => false,
        });
        let advice = advice.or_else(|| match descriptor.name() {
            _ if is_repetition || is_default(value) => None,
            // It would otherwise compare with zero.
            "Compare" => Some("a comparison would have another meaning without it".into()),
            _ => has_comparison(name, value).then(|| MISPLACED_CONDITION.into()),
        });
        advice.map_or(Ok(()), |advice| {
            Err(format!(
                "unknown field {name:?} in {}: {advice}",
                descriptor.name()
            ))
        })
    }
}

/// Returns the field that could hold this value, and without which a write has no condition or no password.
fn guarding_field(descriptor: &MessageDescriptor, name: &str, value: &Value) -> Option<FieldDescriptor> {
    let is_comparison = |value: &Value| {
        ["target", "result", "version"]
            .iter()
            .any(|field| value.get(field).is_some())
    };
    descriptor.get_field_by_name(match value {
        Value::Array(items) if items.iter().any(is_comparison) => "compare",
        value if is_comparison(value) => "compare",
        Value::String(text) if !text.is_empty() && letters(name).contains("pass") => "password",
        _ => return None,
    })
}

/// Returns whether a value is, or lists, a comparison. An object with only a key and a version can be a client's record.
fn has_comparison(name: &str, value: &Value) -> bool {
    let is_comparison = |value: &Value| {
        let has = |field: &str| value.get(field).is_some();
        has("key") && (has("target") || has("result") || is_synonym(name, "compare"))
    };
    is_comparison(value)
        || value
            .as_array()
            .is_some_and(|items| items.iter().any(is_comparison))
}

pub(super) fn find(descriptor: &MessageDescriptor, name: &str) -> Option<FieldDescriptor> {
    descriptor
        .get_field_by_json_name(name)
        .or_else(|| descriptor.get_field_by_name(name))
}

fn is_default(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(is_set) => !is_set,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty() || text == "0",
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

/// Returns whether an unknown name of a value, such as `equal`, has the intended effect if it is dropped.
fn means_default(values: &EnumDescriptor, value: &Value) -> bool {
    let default = values.default_value();
    value
        .as_str()
        .is_some_and(|text| is_default(value) || text.eq_ignore_ascii_case(default.name()))
}

/// Returns the likeliest intent first.
fn intents(descriptor: &MessageDescriptor, name: &str) -> Vec<Intent> {
    let given = letters(name);
    let is_parent = |field: &FieldDescriptor| has_below(field, &given, &mut vec![descriptor.clone()]);
    if let Some(parent) = descriptor.fields().find(is_parent) {
        return vec![Intent::Nested(parent)];
    }
    let mut close = Vec::from_iter(
        descriptor
            .fields()
            .filter(|field| is_close(&given, &letters(field.name()))),
    );
    close.sort_by_key(|field| strsim::damerau_levenshtein(&given, &letters(field.name())));
    let mut intents = Vec::from_iter(close.into_iter().map(Intent::Spelling));
    if CONDITIONS.contains(&&*given) {
        intents.push(Intent::Condition);
    }
    let synonyms = descriptor.fields().filter(|field| is_synonym(name, field.name()));
    intents.extend(synonyms.map(Intent::Synonym));
    intents
}

/// Returns a name without case and separators.
fn letters(name: &str) -> String {
    name.chars()
        .filter(|letter| letter.is_alphanumeric())
        .flat_map(char::to_lowercase)
        .collect()
}

/// Recognizes typos, abbreviations and additions, such as `lese`, `val` and `lease_id`.
fn is_close(given: &str, real: &str) -> bool {
    let typos_max = if real.len() < 6 { 1 } else { 2 };
    let is_affix = |part: &str, whole: &str| {
        part.len() >= PART_LEN_MIN && (whole.starts_with(part) || whole.ends_with(part))
    };
    is_affix(given, real) || is_affix(real, given) || strsim::damerau_levenshtein(given, real) <= typos_max
}

fn is_synonym(name: &str, real: &str) -> bool {
    let given = letters(name);
    let is_listed = SYNONYMS
        .iter()
        .any(|(field, synonyms)| *field == real && synonyms.contains(&&*given));
    let real_words = words(real);
    is_listed
        || words(name)
            .iter()
            .any(|word| word.len() >= PART_LEN_MIN && real_words.contains(word))
}

/// Splits a name at separators, and where a capital follows a small letter.
fn words(name: &str) -> Vec<String> {
    let mut text = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && text.ends_with(char::is_lowercase) {
            text.push('_');
        }
        text.push(letter);
    }
    text.split(|letter: char| !letter.is_alphanumeric())
        .map(str::to_lowercase)
        .collect()
}

/// Returns whether a message below `field` has the name. The options of a read say nothing about a write.
fn has_below(field: &FieldDescriptor, given: &str, seen: &mut Vec<MessageDescriptor>) -> bool {
    let Kind::Message(inner) = field.kind() else {
        return false;
    };
    if seen.contains(&inner) || inner.name() == "RangeRequest" {
        return false;
    }
    seen.push(inner.clone());
    inner
        .fields()
        .any(|field| letters(field.name()) == given || has_below(&field, given, seen))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::schema;
    use api::methods::{Effect, Rpc};
    use serde_json::json;

    fn decode(method: Rpc, request: &Value) -> Result<Vec<u8>, String> {
        let decoded = schema::find(method)
            .unwrap()
            .decode_request(request.to_string().as_bytes());
        decoded.map_err(|status| status.message().to_owned())
    }

    /// Returns requests that each misspell one field of a message, or of one below it.
    fn misspellings(descriptor: &MessageDescriptor, depth: usize) -> Vec<Value> {
        let mut requests = Vec::new();
        for field in descriptor.fields() {
            let name = field.name();
            let mut swapped = name.to_owned();
            let first = swapped.remove(0);
            swapped.insert(1, first);
            let (short, long) = (name[1..].to_owned(), format!("{name}s"));
            let variants = [
                name.to_uppercase(),
                letters(name),
                name.replace('_', "-"),
                swapped,
                short,
                long,
            ];
            for variant in variants
                .iter()
                .filter(|variant| find(descriptor, variant).is_none())
            {
                requests.push(json!({ variant: 1 }));
            }
            if let (Kind::Message(inner), 1..) = (field.kind(), depth) {
                let wrap = |inner| {
                    if field.is_list() {
                        json!({ name: [inner] })
                    } else {
                        json!({ name: inner })
                    }
                };
                requests.extend(misspellings(&inner, depth - 1).into_iter().map(wrap));
            }
        }
        requests
    }

    /// Fault: a method, or a nested message, drops a misspelled field.
    #[test]
    fn no_write_drops_a_misspelled_field_at_any_depth() {
        let pool = prost_reflect::DescriptorPool::decode(api::DESCRIPTORS).unwrap();
        let mut checked = 0;
        for rpc in Rpc::ALL
            .iter()
            .filter(|rpc| rpc.rules().effect != Effect::None && !rpc.json_paths().is_empty())
        {
            let service = pool.get_service_by_name(rpc.service().name()).unwrap();
            let method = service
                .methods()
                .find(|method| method.name() == rpc.name())
                .unwrap();
            for request in misspellings(&method.input(), 4) {
                let error = decode(*rpc, &request).expect_err(&request.to_string());
                assert!(error.contains("did you mean"), "{request}: {error}");
                checked += 1;
            }
        }
        assert!(checked > 1000, "{checked} requests");
    }

    #[test]
    fn the_error_names_what_was_probably_meant() {
        for (method, request, advice) in [
            (
                Rpc::Txn,
                json!({"compare": [], "compares": [{}]}),
                r#""compare"?"#,
            ),
            (Rpc::Txn, json!({"if": [{}]}), r#""compare"?"#),
            (
                Rpc::Txn,
                json!({"compare": [{"modrevision": 0}]}),
                r#""mod_revision"?"#,
            ),
            (
                Rpc::Txn,
                json!({"compare": [{"mod_rev": 7}]}),
                r#""mod_revision"?"#,
            ),
            (Rpc::Txn, json!({"compare": [{"target": "mod"}]}), "value 'mod'"),
            (
                Rpc::Txn,
                json!({"retry": 1, "compare": [{"result": "NOTEQUAL"}]}),
                "value 'NOTEQUAL'",
            ),
            (
                Rpc::Txn,
                json!({"request_put": {"key": "YQ=="}}),
                r#"inside "success""#,
            ),
            (
                Rpc::Txn,
                json!({"success": [{"request_put": {}, "lease": 7}]}),
                r#"inside "request_put""#,
            ),
            (Rpc::Txn, json!({"guards": [{"target": "MOD"}]}), r#""compare"?"#),
            (Rpc::UserAdd, json!({"passphrase": "secret"}), r#""password"?"#),
            (
                Rpc::UserChangePassword,
                json!({"newpass": "secret"}),
                r#""password"?"#,
            ),
            (Rpc::Txn, json!({"compare": [{"rev": "7"}]}), "another meaning"),
            (Rpc::Put, json!({"prevExist": false}), "transaction"),
            (Rpc::Put, json!({"prevIndex": 0}), "transaction"),
            (
                Rpc::Put,
                json!({"if": [{"key": "YQ==", "version": 1}]}),
                "transaction",
            ),
            (
                Rpc::Put,
                json!({"comapre": [{"key": "YQ==", "target": "MOD"}]}),
                "transaction",
            ),
            (Rpc::Put, json!({"ID": 7}), r#""lease"?"#),
            (Rpc::Put, json!({"lease_id": 7}), r#""lease"?"#),
            (Rpc::Put, json!({"ttl": 60}), r#""lease"?"#),
            (Rpc::DeleteRange, json!({"compare": [{}]}), "transaction"),
            (Rpc::DeleteRange, json!({"prefix": true}), r#""range_end"?"#),
            (Rpc::LeaseGrant, json!({"ttl": 600}), r#""TTL"?"#),
            (Rpc::LeaseKeepAlive, json!({"leaseID": 7}), r#""ID"?"#),
            (Rpc::Lock, json!({"leaseId": 7}), r#""lease"?"#),
            (Rpc::Resign, json!({"leader": {"revision": 7}}), r#""rev"?"#),
            (Rpc::MemberAdd, json!({"learner": true}), r#""isLearner"?"#),
            (Rpc::UserAdd, json!({"passwd": "secret"}), r#""password"?"#),
            (Rpc::UserAdd, json!({"no_password": true}), r#"inside "options""#),
            (
                Rpc::RoleGrantPermission,
                json!({"perm": {"type": "WRITE"}}),
                r#""permType"?"#,
            ),
            (
                Rpc::Put,
                Value::from_iter((0..200).map(|number| (format!("x{number}"), 1))),
                "too many",
            ),
        ] {
            let error = decode(method, &request).expect_err(&request.to_string());
            assert!(error.contains(advice), "{request}: {error}");
        }
    }

    /// Fault: a client that works with etcd is rejected.
    #[test]
    fn needless_fields_change_nothing() {
        let put = json!({"key": "YQ==", "value": "Yg==", "lease": 7});
        let txn = json!({"success": [{"request_put": put}]});
        for (method, request, needless) in [
            (
                Rpc::Put,
                &put,
                json!({"create_revision": "2", "mod_revision": "3", "version": "2"}),
            ),
            (
                Rpc::Put,
                &put,
                json!({"retry": {}, "timeout": 5, "ttl": 60, "range_end": "Yg==", "leaseID": null}),
            ),
            (
                Rpc::Txn,
                &txn,
                json!({"retry": true, "serializable": true, "request_id": "a", "prev_kv": false}),
            ),
            (
                Rpc::DeleteRange,
                &json!({"key": "YQ=="}),
                json!({"sort_order": 1, "limit": 1, "prefix": false}),
            ),
            (
                Rpc::LeaseGrant,
                &json!({"TTL": 60}),
                json!({"ttl": 60, "request_id": "a", "timeout": 5}),
            ),
            (
                Rpc::LeaseRevoke,
                &json!({"ID": 7}),
                json!({"TTL": 60, "keys": true}),
            ),
            (Rpc::Put, &put, json!({"keys_only": false})),
            (Rpc::RoleAdd, &json!({"name": "a"}), json!({"role": "a"})),
            (Rpc::Range, &json!({"key": "YQ=="}), json!({"limits": 1})),
        ] {
            let mut sent = request.clone();
            sent.as_object_mut()
                .unwrap()
                .extend(needless.as_object().unwrap().clone());
            assert_eq!(
                decode(method, &sent),
                Ok(decode(method, request).unwrap()),
                "{sent}"
            );
        }
        let equal = |name| decode(Rpc::Txn, &json!({"compare": [{"result": name}]})).unwrap();
        assert_eq!(equal("equal"), equal("EQUAL"));
    }
}
