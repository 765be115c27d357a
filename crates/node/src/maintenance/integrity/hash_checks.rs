//! Corruption checks: members compare the hashes of their data at the start, periodically, and after compactions. A
//! member that differs from the majority raises the CORRUPT alarm, which stops all writes before the corruption spreads
//! into backups.

use crate::state::core::Core;
use crate::{Error, Maintenance, Result};
use model::pb::etcdserverpb::alarm_request::AlarmAction;
use model::pb::etcdserverpb::{AlarmRequest, AlarmType, HashKvResponse};
use model::{MemberId, Request, Revision};
use mvcc::HashKv;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Timeout of a request for the hash of a member.
const PEER_TIMEOUT: Duration = Duration::from_secs(10);

/// Longest wait for the first check, so that members that restart more often than the interval are compared too.
const FIRST_WAIT_MAX: Duration = Duration::from_secs(10 * 60);

/// Periodic corruption checks of the leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CorruptionChecks {
    /// Interval of comparisons of all data; `None` to disable them.
    pub periodic: Option<Duration>,
    /// Interval of comparisons of the hashes computed by compactions; `None` to disable them. Needs
    /// [`mvcc::Options::compaction_hash`].
    pub compactions: Option<Duration>,
}

impl Maintenance<'_> {
    /// Compares the data of this member with that of all members that respond. Fails if any has the same history but
    /// different data. Call before serving clients.
    pub async fn check_initial_corruption(self) -> Result<()> {
        let differing = self.differing_members().await?;
        if differing.is_empty() {
            tracing::info!("initial corruption check passed");
            return Ok(());
        }
        let differing: Vec<String> = differing.iter().map(MemberId::to_string).collect();
        Err(Error::Fault(format!(
            "{} found data inconsistency with peers {}",
            self.node.member,
            differing.join(", ")
        )))
    }

    /// Returns the members that have the same history as this one, but different data. Skips those that do not respond.
    /// Reads all keys.
    pub(crate) async fn differing_members(self) -> Result<Vec<MemberId>> {
        let own = own_hash(self.node).await?;
        Ok(differing_from(self.node, own).await)
    }

    /// Begins the periodic checks of the options, which run while this member is leader. Call after the initial check,
    /// within a tokio runtime.
    pub fn start_corruption_checks(self) {
        let checks = self.node.options.corruption_checks;
        if let Some(interval) = checks.periodic {
            tokio::spawn(repeat(self.node.clone(), interval, async |node, _: &mut ()| {
                if let Err(error) = check_current_revision(node).await {
                    tracing::warn!(%error, "corruption check failed; will retry");
                }
            }));
        }
        if let Some(interval) = checks.compactions {
            tokio::spawn(repeat(self.node.clone(), interval, check_compactions));
        }
    }
}

/// Calls `check` at each interval in which this member is leader. `state` persists between calls.
async fn repeat<M: Default>(node: Core, interval: Duration, check: impl AsyncFn(&Core, &mut M)) {
    let (mut state, mut pause) = (M::default(), interval.min(FIRST_WAIT_MAX));
    loop {
        tokio::select! {
            biased;
            () = tokio::time::sleep(pause) => {}
            () = node.stopping() => return,
        }
        if node.leadership.leading_term().is_some() {
            check(&node, &mut state).await;
            pause = interval;
        }
    }
}

/// Returns the members that have another hash than `own` for the same history.
pub(super) async fn differing_from(node: &Core, own: HashKv) -> Vec<MemberId> {
    let differs =
        |other: &HashKvResponse| other.compact_revision == own.compact_revision.0 && other.hash != own.hash;
    let responses = peer_hashes(node, own.hash_revision).await.into_iter();
    responses
        .filter(|(_, response)| response.as_ref().is_some_and(differs))
        .map(|(member, _)| member)
        .collect()
}

async fn own_hash(node: &Core) -> Result<HashKv> {
    let store = node.state.store.clone();
    Ok(node.blocking(move || store.hash_kv(Revision(0))).await??)
}

/// Returns the hashes of all other members at a revision; `None` for those that fail to respond.
async fn peer_hashes(node: &Core, revision: Revision) -> Vec<(MemberId, Option<HashKvResponse>)> {
    let cluster = node.state.cluster();
    let mut responses = Vec::new();
    for member in cluster.members().filter(|member| member.id != node.member) {
        let request = node.resources.peers.hash_kv(member.id, revision);
        let response = match tokio::time::timeout(PEER_TIMEOUT, request).await {
            Ok(Ok(response)) => Some(response),
            Ok(Err(error)) => {
                tracing::warn!(peer = %member.id, %error, "failed to get KV hash from peer");
                None
            }
            Err(_) => {
                tracing::warn!(peer = %member.id, timeout = ?PEER_TIMEOUT, "KV hash request to peer timed out");
                None
            }
        };
        responses.push((member.id, response));
    }
    responses
}

async fn raise_corrupt_alarm(node: &Core, member: MemberId) {
    let Ok(voter) = node.as_voter() else { return };
    tracing::error!(%member, "data of this member differs from the majority; raising CORRUPT alarm");
    let request = Request::Alarm(AlarmRequest {
        action: AlarmAction::Activate as i32,
        member_id: member.0,
        alarm: AlarmType::Corrupt as i32,
    });
    if let Err(error) = voter.propose(request).await {
        tracing::error!(%member, %error, "failed to raise CORRUPT alarm");
    }
}

/// Compares all data up to the current revision.
async fn check_current_revision(node: &Core) -> Result<()> {
    let first = own_hash(node).await?;
    let responses = peer_hashes(node, first.hash_revision).await;
    node.read_barrier().await?;
    let second = own_hash(node).await?;
    let responses: Vec<_> = responses
        .into_iter()
        .filter_map(|(member, response)| Some((member, response?)))
        .collect();
    if let Some(corrupt) = find_corrupt_member(node.member, first, second, &responses) {
        raise_corrupt_alarm(node, corrupt).await;
    }
    tracing::info!(
        "number-of-peers-checked" = responses.len(),
        "finished peer corruption check"
    );
    Ok(())
}

/// Returns a corrupt member, if there is one. `first` was computed before the peers were asked, `second` after a
/// subsequent read barrier, so no peer can have been ahead of `second`.
fn find_corrupt_member(
    own: MemberId,
    first: HashKv,
    second: HashKv,
    responses: &[(MemberId, HashKvResponse)],
) -> Option<MemberId> {
    let same_revisions = |one: HashKv, two: HashKv| {
        (one.hash_revision, one.compact_revision) == (two.hash_revision, two.compact_revision)
    };
    if same_revisions(first, second) && first.hash != second.hash {
        return Some(own);
    }
    let is_corrupt = |response: &HashKvResponse| {
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        revision > second.hash_revision.0
            || response.compact_revision > second.compact_revision.0
            || (response.compact_revision == first.compact_revision.0 && response.hash != first.hash)
    };
    responses
        .iter()
        .find(|(_, response)| is_corrupt(response))
        .map(|(member, _)| *member)
}

/// Compares the hashes of the newest compactions that all members have executed. `checked` is the newest compaction
/// that matched on all members.
async fn check_compactions(node: &Core, checked: &mut Revision) {
    let mut hashes = node.state.store.compaction_hashes();
    hashes.retain(|hash| hash.hash_revision > *checked);
    hashes.sort_by_key(|hash| std::cmp::Reverse(hash.hash_revision));
    let mut compared = 0;
    for own in hashes {
        compared += 1;
        let responses = peer_hashes(node, own.hash_revision).await;
        match compare_hashes(node.member, own, &responses) {
            Comparison::Equal => {
                *checked = own.hash_revision;
                break;
            }
            Comparison::Unclear => {}
            Comparison::Differ(members) => {
                for member in members {
                    raise_corrupt_alarm(node, member).await;
                }
                break;
            }
        }
    }
    tracing::info!(
        "number-of-hashes-checked" = compared,
        "finished compaction hash check"
    );
}

#[derive(PartialEq, Eq, Debug)]
enum Comparison {
    /// The hashes of all members are equal.
    Equal,
    /// The hashes are equal, but some members could not be compared.
    Unclear,
    /// These members differ from the majority; member 0, which means the whole cluster, if there is no majority.
    Differ(Vec<MemberId>),
}

fn compare_hashes(
    own: MemberId,
    hash: HashKv,
    responses: &[(MemberId, Option<HashKvResponse>)],
) -> Comparison {
    let mut by_hash = BTreeMap::from([(hash.hash, BTreeSet::from([own]))]);
    let mut compared = 0;
    for (member, response) in responses {
        match response {
            Some(response) if response.compact_revision == hash.compact_revision.0 => {
                by_hash.entry(response.hash).or_default().insert(*member);
                compared += 1;
            }
            _ => {}
        }
    }
    if by_hash.len() == 1 {
        return if compared == responses.len() {
            Comparison::Equal
        } else {
            Comparison::Unclear
        };
    }
    let members = responses.len() + 1;
    let quorum = members / 2 + 1;
    match by_hash.values().position(|members| members.len() >= quorum) {
        None => Comparison::Differ(vec![MemberId(0)]),
        Some(majority) => {
            let others = by_hash
                .into_values()
                .enumerate()
                .filter(|(index, _)| *index != majority);
            Comparison::Differ(others.flat_map(|(_, members)| members).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own(hash: u32, compact: i64, revision: i64) -> HashKv {
        HashKv {
            hash,
            compact_revision: Revision(compact),
            hash_revision: Revision(revision),
        }
    }

    fn response(hash: u32, compact: i64, revision: i64) -> HashKvResponse {
        HashKvResponse {
            header: Some(model::pb::etcdserverpb::ResponseHeader {
                revision,
                ..Default::default()
            }),
            hash,
            compact_revision: compact,
            hash_revision: revision,
        }
    }

    #[test]
    fn members_that_differ_from_the_majority_are_reported() {
        let members = |hashes: &[Option<u32>]| -> Vec<_> {
            let responses = hashes.iter().map(|hash| hash.map(|hash| response(hash, 5, 9)));
            (2..).map(MemberId).zip(responses).collect()
        };
        let compare = |hashes: &[Option<u32>]| compare_hashes(MemberId(1), own(7, 5, 9), &members(hashes));
        assert_eq!(compare(&[Some(7), Some(7)]), Comparison::Equal);
        assert_eq!(compare(&[Some(7), None]), Comparison::Unclear);
        assert_eq!(
            compare(&[Some(7), Some(8)]),
            Comparison::Differ(vec![MemberId(3)])
        );
        assert_eq!(
            compare(&[Some(8), Some(8)]),
            Comparison::Differ(vec![MemberId(1)])
        );
        assert_eq!(
            compare(&[Some(8), Some(9)]),
            Comparison::Differ(vec![MemberId(0)])
        );
        assert_eq!(compare(&[Some(8), None]), Comparison::Differ(vec![MemberId(0)]));
        assert_eq!(compare(&[Some(8)]), Comparison::Differ(vec![MemberId(0)]));
    }

    #[test]
    fn hashes_of_different_compactions_are_not_compared() {
        let responses = [(MemberId(2), Some(response(8, 4, 9)))];
        assert_eq!(
            compare_hashes(MemberId(1), own(7, 5, 9), &responses),
            Comparison::Unclear
        );
    }

    #[test]
    fn a_member_ahead_of_the_leader_is_corrupt() {
        let find = |response| {
            find_corrupt_member(
                MemberId(1),
                own(7, 5, 9),
                own(8, 5, 10),
                &[(MemberId(2), response)],
            )
        };
        assert_eq!(find(response(7, 5, 10)), None);
        assert_eq!(find(response(7, 5, 11)), Some(MemberId(2)));
        assert_eq!(
            find(response(8, 4, 9)),
            None,
            "hashes of different compactions are not comparable"
        );
        assert_eq!(find(response(7, 6, 9)), Some(MemberId(2)));
        assert_eq!(find(response(8, 5, 9)), Some(MemberId(2)));
        let own_changed = find_corrupt_member(MemberId(1), own(7, 5, 9), own(8, 5, 9), &[]);
        assert_eq!(own_changed, Some(MemberId(1)));
    }
}
