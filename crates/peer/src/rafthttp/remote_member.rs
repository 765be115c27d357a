//! Another member of the cluster: which program it runs, and the routes for messages to it.
//!
//! A member can run another program after each restart. So `GET /version` decides whenever it is not connected, and a
//! message or a request for a stream in etcd's protocol decides at once. Until then it counts as Quorate, so that a cluster
//! without etcd does not depend on these requests.

use crate::rafthttp::codec::message::is_append;
use crate::rafthttp::codec::stream::StreamKind;
use crate::rafthttp::receive::receive_streams;
use crate::rafthttp::send::post_messages;
use crate::rafthttp::shared::Shared;
use crate::{Outbox, version_of};
use bytes::Bytes;
use model::MemberId;
use parking_lot::Mutex;
use raft_engine::Transport as _;
use state_machine::membership::Version;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::task::AbortHandle;
use tokio::time::Instant;

/// The versions for which [`is_supported`] is true, for messages.
pub const SUPPORTED_ETCD: &str = "3.5 to 3.8";

/// Returns whether the log entries and messages of this etcd were tested in a mixed cluster.
pub fn is_supported(etcd: Version) -> bool {
    (Version::new(3, 5)..=Version::NEWEST).contains(&etcd.cluster())
}

/// Bounds of the exponential backoff between connection attempts. etcd makes ten a second.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// A connection that lasted this long resets the backoff.
const STABLE_AFTER: Duration = Duration::from_secs(1);

/// Interval at which a member that ran Quorate and is not connected is asked what it runs now.
const RECHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Pause after finding an unsupported etcd, which does not change within seconds.
const UNSUPPORTED_PAUSE: Duration = Duration::from_secs(5);

/// The program that a member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Program {
    /// The member has announced itself in etcd's protocol, and was not reachable yet.
    Unknown,
    Quorate,
    Etcd(Version),
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown => f.write_str("unknown"),
            Self::Quorate => f.write_str("quorate"),
            Self::Etcd(version) => write!(f, "etcd {version}"),
        }
    }
}

pub(crate) struct RemoteMember {
    pub(crate) id: MemberId,
    state: Mutex<State>,
    program: watch::Sender<Program>,
    /// Ends the backoff: the URLs changed, or the member is probably reachable again.
    retry: Notify,
    /// A call has failed for lack of a connection.
    pub(crate) call_failed: Notify,
    /// Messages for which the member has not opened a stream.
    pub(crate) posts: Outbox,
    streams: Mutex<Streams>,
    tasks: Mutex<Vec<AbortHandle>>,
    /// Task that sends a snapshot to the member.
    pub(crate) snapshot: Mutex<Option<AbortHandle>>,
}

#[derive(Default)]
struct State {
    urls: Vec<String>,
    self_announced: bool,
    connected_since: Option<Instant>,
    /// Whether new connections fail. Streams that are open may still work.
    cannot_connect: bool,
    /// Last logged reason why the member could not be reached.
    last_error: String,
}

/// Streams that the member has opened to hear from this one.
#[derive(Default)]
struct Streams {
    append: Option<OpenStream>,
    message: Option<OpenStream>,
    /// Number of the next stream.
    next: u64,
    /// Whether the member was removed from the transport, so that its streams get no more messages.
    is_stopped: bool,
}

/// The sending side of a stream.
#[derive(Clone)]
pub(crate) struct OpenStream {
    pub(crate) number: u64,
    pub(crate) outbox: Arc<Outbox>,
    /// Notified when the member has opened another stream of the same kind.
    pub(crate) replaced: Arc<Notify>,
}

impl Streams {
    fn of(&mut self, kind: StreamKind) -> &mut Option<OpenStream> {
        match kind {
            StreamKind::Append => &mut self.append,
            StreamKind::Message => &mut self.message,
        }
    }
}

impl RemoteMember {
    pub(crate) fn start(
        id: MemberId,
        urls: Vec<String>,
        self_announced: bool,
        shared: &Arc<Shared>,
    ) -> Arc<Self> {
        let program = if self_announced {
            Program::Unknown
        } else {
            Program::Quorate
        };
        if program == Program::Quorate {
            shared.quorate.add(id, urls.clone());
        }
        let member = Arc::new(Self {
            id,
            state: Mutex::new(State {
                urls,
                self_announced,
                ..State::default()
            }),
            program: watch::Sender::new(program),
            retry: Notify::new(),
            call_failed: Notify::new(),
            posts: Outbox::default(),
            streams: Mutex::default(),
            tasks: Mutex::default(),
            snapshot: Mutex::new(None),
        });
        let tasks = [
            shared.runtime.spawn(run(member.clone(), shared.clone())),
            shared
                .runtime
                .spawn(check_failed_calls(member.clone(), shared.clone())),
            shared
                .runtime
                .spawn(post_messages(member.clone(), shared.clone())),
        ];
        *member.tasks.lock() = tasks.iter().map(|task| task.abort_handle()).collect();
        member
    }

    pub(crate) fn stop(&self) {
        let tasks = std::mem::take(&mut *self.tasks.lock());
        for task in tasks.into_iter().chain(self.snapshot.lock().take()) {
            task.abort();
        }
        self.state.lock().connected_since = None;
        self.posts.clear();
        let mut streams = self.streams.lock();
        streams.is_stopped = true;
        for stream in [streams.append.take(), streams.message.take()]
            .into_iter()
            .flatten()
        {
            stream.replaced.notify_one();
        }
    }

    pub(crate) fn update(&self, urls: Vec<String>, quorate: &crate::Peers) {
        if self.program() == Program::Quorate {
            quorate.add(self.id, urls.clone());
        }
        let mut state = self.state.lock();
        state.self_announced = false;
        if state.urls != urls {
            state.urls = urls;
            self.retry.notify_one();
        }
    }

    /// Ends the backoff if the member is not connected. Called when the member has contacted this one.
    pub(crate) fn retry_now(&self) {
        if self.state.lock().connected_since.is_none() {
            self.retry.notify_one();
        }
    }

    pub(crate) fn urls(&self) -> Vec<String> {
        self.state.lock().urls.clone()
    }

    pub(crate) fn is_self_announced(&self) -> bool {
        self.state.lock().self_announced
    }

    pub(crate) fn program(&self) -> Program {
        *self.program.borrow()
    }

    /// Waits until it is known what the member runs.
    pub(crate) async fn known_program(&self) -> Program {
        let mut program = self.program.subscribe();
        // The sender lives in `self`.
        match program.wait_for(|program| *program != Program::Unknown).await {
            Ok(program) => *program,
            Err(_) => Program::Unknown,
        }
    }

    /// Returns how long both streams from a member that runs etcd have been open.
    pub(crate) fn connected_for(&self) -> Option<Duration> {
        self.state.lock().connected_since.map(|since| since.elapsed())
    }

    /// Returns whether calls reach a member that runs etcd.
    pub(crate) fn can_call(&self) -> bool {
        let state = self.state.lock();
        state.connected_since.is_some() && !state.cannot_connect
    }

    pub(crate) fn set_connected(&self, connected: bool) {
        let mut state = self.state.lock();
        state.connected_since = connected.then(Instant::now);
        if connected {
            state.last_error.clear();
        }
    }

    /// Queues messages on the best route.
    pub(crate) fn send(&self, messages: Vec<Bytes>, quorate: &crate::Peers) {
        if self.program() == Program::Quorate {
            return quorate.send(self.id.0, messages);
        }
        let streams = self.streams.lock();
        let (appends, others): (Vec<_>, Vec<_>) = messages.into_iter().partition(is_append);
        let message = streams.message.as_ref();
        for (messages, stream) in [(appends, streams.append.as_ref().or(message)), (others, message)] {
            if !messages.is_empty() {
                stream
                    .map_or(&self.posts, |stream| &*stream.outbox)
                    .push(messages);
            }
        }
    }

    /// Registers a stream that the member has opened. It replaces the previous one of the same kind.
    pub(crate) fn open_stream(&self, kind: StreamKind, version: Version) -> OpenStream {
        self.set_program(Program::Etcd(version));
        self.retry_now();
        let mut streams = self.streams.lock();
        streams.next += 1;
        let stream = OpenStream {
            number: streams.next,
            outbox: Arc::default(),
            replaced: Arc::default(),
        };
        if streams.is_stopped {
            // etcd would keep the silent stream, and never open one to the instance that replaces this one.
            stream.replaced.notify_one();
        } else if let Some(before) = streams.of(kind).replace(stream.clone()) {
            before.replaced.notify_one();
        }
        stream
    }

    /// Forgets a stream that has ended.
    pub(crate) fn close_stream(&self, kind: StreamKind, number: u64) {
        let mut streams = self.streams.lock();
        let stream = streams.of(kind);
        if stream.as_ref().is_some_and(|stream| stream.number == number) {
            *stream = None;
        }
    }

    /// Returns whether the member has opened a stream to this one.
    pub(crate) fn has_stream(&self) -> bool {
        let streams = self.streams.lock();
        streams.append.is_some() || streams.message.is_some()
    }

    pub(crate) fn set_program(&self, program: Program) {
        self.program.send_if_modified(|current| {
            let changed = *current != program;
            if changed {
                tracing::info!(peer = %self.id, %program, "identified the program of a peer");
                *current = program;
            }
            changed
        });
    }

    /// Logs why the member cannot be reached: as a warning if the reason is new, otherwise at debug level.
    pub(crate) fn log_unreachable(&self, url: &str, reason: &str) {
        let mut state = self.state.lock();
        let error = format!("{url}: {reason}");
        if state.last_error == error {
            drop(state);
            tracing::debug!(peer = %self.id, url, error = reason, "peer is not reachable");
            return;
        }
        state.last_error = error;
        drop(state);
        tracing::warn!(peer = %self.id, url, error = reason, "peer is not reachable");
    }
}

/// Finds out what the member runs, and keeps the connections of that program open.
async fn run(member: Arc<RemoteMember>, shared: Arc<Shared>) {
    run_quorate(&member, &shared).await;
    let mut backoff = support::Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
    for attempt in 0usize.. {
        let urls = member.urls();
        let Some(url) = attempt.checked_rem(urls.len()).and_then(|index| urls.get(index)) else {
            member.retry.notified().await;
            continue;
        };
        let started = Instant::now();
        let pause = match identify(&shared, url).await {
            Ok(Program::Etcd(version)) if !is_supported(version) => {
                let reason = format!("it runs etcd {version}, but mixed clusters need etcd {SUPPORTED_ETCD}");
                member.log_unreachable(url, &reason);
                UNSUPPORTED_PAUSE
            }
            Ok(program @ Program::Etcd(_)) => {
                member.set_program(program);
                if let Err(reason) = receive_streams(&member, &shared, url).await {
                    member.log_unreachable(url, &reason);
                }
                if started.elapsed() >= STABLE_AFTER {
                    backoff.reset();
                }
                backoff.pause()
            }
            Ok(_) => {
                shared.quorate.add(member.id, member.urls());
                member.set_program(Program::Quorate);
                run_quorate(&member, &shared).await;
                backoff.reset();
                continue;
            }
            Err(reason) => {
                member.log_unreachable(url, &reason);
                backoff.pause()
            }
        };
        if !member.has_stream() {
            member.posts.clear();
            shared.report_unreachable(member.id);
        }
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = member.retry.notified() => {}
        }
    }
}

/// Each call opens a connection. That can fail while the streams work, as during an outage of DNS.
async fn check_failed_calls(member: Arc<RemoteMember>, shared: Arc<Shared>) {
    loop {
        member.call_failed.notified().await;
        while shared
            .client(member.id)
            .connect_any(&member.urls())
            .await
            .is_err()
        {
            member.state.lock().cannot_connect = true;
            tokio::time::sleep(BACKOFF_MAX).await;
        }
        member.state.lock().cannot_connect = false;
    }
}

async fn identify(shared: &Shared, url: &str) -> Result<Program, String> {
    let versions = version_of(&*shared.connector, url).await;
    let versions = versions.map_err(|error| error.to_string())?;
    if !versions.quorate.is_empty() {
        return Ok(Program::Quorate);
    }
    let version = versions.server.parse();
    version
        .map(Program::Etcd)
        .map_err(|_| format!("unreadable version {:?}", versions.server))
}

/// Leaves the member to the protocol between members that run Quorate, until it runs etcd.
async fn run_quorate(member: &RemoteMember, shared: &Shared) {
    let mut program = member.program.subscribe();
    tokio::select! {
        _ = program.wait_for(|program| *program != Program::Quorate) => {}
        () = find_etcd(member, shared) => {}
    }
    shared.quorate.remove(member.id);
}

/// Completes when etcd responds at a URL of the member. Asks once, and then only while the member is not connected.
async fn find_etcd(member: &RemoteMember, shared: &Shared) {
    loop {
        for url in member.urls() {
            if let Ok(Program::Etcd(_)) = identify(shared, &url).await {
                return;
            }
        }
        loop {
            shared.quorate.disconnected(member.id).await;
            let _ = tokio::time::timeout(RECHECK_INTERVAL, member.retry.notified()).await;
            if shared.quorate.connected_for(member.id).is_none() {
                break;
            }
        }
    }
}
