//! Decides what is sent on the stream that a client's watches share, and who gets each response. No I/O.
//!
//! Sharing brings three problems that a stream with one watch does not have:
//!
//! - The stream cannot wait for a slow consumer. Its watch is canceled instead, and created again when it has caught up.
//! - A progress report names no watch, and etcd may send it after the confirmation of a watch that it does not cover.
//! - A server reports no progress while any watch of the stream starts in its future. Such a watch is swapped for one
//!   that starts now.

use super::continuity::Continuity;
use super::cursor::Cursor;
use super::liveness::Liveness;
use super::progress::{ProgressCheck, REQUESTED, is_requested_report};
use super::queue::{Notice, Queue};
use crate::bugs::WatchBug;
use crate::error::is_token_rejection;
use crate::{Error, Result};
use bytes::Bytes;
use model::pb::etcdserverpb::watch_create_request::FilterType;
use model::pb::etcdserverpb::watch_request::RequestUnion;
use model::pb::etcdserverpb::{WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchResponse};
use prost::Message;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::task::Waker;
use support::seeded_bugs::seeded_bug;
use tonic::Code;

/// Unconfirmed watchers, if the server confirms them in order.
const CREATING_MAX: usize = 256;
/// Logins in a row for one watch. A new token can be outdated at once by a change of users or roles.
const LOGINS_MAX: u32 = 3;

/// Names a watch for all its life. Each of its watchers at a server has an ID of its own.
pub(crate) type WatchId = u64;

pub(crate) struct Multiplexer {
    watches: BTreeMap<WatchId, Watch>,
    last_id: WatchId,
    /// The number of watches that have not ended.
    live: usize,
    waiting: BTreeSet<WatchId>,
    /// The watches that wait for a new token.
    rejected: BTreeSet<WatchId>,
    last_audited: WatchId,
    /// A history is one line, so the newest events of any watch vouch for all watches.
    continuity: Continuity,
    stream: Stream,
    has_password: bool,
    response_bytes_max: usize,
}

struct Watch {
    cursor: Cursor,
    queue: Queue,
    phase: Phase,
    claim: Claim,
    was_confirmed: bool,
    is_audited: bool,
    /// Whether the consumer waits for a progress report.
    is_report_owed: bool,
    rejections: u32,
}

#[derive(Clone, Copy)]
enum Phase {
    /// In `waiting` or `rejected`, or not confirmed yet.
    Starting,
    Active(ServerWatcher),
    /// Canceled because its queue is full. The events that are on their way are still taken.
    Leaving(i64),
    /// Waits for its consumer.
    Paused,
    Ended,
}

/// What the consumer was last told about the stream.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Claim {
    Nothing,
    Confirmed,
    Doubted,
    Interrupted,
}

#[derive(Clone, Copy)]
struct ServerWatcher {
    id: i64,
    /// 0 if it starts now, or if the attempt to swap it has been made.
    start: i64,
    created_at: i64,
    /// The requests for progress that were sent before it.
    requests_before: u64,
}

struct Stream {
    outbox: Vec<RequestUnion>,
    creating: VecDeque<Creation>,
    watchers: HashMap<i64, WatchId>,
    last_id: i64,
    /// Whether the server uses the IDs of the requests. etcd's gRPC proxy does not, and confirms in any order.
    takes_ids: bool,
    is_checked: bool,
    progress: ProgressCheck,
    wants_report: bool,
    requests: u64,
    /// The requests for progress that certainly get no further report. Servers ignore some.
    settled: u64,
    liveness: Liveness,
}

struct Creation {
    id: i64,
    purpose: Purpose,
    requests_before: u64,
}

#[derive(Clone, Copy)]
enum Purpose {
    Start(WatchId),
    Swap(WatchId),
    Ping,
}

impl Stream {
    fn new() -> Stream {
        Stream {
            // See `ProgressCheck`.
            outbox: vec![RequestUnion::ProgressRequest(WatchProgressRequest {})],
            creating: VecDeque::new(),
            watchers: HashMap::new(),
            last_id: 0,
            takes_ids: false,
            is_checked: false,
            progress: ProgressCheck::default(),
            wants_report: false,
            requests: 0,
            settled: 0,
            liveness: Liveness::new(),
        }
    }

    fn create(&mut self, purpose: Purpose, request: WatchCreateRequest) {
        self.last_id += 1;
        self.creating.push_back(Creation {
            id: self.last_id,
            purpose,
            requests_before: self.requests,
        });
        self.outbox.push(RequestUnion::CreateRequest(WatchCreateRequest {
            watch_id: self.last_id,
            ..request
        }));
    }

    fn cancel(&mut self, watch_id: i64) {
        self.outbox
            .push(RequestUnion::CancelRequest(WatchCancelRequest { watch_id }));
    }

    /// Also for a watcher that the server has canceled, because etcd keeps it, and then reports no progress.
    fn remove(&mut self, watch_id: i64) {
        self.watchers.remove(&watch_id);
        self.cancel(watch_id);
    }
}

/// What handles do.
impl Multiplexer {
    pub(crate) fn new(has_password: bool, response_bytes_max: usize) -> Multiplexer {
        Multiplexer {
            watches: BTreeMap::new(),
            last_id: 0,
            live: 0,
            waiting: BTreeSet::new(),
            rejected: BTreeSet::new(),
            last_audited: 0,
            continuity: Continuity::default(),
            stream: Stream::new(),
            has_password,
            response_bytes_max,
        }
    }

    pub(super) fn add(&mut self, request: WatchCreateRequest, is_audited: bool) -> WatchId {
        let watch = Watch {
            cursor: Cursor::new(request),
            queue: Queue::default(),
            phase: Phase::Starting,
            claim: Claim::Nothing,
            was_confirmed: false,
            is_audited,
            is_report_owed: false,
            rejections: 0,
        };
        self.last_id += 1;
        self.live += 1;
        self.watches.insert(self.last_id, watch);
        self.waiting.insert(self.last_id);
        self.last_id
    }

    /// Returns the request that would continue the watch after its queue.
    pub(super) fn remove(&mut self, id: WatchId) -> Option<WatchCreateRequest> {
        self.stop(id);
        Some(self.watches.remove(&id)?.cursor.request)
    }

    /// Returns the next notice, or the error that has ended the watch.
    #[seeded_bug(WatchBug::StaysPaused, watch.queue.has_room() => false)]
    pub(super) fn pop(&mut self, id: WatchId, reader: &Waker) -> Option<Result<Notice>> {
        let watch = self.watches.get_mut(&id)?;
        let item = watch.queue.pop(reader);
        if matches!(watch.phase, Phase::Paused) && watch.queue.has_room() {
            watch.phase = Phase::Starting;
            self.waiting.insert(id);
        }
        item
    }

    pub(super) fn request_report(&mut self, id: WatchId) {
        if let Some(watch) = self.watches.get_mut(&id) {
            (watch.is_report_owed, self.stream.wants_report) = (true, true);
        }
    }

    /// Returns whether a watch is ready to be sent.
    pub(super) fn can_create(&self) -> bool {
        let room = if self.stream.takes_ids { CREATING_MAX } else { 1 };
        !self.waiting.is_empty() && self.rejected.is_empty() && self.stream.creating.len() < room
    }
}

/// What happens on a stream.
impl Multiplexer {
    pub(super) fn take_requests(&mut self) -> Vec<RequestUnion> {
        while self.can_create()
            && let Some(id) = self.waiting.pop_first()
        {
            let request = self.watches[&id].cursor.request.clone();
            self.stream.create(Purpose::Start(id), request);
        }
        let stream = &mut self.stream;
        // A report before the first confirmation would be taken for a premature one.
        if !stream.watchers.is_empty() && std::mem::take(&mut stream.wants_report) {
            stream.requests += 1;
            stream
                .outbox
                .push(RequestUnion::ProgressRequest(WatchProgressRequest {}));
        }
        std::mem::take(&mut stream.outbox)
    }

    /// Returns what must be checked before this response is received, and a key that the user may read.
    pub(super) fn take_check(&mut self, response: &WatchResponse) -> Option<(Continuity, Bytes)> {
        if self.stream.is_checked || !response.created || response.canceled {
            return None;
        }
        let Purpose::Start(id) = self.stream.creating.front()?.purpose else {
            return None;
        };
        let key = self.watches.get(&id)?.cursor.request.key.clone();
        self.stream.is_checked = true;
        Some((self.continuity.clone(), key))
    }

    /// Ends the watches that have followed the history from before a restore.
    #[seeded_bug(WatchBug::PausedWatchMissesRestore, watch.was_confirmed => _ && !matches!(watch.phase, Phase::Paused))]
    pub(super) fn replace_history(&mut self, ended: WatchResponse) {
        self.continuity = Continuity::default();
        self.end_all(|watch| watch.was_confirmed, &Error::WatchEnded(Box::new(ended)));
    }

    pub(super) fn receive(&mut self, response: WatchResponse) {
        if !self.stream.progress.admit(&response) {
            return;
        }
        let header = response.header.unwrap_or_default();
        // etcd's gRPC proxy makes up confirmations without a cluster ID, whose revision need not exist yet.
        if self.stream.is_checked && (header.cluster_id != 0 || !response.created) {
            self.continuity.observe(&response);
            self.stream.liveness.observe(header.revision);
        }
        if response.created {
            self.confirm(response);
        } else if is_requested_report(&response) {
            self.report(&response);
        } else if let Some(&id) = self.stream.watchers.get(&response.watch_id) {
            self.deliver(id, response);
        }
    }

    #[seeded_bug(WatchBug::SwapSkipsEvents, revision < watch.cursor.next() => true)]
    fn confirm(&mut self, mut response: WatchResponse) {
        let (stream, revision) = (&mut self.stream, revision(&response));
        let Some(creation) = stream.creating.pop_front() else {
            return;
        };
        if response.canceled {
            if let Purpose::Start(id) = creation.purpose {
                self.reject(id, response);
            }
            return;
        }
        stream.takes_ids = response.watch_id == creation.id;
        let mut watcher = ServerWatcher {
            id: response.watch_id,
            start: 0,
            created_at: revision,
            requests_before: creation.requests_before,
        };
        let (Purpose::Start(id) | Purpose::Swap(id)) = creation.purpose else {
            return stream.cancel(watcher.id);
        };
        let Some(watch) = self.watches.get_mut(&id) else {
            return stream.cancel(watcher.id);
        };
        match (creation.purpose, watch.phase) {
            (Purpose::Start(_), Phase::Starting) => {
                watcher.start = watch.cursor.next();
                watch.cursor.attach(revision, false);
                response.watch_id = watch.cursor.request.watch_id;
                watch.confirm(response);
                stream.wants_report |= watch.is_report_owed;
            }
            // An earlier revision is that of a restored cluster behind a proxy, which is about to end the old watcher.
            (Purpose::Swap(_), Phase::Active(old))
                if old.created_at <= revision && revision < watch.cursor.next() =>
            {
                stream.remove(old.id);
                watch.cursor.attach(revision, true);
                stream.wants_report = true;
            }
            _ => return stream.cancel(watcher.id),
        }
        watch.phase = Phase::Active(watcher);
        stream.watchers.insert(watcher.id, id);
    }

    /// Passes a report on to the watches that existed when the server made it.
    #[seeded_bug(WatchBug::ReportCoversLaterWatch, stream.settled > watcher.requests_before => true)]
    #[seeded_bug(WatchBug::TrustsPrematureReports, stream.progress.is_reliable() => true)]
    fn report(&mut self, response: &WatchResponse) {
        let (stream, revision) = (&mut self.stream, revision(response));
        stream.liveness.observe_report();
        // A report from before a watcher cannot have a later revision than its confirmation.
        let active = self.watches.values().filter_map(Watch::watcher);
        let older = active.filter(|watcher| watcher.created_at < revision);
        let ignored = older.map(|watcher| watcher.requests_before).max().unwrap_or(0);
        stream.settled = (stream.settled.max(ignored) + 1).min(stream.requests);
        for watch in self.watches.values_mut() {
            let Some(watcher) = watch.watcher() else { continue };
            if stream.settled > watcher.requests_before {
                if stream.progress.is_reliable() {
                    watch.cursor.pass(revision);
                }
                watch.pay_report(response);
            } else {
                stream.wants_report |= watch.is_report_owed;
            }
        }
    }

    #[seeded_bug(WatchBug::UnboundedQueue, watch.queue.is_full() => false)]
    fn deliver(&mut self, id: WatchId, mut response: WatchResponse) {
        let Some(watch) = self.watches.get_mut(&id) else {
            return;
        };
        let (bytes, bytes_max) = (response.encoded_len(), self.response_bytes_max);
        if bytes > bytes_max {
            let code = Code::OutOfRange;
            let message = model::sentences::oversized_message(bytes, bytes_max);
            return self.end(id, Error::Rejected { code, message });
        }
        if response.canceled {
            let Phase::Leaving(watcher) = watch.phase else {
                return self.reject(id, response);
            };
            self.stream.watchers.remove(&watcher);
            return self.enqueue(id);
        }
        response.watch_id = watch.cursor.request.watch_id;
        if response.events.is_empty() && !watch.cursor.has_fragments() {
            // Quorate's gRPC proxy also answers a request for progress in this way.
            self.stream.liveness.observe_report();
            watch.cursor.pass(revision(&response));
            let is_wanted =
                watch.cursor.request.progress_notify && revision(&response) + 1 >= watch.cursor.next();
            if !watch.pay_report(&response) && is_wanted {
                watch.queue.push(Ok(Notice::Response(response)));
            }
        } else {
            match watch.cursor.accept(response) {
                Ok(Some(response)) => watch.queue.push(Ok(Notice::Response(response))),
                Ok(None) => {}
                Err(error) => return self.end(id, error),
            }
        }
        if let Phase::Active(watcher) = watch.phase
            && watch.queue.is_full()
        {
            watch.phase = Phase::Leaving(watcher.id);
            self.stream.cancel(watcher.id);
        }
    }

    /// Returns whether the stream has answered a request to create a watcher.
    pub(super) fn has_confirmation(&self) -> bool {
        self.stream.progress.is_created
    }

    /// Takes the passing of a tick. Returns `false` if the stream must be given up.
    pub(super) fn tick(&mut self, has_data: bool) -> bool {
        let stream = &mut self.stream;
        let due = stream.liveness.tick(has_data, !stream.takes_ids);
        let may_report = stream.takes_ids || stream.liveness.has_reports();
        let is_owed = may_report && self.watches.values().any(|watch| watch.is_report_owed);
        stream.wants_report |= is_owed || (due.report && stream.progress.is_reliable());
        if (due.is_blocked || is_owed) && stream.takes_ids && stream.progress.is_reliable() {
            self.swap_future_watchers();
        }
        if due.ping
            && self.stream.creating.is_empty()
            && let Some(watch) = self.watches.values().find(|watch| watch.is_live())
        {
            // An ordinary watch that gets no events, and is canceled once it is confirmed. A server would answer an
            // invalid one too, but before 3.5.24, etcd takes a negative revision as the position of all its watchers.
            let request = WatchCreateRequest {
                key: watch.cursor.request.key.clone(),
                filters: vec![FilterType::Noput.into(), FilterType::Nodelete.into()],
                ..WatchCreateRequest::default()
            };
            self.stream.create(Purpose::Ping, request);
        }
        self.announce_doubt();
        !due.is_dead
    }

    /// The old watcher stays until the new one is confirmed, because the server may have reached its start by then.
    #[seeded_bug(WatchBug::FutureWatchBlocksReports, return)]
    fn swap_future_watchers(&mut self) {
        for (id, watch) in &mut self.watches {
            if let Phase::Active(watcher) = &mut watch.phase
                && watcher.start > self.stream.liveness.revision().max(watcher.created_at)
            {
                watcher.start = 0;
                let request = WatchCreateRequest {
                    start_revision: 0,
                    ..watch.cursor.request.clone()
                };
                self.stream.create(Purpose::Swap(*id), request);
            }
        }
    }

    /// Returns the audit that is due. The audited watches take turns, so that each notices a revoked permission.
    pub(super) fn take_audit(&mut self) -> Option<Audit> {
        if !self.stream.liveness.take_audit() {
            return None;
        }
        let later = self.watches.range(self.last_audited + 1..);
        let mut watches = later.chain(self.watches.range(..=self.last_audited));
        let (id, watch) = watches.find(|(_, watch)| watch.is_audited && watch.watcher().is_some())?;
        self.last_audited = *id;
        Some(Audit {
            watch: *id,
            key: watch.cursor.request.key.clone(),
            seen: self.stream.liveness.revision(),
        })
    }

    /// Takes the revision that an audit has read. Returns `false` if the stream must be given up.
    pub(super) fn audit(&mut self, audit: &Audit, found: Result<i64>) -> bool {
        let stream = &mut self.stream;
        match found {
            // A proxy can hide a restore. The next stream is checked for one.
            Ok(revision) if revision < audit.seen => return false,
            Err(error) if !error.is_transient() => self.end(audit.watch, error),
            Ok(_) if !stream.takes_ids || !stream.progress.is_reliable() => _ = stream.liveness.audit(Ok(0)),
            found => stream.wants_report |= stream.liveness.audit(found),
        }
        self.announce_doubt();
        true
    }

    fn announce_doubt(&mut self) {
        let doubt = self.stream.liveness.doubt();
        for watch in self.watches.values_mut() {
            let (claim, notice) = match (watch.claim, &doubt) {
                _ if !watch.is_audited || watch.watcher().is_none() => continue,
                (Claim::Confirmed, Some(doubt)) => (Claim::Doubted, Notice::Doubted(doubt.clone())),
                (Claim::Doubted, None) => (Claim::Confirmed, Notice::Reassured),
                _ => continue,
            };
            watch.claim = claim;
            watch.queue.push(Ok(notice));
        }
    }
}

/// A linearizable read of a key, which tells the cluster's revision.
pub(super) struct Audit {
    watch: WatchId,
    pub(super) key: Bytes,
    seen: i64,
}

/// The ends of streams and of watches.
impl Multiplexer {
    /// Returns whether no watch needs a stream.
    pub(super) fn is_idle(&self) -> bool {
        self.live == 0
    }

    /// Forgets all that the streams have shown, if no watch depends on it.
    pub(super) fn reset_if_idle(&mut self) -> bool {
        if self.is_idle() {
            (self.stream, self.continuity) = (Stream::new(), Continuity::default());
        }
        self.is_idle()
    }

    /// Prepares the next stream. Without a `cause`, it follows at once, and the consumers need not worry.
    #[seeded_bug(WatchBug::InterruptionNotReported, watch.claim != Claim::Interrupted => false)]
    pub(super) fn restart(&mut self, cause: Option<&Error>) {
        self.stream = Stream::new();
        self.rejected.clear();
        for id in self.find(|_| true) {
            self.enqueue(id);
            let Some(watch) = self.watches.get_mut(&id) else {
                continue;
            };
            if watch.claim != Claim::Interrupted {
                watch.claim = cause.map_or(Claim::Nothing, |_| Claim::Interrupted);
                if let Some(cause) = cause {
                    watch.queue.push(Ok(Notice::Interrupted(cause.clone())));
                }
            }
        }
    }

    /// Takes an error that has ended the stream, and that would end another one with the same watches.
    pub(super) fn fail(&mut self, error: &Error) {
        let unconfirmed = self
            .stream
            .creating
            .iter()
            .filter_map(|creation| match creation.purpose {
                Purpose::Start(id) => Some((self.watches.get(&id)?.cursor.request.encoded_len(), id)),
                _ => None,
            });
        match unconfirmed.max().filter(|_| error.is_too_large()) {
            Some((_, largest)) => self.end(largest, error.clone()),
            None => self.end_all(|_| true, error),
        }
    }

    /// Takes the rejection of the token that has ended the stream.
    pub(super) fn reject_token(&mut self, error: &Error) {
        for id in self.find(|watch| !matches!(watch.phase, Phase::Paused)) {
            self.await_login(id, error.clone());
        }
    }

    /// Returns whether watches wait for a stream with a new token. The others continue on the old one meanwhile.
    pub(super) fn needs_login(&self) -> bool {
        !self.rejected.is_empty()
    }

    /// Ends the watches that cannot start without a new token.
    pub(super) fn fail_login(&mut self, error: &Error) {
        self.end_all(|watch| matches!(watch.phase, Phase::Starting), error);
    }

    fn reject(&mut self, id: WatchId, mut response: WatchResponse) {
        let Some(watch) = self.watches.get(&id) else {
            return;
        };
        if !response.created {
            response.watch_id = watch.cursor.request.watch_id;
        }
        match self.has_password && is_token_rejection(&response.cancel_reason) {
            true => self.await_login(id, Error::WatchEnded(Box::new(response))),
            false => self.end(id, Error::WatchEnded(Box::new(response))),
        }
    }

    fn await_login(&mut self, id: WatchId, error: Error) {
        let Some(watch) = self.watches.get_mut(&id).filter(|watch| watch.is_live()) else {
            return;
        };
        watch.rejections += 1;
        if watch.rejections > LOGINS_MAX {
            return self.end(id, error);
        }
        if let Some(watcher) = watch.watcher_id() {
            self.stream.remove(watcher);
        }
        watch.phase = Phase::Starting;
        self.waiting.remove(&id);
        self.rejected.insert(id);
    }

    /// Starts a watch that has no watcher, as soon as its queue has room.
    fn enqueue(&mut self, id: WatchId) {
        let Some(watch) = self.watches.get_mut(&id) else {
            return;
        };
        if watch.queue.has_room() {
            watch.phase = Phase::Starting;
            self.waiting.insert(id);
        } else {
            watch.phase = Phase::Paused;
            self.waiting.remove(&id);
        }
    }

    fn find(&self, is_sought: impl Fn(&Watch) -> bool) -> Vec<WatchId> {
        let live = self.watches.iter().filter(|(_, watch)| watch.is_live());
        live.filter(|(_, watch)| is_sought(watch))
            .map(|(id, _)| *id)
            .collect()
    }

    fn end_all(&mut self, is_affected: impl Fn(&Watch) -> bool, error: &Error) {
        for id in self.find(is_affected) {
            self.end(id, error.clone());
        }
    }

    fn end(&mut self, id: WatchId, error: Error) {
        if let Some(watch) = self.stop(id) {
            watch.queue.push(Err(error));
        }
    }

    /// Returns the watch, unless it had ended before.
    fn stop(&mut self, id: WatchId) -> Option<&mut Watch> {
        let watch = self.watches.get_mut(&id).filter(|watch| watch.is_live())?;
        if let Some(watcher) = watch.watcher_id() {
            self.stream.remove(watcher);
        }
        watch.phase = Phase::Ended;
        self.live -= 1;
        self.waiting.remove(&id);
        self.rejected.remove(&id);
        Some(watch)
    }
}

impl Watch {
    fn is_live(&self) -> bool {
        !matches!(self.phase, Phase::Ended)
    }

    /// Returns the watcher that progress reports are about.
    fn watcher(&self) -> Option<ServerWatcher> {
        match self.phase {
            Phase::Active(watcher) => Some(watcher),
            _ => None,
        }
    }

    fn watcher_id(&self) -> Option<i64> {
        match self.phase {
            Phase::Active(ServerWatcher { id, .. }) | Phase::Leaving(id) => Some(id),
            _ => None,
        }
    }

    /// Tells the consumer, unless the watch has only paused on the same stream.
    fn confirm(&mut self, response: WatchResponse) {
        (self.was_confirmed, self.rejections) = (true, 0);
        if matches!(self.claim, Claim::Nothing | Claim::Interrupted) {
            self.claim = Claim::Confirmed;
            let after = self.cursor.next() - 1;
            self.queue.push(Ok(Notice::Confirmed { response, after }));
        }
    }

    /// Returns whether the consumer has asked for this report.
    fn pay_report(&mut self, report: &WatchResponse) -> bool {
        if self.is_report_owed {
            self.queue.push(Ok(Notice::Response(WatchResponse {
                watch_id: REQUESTED,
                ..report.clone()
            })));
        }
        std::mem::take(&mut self.is_report_owed)
    }
}

fn revision(response: &WatchResponse) -> i64 {
    response.header.map_or(0, |header| header.revision)
}
