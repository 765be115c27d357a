//! A watch at the cluster, and the clients' watchers that it serves.

use super::ProxyBug;
use super::interest::Interest;
use bytes::Bytes;
use model::pb::etcdserverpb::ResponseHeader;
use model::pb::mvccpb::{Event, KeyValue};
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;
use support::seeded_bugs::seeded_bug;

/// Stream and watch ID of a client's watcher.
pub(super) type WatcherId = (u64, i64);

pub(super) struct SharedWatch {
    pub(crate) interest: Arc<Interest>,
    /// All later events will be delivered, starting with this revision. 0 until the cluster has chosen the start.
    pub(crate) next: i64,
    /// Whether the cluster has confirmed the watch at least once.
    pub(crate) is_created: bool,
    /// Whether the watch has received the events of the past, and now follows the cluster.
    pub(crate) is_synced: bool,
    /// Header of the last response.
    pub(crate) header: ResponseHeader,
    /// The watchers, with the first revision that each one needs.
    pub(crate) watchers: BTreeMap<WatcherId, i64>,
    /// Streams that have requested a progress response, with the newest revision that was known to clients.
    pub(crate) awaiting_progress: BTreeMap<u64, i64>,
}

impl SharedWatch {
    pub(crate) fn new(interest: Arc<Interest>, start: i64) -> SharedWatch {
        SharedWatch {
            interest,
            next: start,
            is_created: false,
            is_synced: false,
            header: ResponseHeader::default(),
            watchers: BTreeMap::new(),
            awaiting_progress: BTreeMap::new(),
        }
    }

    /// Returns whether a watcher that needs all events from `start` can join. It must miss nothing, and not wait for the
    /// history that others need. It is confirmed with the revision before its start, so that must be known to exist: the
    /// cluster has at least revision `newest`.
    #[seeded_bug(ProxyBug::ConfirmedLate, is_reached => true)]
    pub(crate) fn accepts(&self, start: i64, newest: i64) -> bool {
        let is_reached = !self.is_created || start <= self.header.revision.max(newest) + 1;
        self.next != 0 && self.next <= start && (self.is_synced || self.next == start) && is_reached
    }

    /// Records the cluster's confirmation, the first one or one after a lost connection. Quorate confirms a watch that is
    /// behind with the revision before its start, so only a progress response shows that there is no more.
    pub(crate) fn created(&mut self) {
        let revision = self.header.revision;
        // Both etcd and Quorate start a watch without a start revision right behind the one that they report.
        let starts_now = self.next == 0;
        if starts_now {
            self.next = revision + 1;
        }
        self.is_created = true;
        self.is_synced = starts_now || self.next - 1 > revision;
    }

    /// Returns the header for a watcher that has joined at `from`. Clients resume from its revision, which therefore must
    /// not pass an event that is still to come.
    pub(super) fn header_for(&self, from: i64) -> ResponseHeader {
        let mut header = self.header;
        let next = self.next.max(from);
        if next > 0 {
            header.revision = header.revision.min((next - 1).max(1));
        }
        header
    }

    /// Records events up to a revision. The header's revision would be wrong: in etcd it is the newest, while a response of
    /// the past contains only a part of the history.
    pub(crate) fn received(&mut self, last: i64) {
        self.next = self.next.max(last + 1);
    }

    /// Records that there are no more events up to a revision. Servers report this only for synced watches.
    pub(crate) fn progressed(&mut self, revision: i64) {
        self.next = self.next.max(revision + 1);
        self.is_synced = true;
    }
}

/// Returns the revision of an encoded event; 0 if it is malformed.
pub(super) fn revision(event: &Bytes) -> i64 {
    Event::decode(event.clone())
        .and_then(|event| KeyValue::decode(event.kv))
        .map_or(0, |kv| kv.mod_revision)
}
