//! The start of a member that has a log.

use super::{Entry, Facts, Step, Stored};
use crate::Refusal;
use crate::files::error::REJOIN;
use crate::history::promotion::can_follow;
use crate::history::{Conflict, Profile, judge, keep_command, overlap, refuses_force};
use crate::{Answer, Settings};
use membership::Member;

pub(super) fn decide(settings: &Settings, facts: &Facts, stored: &Stored) -> Step {
    let own = &stored.profile;
    // A promotion has just asked the old site, and must not wait for it again.
    let is_asked = |member: &&Member| {
        stored
            .promotion
            .as_ref()
            .is_none_or(|promotion| promotion.replicas.contains(&member.id.0))
    };
    // Without entries, a comparison needs the restored data. The running member makes it before it takes part in Raft.
    let known = own
        .members
        .iter()
        .chain(own.former())
        .filter(|member| stored.has_entries && is_asked(member));
    let issuers = stored.superseded.iter().flat_map(|superseded| &superseded.urls);
    let urls = known.flat_map(|member| &member.peer_urls).chain(issuers);
    if let Some(step) = facts.ask(urls.filter(|url| !settings.peer_urls.contains(url))) {
        return step;
    }
    let responses = facts.answers.iter().filter_map(|(url, answer)| match answer {
        Answer::Running(other) => Some((url, &**other)),
        Answer::Silent | Answer::Empty { .. } | Answer::Starting => None,
    });
    let responses: Vec<(&String, &Profile)> = responses.collect();
    let is_flag_old = stored.history.has_old_force_flag(settings);
    if settings.force_new_cluster && !is_flag_old {
        return force(settings, own, &responses);
    }
    if let Some(conflict) = judge(own, &responses, &[]).filter(|_| stored.has_entries) {
        let Conflict::Follows(url) = conflict else {
            return Step::Yield(conflict);
        };
        return match responses.iter().find(|(at, _)| **at == url) {
            Some((_, other)) if can_follow(own, (stored.last_index, stored.last_term), other) => {
                Step::Run(Entry::Follow(Box::new((*other).clone())))
            }
            _ => Step::Yield(Conflict::Promoted(vec![url])),
        };
    }
    let superseded = stored.superseded.as_ref();
    match superseded.and_then(|superseded| after_yielding(settings, own, &superseded.urls, &responses)) {
        Some(step) => step,
        None if stored.promotion.is_some() => Step::Run(Entry::Promote),
        None if is_flag_old && !has_quorum(own, &responses) => Step::Run(Entry::Force),
        None => Step::Run(Entry::Restart),
    }
}

impl Stored {
    /// Returns whether a member with an old `--force-new-cluster` has its own founding, and no other member.
    pub fn is_forced_alone(&self, settings: &Settings) -> bool {
        let founding = self.profile.record().stage.id().map(|id| id.0);
        let has_founding = self
            .history
            .lineage
            .ancestors
            .iter()
            .all(|ancestor| ancestor.founding != founding);
        self.history.has_old_force_flag(settings) && has_founding && self.profile.members.len() == 1
    }
}

/// Returns whether other members respond, and make a quorum with this one. Forcing such a cluster again would discard the
/// writes that this member has missed.
fn has_quorum(own: &Profile, responses: &[(&String, &Profile)]) -> bool {
    let is_up = |urls: &[String]| {
        let mut found = responses.iter().filter(|(url, _)| urls.contains(url));
        found.any(|(_, other)| own.shares_founding(other) && other.record().member != own.record().member)
    };
    let up = own.voters().filter(|voter| is_up(&voter.peer_urls)).count();
    up > 0 && up + 1 > own.voters().count() / 2
}

fn force(settings: &Settings, own: &Profile, responses: &[(&String, &Profile)]) -> Step {
    // A copy at another address, such as on a test machine, gets no clients of the cluster.
    let is_in_place = own
        .own_entry()
        .is_some_and(|entry| overlap(&entry.peer_urls, &settings.peer_urls));
    let has_successor = |other: &Profile| {
        (own.shares_founding(other) && other.has_leader() && other.has_removed(own.record().member))
            && other.member_at(&settings.peer_urls).is_some()
    };
    if let Some((url, _)) = responses.iter().find(|(_, other)| has_successor(other)) {
        return Step::Stop(
            Refusal::AddressTaken,
            format!(
                "the member has been permanently removed from the cluster at {url}, which works, and has given this address to \
             another member. The data here is unchanged. Force it at another address, or stop that cluster first"
            ),
        );
    }
    match responses
        .iter()
        .find(|(url, other)| is_in_place && refuses_force(own, url, other))
    {
        Some((url, _)) => Step::Stop(
            Refusal::SecondForce,
            format!(
                "the member at {url} was already forced to a new cluster, and --force-new-cluster belongs on one member only. \
             The data here is unchanged. Stop that cluster first, or join it: {REJOIN}"
            ),
        ),
        None => Step::Run(Entry::Force),
    }
}

/// Holds a member back that has yielded to the history at `urls`, until its own history is there again.
fn after_yielding(
    settings: &Settings,
    own: &Profile,
    urls: &[String],
    responses: &[(&String, &Profile)],
) -> Option<Step> {
    let mut found = responses.iter().filter(|(url, _)| urls.contains(url)).peekable();
    let has_answer = found.peek().is_some();
    let has_other_history = found.any(|(_, other)| own.is_foreign_to(other));
    // This member had an outdated list: its cluster works, and has given those addresses up.
    let is_outdated = own.member_at(urls).is_some()
        && responses.iter().any(|(_, other)| {
            other.has_leader() && !own.is_foreign_to(other) && other.member_at(urls).is_none()
        });
    if (has_answer && !has_other_history) || is_outdated {
        return None;
    }
    let text = format!(
        "this member has shut down in favor of the diverged members at {}. To keep the other data, {REJOIN}. To keep this data \
         instead, run {} and start again, which stops the other side",
        urls.join(", "),
        keep_command(&settings.layout())
    );
    let text = match own.member_at(urls) {
        Some(_) => text,
        None => {
            text + ". To keep both, remove this address from that cluster, and start once with --force-new-cluster"
        }
    };
    Some(if has_answer {
        Step::Stop(Refusal::HasYielded, text)
    } else {
        Step::WaitReworded {
            reason: text,
            formerly: "this member has yielded to another history",
        }
    })
}
