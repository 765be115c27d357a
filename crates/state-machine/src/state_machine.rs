//! The state machine: applies raft entries in order.

mod memory;

use crate::applied_state::{AppliedState, LeaseKeys};
use crate::auth::{AuthStore, Principal, Tokens};
use crate::changes::Recorder;
use crate::error::ApplyError;
use crate::membership::{Change, Cluster, Raise, RowFamily, SiteChange, Version};
use crate::terms::AppliedTerms;
use crate::txn::{self, header};
use crate::write::{ApplyStats, Client, WriteRequest};
use crate::{Alarms, ConsistentIndex, Error, quota};
use arc_swap::ArcSwap;
use bytes::Bytes;
use lease::{Lessor, rows};
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::alarm_request::AlarmAction;
use model::{
    ChangeTag, ClusterId, Command, LeaseId, LogIndex, MemberId, Rejection, Request, Response, Revision, Term,
};
use mvcc::{Past, RevisionChanges, Store, Writer};
use parking_lot::Mutex;
use std::ops::Bound;
use std::sync::Arc;
use storage::{Backend, ColumnFamily, Snapshot};
use support::seeded_bugs::{SeededBug, seeded_bug};

/// Returns whether all members store the remaining TTLs of leases. An etcd before 3.6 does not by default.
pub fn stores_checkpoints(cluster: &Cluster) -> bool {
    cluster
        .version()
        .is_some_and(|version| version >= Version::new(3, 6))
}

/// Key of the row in `meta` with the index of the last entry that some members, or any new one, must not receive.
const HIDDEN_INDEX: &[u8] = b"hidden_index";

/// Returns the index up to which other members must get a snapshot in place of the log, because the log has a [`Raise`],
/// which would stop etcd and version 0.6.
pub fn hidden_index(rows: &dyn Snapshot) -> Result<LogIndex, Error> {
    let row = rows.get(ColumnFamily::Meta, HIDDEN_INDEX)?;
    let index = row.and_then(|row| row[..].try_into().ok());
    Ok(LogIndex(index.map_or(0, u64::from_be_bytes)))
}

/// Settings of a state machine.
#[derive(Clone)]
pub struct Options {
    /// Id of the cluster.
    pub cluster: ClusterId,
    /// Quota in bytes: writes that would exceed it are reported as [`ApplyResult::over_quota`]; `None` for no quota.
    pub quota_bytes: Option<u64>,
    /// Settings of the key store.
    pub mvcc: mvcc::Options,
    /// Settings of the lessor.
    pub lease: lease::Options,
    /// Authentication tokens of this member.
    pub tokens: Arc<Tokens>,
    /// Maximum number of learners. Must be equal on all members, because a committed addition is checked against it.
    pub learners_max: usize,
}

/// Result of an applied command.
#[derive(Clone, PartialEq, Debug)]
pub struct ApplyResult {
    /// Response or rejection, the same on every member.
    pub result: Result<Response, Rejection>,
    /// The command exceeds the quota of this member. It was executed nevertheless, because other members may have had
    /// space. The client gets its response, and the alarm must be raised.
    pub over_quota: bool,
    /// The command was executed, but there was no memory for its whole response. The client must get `ResponseDropped`.
    pub response_dropped: bool,
}

/// Applies raft entries. One per member, owned by the apply thread.
///
/// Entries are applied one by one with [`StateMachine::apply`], [`StateMachine::change_members`] and
/// [`StateMachine::skip`]. [`StateMachine::commit`] writes and publishes them as one atomic batch. After an error the
/// state machine must not be used again.
pub struct StateMachine {
    options: Options,
    store: Store,
    writer: Writer,
    auth: AuthStore,
    cluster: Cluster,
    alarms: Alarms,
    applied: ConsistentIndex,
    terms: AppliedTerms,
    changes: Recorder,
    /// Whether the batch begins a term.
    term_changed: bool,
    /// Whether the batch changes the raft configuration.
    configuration_changed: bool,
    /// Number of entries in the batch.
    entries: u64,
    /// Size of the batch's rows of users and roles. Each grant writes its whole role again.
    auth_bytes: usize,
    stats: ApplyStats,
    /// See [`ApplyResult::response_dropped`], for the command that is being applied.
    response_dropped: bool,
    state: Arc<AppliedState>,
}

/// State other than the keys, as loaded from a store.
struct LoadedState {
    lessor: Lessor,
    auth: AuthStore,
    cluster: Cluster,
    alarms: Alarms,
    applied: ConsistentIndex,
    terms: AppliedTerms,
}

impl StateMachine {
    /// Opens the state machine on a store, which may be empty.
    pub fn open(backend: Arc<dyn Backend>, options: Options) -> Result<StateMachine, Error> {
        let (store, writer) = Store::open(backend, options.mvcc).map_err(Error::Keys)?;
        let LoadedState {
            lessor,
            auth,
            cluster,
            alarms,
            applied,
            terms,
        } = load(writer.view().snapshot().as_ref(), &options)?;
        let state = AppliedState {
            store: store.clone(),
            lessor: Mutex::new(lessor),
            auth: ArcSwap::new(auth.snapshot().clone()),
            cluster: ArcSwap::from_pointee(cluster.clone()),
            alarms: ArcSwap::from_pointee(alarms.clone()),
            terms: ArcSwap::from_pointee(terms.as_of(&applied)),
        };
        Ok(StateMachine {
            changes: Recorder::load(&writer.view())?,
            term_changed: false,
            options,
            store,
            writer,
            auth,
            cluster,
            alarms,
            applied,
            terms,
            configuration_changed: false,
            entries: 0,
            auth_bytes: 0,
            stats: ApplyStats::default(),
            response_dropped: false,
            state: Arc::new(state),
        })
    }

    /// Replaces the store with that of an installed snapshot. The shared [`AppliedState`] stays valid and shows the new
    /// state. The lessor is not primary afterwards: only followers install snapshots.
    #[seeded_bug(SeededBug::AuthNotRestored, self.auth.restore(..) => ())]
    pub fn restore(&mut self, backend: Arc<dyn Backend>) -> Result<(), Error> {
        self.writer.restore(backend).map_err(Error::Keys)?;
        let loaded = load(self.writer.view().snapshot().as_ref(), &self.options)?;
        *self.state.lessor.lock() = loaded.lessor;
        self.auth.restore(loaded.auth);
        self.cluster = loaded.cluster;
        self.alarms = loaded.alarms;
        self.applied = loaded.applied;
        self.terms = loaded.terms;
        self.changes = Recorder::load(&self.writer.view())?;
        self.state.terms.store(Arc::new(self.terms.as_of(&self.applied)));
        self.configuration_changed = false;
        self.entries = 0;
        self.publish();
        Ok(())
    }

    /// Returns the state that readers see.
    pub fn applied_state(&self) -> &Arc<AppliedState> {
        &self.state
    }

    /// Returns the applied position, including entries that are not committed to the store yet.
    pub fn applied(&self) -> &ConsistentIndex {
        &self.applied
    }

    /// Returns the newest revision, including changes that are not committed to the store yet.
    pub fn revision(&self) -> Revision {
        self.writer.revision()
    }

    /// Returns the members, including changes that are not committed to the store yet.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Changes [`Options::quota_bytes`] for the next commands.
    pub fn set_quota(&mut self, bytes: Option<u64>) {
        self.options.quota_bytes = bytes;
    }

    /// Changes [`Options::learners_max`] for the next membership changes.
    pub fn set_learners_max(&mut self, learners: usize) {
        self.options.learners_max = learners;
    }

    /// Reads the keys of the next entries together, if the store has to wait for the disk. A commit must follow.
    pub fn prefetch<'a>(&mut self, entries: impl Iterator<Item = &'a Bytes>) {
        crate::prefetch::prefetch(&mut self.writer, entries);
    }

    /// Prepares the lookups in memory of the next few commands. Changes no result.
    pub fn warm<'a>(&self, commands: impl Iterator<Item = &'a Command>) {
        crate::prefetch::warm(&self.writer, commands);
    }

    /// Applies a command. The changes do not depend on the client.
    pub fn apply(
        &mut self,
        index: LogIndex,
        term: Term,
        command: &Command,
        client: Client<'_>,
    ) -> Result<ApplyResult, Error> {
        support::failpoint::point!("beforeApplyOneEntryNormal");
        self.advance(index, term, Some(command.id))?;
        let cost = quota::cost(&command.request);
        let room = self.has_room(cost);
        let result = match self.execute(index, command, cost, client) {
            Ok(response) => Ok(response),
            Err(ApplyError::Rejected(rejection)) => Err(rejection),
            Err(ApplyError::Fault(error)) => return Err(error),
        };
        Ok(ApplyResult {
            over_quota: !room && result.is_ok(),
            response_dropped: std::mem::take(&mut self.response_dropped),
            result,
        })
    }

    /// Applies a membership change. `configuration` is the raft configuration after it. If the change is rejected, the
    /// configuration stays the same, and raft must be told so.
    pub fn change_members(
        &mut self,
        index: LogIndex,
        term: Term,
        change: &Change,
        configuration: Bytes,
    ) -> Result<Result<(), Rejection>, Error> {
        support::failpoint::point!("beforeApplyOneConfChange");
        self.advance(index, term, None)?;
        // Members that run etcd count learners only here, so this must not be left to the proposing member.
        let rows = match self.cluster.apply(change, Some(self.options.learners_max)) {
            Ok(rows) => rows,
            Err(rejection) => return Ok(Err(rejection)),
        };
        support::failpoint::point!("memberBeforeRows");
        self.add_rows(rows);
        self.applied.configuration = configuration;
        self.configuration_changed = true;
        Ok(Ok(()))
    }

    /// Applies the entry that says that writes may have been lost. It must be alone in its batch.
    pub fn raise_revision(&mut self, index: LogIndex, term: Term, raise: Raise) -> Result<(), Error> {
        self.advance(index, term, None)?;
        let past = if raise.has_unknown_past {
            Past::Unknown
        } else {
            // An entry makes at most one revision.
            Past::SharedUntil(Revision(
                self.writer.revision().0 - i64::from(raise.unconfirmed_entries),
            ))
        };
        let revision = raise.applied_to(self.writer.revision());
        self.writer.skip_to(revision, past).map_err(Error::Keys)?;
        self.state.lessor.lock().forget_checkpoints();
        // Without the first entry, the log is of no use to a new member.
        let hidden = if raise.has_unknown_member { index.0 } else { 1 };
        let hidden = hidden.max(hidden_index(self.writer.view().snapshot().as_ref())?.0);
        (self.writer.batch()).put(ColumnFamily::Meta, HIDDEN_INDEX, hidden.to_be_bytes().to_vec());
        Ok(())
    }

    /// Records that the entry which was just applied belongs to a recovery without a [`Raise`], so the next revisions may be
    /// reused.
    pub fn note_fork(&mut self) {
        self.writer.note_fork();
        self.state.lessor.lock().forget_checkpoints();
    }

    /// Like [`StateMachine::change_members`], for a site change. One that raises the revision must be alone in its batch.
    pub fn change_site(
        &mut self,
        index: LogIndex,
        term: Term,
        change: SiteChange,
        configuration: Bytes,
    ) -> Result<Result<(), Rejection>, Error> {
        let rows = match self.cluster.apply_site_change(change) {
            Ok(rows) => rows,
            Err(rejection) => return self.skip(index, term).map(|()| Err(rejection)),
        };
        if let SiteChange::RaiseRevision(_, lowest) = change {
            self.state.lessor.lock().forget_checkpoints();
            let revision = SiteChange::raised(self.writer.revision(), lowest);
            self.writer
                .import_position(revision, revision)
                .map_err(Error::Keys)?;
        }
        self.add_rows(rows);
        self.change_configuration(index, term, configuration).map(Ok)
    }

    /// Records a raft configuration that does not change the members.
    pub fn change_configuration(
        &mut self,
        index: LogIndex,
        term: Term,
        configuration: Bytes,
    ) -> Result<(), Error> {
        self.advance(index, term, None)?;
        self.applied.configuration = configuration;
        self.configuration_changed = true;
        Ok(())
    }

    /// Advances the applied index past an entry that changes nothing.
    pub fn skip(&mut self, index: LogIndex, term: Term) -> Result<(), Error> {
        self.advance(index, term, None)
    }

    /// Writes and publishes the applied entries as one batch. Returns their changes by revision.
    #[seeded_bug(
        SeededBug::AuthWithoutAppliedIndex,
        self.applied.store_changed(..) => if Arc::ptr_eq(&self.state.auth.load(), self.auth.snapshot()) { _ }
    )]
    pub fn commit(&mut self) -> Result<Vec<Arc<RevisionChanges>>, Error> {
        if self.entries == 0 {
            return Ok(Vec::new());
        }
        support::failpoint::point!("commitBeforePreCommitHook");
        self.applied
            .store_changed(self.writer.batch(), self.term_changed, self.configuration_changed);
        let revision = self.writer.revision();
        self.changes.store(self.writer.batch(), revision);
        let terms = self.terms.store(self.writer.batch(), &self.applied);
        for (key, value) in self
            .state
            .lessor
            .lock()
            .take_checkpoint_rows(self.applied.index.0)
        {
            match value {
                Some(value) => self.writer.batch().put(ColumnFamily::Meta, key, value),
                None => self.writer.batch().delete(ColumnFamily::Meta, key),
            }
        }
        support::failpoint::point!("commitAfterPreCommitHook");
        support::failpoint::point!("beforeCommit");
        let changes = self.writer.commit().map_err(Error::Keys)?;
        support::failpoint::point!("afterCommit");
        self.entries = 0;
        self.auth_bytes = 0;
        self.term_changed = false;
        self.configuration_changed = false;
        support::failpoint::point!("applyBeforePublish");
        if let Some(terms) = terms {
            self.state.terms.store(Arc::new(terms));
        }
        self.publish();
        Ok(changes)
    }

    /// Returns the statistics since the last call.
    pub fn take_stats(&mut self) -> ApplyStats {
        std::mem::take(&mut self.stats)
    }

    fn advance(&mut self, index: LogIndex, term: Term, request: Option<u64>) -> Result<(), Error> {
        // Skipping or repeating an entry would corrupt the state. The store determines which entry is next.
        if index.0 != self.applied.index.0 + 1 {
            return Err(Error::Gap {
                found: index.0,
                applied: self.applied.index.0,
            });
        }
        if term != self.applied.term {
            self.state.lessor.lock().begin_term();
            self.term_changed = true;
        }
        self.terms.push(&self.applied, term.0, request);
        self.applied.index = index;
        self.applied.term = term;
        self.entries += 1;
        Ok(())
    }

    fn publish(&self) {
        let state = &self.state;
        // Most batches change none of these. Comparing pointers or small values avoids copies for every batch.
        if !Arc::ptr_eq(&state.auth.load(), self.auth.snapshot()) {
            state.auth.store(self.auth.snapshot().clone());
        }
        if **state.cluster.load() != self.cluster {
            state.cluster.store(Arc::new(self.cluster.clone()));
        }
        if **state.alarms.load() != self.alarms {
            state.alarms.store(Arc::new(self.alarms.clone()));
        }
    }

    fn has_room(&self, cost: u64) -> bool {
        match self.options.quota_bytes {
            Some(quota) if cost > 0 => self.store.sizes().allocated + cost < quota,
            _ => true,
        }
    }

    /// Executes a command. The order of checks is etcd's: alarms, permissions, then the request itself.
    fn execute(
        &mut self,
        index: LogIndex,
        command: &Command,
        cost: u64,
        client: Client<'_>,
    ) -> Result<Response, ApplyError> {
        let request = &command.request;
        self.check_alarms(request, cost)?;
        let principal = Principal {
            user: &command.username,
            revision: command.auth_revision,
        };
        let auth = self.auth.snapshot();
        if auth.is_enabled() {
            auth.authorize(principal, request, &LeaseKeys(&self.state.lessor))?;
        }
        match request {
            Request::Put(put) => self.write(|write| {
                write.check_put(put)?;
                Ok(Response::Put(write.put(put, client)?))
            }),
            Request::DeleteRange(delete) => {
                self.write(|write| Ok(Response::DeleteRange(write.delete_range(delete, client)?)))
            }
            Request::Txn(request) => self.txn(request, &command.username, client),
            Request::Range(range) => self.range(range, client),
            Request::Compaction(compaction) => {
                let revision = Revision(compaction.revision);
                self.writer.compact(revision)?;
                self.changes.compact(self.writer.batch(), revision);
                Ok(Response::Compaction(pb::CompactionResponse {
                    header: self.header(),
                }))
            }
            Request::LeaseGrant(grant) => self.grant(grant),
            Request::LeaseRevoke(revoke) => self.revoke(LeaseId(revoke.id)),
            Request::LeaseCheckpoint(checkpoint) => Ok(self.checkpoint(checkpoint)),
            Request::Alarm(alarm) => Ok(self.alarm(alarm)),
            Request::ClusterVersionSet(request) => {
                let rows = self.cluster.apply_version(request);
                if !stores_checkpoints(&self.cluster) {
                    self.state.lessor.lock().forget_checkpoints();
                }
                Ok(self.done(rows))
            }
            Request::ClusterMemberAttrSet(request) => {
                self.state.lessor.lock().suspect_etcd();
                let rows = self.cluster.apply_attributes(request);
                Ok(self.done(rows))
            }
            Request::DowngradeInfoSet(request) => {
                let rows = self.cluster.apply_downgrade(request);
                Ok(self.done(rows))
            }
            // etcd's tests write this request, which has no effect.
            Request::DowngradeVersionTest(_) => Ok(Response::Done),
            _ => self.apply_auth(index, request),
        }
    }

    /// Rejects requests that active alarms forbid on the whole cluster. Deletes, compactions and revocations are
    /// allowed during NOSPACE, because they free space.
    fn check_alarms(&self, request: &Request, cost: u64) -> Result<(), Rejection> {
        if self.alarms.is_empty() {
            return Ok(());
        }
        let touches_keys = matches!(
            request,
            Request::Put(_)
                | Request::Range(_)
                | Request::DeleteRange(_)
                | Request::Txn(_)
                | Request::Compaction(_)
                | Request::LeaseGrant(_)
                | Request::LeaseRevoke(_)
        );
        if touches_keys && self.alarms.corrupt() {
            Err(Rejection::Corrupt)
        } else if cost > 0 && self.alarms.no_space() {
            Err(Rejection::NoSpace)
        } else {
            Ok(())
        }
    }

    /// Executes a write request. All its checks precede its first change, so that a rejected request changes nothing.
    fn write(
        &mut self,
        run: impl FnOnce(&mut WriteRequest<'_>) -> Result<Response, ApplyError>,
    ) -> Result<Response, ApplyError> {
        let mut write = WriteRequest::new(self.writer.begin(), &self.state.lessor);
        let response = run(&mut write)?;
        self.response_dropped = write.response_dropped;
        self.stats.add(write.finish());
        Ok(response)
    }

    fn txn(
        &mut self,
        request: &pb::TxnRequest,
        user: &str,
        client: Client<'_>,
    ) -> Result<Response, ApplyError> {
        let before = self.writer.revision();
        let response = self.write(|write| Ok(Response::Txn(txn::execute(write, request, client)?)))?;
        let revision = self.writer.revision();
        if let Some(tag) = ChangeTag::of(request).filter(|_| revision > before) {
            self.changes.record(self.writer.batch(), revision, tag, user);
        }
        Ok(response)
    }

    fn range(&mut self, request: &pb::RangeRequest, client: Client<'_>) -> Result<Response, ApplyError> {
        self.write(|write| Ok(Response::Range(write.range(request, client)?)))
    }

    fn grant(&mut self, request: &pb::LeaseGrantRequest) -> Result<Response, ApplyError> {
        let mut lessor = self.state.lessor.lock();
        let lease = lessor.grant(LeaseId(request.id), request.ttl)?;
        lessor.note_grant(lease.id, self.applied.index.0);
        drop(lessor);
        let (key, value) = (rows::lease_key(lease.id), rows::lease_value(&lease));
        self.writer.batch().put(ColumnFamily::Lease, key, value);
        self.stats.leases_granted += 1;
        Ok(Response::LeaseGrant(pb::LeaseGrantResponse {
            header: self.header(),
            id: lease.id.0,
            ttl: lease.ttl,
            error: String::new(),
        }))
    }

    fn revoke(&mut self, lease: LeaseId) -> Result<Response, ApplyError> {
        let keys = self.state.lessor.lock().revoke(lease)?;
        self.write(|write| {
            write.delete_revoked(lease, keys)?;
            Ok(Response::Done)
        })?;
        Ok(Response::LeaseRevoke(pb::LeaseRevokeResponse {
            header: self.header(),
        }))
    }

    fn checkpoint(&mut self, request: &pb::LeaseCheckpointRequest) -> Response {
        let stores = stores_checkpoints(&self.cluster);
        let changed = self.state.lessor.lock().apply_checkpoints(request, stores);
        for lease in changed.iter().filter(|_| stores) {
            let (key, value) = (rows::lease_key(lease.id), rows::lease_value(lease));
            self.writer.batch().put(ColumnFamily::Lease, key, value);
        }
        Response::LeaseCheckpoint(pb::LeaseCheckpointResponse {
            header: self.header(),
        })
    }

    fn alarm(&mut self, request: &pb::AlarmRequest) -> Response {
        let member = MemberId(request.member_id);
        let this = pb::AlarmMember {
            member_id: member.0,
            alarm: request.alarm,
        };
        let alarms = match AlarmAction::try_from(request.action) {
            Ok(AlarmAction::Get) => self.alarms.list(request.alarm),
            Ok(AlarmAction::Activate) if request.alarm != pb::AlarmType::None as i32 => {
                if self.alarms.activate(request.alarm, member) {
                    let row = Alarms::row(request.alarm, member);
                    self.writer.batch().put(ColumnFamily::Meta, row, Bytes::new());
                }
                vec![this]
            }
            Ok(AlarmAction::Deactivate) if self.alarms.deactivate(request.alarm, member) => {
                let row = Alarms::row(request.alarm, member);
                self.writer.batch().delete(ColumnFamily::Meta, row);
                vec![this]
            }
            _ => Vec::new(),
        };
        Response::Alarm(pb::AlarmResponse {
            header: self.header(),
            alarms,
        })
    }

    fn apply_auth(&mut self, index: LogIndex, request: &Request) -> Result<Response, ApplyError> {
        let mut rows = Vec::new();
        let response = self.auth.apply(request, index, &mut rows);
        let batch = self.writer.batch();
        for row in rows {
            self.auth_bytes += row.value.as_ref().map_or(0, |value| value.len());
            match row.value {
                Some(value) => batch.put(ColumnFamily::Auth, row.key, value),
                None => batch.delete(ColumnFamily::Auth, row.key),
            }
        }
        let mut response = response.unwrap_or(Ok(Response::Done))?;
        set_header(&mut response, self.header());
        Ok(response)
    }

    fn done(&mut self, rows: Vec<crate::membership::Row>) -> Response {
        self.add_rows(rows);
        Response::Done
    }

    fn add_rows(&mut self, rows: Vec<crate::membership::Row>) {
        let batch = self.writer.batch();
        for row in rows {
            let family = match row.family {
                RowFamily::Members => ColumnFamily::Members,
                RowFamily::Meta => ColumnFamily::Meta,
            };
            match row.value {
                Some(value) => batch.put(family, row.key, value),
                None => batch.delete(family, row.key),
            }
        }
    }

    fn header(&self) -> Option<pb::ResponseHeader> {
        header(self.writer.revision())
    }
}

fn load(rows: &dyn Snapshot, options: &Options) -> Result<LoadedState, Error> {
    // Not collected first, because a store can have millions of them.
    let (mut cursor, mut scan) = (
        rows.scan(ColumnFamily::LeaseKeys, (Bound::Unbounded, Bound::Unbounded))?,
        Ok(()),
    );
    let attachments = std::iter::from_fn(|| {
        let (key, _) = cursor.next().map_err(|error| scan = Err(error)).ok()??;
        Some(Bytes::copy_from_slice(key))
    });
    let mut lessor = Lessor::load(
        options.lease.clone(),
        family(rows, ColumnFamily::Lease, &[])?,
        attachments,
    )?;
    scan?;
    let auth = AuthStore::load(family(rows, ColumnFamily::Auth, &[])?, options.tokens.clone())?;
    let cluster = load_cluster(rows, options.cluster)?;
    let mut alarms = Alarms::default();
    for (key, _) in family(rows, ColumnFamily::Meta, Alarms::PREFIX)? {
        if !alarms.load(&key) {
            return Err(Error::Meta("alarm"));
        }
    }
    let applied = ConsistentIndex::load(rows)?;
    lessor.load_checkpoints(
        &family(rows, ColumnFamily::Meta, lease::CHECKPOINT_PREFIX)?,
        applied.index.0,
    );
    Ok(LoadedState {
        lessor,
        auth,
        cluster,
        alarms,
        terms: AppliedTerms::load(rows, &applied)?,
        applied,
    })
}

/// Reads the members and the cluster version from a snapshot of the store.
pub fn load_cluster(rows: &dyn Snapshot, id: ClusterId) -> Result<Cluster, Error> {
    let members = family(rows, ColumnFamily::Members, &[])?;
    Ok(Cluster::load(
        id,
        members,
        family(rows, ColumnFamily::Meta, Cluster::META_PREFIX)?,
    )?)
}

/// Returns all rows of a column family whose key begins with `prefix`.
fn family(rows: &dyn Snapshot, family: ColumnFamily, prefix: &[u8]) -> Result<Vec<(Bytes, Bytes)>, Error> {
    let mut found = Vec::new();
    let mut cursor = rows.scan(family, (Bound::Included(prefix), Bound::Unbounded))?;
    while let Some((key, value)) = cursor.next()? {
        if !key.starts_with(prefix) {
            break;
        }
        found.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
    }
    Ok(found)
}

/// Sets the header of auth responses, because the auth crate does not know the revision.
fn set_header(response: &mut Response, header: Option<pb::ResponseHeader>) {
    let target = match response {
        Response::AuthEnable(response) => &mut response.header,
        Response::AuthDisable(response) => &mut response.header,
        Response::AuthStatus(response) => &mut response.header,
        Response::Authenticate(response) => &mut response.header,
        Response::AuthUserAdd(response) => &mut response.header,
        Response::AuthUserDelete(response) => &mut response.header,
        Response::AuthUserGet(response) => &mut response.header,
        Response::AuthUserChangePassword(response) => &mut response.header,
        Response::AuthUserGrantRole(response) => &mut response.header,
        Response::AuthUserRevokeRole(response) => &mut response.header,
        Response::AuthUserList(response) => &mut response.header,
        Response::AuthRoleList(response) => &mut response.header,
        Response::AuthRoleAdd(response) => &mut response.header,
        Response::AuthRoleDelete(response) => &mut response.header,
        Response::AuthRoleGet(response) => &mut response.header,
        Response::AuthRoleGrantPermission(response) => &mut response.header,
        Response::AuthRoleRevokePermission(response) => &mut response.header,
        _ => return,
    };
    *target = header;
}
