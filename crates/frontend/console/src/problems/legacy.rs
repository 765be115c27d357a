//! Sentences that `quoratectl top` reads in the problems of other releases. They are formats, so they can never be reworded.
//!
//! The released `Problem` cannot get a field for its kind.

use model::pb::quorate::console::v1::Problem;

/// Begins the description of a member that lacks a leader which the others have.
pub(super) fn no_leader(member: &str) -> String {
    format!("Member {member} has no leader")
}

/// Returns whether a problem is that the member with this name lacks a leader which the others have.
pub fn reports_no_leader(problem: &Problem, member: &str) -> bool {
    problem.description.starts_with(&no_leader(member))
}

/// Returns whether a problem quotes a symptom of the member with this name. Some releases list it nowhere else.
pub fn quotes_member(problem: &Problem, member: &str) -> bool {
    let subject = format!("Member {member} ");
    problem.advice.lines().any(|line| line.starts_with(&subject))
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::pb::quorate::console::v1::finding::Kind;
    use model::pb::quorate::console::v1::{MemberHealth, MemberOverview, OverviewResponse};

    #[test]
    fn a_missing_leader_has_the_released_format() {
        let member = MemberOverview {
            id: 1,
            name: "m1".into(),
            status: Some(Default::default()),
            ..Default::default()
        };
        let overview = OverviewResponse {
            leader: 2,
            members: vec![member],
            ..Default::default()
        };
        let mut health = MemberHealth::default();
        (health.member, health.findings) = (1, vec![Kind::NoLeader.found("")]);
        let mut problems = super::super::problems_with_health(&overview, &[health]);
        problems.retain(|problem| reports_no_leader(problem, "m1"));
        assert_eq!(problems.len(), 1);
        assert!(problems[0].description.starts_with("Member m1 has no leader"));
    }

    #[test]
    fn a_quoted_symptom_has_the_released_format() {
        let problem = Problem {
            advice: "Start them.\nMember m10 does not respond.".into(),
            ..Default::default()
        };
        assert_eq!(
            ["m10", "m1"].map(|name| quotes_member(&problem, name)),
            [true, false]
        );
    }
}
