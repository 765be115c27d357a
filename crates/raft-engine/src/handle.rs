//! The interface to a running engine.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;

use crate::consensus::Event;
use crate::engine::directory;
use crate::engine::shared::Shared;
use crate::engine::sync::thread;
use crate::engine::waiter::{ReadWaiter, TransferWaiter};
use crate::{
    ConfChange, Health, MessageKind, PeerMessage, ProposeError, ReadCallback, Status, StepError,
    TransferCallback,
};

/// Largest proposal that is accepted: far above what a client may send, and below what a message may hold.
const PROPOSAL_BYTES_MAX: usize = 64 << 20;

/// A running engine. Cheap to clone; only [`stop`](Self::stop) blocks. A call that queues an event may run the raft
/// loop on the calling thread, which takes microseconds, and may run callbacks of other callers. Callbacks must return
/// at once.
#[derive(Clone)]
pub struct Handle {
    pub(crate) shared: Arc<Shared>,
}

impl Handle {
    /// Appends proposals to the log, in order, directly or through the leader. Accepts all of them or none. Without a
    /// leader they wait, up to `request_timeout`. Each is applied at most once, perhaps after its caller has given up. One
    /// that is lost with a leader is repeated, or else [reported](crate::Observer::outcome_unknown). Proposals should
    /// differ from each other: an equal entry counts as the commit of a proposal.
    pub fn propose(&self, proposals: Vec<Bytes>) -> Result<(), ProposeError> {
        check(&proposals)?;
        self.arrived(self.shared.events.propose(proposals))
    }

    /// Appends proposals only while this member is leader of `term`; otherwise they are dropped, not forwarded. For
    /// decisions that only the leader of that term may make, however late they arrive.
    pub fn propose_as_leader(&self, term: u64, proposals: Vec<Bytes>) -> Result<(), ProposeError> {
        check(&proposals)?;
        let event = Event::ProposeAsLeader { term, proposals };
        self.arrived(self.shared.events.event(event))
    }

    /// Appends an entry without data if this member is the leader. It changes nothing, but every member applies it.
    pub fn append_empty_entry(&self) {
        self.report(Event::ProposeAsLeader {
            term: self.term(),
            proposals: vec![Bytes::new()],
        });
    }

    /// Proposes a configuration change. Raft allows one unapplied change at a time; the leader queues further ones.
    pub fn propose_conf_change(&self, change: ConfChange) -> Result<(), ProposeError> {
        self.arrived(self.shared.events.event(Event::ProposeChange(change)))
    }

    /// Confirms with a quorum an index that covers all writes acknowledged before this call, waits until it is applied,
    /// and then calls `callback` with it. Concurrent requests share one ReadIndex round.
    pub fn read_index(&self, callback: ReadCallback) {
        self.shared.events.read(ReadWaiter::new(callback));
        self.shared.run_if_idle();
    }

    /// Confirms that a quorum has followed the leader after this call. Waits for no commit, so the index that `callback`
    /// gets may lack entries that the leader has [granted](Self::granted).
    pub fn confirm_leader(&self, callback: ReadCallback) {
        self.shared.events.read(ReadWaiter::without_commit(callback));
        self.shared.run_if_idle();
    }

    /// Fails the requests that wait for a leader, if there is none: reads with [`NoLeader`](crate::ReadError::NoLeader), and
    /// the proposals that the observer [withdraws](crate::Observer::withdraw). The latter also fail if this member
    /// [lags](Health::is_lagging).
    pub fn withdraw_waiting(&self) {
        self.shared.events.withdraw_waiting();
        self.shared.run_if_idle();
    }

    /// Processes an encoded message from a peer. Safe with arbitrary input.
    pub fn step(&self, message: Bytes) -> Result<(), StepError> {
        let message = self.decode(message, MessageKind::Other)?;
        self.arrived(self.receive(vec![(message, None)]))
    }

    /// Processes several messages under one lock: all of them, or none if one is rejected.
    pub fn step_all(&self, messages: Vec<Bytes>) -> Result<(), StepError> {
        let decode = |message| {
            self.decode(message, MessageKind::Other)
                .map(|message| (message, None))
        };
        let messages = messages.into_iter().map(decode).collect::<Result<_, _>>()?;
        self.arrived(self.receive(messages))
    }

    /// Accepts a snapshot from the leader whose files were received, checked and synced in `dir`, on the file system of
    /// `snapshot_dir`. The engine owns `dir` from here on and removes it if the snapshot is not needed.
    pub fn install_snapshot(&self, message: Bytes, dir: PathBuf) -> Result<(), StepError> {
        let taken = self
            .decode(message, MessageKind::Snapshot)
            .and_then(|message| self.receive(vec![(message, Some(dir.clone()))]));
        let taken = self.arrived(taken);
        if taken.is_err() {
            directory::discard(&dir);
        }
        taken
    }

    fn receive(&self, messages: Vec<(PeerMessage, Option<PathBuf>)>) -> Result<(), StepError> {
        match self.shared.holds.load(Ordering::Relaxed) {
            0 => self.shared.events.messages(messages),
            _ if messages.iter().all(|(_, files)| files.is_none()) => Ok(()),
            _ => Err(StepError::Overloaded),
        }
    }

    /// Drops all messages from peers, as a broken network would, until `end` has completed. The log then stays as it is.
    pub fn hold<F: Future<Output = ()>>(&self, end: F) -> impl Future<Output = ()> + use<F> {
        let shared = self.shared.clone();
        shared.holds.fetch_add(1, Ordering::Relaxed);
        async move {
            end.await;
            shared.holds.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// Runs the raft loop after an event was queued, and passes `outcome` through.
    fn arrived<T>(&self, outcome: T) -> T {
        self.shared.run_if_idle();
        outcome
    }

    fn decode(&self, message: Bytes, kind: MessageKind) -> Result<PeerMessage, StepError> {
        let message = PeerMessage::decode(message).map_err(StepError::Malformed)?;
        if message.to() != self.shared.options.id {
            return Err(StepError::WrongMember);
        }
        if message.kind() != kind {
            return Err(StepError::Malformed(
                "snapshot without files, or files without a snapshot",
            ));
        }
        Ok(message)
    }

    /// Transfers leadership to `to`.
    pub fn transfer_leader(&self, to: u64, callback: TransferCallback) {
        self.shared.events.transfer(to, TransferWaiter::new(callback));
        self.shared.run_if_idle();
    }

    /// Starts an election at once.
    pub fn campaign(&self) {
        self.report(Event::Campaign);
    }

    /// Reports that messages to `id` were lost.
    pub fn report_unreachable(&self, id: u64) {
        self.report(Event::Unreachable(id));
    }

    /// Reports that the process of `id` seems to be gone. If it is the leader, and a majority agrees, a successor is
    /// elected at once.
    pub fn report_down(&self, id: u64) {
        self.shared.events.down(id);
        self.shared.run_if_idle();
    }

    /// Reports whether the snapshot sent to `id` arrived.
    pub fn report_snapshot(&self, id: u64, ok: bool) {
        self.report(Event::SnapshotSent { to: id, ok });
    }

    fn report(&self, event: Event) {
        // Fails only if the engine has stopped or too many reports are queued. Raft tolerates the loss of any report.
        let _ = self.arrived(self.shared.events.event(event));
    }

    /// Returns the current state.
    pub fn status(&self) -> Status {
        let mut status = self.shared.status.lock().clone();
        status.committed = status.committed.max(self.committed());
        status.applied = status.applied.max(self.applied());
        status
    }

    /// Returns the highest applied index; one atomic load.
    pub fn applied(&self) -> u64 {
        self.shared.applied.load(Ordering::Acquire)
    }

    /// Returns the highest index that this member knows to be committed; one atomic load. A follower can know a higher one
    /// than the leader.
    pub fn committed(&self) -> u64 {
        self.shared.committed.load(Ordering::Acquire)
    }

    /// Returns the index up to which this leader has allowed followers to commit by themselves, or 0; one atomic load.
    pub fn granted(&self) -> u64 {
        self.shared.granted.load(Ordering::Acquire)
    }

    /// Returns the current term; one atomic load.
    pub fn term(&self) -> u64 {
        self.shared.term.load(Ordering::Acquire)
    }

    /// Returns how long the log writer's current write has been running; zero if it is idle.
    pub fn writing_for(&self) -> Duration {
        self.shared.log_time.running_for(self.shared.now())
    }

    /// Returns the state of this member's log and state machine.
    pub fn health(&self) -> Health {
        *self.shared.health.lock()
    }

    /// Changes [`Tuning::leader_priority`](crate::Tuning::leader_priority), from the next tick on.
    pub fn set_leader_priority(&self, priority: u16) {
        self.shared.priority.store(priority, Ordering::Relaxed);
    }

    /// Changes [`Tuning::auto_handover`](crate::Tuning::auto_handover).
    pub fn set_auto_handover(&self, is_enabled: bool) {
        self.shared.may_hand_over.store(is_enabled, Ordering::Relaxed);
    }

    /// Sets whether this member campaigns only after the others have had two election timeouts to replace a lost leader.
    pub fn defer_elections(&self, defers: bool) {
        self.shared.defers_elections.store(defers, Ordering::Relaxed);
    }

    /// Returns the value of [`Handle::defer_elections`].
    pub fn defers_elections(&self) -> bool {
        self.shared.defers_elections.load(Ordering::Relaxed)
    }

    /// Changes [`Tuning::one_round_trip`](crate::Tuning::one_round_trip).
    pub fn set_one_round_trip(&self, is_enabled: bool) {
        self.shared.saves_round_trips.store(is_enabled, Ordering::Relaxed);
    }

    /// Lets this member vote and campaign, from the next tick on, although its log has lost synced entries or
    /// [was restored](crate::Options::is_restored). A leader that wins for that reason begins its term with `record`, which
    /// must have one step and change no voter. Only a record of up to 64 bytes reaches a leader other than this member. `None`
    /// takes the permission back.
    pub fn give_up_lost_entries(&self, record: Option<ConfChange>) {
        *self.shared.record_of_loss.lock() = record.map(|change| change.encode().1.into());
    }

    /// Returns the term of the last entry of the log.
    pub fn last_term(&self) -> u64 {
        self.shared.last_term.load(Ordering::Relaxed)
    }

    /// Releases the log up to `index`, so that a member which lacks those entries gets a snapshot instead.
    pub fn release_log(&self, index: u64) {
        self.shared.released.fetch_max(index, Ordering::Relaxed);
    }

    /// Returns how long the oldest committed entry has waited for the state machine, in whole heartbeat intervals.
    pub fn apply_delay(&self) -> Duration {
        let ticks = self.shared.apply_delay.load(Ordering::Relaxed);
        let interval = self.shared.options.heartbeat_interval;
        interval.saturating_mul(u32::try_from(ticks).unwrap_or(u32::MAX))
    }

    /// Returns the leader known to this member, 0 if none; one atomic load.
    pub fn leader(&self) -> u64 {
        self.shared.leader.load(Ordering::Acquire)
    }

    /// Returns this member's ID.
    pub fn id(&self) -> u64 {
        self.shared.options.id
    }

    /// Stops the threads and waits for them. Queued log writes are made durable and queued committed entries are
    /// applied; pending requests fail with `Stopped`. Idempotent. Blocks, so do not call it from async code. When
    /// called on an engine thread (in a callback), it waits for the other threads only.
    pub fn stop(&self) {
        self.shared.events.close();
        let threads = std::mem::take(&mut *self.shared.threads.lock());
        let own = thread::current().id();
        for thread in threads.into_iter().filter(|thread| thread.thread().id() != own) {
            // Panics were caught and reported inside the thread.
            let _ = thread.join();
        }
        crate::engine::workers::wait_for_finish(&self.shared);
    }
}

fn check(proposals: &[Bytes]) -> Result<(), ProposeError> {
    if proposals.iter().any(|proposal| proposal.is_empty()) {
        return Err(ProposeError::Empty);
    }
    if proposals
        .iter()
        .any(|proposal| proposal.len() > PROPOSAL_BYTES_MAX)
    {
        return Err(ProposeError::TooLarge);
    }
    Ok(())
}
