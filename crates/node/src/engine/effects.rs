//! Effects of applied entries on the rest of the node, and the one place that carries them out.

use crate::AppliedEntry;
use crate::jobs::job::{SOON, WakeupBug};
use crate::leases::LeaseState;
use crate::logins::LoginState;
use crate::requests::completion::{Completion, CompletionBatch};
use crate::requests::pending::PendingRequest;
use crate::requests::waiter::RequestResult;
use crate::state::inner::Parts;
use crate::state::shared::Shared;
use model::pb::etcdserverpb as pb;
use model::{LogIndex, MemberId, Rejection, Request};
use mvcc::{LargeRevision, Read, RevisionChanges};
use state_machine::membership::Cluster;
use state_machine::{ApplyResult, ApplyStats};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use support::seeded_bugs::seeded_bug;

/// Bytes applied since the last flush at which the next one is requested. More would lengthen recovery, which replays
/// the log from the last flush on; less would create many small files.
const FLUSH_BYTES: u64 = 64 << 20;

/// Applied bytes after which the flush job looks whether the engine has flushed by itself.
const FLUSH_CHECK_BYTES: u64 = 1 << 20;

support::seeded_bugs::declare! {
    /// Bugs that the simulator must find.
    pub enum FullStoreBug {
        /// A write that has filled the store is reported as rejected, as in etcd.
        AppliedWriteFails,
    }
}

/// Effects of an applied batch.
#[derive(Default)]
pub(crate) struct Effects {
    /// Applied entries, if there is an archive for them.
    pub(crate) entries: Vec<AppliedEntry>,
    /// Results of the requests that callers on this member wait for.
    pub(crate) responses: Vec<(PendingRequest, RequestResult)>,
    /// Changes for watchers, by revision.
    pub(crate) changes: Vec<Arc<RevisionChanges>>,
    /// The revision after these, if it was too large for them.
    pub(crate) large_revision: Option<LargeRevision>,
    /// Applied index after the batch.
    pub(crate) applied: LogIndex,
    /// Size of the applied commands in bytes.
    pub(crate) bytes: u64,
    /// Executed operations, for metrics.
    pub(crate) stats: ApplyStats,
    /// A command exceeded the quota of this member: the NOSPACE alarm must be raised.
    pub(crate) raise_no_space: bool,
    /// History can be removed.
    pub(crate) compact: bool,
    /// Users or roles may have changed.
    pub(crate) permissions: bool,
    /// A member has published its attributes, as it does after each start.
    pub(crate) member_started: bool,
    /// The members, if they changed.
    pub(crate) members: Option<MemberList>,
}

/// Members that this one connects to.
pub(crate) struct MemberList {
    pub(crate) members: Vec<pb::Member>,
    /// This member was removed from the cluster.
    pub(crate) is_removed: bool,
}

impl Effects {
    /// Adds the effects of an applied command of `bytes` bytes.
    #[seeded_bug(
        FullStoreBug::AppliedWriteFails,
        (caller, result) => (caller, if over_quota { Err(Rejection::NoSpace) } else { result })
    )]
    pub(crate) fn add(
        &mut self,
        request: &Request,
        bytes: u64,
        applied: ApplyResult,
        caller: Option<PendingRequest>,
    ) {
        let ApplyResult {
            result,
            over_quota,
            response_dropped,
        } = applied;
        self.bytes += bytes;
        self.raise_no_space |= over_quota;
        self.compact |= matches!(request, Request::Compaction(_)) && result.is_ok();
        self.permissions |= request.changes_permissions();
        self.member_started |= matches!(request, Request::ClusterMemberAttrSet(_));
        if let Some(caller) = caller {
            let result = match result {
                Ok(_) if response_dropped => Err(Rejection::ResponseDropped),
                result => result,
            };
            self.responses.push((caller, result));
        }
    }
}

impl MemberList {
    /// Returns the members in `cluster`. Until this member has applied its own addition, the list includes those given
    /// at bootstrap: a new member must reach the others to receive the log.
    pub(crate) fn new(
        cluster: &Cluster,
        applied: LogIndex,
        own: MemberId,
        initial: &[pb::Member],
    ) -> MemberList {
        let mut members: Vec<pb::Member> = cluster
            .listed()
            .map(state_machine::membership::Member::to_pb)
            .collect();
        let is_joining = cluster.member(own).is_none() || applied.0 < initial.len() as u64;
        if is_joining {
            let unknown = initial
                .iter()
                .filter(|member| cluster.listed().all(|known| known.id.0 != member.id));
            members.extend(unknown.cloned());
            members.retain(|member| !cluster.is_removed(MemberId(member.id)));
        }
        MemberList {
            members,
            is_removed: cluster.is_removed(own),
        }
    }
}

/// Carries out effects on the apply thread. Nothing here blocks or proposes: longer work is left to background jobs.
pub(crate) struct EffectRunner {
    node: Arc<Shared>,
    leases: Arc<LeaseState>,
    logins: Arc<LoginState>,
    completions: CompletionBatch,
}

impl EffectRunner {
    pub(crate) fn new(node: Arc<Shared>, parts: &Parts) -> EffectRunner {
        EffectRunner {
            node,
            leases: parts.leases.clone(),
            logins: parts.logins.clone(),
            completions: CompletionBatch::default(),
        }
    }

    /// Carries out the effects of a committed batch. The results are sent last, so that a client that got a response can
    /// read its write. Returns empty effects that reuse the memory for the next batch.
    #[seeded_bug(WakeupBug::GrantWakesNoJob, stats.leases_granted > 0 => false)]
    pub(crate) fn run(&mut self, effects: Effects) -> Effects {
        let Effects {
            mut entries,
            mut responses,
            changes,
            large_revision,
            applied,
            bytes,
            stats,
            raise_no_space,
            compact,
            permissions,
            member_started,
            members,
        } = effects;
        let node = &self.node;
        support::failpoint::point!("watchBeforePublish");
        node.metrics.add_apply_stats(stats);
        if let Some(members) = members {
            self.announce(members);
        }
        self.note_leases(&changes, large_revision.as_ref(), member_started);
        node.hub.publish(changes);
        if let Some(revision) = large_revision {
            node.hub.publish_large(revision);
            // Its entry is small, but would take long to replay.
            node.wakeups.flush.request();
        }
        support::failpoint::point!("watchAfterPublish");
        node.applied_index.advance(applied.0);
        for (caller, result) in responses.drain(..) {
            self.completions
                .add(caller.queue, Completion::Applied(caller.waiter, result));
        }
        support::failpoint::point!("applyBeforeAnswer");
        self.completions.push_all();
        if raise_no_space {
            node.request_no_space_alarm();
        }
        if node.is_near_history_limit() {
            node.wakeups
                .compact_when_full
                .wake_by(node.clock.now() + SOON / 10);
            node.purge_before_next_write();
        }
        if compact {
            node.wakeups.compaction.wake();
            node.wakeups.watch.wake();
            // A replay outruns its compactions, so the store would come back larger than it ever was.
            if node
                .quota
                .bytes()
                .is_some_and(|quota| node.store.unflushed() > quota / 32)
            {
                node.wakeups.flush.request();
            }
        }
        if permissions {
            self.logins.on_permission_change();
            node.wakeups.watch.wake();
            node.wakeups.flush.wake();
        }
        // The time of a lease begins with the next turn of this job.
        if stats.leases_granted > 0 && node.leadership.leading_term().is_some() {
            node.wakeups.leases.wake_by(node.clock.now() + SOON);
        }
        let unflushed = node.store.add_unflushed(bytes);
        if unflushed >= FLUSH_BYTES {
            node.wakeups.flush.request();
        } else if unflushed % FLUSH_CHECK_BYTES < bytes {
            node.wakeups.flush.wake_by(node.clock.now() + SOON);
        }
        if let Some(archive) = &node.resources.archive {
            archive.append(
                &entries,
                node.state.store.view().revision(),
                node.clock.time_of_day(),
            );
            entries.clear();
        }
        Effects {
            entries,
            responses,
            ..Effects::default()
        }
    }

    /// Tells the checkpoints about the members. Shows the ledger a batch, unless it is one of the many that leave all leases alone.
    fn note_leases(
        &self,
        changes: &[Arc<RevisionChanges>],
        large: Option<&LargeRevision>,
        member_started: bool,
    ) {
        let lessor = &self.node.state.lessor;
        let (keys_changed, has_checkpoints, expired) = {
            let mut lessor = lessor.lock();
            (
                lessor.take_keys_changed(),
                lessor.has_checkpoints(),
                lessor.take_expired_count(),
            )
        };
        if expired > 0 {
            self.node.metrics.leases_expired.inc_by(expired);
        }
        if has_checkpoints && self.node.resources.peers.has_etcd_members() {
            lessor.lock().suspect_etcd();
        } else if has_checkpoints && member_started {
            self.leases.request_checkpoint();
        }
        if !keys_changed {
            return;
        }
        let mut ledger = self.node.ledger.lock();
        ledger.committed(changes);
        if let Some(large) = large {
            ledger.missed_revision(|range| large.may_change(range));
        }
    }

    /// Reports the members to the connections and to the tasks that depend on them.
    pub(crate) fn announce(&self, members: MemberList) {
        let node = &self.node;
        support::failpoint::point!("memberBeforeAnnounce");
        node.resources.peers.members_changed(&members.members);
        node.notifiers.versions.notify_one();
        node.notifiers.members.notify_waiters();
        if members.is_removed {
            node.notifiers.removed.store(true, Ordering::Release);
            node.notifiers.removal.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::requests::pending::PendingRequests;
    use model::Response;
    use std::time::Duration;

    fn applied(result: RequestResult, over_quota: bool, response_dropped: bool) -> ApplyResult {
        ApplyResult {
            result,
            over_quota,
            response_dropped,
        }
    }

    #[test]
    fn an_applied_put_over_the_quota_succeeds_and_raises_the_alarm() {
        let requests = PendingRequests::new(MemberId(1), Duration::ZERO);
        let guard = requests.register(None, None);
        let mut effects = Effects::default();
        let put = Request::Put(pb::PutRequest::default());
        effects.add(&put, 10, applied(Ok(Response::Done), false, false), None);
        assert!(!effects.raise_no_space);
        let caller = requests.take(guard.id);
        effects.add(&put, 20, applied(Ok(Response::Done), true, false), caller);
        assert!(effects.raise_no_space && !effects.compact);
        assert_eq!(effects.bytes, 30);
        let results: Vec<_> = effects.responses.into_iter().map(|(_, result)| result).collect();
        assert_eq!(results, [Ok(Response::Done)]);
    }

    #[test]
    fn only_a_successful_compaction_leaves_history_to_remove() {
        let mut effects = Effects::default();
        let request = Request::Compaction(pb::CompactionRequest::default());
        effects.add(
            &request,
            1,
            applied(Err(Rejection::Compacted), false, false),
            None,
        );
        assert!(!effects.compact);
        effects.add(&request, 1, applied(Ok(Response::Done), false, false), None);
        assert!(effects.compact);
    }

    #[test]
    fn a_joining_member_knows_the_initial_members() {
        let member = |id| pb::Member {
            id,
            ..Default::default()
        };
        let list = MemberList::new(
            &Cluster::new(model::ClusterId(1)),
            LogIndex(0),
            MemberId(1),
            &[member(1), member(2)],
        );
        assert_eq!(list.members, [member(1), member(2)]);
        assert!(!list.is_removed);
    }
}
