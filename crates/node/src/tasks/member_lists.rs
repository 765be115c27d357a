//! Finds out whether this member lists other members than its cluster.
//!
//! As in etcd, each member accepts or rejects a committed addition of a learner by its own `--max-learners`. etcd does not
//! report that setting, so the results are compared: at the start, and after each such entry. A replica follows its
//! voters instead, but only if it gets an answer from them.

use crate::state::fitness::Problem;
use crate::state::inner::NodeInner;
use model::MemberId;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A request for the list of a member gets an election timeout, and at least this.
const PEER_TIMEOUT_MIN: Duration = Duration::from_secs(2);
/// Rounds for which the same difference must last, because the voters may not have applied a change yet.
const ROUNDS_MIN: u32 = 3;
/// The pause between rounds grows up to this number of election timeouts.
const PAUSE_MAX: u32 = 30;

type Ids = BTreeSet<MemberId>;

#[derive(PartialEq, Eq, Debug)]
enum Verdict {
    Fits,
    Unknown,
    /// Only this member lists these, or only the majority.
    Differs(Ids),
}

#[derive(Default)]
struct Comparison {
    difference: Ids,
    rounds: u32,
}

impl Comparison {
    /// Judges one round. `voters` has the list of each voter that has responded, which may include this member.
    fn judge(&mut self, own: &Ids, voters: &[Option<Ids>]) -> Verdict {
        let count = |list: &Ids| voters.iter().flatten().filter(|other| *other == list).count();
        if 2 * count(own) >= voters.len() {
            return Verdict::Fits;
        }
        let Some(majority) = voters
            .iter()
            .flatten()
            .find(|list| 2 * count(list) > voters.len())
        else {
            return Verdict::Unknown;
        };
        let difference = own ^ majority;
        if difference != self.difference {
            *self = Comparison {
                difference,
                rounds: 0,
            };
        }
        self.rounds += 1;
        match self.rounds >= ROUNDS_MIN {
            true => Verdict::Differs(self.difference.clone()),
            false => Verdict::Unknown,
        }
    }
}

pub(crate) async fn run(node: Arc<NodeInner>) {
    let watch = async {
        node.notifiers.ready.wait().await;
        loop {
            compare_until_equal(&node).await;
            node.set_problem(Problem::Members, None);
            node.notifiers.learner_addition.notified().await;
        }
    };
    tokio::select! {
        biased;
        () = node.stopping() => {}
        () = watch => {}
    }
}

async fn compare_until_equal(node: &NodeInner) {
    let (mut comparison, mut pause) = (Comparison::default(), 0);
    loop {
        pause = PAUSE_MAX.min(pause + 1);
        sleep(pause * node.options.election_timeout).await;
        let cluster = node.state.cluster();
        let own: Ids = cluster.listed().map(|member| member.id).collect();
        let mut lists = Vec::new();
        for voter in cluster.voters() {
            if voter.id == node.member {
                lists.push(Some(own.clone()));
                continue;
            }
            let limit = node.options.election_timeout.max(PEER_TIMEOUT_MIN);
            let ids = timeout(limit, node.resources.peers.member_ids(node.cluster, voter)).await;
            // A voter that does not list itself is still replaying its log.
            lists.push(
                ids.ok()
                    .flatten()
                    .map(Ids::from_iter)
                    .filter(|ids| ids.contains(&voter.id)),
            );
        }
        let ids = match comparison.judge(&own, &lists) {
            Verdict::Fits => return,
            Verdict::Unknown => continue,
            Verdict::Differs(ids) => Vec::from_iter(ids.iter().map(MemberId::to_string)).join(", "),
        };
        // This member may only be behind.
        if node.read_barrier().await.is_ok() && node.state.cluster() == cluster {
            let message = format!(
                "this member and most voters disagree whether {ids} is a member, probably because its --max-learners of {} is \
                 not theirs; remove this member, and add it again with their value, an empty data directory and \
                 --initial-cluster-state=existing",
                node.options.learners_max
            );
            node.set_problem(Problem::Members, Some(message));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::ClusterId;
    use state_machine::membership::{Change, Cluster, Member};

    /// Returns the list of a member with this limit after three voters and some learners were added.
    fn list(limit: usize, learners: u64) -> Ids {
        let mut cluster = Cluster::new(ClusterId(1));
        for number in 0..3 + learners {
            let member = Member::new("", &[format!("http://m{number}:1")], "", None, number >= 3).unwrap();
            let _ = cluster.apply(&Change::Add(member), Some(limit));
        }
        cluster.members().map(|member| member.id).collect()
    }

    /// Three voters and a replica add a second learner. Each bit of `late` is a member that seems not to have applied that
    /// for two rounds. Returns the members that ever stop serving.
    fn unfit(limits: [usize; 4], late: u8) -> Vec<usize> {
        let is_unfit = |own: &usize| {
            let mut comparison = Comparison::default();
            (0..6).any(|round| {
                let is_late = |voter: usize| voter != *own && round < 2 && late & (1 << voter) != 0;
                let lists = [0, 1, 2].map(|voter| Some(list(limits[voter], 2 - u64::from(is_late(voter)))));
                matches!(
                    comparison.judge(&list(limits[*own], 2), &lists),
                    Verdict::Differs(_)
                )
            })
        };
        (0..4).filter(is_unfit).collect()
    }

    fn is_wrong() -> bool {
        let cases: [([usize; 4], &[usize]); 6] = [
            ([2, 2, 2, 2], &[]),
            ([2, 3, 4, 5], &[]),
            ([2, 2, 2, 1], &[3]),
            ([1, 1, 1, 2], &[3]),
            ([1, 2, 2, 2], &[0]),
            ([1, 2, 1, 2], &[1, 3]),
        ];
        cases
            .iter()
            .any(|(limits, expected)| (0..8).any(|late| unfit(*limits, late) != *expected))
    }

    /// Fault: a member with other members stays ready, or a healthy one does not.
    #[test]
    fn only_members_that_have_diverged_from_the_majority_are_unfit() {
        assert!(!is_wrong());
    }
}
