//! A model of a cluster, as the upstream watches of a hub see it.

use bytes::Bytes;
use model::pb::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchResponse};
use model::{EventKind, KeyRange, encode_event, encode_key_value};
use std::collections::VecDeque;

/// The history of all keys, with one key per event.
pub(crate) struct Cluster {
    events: Vec<(i64, Bytes)>,
    /// Revision of the last write.
    pub revision: i64,
    /// Older revisions have no history.
    pub compacted: i64,
    /// Whether headers have the newest revision, as in etcd, or the position of their watch, as in Quorate.
    pub is_etcd: bool,
}

/// A watch at the cluster, with the responses that are on their way.
pub(crate) struct Upstream {
    range: KeyRange,
    next: i64,
    sent: VecDeque<WatchResponse>,
}

impl Cluster {
    /// Returns an empty cluster, which is at revision 1.
    pub(crate) fn new() -> Cluster {
        Cluster {
            revision: 1,
            compacted: 0,
            is_etcd: false,
            events: Vec::new(),
        }
    }

    /// Writes keys in one revision.
    pub(crate) fn write(&mut self, keys: &[&'static str]) {
        self.revision += 1;
        let events = keys
            .iter()
            .map(|key| (self.revision, Bytes::from_static(key.as_bytes())));
        self.events.extend(events);
    }

    /// Returns the events of a range that a watcher must receive, from one revision to another.
    pub(crate) fn events(&self, range: &KeyRange, from: i64, to: i64) -> Vec<(i64, Bytes)> {
        let matches = |(revision, key): &&(i64, Bytes)| (from..=to).contains(revision) && range.contains(key);
        self.events.iter().filter(matches).cloned().collect()
    }

    /// Opens a watch as etcd does: it is confirmed in any case, and then canceled if its start is compacted.
    pub(crate) fn open(&self, request: &WatchCreateRequest) -> Upstream {
        let mut upstream = Upstream {
            range: KeyRange::new(request.key.clone(), request.range_end.clone()),
            next: match request.start_revision {
                0 => self.revision + 1,
                start => start,
            },
            sent: VecDeque::new(),
        };
        upstream.sent.push_back(WatchResponse {
            created: true,
            ..self.response_at(upstream.next - 1)
        });
        if upstream.next < self.compacted {
            upstream.sent.push_back(WatchResponse {
                canceled: true,
                compact_revision: self.compacted,
                ..response(0)
            });
        }
        upstream
    }

    /// Sends the events of up to `revisions` revisions.
    pub(crate) fn serve(&self, upstream: &mut Upstream, revisions: i64) {
        if upstream.is_canceled() {
            return;
        }
        let to = self.revision.min(upstream.next.saturating_add(revisions - 1));
        let events = self.events(&upstream.range, upstream.next, to);
        upstream.next = upstream.next.max(to + 1);
        if !events.is_empty() {
            let encode = |(revision, key): &(i64, Bytes)| {
                let kv = encode_key_value(key, *revision, *revision, 1, b"value", 0);
                encode_event(EventKind::Put, &kv, &[])
            };
            upstream.sent.push_back(WatchResponse {
                events: events.iter().map(encode).collect(),
                ..self.response_at(to)
            });
        }
    }

    fn response_at(&self, position: i64) -> WatchResponse {
        match self.is_etcd {
            true => response(self.revision),
            false => response(position.clamp(1, self.revision)),
        }
    }

    /// Reports progress, if the watch has received everything. `watch_id` is -1 for a requested report.
    pub(crate) fn report_progress(&self, upstream: &mut Upstream, watch_id: i64) {
        if upstream.next == self.revision + 1 && !upstream.is_canceled() {
            upstream.sent.push_back(WatchResponse {
                watch_id,
                ..response(self.revision)
            });
        }
    }
}

impl Upstream {
    /// Returns the next response that arrives.
    pub(crate) fn receive(&mut self) -> Option<WatchResponse> {
        self.sent.pop_front()
    }

    fn is_canceled(&self) -> bool {
        self.sent.back().is_some_and(|response| response.canceled)
    }
}

fn response(revision: i64) -> WatchResponse {
    WatchResponse {
        header: Some(ResponseHeader {
            revision,
            ..ResponseHeader::default()
        }),
        ..WatchResponse::default()
    }
}
