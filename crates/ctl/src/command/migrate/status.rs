//! `migrate status`: progress of a migration, and its next step.

use super::ClusterState;
use super::check::{Outcome, compare};
use crate::go::table;
use crate::print::Summary;
use rpc_client::pb::etcdserverpb::StatusResponse;
use serde_json::{Value, json};

/// A member that is further behind has not caught up yet. Some entries are always in flight.
const BEHIND_MAX: u64 = 1000;

/// Returns the members and the next step.
pub(crate) fn summary(cluster: &ClusterState) -> Summary {
    let members: Vec<MemberStatus> = members(cluster);
    let rows: Vec<Vec<String>> = members.iter().map(MemberStatus::row).collect();
    let table = table(&["member", "program", "role", "entries behind"], &rows);
    let count = members.iter().filter(|member| member.is_quorate()).count();
    let (outcome, comparison) = compare(cluster);
    let next = advice(&members, outcome, &comparison);
    let data = json!({
        "members": Vec::from_iter(members.iter().map(MemberStatus::json)),
        "migrated": count,
        "comparison": outcome.word(),
        "next": next,
    });
    Summary::new(&table, data).with_table(table).with_advice(format!(
        "{count} of {} members run Quorate.\n{next}\n",
        members.len()
    ))
}

/// Returns the last lines of the report. `outcome` and `data` are the result of comparing the members' data.
fn advice(members: &[MemberStatus], outcome: Outcome, data: &str) -> String {
    match outcome {
        Outcome::Blocked => format!("Stop the migration: {data}."),
        Outcome::Risky => format!("Warning: {data}.\n{}", next_step(members)),
        Outcome::Ready => next_step(members),
    }
}

struct MemberStatus {
    name: String,
    /// Such as `quorate/0.1.0`. Empty if the member does not answer.
    program: String,
    role: Role,
    /// Log entries that the member has not applied yet.
    behind: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Role {
    Leader,
    Follower,
    Learner,
    Replica,
    Unreachable,
}

impl MemberStatus {
    fn is_quorate(&self) -> bool {
        self.program.starts_with("quorate/")
    }

    fn role(&self) -> String {
        format!("{:?}", self.role).to_lowercase()
    }

    fn known_lag(&self) -> Option<u64> {
        (self.role != Role::Unreachable).then_some(self.behind)
    }

    fn row(&self) -> Vec<String> {
        let behind = self.known_lag().map(|entries| entries.to_string());
        vec![
            self.name.clone(),
            self.program.clone(),
            self.role(),
            behind.unwrap_or_default(),
        ]
    }

    fn json(&self) -> Value {
        json!({"name": self.name, "program": self.program, "role": self.role(), "entries_behind": self.known_lag()})
    }
}

fn members(cluster: &ClusterState) -> Vec<MemberStatus> {
    let newest = cluster
        .status
        .iter()
        .flatten()
        .map(|status| status.raft_index)
        .max();
    let found = cluster.members.iter().zip(&cluster.status).zip(&cluster.programs);
    let found = found.map(|((member, status), program)| match status {
        Err(_) => MemberStatus {
            name: super::name(member),
            program: String::new(),
            role: Role::Unreachable,
            behind: 0,
        },
        Ok(status) => MemberStatus {
            name: super::name(member),
            program: program
                .clone()
                .unwrap_or_else(|| format!("etcd/{}", status.version)),
            role: role(member.id, status, &cluster.replicas),
            behind: newest.unwrap_or(0).saturating_sub(status.raft_applied_index),
        },
    });
    found.collect()
}

fn role(member: u64, status: &StatusResponse, replicas: &[u64]) -> Role {
    match status.is_learner {
        true if replicas.contains(&member) => Role::Replica,
        true => Role::Learner,
        false if status.leader == member => Role::Leader,
        false => Role::Follower,
    }
}

/// Returns what to do next. Followers are replaced before the leader, so that leadership changes only once.
fn next_step(members: &[MemberStatus]) -> String {
    let find = |condition: &dyn Fn(&&MemberStatus) -> bool| members.iter().find(condition);
    if let Some(member) = find(&|member| member.role == Role::Unreachable) {
        return format!(
            "Wait until {} responds. If it does not, read its log before you stop another member.",
            member.name
        );
    }
    if let Some(member) = find(&|member| member.behind > BEHIND_MAX) {
        return format!("Wait until {} has caught up.", member.name);
    }
    if let Some(member) = find(&|member| member.role == Role::Learner) {
        return format!(
            "Promote {} when you trust it: quoratectl member promote.",
            member.name
        );
    }
    let by_etcd = |member: &&MemberStatus| !member.is_quorate();
    let next = find(&|member| by_etcd(member) && member.role != Role::Leader).or_else(|| find(&by_etcd));
    match next {
        Some(member) => format!(
            "Next: stop etcd on {}, and start quorate there with the same flags.",
            member.name
        ),
        None => "All members run Quorate. The migration is complete.".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, program: &str, role: Role) -> MemberStatus {
        MemberStatus {
            name: name.into(),
            program: program.into(),
            role,
            behind: 0,
        }
    }

    #[test]
    fn data_that_was_not_compared_is_reported_before_the_next_step() {
        let members = [member("m1", "quorate/0.3.0", Role::Leader)];
        assert_eq!(
            advice(&members, Outcome::Risky, "not compared"),
            "Warning: not compared.\nAll members run Quorate. The migration is complete."
        );
    }

    /// Catches advice that would stop a second member while the first is not back.
    #[test]
    fn the_next_step_keeps_the_quorum() {
        let mut members = [
            member("m1", "etcd/3.7.1", Role::Leader),
            member("m2", "quorate/0.1.0", Role::Follower),
            member("m3", "etcd/3.7.1", Role::Follower),
        ];
        assert!(next_step(&members).starts_with("Next: stop etcd on m3"));
        members[1].behind = 5000;
        assert_eq!(next_step(&members), "Wait until m2 has caught up.");
        members[1].role = Role::Unreachable;
        assert!(next_step(&members).starts_with("Wait until m2 responds"));
        members[1] = member("m2", "quorate/0.1.0", Role::Follower);
        members[2].program = "quorate/0.1.0".into();
        assert!(next_step(&members).starts_with("Next: stop etcd on m1"));
        members[0].program = "quorate/0.1.0".into();
        assert!(next_step(&members).starts_with("All members run Quorate"));
    }
}
