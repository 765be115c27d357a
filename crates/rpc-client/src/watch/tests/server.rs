//! A model of the server's side of a watch stream, with the liberties that etcd takes.

use bytes::Bytes;
use model::pb::etcdserverpb::watch_request::RequestUnion;
use model::pb::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchResponse};
use model::pb::mvccpb;
use prost::Message;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use support::SplitMix64;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    Recent,
    /// Reports progress at once, as etcd 3.5.0 does.
    Premature,
    /// Chooses the IDs itself, and reports no progress.
    Proxy,
}

/// The key that each revision has changed. It has two events.
pub(super) type History = Vec<u8>;

pub(super) struct Server {
    kind: Kind,
    pub(super) requests: VecDeque<RequestUnion>,
    /// The key and the next revision of each watcher, and the revision that it was asked to start at.
    watchers: BTreeMap<i64, (u8, i64, i64)>,
    next_id: i64,
    /// Confirmations and events wait in two queues, and either can overtake the other.
    control: VecDeque<WatchResponse>,
    events: VecDeque<WatchResponse>,
    confirmed: BTreeSet<i64>,
    unconfirmed: Vec<WatchResponse>,
    pub(super) sent: VecDeque<WatchResponse>,
    /// The revision at which the member has stopped applying.
    pub(super) stuck_at: Option<i64>,
    pub(super) is_dead: bool,
    pub(super) has_valid_token: bool,
}

impl Server {
    pub(super) fn new(kind: Kind) -> Server {
        Server {
            kind,
            requests: VecDeque::new(),
            watchers: BTreeMap::new(),
            next_id: 0,
            control: VecDeque::new(),
            events: VecDeque::new(),
            confirmed: BTreeSet::new(),
            unconfirmed: Vec::new(),
            sent: VecDeque::new(),
            stuck_at: None,
            is_dead: false,
            has_valid_token: true,
        }
    }

    pub(super) fn watchers(&self) -> usize {
        self.watchers.len()
    }

    pub(super) fn has_watcher(&self, id: i64) -> bool {
        self.watchers.contains_key(&id)
    }

    pub(super) fn is_busy(&self) -> bool {
        let queued = self.requests.len() + self.control.len() + self.events.len() + self.sent.len();
        !self.is_dead && queued > 0
    }

    pub(super) fn step(&mut self, history: &History, random: &mut SplitMix64) {
        let revision = self.stuck_at.unwrap_or(history.len() as i64);
        match random.below(6) {
            _ if self.is_dead => {}
            0 | 1 => self.handle(revision),
            2 => self.catch_up(history, random),
            3 | 4 => self.send_control(),
            _ => self.send_events(),
        }
    }

    fn handle(&mut self, revision: i64) {
        match self.requests.pop_front() {
            Some(RequestUnion::CreateRequest(request)) => self.create(&request, revision),
            Some(RequestUnion::CancelRequest(request)) => {
                let removed = self.watchers.remove(&request.watch_id);
                self.control.extend(removed.map(|_| WatchResponse {
                    canceled: true,
                    ..response(request.watch_id, revision)
                }));
            }
            Some(RequestUnion::ProgressRequest(_)) => {
                let is_synced = |(_, next, start): &(u8, i64, i64)| *next > revision && *start <= revision;
                match self.kind {
                    Kind::Premature => self.control.push_back(response(-1, revision)),
                    Kind::Recent if !self.watchers.is_empty() && self.watchers.values().all(is_synced) => {
                        self.events.push_back(response(-1, revision));
                    }
                    _ => {}
                }
            }
            None => {}
        }
    }

    fn create(&mut self, request: &WatchCreateRequest, revision: i64) {
        let (mut confirmation, start) = (response(-1, revision), request.start_revision);
        confirmation.created = true;
        assert!(
            start >= 0,
            "older etcd servers would skip the events of other clients"
        );
        if !self.has_valid_token {
            confirmation.canceled = true;
            confirmation.cancel_reason = model::Rejection::InvalidAuthToken.message().to_owned();
        } else {
            confirmation.watch_id = match self.kind {
                Kind::Proxy => self.next_id,
                _ => request.watch_id,
            };
            self.next_id += 1;
            let next = if start == 0 { revision + 1 } else { start };
            // No revision changes this key.
            let key = if request.filters.is_empty() {
                request.key[0]
            } else {
                u8::MAX
            };
            self.watchers.insert(confirmation.watch_id, (key, next, start));
        }
        self.control.push_back(confirmation);
    }

    /// Queues the events of some watchers, each revision in two fragments.
    pub(super) fn catch_up(&mut self, history: &History, random: &mut SplitMix64) {
        let revision = self.stuck_at.unwrap_or(history.len() as i64);
        for (id, (key, next, _)) in self.watchers.iter_mut().filter(|_| !random.one_in(4)) {
            for changed in (*next..=revision).filter(|changed| history[*changed as usize - 1] == *key) {
                self.events.extend([true, false].map(|fragment| WatchResponse {
                    events: vec![event(*key, changed)],
                    fragment,
                    ..response(*id, revision)
                }));
            }
            *next = (*next).max(revision + 1);
        }
    }

    fn send_control(&mut self) {
        let Some(response) = self.control.pop_front() else {
            return;
        };
        let (id, exists) = (response.watch_id, response.created && !response.canceled);
        if response.canceled {
            self.confirmed.remove(&id);
        }
        self.sent.push_back(response);
        if exists {
            self.confirmed.insert(id);
            let held = self.unconfirmed.extract_if(.., |held| held.watch_id == id);
            self.sent.extend(held);
        }
    }

    fn send_events(&mut self) {
        match self.events.pop_front() {
            Some(held) if held.watch_id != -1 && !self.confirmed.contains(&held.watch_id) => {
                self.unconfirmed.push(held);
            }
            response => self.sent.extend(response),
        }
    }
}

fn response(watch_id: i64, revision: i64) -> WatchResponse {
    WatchResponse {
        header: Some(ResponseHeader {
            cluster_id: 1,
            revision,
            ..ResponseHeader::default()
        }),
        watch_id,
        ..WatchResponse::default()
    }
}

fn event(key: u8, mod_revision: i64) -> Bytes {
    let kv = mvccpb::KeyValue {
        key: vec![key].into(),
        mod_revision,
        ..Default::default()
    };
    let event = mvccpb::Event {
        kv: kv.encode_to_vec().into(),
        ..Default::default()
    };
    event.encode_to_vec().into()
}
