//! The one way in which a cluster continues from a state that may lack acknowledged writes: with a [`Raise`] in its log,
//! before any new write.
//!
//! A forced recovery writes that entry itself. After a restore, or after the loss of synced entries, the Raft engine keeps the
//! member from voting until it has the entry, and the next leader begins its term with it. A restore is the operator's
//! decision already, while a loss needs `--unsafe-accept-log-loss`. The side of a split brain that the operator keeps is
//! running, and proposes the entry like any other.

use crate::capabilities::Capability;
use crate::engine::state_machine::{encode_change, encode_step};
use crate::error::fault;
use crate::state::inner::NodeInner;
use crate::{Environment, Options};
use model::{MemberId, Revision};
use raft_engine::ConfChange;
use startup::Fault;
use startup::data_dir::{AcceptedLoss, awaits_raise};
use state_machine::membership::{Change, Member, Raise, next_revision};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;
use tracing::{error, warn};
use wal::{Recovered, Wal};

/// Interval between two messages about a loss that the operator has not accepted.
const REMINDER_INTERVAL: Duration = Duration::from_secs(10);

support::seeded_bugs::declare! {
    /// Bugs after which a revision has two meanings, which the simulator must find.
    pub enum RecoveryBug {
        /// A restored cluster continues at the revision of its data.
        RestoreKeepsRevision,
        /// So does a forced member.
        ForceKeepsRevision,
        /// A member gives up synced entries without the operator's consent.
        LossAcceptedUnasked,
    }
}

/// The reason why a member may lack acknowledged writes at its start.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    /// Its data was restored, and has had no leader since.
    Restore,
    /// Its log has lost synced entries. `index` is the lowest value of the flag that accepts that.
    Log { index: u64, is_accepted: bool },
}

impl Loss {
    /// Examines the opened files of a member.
    #[seeded_bug(RecoveryBug::RestoreKeepsRevision, options.keeps_revision => true)]
    #[seeded_bug(RecoveryBug::LossAcceptedUnasked, options.accepted_log_loss >= index => true)]
    pub(super) fn find(
        options: &Options,
        data_dir: &Path,
        (wal, recovered): (&Wal, &Recovered),
        store: &mvcc::View,
    ) -> Result<Option<Loss>, Fault> {
        let last = recovered.entries.last().map(|entry| (entry.term, entry.index));
        let last = last.unwrap_or((recovered.marker.term, recovered.marker.index));
        if let Some(lost) = wal.lost_tail().filter(|lost| lost.last > last) {
            let earlier = AcceptedLoss::load(data_dir).map_err(fault("accepted loss"))?;
            let index = AcceptedLoss::flag_for(earlier, lost.last).max(last.1);
            let is_accepted = options.accepted_log_loss >= index;
            if is_accepted {
                let accepted = AcceptedLoss::new(earlier, lost.last, options.accepted_log_loss);
                accepted.store(data_dir).map_err(fault("accepted loss"))?;
            }
            return Ok(Some(Loss::Log { index, is_accepted }));
        }
        // The first election begins term 2.
        if last.0 > 1 || !awaits_raise(store).map_err(fault("store"))? {
            return Ok(None);
        }
        if options.keeps_revision {
            warn!(
                "this restored member keeps its revision, as --unsafe-allow asks; clients that have seen later writes miss changes"
            );
            return Ok(None);
        }
        Ok(Some(Loss::Restore))
    }
}

/// Returns the raise to the revision that the time of day demands.
pub(super) fn raise_now(environment: &dyn Environment) -> Raise {
    Raise {
        lowest: Revision(next_revision::lowest_at(
            environment.time_of_day().as_millis() as u64
        )),
        has_unknown_past: false,
        has_unknown_member: false,
        unconfirmed_entries: 0,
    }
}

/// Deals with a loss until the member is ready, by when its log has an entry of a later leader.
pub(crate) async fn run(node: Arc<NodeInner>, loss: Loss) {
    let work = async {
        // The log may change the members.
        if node.wait_applied(node.engine.committed()).await.is_err() {
            return;
        }
        match loss {
            Loss::Log { index, is_accepted } if !is_accepted => wait_for_operator(&node, index).await,
            _ => give_up(&node, loss).await,
        }
    };
    tokio::select! {
        biased;
        () = node.stopping() => {}
        () = node.notifiers.ready.wait() => {}
        () = work => {}
    }
}

async fn wait_for_operator(node: &NodeInner, index: u64) {
    let flag = format!("--unsafe-accept-log-loss={index}");
    let others = || {
        let cluster = node.state.cluster();
        Vec::from_iter(
            cluster
                .voters()
                .map(|voter| voter.id)
                .filter(|id| *id != node.member),
        )
    };
    // A member that has lost all entries knows no members at all.
    if others().is_empty() && node.state.cluster().member(node.member).is_some() {
        let learners = match node.state.cluster().members().len() {
            1 => "",
            _ => " A learner or replica may, and can take over (docs/recover/outage.md).",
        };
        return node.fail(Fault::other(format!(
            "the log has lost writes that were acknowledged, and no other voter has them.{learners} If you have a backup, restore it \
             with `quorateutl member restore`; if the log's volume is not mounted, mount it. To continue without those \
             writes, start this member once with {flag}"
        )));
    }
    tokio::time::sleep(3 * node.options.election_timeout).await;
    loop {
        if node.leader().is_none() {
            let mut silent = others();
            silent.retain(|id| node.resources.peers.connected_for(*id).is_none());
            let silent: Vec<String> = silent.iter().map(MemberId::to_string).collect();
            error!(
                silent_voters = silent.join(","),
                flag,
                "waiting for a member that has the entries which this one has lost. Start all voters. If none has the \
                 entries, restore a backup, or restart each waiting member with the flag, which gives up acknowledged writes"
            );
        }
        tokio::time::sleep(REMINDER_INTERVAL).await;
    }
}

/// What the other members have said about [`Capability::Raise`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Support {
    All,
    /// The members that respond have it, and are a quorum.
    Quorum,
    /// A member runs etcd or version 0.6.
    Lacking,
    TooFewRespond,
}

impl Support {
    pub(crate) async fn ask(node: &NodeInner) -> Support {
        let (cluster, peers) = (node.state.cluster(), &node.resources.peers);
        let (mut voters, mut silent) = (0, 0);
        for member in cluster.members() {
            if member.id != node.member {
                let asked =
                    tokio::time::timeout(node.options.election_timeout, peers.capabilities(member.id));
                match asked.await.ok().flatten() {
                    Some(names) if names.iter().any(|name| name == Capability::Raise.name()) => {}
                    Some(_) => return Support::Lacking,
                    None => {
                        silent += 1;
                        continue;
                    }
                }
            }
            voters += usize::from(!member.is_learner);
        }
        match silent {
            0 => Support::All,
            _ if peers.has_etcd_members() => Support::Lacking,
            _ if voters > cluster.voters().count() / 2 => Support::Quorum,
            _ => Support::TooFewRespond,
        }
    }

    /// Returns the entry that records a loss, if the members can apply one.
    pub(crate) fn record(self, node: &NodeInner) -> Option<ConfChange> {
        let raise = Raise {
            // Also after the loss of synced entries: the next leader's log may end with ones that those had replaced.
            has_unknown_past: true,
            has_unknown_member: self != Support::All,
            ..raise_now(&*node.resources.environment)
        };
        match self {
            Support::All | Support::Quorum => {
                Some(encode_step(0, (Raise::KIND, node.member), raise.encode()))
            }
            Support::Lacking => node.state.cluster().member(node.member).map(note_of_fork),
            Support::TooFewRespond => None,
        }
    }
}

pub(crate) fn report_lack_of_support() {
    error!(
        "cannot raise the revision beside members that run etcd or Quorate 0.6, so revisions may be reused; restart all \
         clients, or repeat the recovery with this version on all members"
    );
}

/// Keeps the engine supplied with the entry that the members, as they are now, can apply.
async fn give_up(node: &NodeInner, loss: Loss) {
    if loss != Loss::Restore {
        warn!("--unsafe-accept-log-loss: voting without the lost entries; acknowledged writes may be lost");
    }
    let (mut before, mut since) = (Support::TooFewRespond, node.clock.now());
    loop {
        let support = Support::ask(node).await;
        if std::mem::replace(&mut before, support) != support {
            since = node.clock.now();
            if support == Support::Lacking {
                report_lack_of_support();
            }
        }
        // A member that starts a moment later would need a snapshot of the whole store.
        let is_early =
            support == Support::Quorum && node.clock.now() < since + 2 * node.options.election_timeout;
        let record = support.record(node).filter(|_| !is_early);
        node.engine.give_up_lost_entries(record);
        tokio::time::sleep(node.options.heartbeat).await;
    }
}

/// Returns an entry that every program rejects without harm. Quorate takes the addition of a present member as the sign
/// that revisions may be reused, and then resumes no watch across a compaction.
fn note_of_fork(own: &Member) -> ConfChange {
    let member = Member {
        is_learner: false,
        ..own.clone()
    };
    encode_change(0, &Change::Add(member))
}

/// Lets members begin with a snapshot where the log has a raise or a site change, which would stop etcd and version 0.6.
pub(crate) async fn hide_entries(node: Arc<NodeInner>) {
    let hide = || {
        let for_raise = state_machine::hidden_index(node.state.store.view().snapshot().as_ref());
        let for_sites = u64::from(node.state.cluster().has_site_changes());
        // A store that cannot be read is reported by whatever needs it next.
        node.engine
            .release_log(for_raise.map_or(0, |index| index.0).max(for_sites));
        false
    };
    tokio::select! {
        biased;
        () = node.stopping() => {}
        () = node.until_change(hide) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: the raise never reaches the candidate, because a vote has room for only 64 bytes.
    #[test]
    fn a_raise_fits_into_a_vote() {
        let raise = Raise {
            lowest: Revision(next_revision::lowest_at(next_revision::PLAUSIBLE_MS.end - 1)),
            has_unknown_past: false,
            has_unknown_member: false,
            unconfirmed_entries: 0,
        };
        // The type, the member and the length of the context.
        const OTHER_FIELDS: usize = 2 + 11 + 2;
        assert!(OTHER_FIELDS + raise.encode().len() <= 64);
    }
}
