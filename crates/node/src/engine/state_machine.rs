//! The state machine driven by the raft engine: applies batches of committed entries and returns their effects.

use super::effects::{EffectRunner, Effects, MemberList};
use crate::logins::LoginState;
use crate::maintenance::integrity::Integrity;
use crate::requests::traces::AppliedRequest;
use crate::state::failing_work::Work;
use crate::state::inner::Parts;
use crate::state::shared::Shared;
use crate::store::data_dir::DataDir;
use crate::{AppliedEntry, StopBug};
use bytes::Bytes;
use model::{Command, LogIndex, MemberId, Rejection, Request, Response, Term};
use raft_engine::{
    AppliedPosition, CommittedEntry, ConfChangeResult, Configuration, EntryRange, MachineError, StateMachine,
};
use state_machine::Client;
use state_machine::membership::{Change, ChangeKind, Raise, SiteChange};
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use support::seeded_bugs::{SeededBug, seeded_bug};

/// Smaller groups have too few disk reads to overlap.
const PREFETCH_ENTRIES_MIN: usize = 4;
/// About as many cache misses as a processor can wait for at once.
const DECODED_ENTRIES_MAX: usize = 16;
/// Decoded, a transaction of small operations takes some 30 times the size of its entry.
const DECODED_BYTES_MAX: usize = 256 << 10;

/// The command of an entry, if it has one. An error is reported when the entry is applied.
type DecodedEntry = Result<Option<Command>, state_machine::Error>;

/// Replicated state of this member. Owned by the engine's apply thread.
pub(crate) struct NodeStateMachine {
    node: Arc<Shared>,
    logins: Arc<LoginState>,
    integrity: Arc<Integrity>,
    machine: state_machine::StateMachine,
    data_dir: DataDir,
    /// Index and term of the last entry that the log had at the start.
    recovered: (u64, u64),
    /// Effects of the current batch.
    effects: Effects,
    effect_runner: EffectRunner,
    /// Traced requests of the current batch.
    traced: Vec<AppliedRequest>,
    /// While writes are held: the last of their entries, and by how much they exceed the size of the entries.
    held: Option<(u64, usize)>,
    /// See [`StateMachine::take_deferred`].
    deferred: Vec<CommittedEntry>,
}

impl NodeStateMachine {
    pub(crate) fn new(
        node: Arc<Shared>,
        parts: &Parts,
        machine: state_machine::StateMachine,
        data_dir: DataDir,
        recovered: (u64, u64),
    ) -> NodeStateMachine {
        let applied = machine.applied().index.0;
        // The initial state was read from disk, so it is durable.
        node.store.set_durable(applied);
        node.applied_index.advance(applied);
        let state_machine = NodeStateMachine {
            logins: parts.logins.clone(),
            integrity: parts.maintenance.integrity().clone(),
            effect_runner: EffectRunner::new(node.clone(), parts),
            effects: Effects::default(),
            traced: Vec::new(),
            held: None,
            deferred: Vec::new(),
            node,
            machine,
            data_dir,
            recovered,
        };
        state_machine.effect_runner.announce(state_machine.members());
        state_machine
    }

    /// Decodes the first few commands of `entries`, and prepares their lookups.
    fn decode_ahead(&self, entries: &[CommittedEntry], decoded: &mut VecDeque<DecodedEntry>) {
        let mut bytes = 0;
        for entry in entries.iter().take(DECODED_ENTRIES_MAX) {
            decoded.push_back(match entry {
                CommittedEntry::Command { index, data, .. } => {
                    bytes += data.len();
                    state_machine::decode_entry(LogIndex(*index), data.clone())
                }
                CommittedEntry::Empty { .. } | CommittedEntry::ConfChange { .. } => Ok(None),
            });
            if bytes >= DECODED_BYTES_MAX {
                break;
            }
        }
        self.machine.warm(decoded.iter().flatten().flatten());
    }

    /// `bytes` is the size of the entry.
    fn apply_command(
        &mut self,
        index: u64,
        term: u64,
        command: Option<Command>,
        bytes: u64,
    ) -> Result<(), state_machine::Error> {
        let (index, term) = (LogIndex(index), Term(term));
        let Some(mut command) = command else {
            return self.machine.skip(index, term);
        };
        // After a clean stop this entry would not be applied again, so it must have no effect outside the store.
        let is_replayed = index.0 <= self.recovered.0 && term.0 <= self.recovered.1;
        // A member that shares its tokens judges such a login by the ones that it has saved.
        if is_replayed
            && !self.logins.shares_tokens()
            && let Request::Authenticate(login) = &mut command.request
        {
            login.simple_token.clear();
        }
        // Readers load permissions and keys separately, and one of the two is published first. Committing a permission
        // change alone ensures that no new keys can be read with the wrong permissions.
        let commit_alone = command.request.changes_permissions();
        if commit_alone {
            self.commit_and_publish()?;
        }
        let caller = if self.logins.repeat_if_overtaken(&self.node, &command) {
            None
        } else {
            self.node.requests.take(command.id)
        };
        let started = self.node.clock.now();
        if caller.is_some() {
            self.node.apply_times.set(command.id, started);
        }
        if let Some(traces) = &self.node.entry_traces
            && let Some(entry) = traces.take(command.id, started)
        {
            let index = index.0;
            self.traced.push(AppliedRequest {
                entry,
                index,
                started,
            });
        }
        self.integrity.note_announcement(&command.request);
        let client = match &caller {
            Some(caller) => Client::Waits(caller.memory.as_deref()),
            None => Client::None,
        };
        let before = self.machine.revision();
        let mut applied = self.machine.apply(index, term, &command, client)?;
        if let (Request::Authenticate(_), None) = (&command.request, &caller) {
            self.logins.on_login_elsewhere(index, started);
        }
        if applied.result.is_ok() {
            let created = Some(self.machine.revision()).filter(|revision| *revision > before);
            self.node.ledger.lock().applied(&command, created);
        }
        applied.over_quota = applied.over_quota
            && !is_replayed
            && self.node.lacks_room(state_machine::quota::cost(&command.request))
            && self.node.enforces_quota();
        if matches!(applied.result, Err(Rejection::NoSpace)) {
            // The API server may use a replica, which cannot compact for it.
            let principal = state_machine::auth::Principal {
                user: &command.username,
                revision: command.auth_revision,
            };
            self.node.note_compactor(&command.request, principal);
        }
        let took = self.node.clock.now().saturating_sub(started);
        self.node
            .metrics
            .observe_apply(&command.request, &applied.result, took);
        let threshold = self.node.options.slow_apply;
        if took > threshold {
            self.node.metrics.slow_applies.inc();
            // Same text as in etcd, so that operators find it.
            tracing::warn!(%index, ?took, "expected-duration" = ?threshold, "apply request took too long");
        }
        self.effects.add(&command.request, bytes, applied, caller);
        if commit_alone || self.machine.is_full() {
            self.commit_and_publish()?;
        }
        Ok(())
    }

    fn apply_conf_change(
        &mut self,
        index: u64,
        term: u64,
        change: raft_engine::ConfChange,
        configuration: Option<Configuration>,
    ) -> Result<ConfChangeResult, state_machine::Error> {
        let result = self.try_change(LogIndex(index), Term(term), &change, configuration)?;
        if let Some(caller) = self.node.requests.take(change.id) {
            self.effects
                .responses
                .push((caller, result.map(|()| Response::Done)));
        }
        Ok(match result {
            Ok(()) => ConfChangeResult::Accepted,
            Err(_) => ConfChangeResult::Rejected,
        })
    }

    fn try_change(
        &mut self,
        index: LogIndex,
        term: Term,
        change: &raft_engine::ConfChange,
        configuration: Option<Configuration>,
    ) -> Result<Result<(), Rejection>, state_machine::Error> {
        let Some(configuration) = configuration else {
            self.machine.skip(index, term)?;
            return Ok(Err(Rejection::UnhealthyCluster));
        };
        let configuration = Bytes::from(configuration.encode());
        let Some(step) = change.steps.first() else {
            // Leaves a joint configuration; the set of members does not change.
            self.machine.change_configuration(index, term, configuration)?;
            return Ok(Ok(()));
        };
        if let Some(raise) = Raise::decode(&change.context) {
            self.skip_revisions(|machine| machine.raise_revision(index, term, raise))?;
            return Ok(Ok(()));
        }
        if let Some(change) = SiteChange::decode(kind_of(step), MemberId(step.member), &change.context) {
            return self.change_site(index, term, change, configuration);
        }
        // Skipping a change that other members can decode would result in another configuration.
        let (is_requested, change) = (change.id != 0, decode_change(step, &change.context)?);
        if change.kind() == ChangeKind::AddLearner {
            self.machine.set_learners_max(self.learner_limit(change.member()));
        }
        let result = self.machine.change_members(index, term, &change, configuration)?;
        if change.kind() == ChangeKind::AddLearner {
            self.node.notifiers.learner_addition.notify_one();
        }
        // A force adds its member again, in case the log lacks it. So can a client that repeats its request.
        let is_member = |id| self.machine.cluster().member(id).is_some();
        if result.is_err() && !is_requested && matches!(&change, Change::Add(added) if is_member(added.id)) {
            self.machine.note_fork();
        }
        if result.is_err()
            && matches!(&change, Change::Add(added) if added.id == self.node.member && self.machine.cluster().member(added.id).is_some())
        {
            return Ok(result);
        }
        let text = match &change {
            Change::Add(member) if member.is_learner => {
                format!("add learner {} at {}", member.id, member.peer_urls.join(","))
            }
            Change::Add(member) => format!("add voter {} at {}", member.id, member.peer_urls.join(",")),
            Change::AddPending(voter) => {
                format!(
                    "add voter {} at {} after its first contact",
                    voter.id,
                    voter.peer_urls.join(",")
                )
            }
            Change::Promote(id) => format!("promote {id}"),
            Change::Remove(id) => format!("remove {id}"),
            Change::Update(id, urls) => format!("move {id} to {}", urls.join(",")),
        };
        log_change(&text, &result);
        Ok(result)
    }

    /// Returns the limit that decides about the addition of `learner`. As in etcd, voters check a committed addition against
    /// their own `--max-learners`, and the log does not show the result. So a replica asks them.
    fn learner_limit(&self, learner: MemberId) -> usize {
        let (options, cluster) = (&self.node.options, self.machine.cluster());
        let learners = cluster.learners().count();
        if learners == 0 || cluster.voters().any(|voter| voter.id == self.node.member) {
            return options.learners_max;
        }
        let urls = cluster
            .voters()
            .flat_map(|voter| voter.peer_urls.clone())
            .collect();
        let has_room = learners < options.learners_max;
        match self
            .node
            .resources
            .peers
            .voters_accepted(self.node.cluster, urls, learner, has_room)
        {
            Some(true) => usize::MAX,
            Some(false) => 0,
            None => options.learners_max,
        }
    }

    fn change_site(
        &mut self,
        index: LogIndex,
        term: Term,
        change: SiteChange,
        configuration: Bytes,
    ) -> Result<Result<(), Rejection>, state_machine::Error> {
        let apply = |machine: &mut state_machine::StateMachine| {
            machine.change_site(index, term, change, configuration)
        };
        let result = match change {
            SiteChange::RaiseRevision(..) => self.skip_revisions(apply)?,
            SiteChange::Demote(_) => apply(&mut self.machine)?,
        };
        let text = match change {
            SiteChange::RaiseRevision(id, revision) => {
                format!("raise the revision to {} for {id}", revision.0)
            }
            _ => format!("make {} a replica", change.step().1),
        };
        log_change(&text, &result);
        Ok(result)
    }

    /// Applies an entry that raises the revision, in a batch of its own.
    fn skip_revisions<T>(
        &mut self,
        apply: impl FnOnce(&mut state_machine::StateMachine) -> Result<T, state_machine::Error>,
    ) -> Result<T, state_machine::Error> {
        self.commit_and_publish()?;
        let from = self.machine.revision().0;
        let result = apply(&mut self.machine)?;
        self.effects.compact = true;
        self.commit_and_publish()?;
        // As after a snapshot, the revisions in between have no events.
        self.node.hub.on_snapshot_installed();
        // After a crash, etcd and version 0.6 could not apply the entry again.
        self.node.wakeups.flush.request();
        let to = self.machine.revision().0;
        tracing::info!(
            from,
            to,
            "raised the revision, because acknowledged writes may have been lost"
        );
        Ok(result)
    }

    fn members(&self) -> MemberList {
        let initial = self.node.resources.bootstrap.members();
        let applied = self.machine.applied().index;
        MemberList::new(self.machine.cluster(), applied, self.node.member, initial)
    }

    /// Commits the batch to the store and returns its effects.
    fn commit(&mut self) -> Result<Effects, state_machine::Error> {
        let changes = self.machine.commit()?;
        Ok(Effects {
            changes,
            large_revision: self.machine.take_large_revision(),
            applied: self.machine.applied().index,
            stats: self.machine.take_stats(),
            ..std::mem::take(&mut self.effects)
        })
    }

    fn commit_and_publish(&mut self) -> Result<(), state_machine::Error> {
        let effects = self.commit()?;
        if let Some(traces) = &self.node.entry_traces
            && !self.traced.is_empty()
        {
            traces.applied(&mut self.traced, &self.node.clock);
        }
        self.effects = self.effect_runner.run(effects);
        Ok(())
    }

    /// Leaves entries to the next start, which finds them in the log or gets them from the leader.
    #[seeded_bug(StopBug::BacklogSkipped, self.machine.skip(LogIndex(entries[0].index()), Term(entries[0].term()))?)]
    fn leave(&mut self, entries: Vec<CommittedEntry>) -> Result<(), state_machine::Error> {
        self.deferred = entries;
        Ok(())
    }

    fn apply_group(&mut self, group: Vec<CommittedEntry>) -> Result<ConfChangeResult, state_machine::Error> {
        self.machine.set_quota(self.node.quota.bytes());
        if group.len() >= PREFETCH_ENTRIES_MIN {
            let commands = group.iter().filter_map(|entry| match entry {
                CommittedEntry::Command { data, .. } => Some(data),
                CommittedEntry::Empty { .. } | CommittedEntry::ConfChange { .. } => None,
            });
            self.machine.prefetch(commands);
        }
        // A configuration change comes only when the log has it, so its group is held for a moment at most.
        let may_defer = !matches!(group.last(), Some(CommittedEntry::ConfChange { .. }));
        let mut conf_change_result = ConfChangeResult::Accepted;
        let (mut entries, mut decoded) = (group.into_iter(), VecDeque::new());
        loop {
            if decoded.is_empty() {
                self.decode_ahead(entries.as_slice(), &mut decoded);
            }
            let Some((entry, command)) = entries.next().zip(decoded.pop_front()) else {
                break;
            };
            if self.node.notifiers.backlog.leaves_next() {
                self.leave(std::iter::once(entry).chain(entries).collect())?;
                break;
            }
            if let (Some((_, bytes)), Ok(Some(command)), true) = (&mut self.held, &command, may_defer)
                && !self.machine.add_amplification(&command.request, bytes)?
            {
                self.deferred = std::iter::once(entry).chain(entries).collect();
                break;
            }
            let archived = self
                .node
                .resources
                .archive
                .as_ref()
                .and_then(|_| to_applied_entry(&entry));
            match entry {
                CommittedEntry::Command { index, term, data } => {
                    self.apply_command(index, term, command?, data.len() as u64)?;
                }
                CommittedEntry::Empty { index, term } => self.machine.skip(LogIndex(index), Term(term))?,
                CommittedEntry::ConfChange {
                    index,
                    term,
                    change,
                    configuration,
                } => {
                    conf_change_result = self.apply_conf_change(index, term, change, configuration)?;
                    self.effects.members = Some(self.members());
                }
            }
            self.effects.entries.extend(archived);
            self.node.notifiers.backlog.check_deadline(&self.node.clock);
        }
        let started = self.node.clock.now();
        self.commit_and_publish()?;
        let took: Duration = self.node.clock.now().saturating_sub(started);
        self.node.metrics.backend_commit.observe(took.as_secs_f64());
        Ok(conf_change_result)
    }
}

impl StateMachine for NodeStateMachine {
    fn applied(&self) -> AppliedPosition {
        let applied = self.machine.applied();
        AppliedPosition {
            index: applied.index.0,
            term: applied.term.0,
            configuration: Configuration::decode(&applied.configuration).unwrap_or_default(),
        }
    }

    fn apply(&mut self, group: Vec<CommittedEntry>) -> Result<ConfChangeResult, MachineError> {
        Ok(self.apply_group(group)?)
    }

    #[seeded_bug(SeededBug::LogReleasedEarly, return self.node.applied_index.get().0)]
    fn durable(&self) -> u64 {
        self.node.store.durable_index()
    }

    fn request_flush(&mut self) {
        self.node.wakeups.flush.request();
    }

    /// A leader can hold some six windows, including its messages and the proposals of two followers.
    fn window_bytes(&self) -> u64 {
        self.node.resources.memory_bytes / 32
    }

    fn can_hold_writes(&self) -> bool {
        true
    }

    fn early_commits(&self) -> fn(&wal::Entry) -> bool {
        super::early_commits::is_allowed
    }

    fn hold_writes(&mut self, group: EntryRange) {
        self.held.get_or_insert_default().0 = group.last;
        self.node.store.held.hold(group);
    }

    fn take_deferred(&mut self) -> Vec<CommittedEntry> {
        std::mem::take(&mut self.deferred)
    }

    fn release_writes(&mut self, durable: u64) -> Result<(), MachineError> {
        self.held.take_if(|(last, _)| *last <= durable);
        Ok(self.node.store.held.release(durable)?)
    }

    fn checkpoint(&mut self, dir: &Path) -> Result<(), MachineError> {
        let _timer = self.node.metrics.backend_snapshot.start_timer();
        let result = self.integrity.checkpoint(&self.node.store.backend(), dir);
        let failure = result
            .as_ref()
            .err()
            .map(|error| format!("cannot make a snapshot for another member: {error}"));
        self.node
            .failing_work
            .record(Work::Snapshot, failure, self.node.clock.now());
        Ok(result?)
    }

    #[seeded_bug(SeededBug::WatchNotRestored, self.node.hub.on_snapshot_installed() => ())]
    fn install(&mut self, dir: &Path, snapshot: &AppliedPosition) -> Result<(), MachineError> {
        let staged = self.data_dir.stage_snapshot(dir)?;
        support::failpoint::point!("applyBeforeOpenSnapshot");
        let backend = (self.node.resources.open_store)(&staged)?;
        // Same text as in etcd, here and in the engine, so that operators find it.
        tracing::info!(index = snapshot.index, "applySnapshot: opened snapshot backend");
        support::failpoint::point!("applyAfterOpenSnapshot");
        let found = state_machine::ConsistentIndex::load(backend.snapshot()?.as_ref())?;
        if (found.index.0, found.term.0) != (snapshot.index, snapshot.term) {
            return Err(format!(
                "snapshot of index {} and term {} contains a state of index {} and term {}",
                snapshot.index, snapshot.term, found.index, found.term
            )
            .into());
        }
        let old = self.data_dir.activate(&staged)?;
        support::failpoint::point!("applyBeforeRestore");
        self.machine.restore(self.node.store.held.wrap(backend.clone()))?;
        support::failpoint::point!("applyAfterRestore");
        self.node.ledger.lock().snapshot_installed();
        self.node.store.replace(backend, old);
        self.node.store.set_durable(snapshot.index);
        self.integrity.note_snapshot();
        self.node.hub.on_snapshot_installed();
        self.node.applied_index.advance(snapshot.index);
        self.effect_runner.announce(self.members());
        // The snapshot has other users, no row cache, and perhaps history that its sender had not removed yet.
        let wakeups = &self.node.wakeups;
        for job in [
            &wakeups.watch,
            &wakeups.flush,
            &wakeups.upkeep,
            &wakeups.compaction,
        ] {
            job.wake();
        }
        Ok(())
    }
}

fn log_change(change: &str, result: &Result<(), Rejection>) {
    match result {
        Ok(()) => tracing::info!(change, "membership changed"),
        Err(error) => tracing::warn!(change, %error, "membership change rejected"),
    }
}

/// Returns whether a change raises the revision. The backup does not get such an entry, because a restore applies only
/// commands. The gap makes it take a new base snapshot.
pub(crate) fn raises_revision(change: &raft_engine::ConfChange) -> bool {
    let decode = |step| SiteChange::decode(kind_of(step), MemberId(0), &change.context);
    let site_change = change.steps.first().and_then(decode);
    matches!(site_change, Some(SiteChange::RaiseRevision(..))) || Raise::decode(&change.context).is_some()
}

fn to_applied_entry(entry: &CommittedEntry) -> Option<AppliedEntry> {
    let (index, term, command) = match entry {
        CommittedEntry::ConfChange { change, .. } if raises_revision(change) => return None,
        CommittedEntry::Command { index, term, data } => (index, term, Some(data.clone())),
        CommittedEntry::Empty { index, term } | CommittedEntry::ConfChange { index, term, .. } => {
            (index, term, None)
        }
    };
    Some(AppliedEntry {
        index: LogIndex(*index),
        term: Term(*term),
        command,
    })
}

fn kind_of(step: &raft_engine::ConfChangeStep) -> ChangeKind {
    match step.kind {
        raft_engine::ChangeKind::AddVoter => ChangeKind::AddVoter,
        raft_engine::ChangeKind::AddLearner => ChangeKind::AddLearner,
        raft_engine::ChangeKind::Remove => ChangeKind::Remove,
        raft_engine::ChangeKind::Update => ChangeKind::Update,
    }
}

fn decode_change(
    step: &raft_engine::ConfChangeStep,
    context: &[u8],
) -> Result<Change, state_machine::membership::Error> {
    Change::decode(kind_of(step), MemberId(step.member), context)
}

/// Encodes a membership change for the raft log.
pub(crate) fn encode_change(id: u64, change: &Change) -> raft_engine::ConfChange {
    encode_step(id, (change.kind(), change.member()), change.encode())
}

pub(crate) fn encode_step(
    id: u64,
    (kind, member): (ChangeKind, MemberId),
    context: Bytes,
) -> raft_engine::ConfChange {
    let kind = match kind {
        ChangeKind::AddVoter => raft_engine::ChangeKind::AddVoter,
        ChangeKind::AddLearner => raft_engine::ChangeKind::AddLearner,
        ChangeKind::Remove => raft_engine::ChangeKind::Remove,
        ChangeKind::Update => raft_engine::ChangeKind::Update,
    };
    raft_engine::ConfChange {
        id,
        steps: vec![raft_engine::ConfChangeStep {
            kind,
            member: member.0,
        }],
        context,
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use state_machine::membership::Member;

    #[test]
    fn membership_changes_survive_encoding() {
        let member = |id, is_learner| Member {
            id: MemberId(id),
            peer_urls: vec!["http://a:1".into()],
            is_learner,
            name: String::new(),
            client_urls: Vec::new(),
        };
        for change in [
            Change::Add(member(7, false)),
            Change::Add(member(7, true)),
            Change::Promote(MemberId(7)),
            Change::Remove(MemberId(7)),
            Change::Update(MemberId(7), vec!["http://b:1".into()]),
        ] {
            let encoded = encode_change(1, &change);
            assert_eq!(decode_change(&encoded.steps[0], &encoded.context), Ok(change));
        }
    }
}
