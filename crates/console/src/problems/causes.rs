//! Merges the symptoms of one cause into one problem, so that the cause gets one banner.

use super::kinds::{self, Origin};
use model::pb::quorate::console::v1::Problem;
use model::pb::quorate::console::v1::finding::Kind;
use model::pb::quorate::console::v1::problem::Severity::Critical;

/// What a symptom points to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// Members that are down, and the effect on the quorum.
    MissingMembers,
    /// Something that several members notice, because they share their data, their clients and their network.
    Cluster(Kind),
    /// A fault of one member.
    Member(u64, Kind),
}

impl Cause {
    pub(super) fn of(kind: Kind, member: u64) -> Cause {
        match kinds::of(kind).origin {
            Origin::Member => Cause::Member(member, kind),
            Origin::Cluster => Cause::Cluster(kind),
            Origin::SameAs(other) => Cause::of(other, member),
        }
    }

    /// Returns whether `other` is a usual consequence of this cause.
    fn explains(self, other: Cause) -> bool {
        use Cause::{Cluster, Member};
        matches!(
            (self, other),
            (
                Cluster(Kind::StoreFull | Kind::QuotaNearLimit),
                Cluster(Kind::FailedRequests)
            ) | (
                Cluster(Kind::SlowLink) | Member(_, Kind::Lagging),
                Cluster(Kind::SlowRequests)
            ) | (
                Cluster(Kind::StalledLog),
                Member(_, Kind::Lagging) | Cluster(Kind::FailedRequests)
            ) | (
                Cluster(Kind::SplitBrain),
                Cause::MissingMembers | Cluster(Kind::DivergedPeer)
            ) | (Cluster(Kind::BrokenLink), Member(_, Kind::NoLeader))
        )
    }

    /// Returns the cause among `all` that this one goes back to.
    fn root(self, all: &[Cause]) -> Cause {
        let deeper = all.iter().find(|cause| cause.explains(self));
        deeper.map_or(self, |cause| cause.root(all))
    }
}

/// Returns one problem for each cause, most urgent first. Its most urgent symptom is the description. The other symptoms
/// become lines of the advice, so nothing is lost if they are unrelated after all. They also follow as entries of their own,
/// for scripts that look for a member.
pub(super) fn merge(mut symptoms: Vec<(Option<Cause>, Problem)>) -> Vec<Problem> {
    let all: Vec<Cause> = symptoms.iter().filter_map(|(cause, _)| *cause).collect();
    let root = |cause: Option<Cause>| cause.map(|cause| cause.root(&all));
    // Stable, so that the order of the checks decides among equals.
    symptoms.sort_by_key(|(cause, symptom)| (symptom.severity() != Critical, root(*cause) != *cause));
    let mut groups: Vec<(Option<Cause>, Problem, Vec<Problem>)> = Vec::new();
    for (cause, symptom) in symptoms {
        let cause = root(cause);
        match groups
            .iter_mut()
            .find(|(other, ..)| cause.is_some() && *other == cause)
        {
            Some((_, _, others)) => others.push(symptom),
            None => groups.push((cause, symptom, Vec::new())),
        }
    }
    let merged = groups
        .iter()
        .map(|(_, first, others)| combine(first.clone(), others));
    let mut problems: Vec<Problem> = merged
        .chain(groups.iter().flat_map(|(_, _, others)| others.clone()))
        .collect();
    problems.sort_by_key(|problem| problem.severity() != Critical);
    problems
}

/// Returns one problem for each cause, by leaving out those that an earlier one quotes.
pub fn shown_problems(problems: &[Problem]) -> Vec<Problem> {
    let mut said = std::collections::HashSet::new();
    let is_new = problems.iter().filter(|problem| {
        let is_new = said.insert(problem.description.as_str());
        said.extend(problem.advice.lines());
        is_new
    });
    is_new.cloned().collect()
}

fn combine(first: Problem, others: &[Problem]) -> Problem {
    let mut lines: Vec<&str> = first.advice.lines().collect();
    for other in others {
        for line in std::iter::once(&*other.description).chain(other.advice.lines()) {
            if line != first.description && !lines.contains(&line) {
                lines.push(line);
            }
        }
    }
    Problem {
        advice: lines.join("\n"),
        ..first
    }
}
