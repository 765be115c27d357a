//! Descriptors of Kubernetes' types, which the operator can provide.

use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, SerializeOptions};
use serde_json::{Map, Value};
use thiserror::Error;

/// Larger objects are decoded without descriptors.
const MESSAGE_BYTES_MAX: usize = 512 << 10;
/// Memory per byte of an object. A nested message of two bytes becomes a map in each of two trees.
const BYTES_PER_BYTE: usize = 512;

/// Message types of Kubernetes objects.
#[derive(Clone)]
pub struct Descriptors(DescriptorPool);

/// The file does not contain descriptors.
#[derive(Debug, Error)]
#[error(
    "not a FileDescriptorSet with all its imports (protoc --include_imports --descriptor_set_out=FILE): {0}"
)]
pub struct InvalidDescriptors(String);

impl Descriptors {
    /// Decodes a `FileDescriptorSet`.
    pub fn decode(set: &[u8]) -> Result<Descriptors, InvalidDescriptors> {
        match DescriptorPool::decode(set) {
            Ok(pool) if pool.all_messages().len() > 0 => Ok(Descriptors(pool)),
            Ok(_) => Err(InvalidDescriptors("it contains no messages".into())),
            Err(error) => Err(InvalidDescriptors(error.to_string())),
        }
    }

    /// Returns the most memory that [`to_json`](Self::to_json) uses; `None` if the message is too large for it.
    pub(crate) fn bytes_max(message: &[u8]) -> Option<usize> {
        (message.len() <= MESSAGE_BYTES_MAX).then(|| BYTES_PER_BYTE * message.len())
    }

    /// Returns an object as indented JSON. Returns `None` if its type is unknown or the message does not match.
    pub(crate) fn to_json(&self, api_version: &str, kind: &str, message: &[u8]) -> Option<String> {
        let message = DynamicMessage::decode(self.find(api_version, kind)?, message).ok()?;
        let options = SerializeOptions::new().stringify_64_bit_integers(false);
        let json = message.serialize_with_options(serde_json::value::Serializer, &options);
        let Ok(Value::Object(mut object)) = json else {
            return None;
        };
        object.values_mut().for_each(format_times);
        object.insert("apiVersion".into(), api_version.into());
        object.insert("kind".into(), kind.into());
        serde_json::to_string_pretty(&object).ok()
    }

    /// Finds the message of a kind. `apps/v1` is in the package `k8s.io.api.apps.v1`, and `v1` in `k8s.io.api.core.v1`.
    fn find(&self, api_version: &str, kind: &str) -> Option<MessageDescriptor> {
        let (group, version) = api_version.split_once('/').unwrap_or(("core", api_version));
        let group = group.split('.').next().unwrap_or(group);
        let name = format!("{group}.{version}.{kind}");
        let usual = self.0.get_message_by_name(&format!("k8s.io.api.{name}"));
        usual.or_else(|| {
            let end = format!(".{name}");
            self.0
                .all_messages()
                .find(|message| message.full_name().ends_with(&end))
        })
    }
}

/// Replaces seconds and nanoseconds by the text that Kubernetes uses in JSON.
fn format_times(value: &mut Value) {
    match value {
        Value::Array(values) => values.iter_mut().for_each(format_times),
        Value::Object(object) => match as_time(object) {
            Some(time) => *value = time.into(),
            None => object.values_mut().for_each(format_times),
        },
        _ => {}
    }
}

fn as_time(object: &Map<String, Value>) -> Option<String> {
    let seconds = object.get("seconds")?.as_i64()?;
    let has_other = object.keys().any(|name| name != "seconds" && name != "nanos");
    let time = jiff::Timestamp::from_second(seconds).ok()?;
    (!has_other).then(|| time.to_string())
}
