//! Code that the watch workloads share: opening watchers, and reading events without decoding them completely.

pub(super) mod catch_up;
pub(super) mod fan_out;

use crate::client::event_loop::{At, EventLoop};
use crate::client::grpc::method::WATCH;
use crate::client::grpc::{self, Field, fields};
use model::pb::etcdserverpb::watch_request::RequestUnion;
use model::pb::etcdserverpb::{WatchCreateRequest, WatchRequest};
use prost::Message;

/// Range and start revision of a watcher.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub key: Vec<u8>,
    /// End of the range, empty for a single key.
    pub end: Vec<u8>,
    /// First revision, 0 for future events only.
    pub start_revision: i64,
}

/// Opens watchers on one stream of a connection, as etcd's own clients do.
pub(super) fn open(
    event_loop: &mut EventLoop,
    connection: usize,
    tag: u64,
    targets: impl Iterator<Item = Target>,
) -> Option<At> {
    let mut at = None;
    for target in targets {
        let request = WatchRequest {
            request_union: Some(RequestUnion::CreateRequest(WatchCreateRequest {
                key: target.key.into(),
                range_end: target.end.into(),
                start_revision: target.start_revision,
                ..WatchCreateRequest::default()
            })),
        };
        let request = request.encode_to_vec();
        match at {
            None => at = Some(event_loop.call(connection, WATCH, tag, &request, false)),
            Some(at) => event_loop.send(at, &request),
        }
    }
    at
}

/// Kind of a watch response.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum WatchResponseKind {
    /// The watcher was created.
    Created,
    /// The watcher was canceled.
    Canceled,
    /// This number of events.
    Events(u64),
}

/// Reads a response, and passes the value of each event to `each`.
pub(super) fn read(message: &[u8], mut each: impl FnMut(&[u8])) -> WatchResponseKind {
    let mut events = 0;
    for field in fields(message) {
        match field {
            Field::Varint(3, 1) => return WatchResponseKind::Created,
            Field::Varint(4, 1) => return WatchResponseKind::Canceled,
            Field::Bytes(11, event) => {
                events += 1;
                let value = grpc::bytes(event, 2).and_then(|key_value| grpc::bytes(key_value, 5));
                each(value.unwrap_or_default());
            }
            _ => {}
        }
    }
    WatchResponseKind::Events(events)
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::pb::etcdserverpb::WatchResponse;
    use model::pb::mvccpb::{Event, KeyValue};

    #[test]
    fn values_of_events_are_found() {
        let event = |value: &'static str| Event {
            kv: KeyValue {
                key: "k".into(),
                value: value.into(),
                ..KeyValue::default()
            }
            .encode_to_vec()
            .into(),
            ..Event::default()
        };
        let response = WatchResponse {
            events: ["a", "b"]
                .map(|value| event(value).encode_to_vec().into())
                .to_vec(),
            ..WatchResponse::default()
        };
        let mut values = Vec::new();
        let kind = read(&response.encode_to_vec(), |value| values.push(value.to_vec()));
        assert_eq!(
            (kind, values),
            (WatchResponseKind::Events(2), vec![b"a".to_vec(), b"b".to_vec()])
        );
        let created = WatchResponse {
            created: true,
            ..WatchResponse::default()
        };
        assert_eq!(read(&created.encode_to_vec(), |_| {}), WatchResponseKind::Created);
    }
}
