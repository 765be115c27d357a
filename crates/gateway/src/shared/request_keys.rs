//! The keys that a request of any method visits.

use api::methods::{Keys, Rpc};
use bytes::Bytes;
use model::KeyRange;
use prost_reflect::DynamicMessage;

/// Returns the keys of a request, by the names of its fields.
pub(crate) fn of(method: Rpc, message: &[u8]) -> Option<KeyRange> {
    let message = DynamicMessage::decode(crate::audit::request_descriptor(method)?, message).ok()?;
    let field = |name: &str| message.get_field_by_name(name);
    let bytes = |name: &str| -> Option<Bytes> { field(name)?.as_bytes().cloned() };
    match method.rules().keys {
        Keys::None | Keys::Any => None,
        Keys::Queue => Some(KeyRange::prefix(Bytes::from(
            [&bytes("name")?[..], b"/"].concat(),
        ))),
        Keys::Request => {
            let is_prefix = field("prefix").is_some_and(|prefix| prefix.as_bool() == Some(true));
            Some(match bytes("key") {
                Some(key) if is_prefix => KeyRange::prefix(key),
                Some(key) => KeyRange::new(key, bytes("range_end").unwrap_or_default()),
                None => KeyRange::prefix(bytes("prefix")?),
            })
        }
    }
}

/// Fault: a stream is checked for other keys than it reads, so it outlives its permission or ends without a reason.
#[cfg(test)]
#[test]
fn streams_are_checked_for_the_keys_of_their_request() {
    let interval = |from: &'static str, to: &'static str| Some(KeyRange::Interval(from.into(), to.into()));
    for (method, request, expected) in [
        (Rpc::RangeStream, "\x0a\x01a\x12\x01x", interval("a", "x")),
        (Rpc::Observe, "\x0a\x01a", interval("a/", "a0")),
        (Rpc::ConsoleSearch, "\x0a\x01a", interval("a", "b")),
        (
            Rpc::ConsoleHistory,
            "\x0a\x01a",
            Some(KeyRange::Single("a".into())),
        ),
        (Rpc::ConsoleHistory, "\x0a\x01a\x10\x01", interval("a", "b")),
    ] {
        assert_eq!(of(method, request.as_bytes()), expected, "{method:?}");
    }
}
