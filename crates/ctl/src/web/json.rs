//! Messages and errors in the JSON form of the members' gateway.

use crate::exit::{Failure, Result};
use prost::Message;
use prost_reflect::{
    DescriptorPool, DeserializeOptions, DynamicMessage, MessageDescriptor, SerializeOptions,
};
use serde_json::{Value, json};

/// gRPC codes.
pub(crate) const INVALID_ARGUMENT: i32 = 3;
const DEADLINE_EXCEEDED: i32 = 4;
pub(crate) const UNIMPLEMENTED: i32 = 12;
pub(crate) const INTERNAL: i32 = 13;
const UNAVAILABLE: i32 = 14;

/// A failed call.
pub(crate) struct CallError {
    pub(crate) code: i32,
    pub(crate) message: String,
    cause: Option<Box<rpc_client::Error>>,
}

impl CallError {
    pub(crate) fn new(code: i32, message: impl ToString) -> CallError {
        let message = message.to_string();
        CallError {
            code,
            message,
            cause: None,
        }
    }

    /// Returns the body of the response, or the last message of a stream.
    pub(crate) fn to_json(&self) -> String {
        json!({ "error": { "code": self.code, "message": self.message } }).to_string()
    }
}

impl From<CallError> for Failure {
    fn from(error: CallError) -> Failure {
        let failure = Failure::error(error.message);
        match error.cause {
            Some(cause) => failure.because(*cause),
            None => failure,
        }
    }
}

impl From<rpc_client::Error> for CallError {
    fn from(error: rpc_client::Error) -> CallError {
        let code = match &error {
            rpc_client::Error::Rejected { code, .. } => *code as i32,
            rpc_client::Error::Timeout => DEADLINE_EXCEEDED,
            rpc_client::Error::Unreachable(_) => UNAVAILABLE,
            _ => INTERNAL,
        };
        CallError {
            code,
            message: crate::advice::plain(&error),
            cause: Some(Box::new(error)),
        }
    }
}

/// Converts between JSON and messages.
#[derive(Clone)]
pub(crate) struct Codec(DescriptorPool);

impl Codec {
    pub(crate) fn new() -> Result<Codec> {
        DescriptorPool::decode(rpc_client::DESCRIPTORS)
            .map(Codec)
            .map_err(Failure::error)
    }

    /// Parses a message. Ignores unknown fields, as the members do.
    pub(crate) fn parse<M: Message + Default>(&self, json: &[u8]) -> Result<M, CallError> {
        let invalid = |error: &dyn std::error::Error| CallError::new(INVALID_ARGUMENT, error);
        let options = DeserializeOptions::new().deny_unknown_fields(false);
        let mut reader = serde_json::Deserializer::from_slice(json);
        let message =
            DynamicMessage::deserialize_with_options(self.descriptor::<M>()?, &mut reader, &options);
        let message = message.map_err(|error| invalid(&error))?;
        reader.end().map_err(|error| invalid(&error))?;
        message.transcode_to().map_err(|error| invalid(&error))
    }

    /// Returns a message as JSON.
    pub(crate) fn print<M: Message>(&self, message: &M) -> Result<Value, CallError> {
        let message = DynamicMessage::decode(self.descriptor::<M>()?, &message.encode_to_vec()[..]);
        let message = message.map_err(|error| CallError::new(INTERNAL, error))?;
        let options = SerializeOptions::new().use_proto_field_name(true);
        let json = message.serialize_with_options(serde_json::value::Serializer, &options);
        json.map_err(|error| CallError::new(INTERNAL, error))
    }

    /// Returns a message of a stream as JSON.
    pub(crate) fn print_result<M: Message>(&self, result: Result<M, CallError>) -> String {
        match result.and_then(|message| self.print(&message)) {
            Ok(message) => json!({ "result": message }).to_string(),
            Err(error) => error.to_json(),
        }
    }

    /// Finds the descriptor of a generated type, whose modules below `pb` are named like its package.
    fn descriptor<M>(&self) -> Result<MessageDescriptor, CallError> {
        let path = std::any::type_name::<M>();
        let name = path.split_once("::pb::").map_or(path, |(_, name)| name);
        let found = self.0.get_message_by_name(&name.replace("::", "."));
        found.ok_or_else(|| CallError::new(INTERNAL, format!("there is no descriptor of {path}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rpc_client::pb::etcdserverpb::{LeaseTimeToLiveRequest, RangeResponse};

    #[test]
    fn messages_have_the_names_and_forms_of_the_gateway() {
        let codec = Codec::new().unwrap();
        let request = codec.parse::<LeaseTimeToLiveRequest>(br#"{"ID":"7","serializable":true}"#);
        assert_eq!(request.ok().unwrap().id, 7);
        assert!(codec.parse::<LeaseTimeToLiveRequest>(b"{}{").is_err());
        let json = br#"{"kvs":[{"key":"YQ==","mod_revision":"5"}]}"#;
        let response: RangeResponse = codec.parse(json).ok().unwrap();
        assert_eq!(codec.print(&response).ok().unwrap().to_string().as_bytes(), json);
    }
}
