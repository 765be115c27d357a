//! The start of a member that has a log.

use super::force::{self, FORCE_AGAIN, Force};
use super::{Entry, Facts, Step, Stored};
use crate::Refusal;
use crate::divergence::promotion::can_follow;
use crate::divergence::{Conflict, Profile, judge, keep_command};
use crate::files::error::REJOIN;
use crate::{Answer, Settings};
use state_machine::membership::Member;

pub(super) fn decide(settings: &Settings, facts: &Facts, stored: &Stored) -> Step {
    let own = &stored.profile;
    // A promotion has just asked the old site, and must not wait for it again.
    let is_asked = |member: &&Member| {
        stored
            .promotion
            .as_ref()
            .is_none_or(|promotion| promotion.replicas.contains(&member.id.0))
    };
    // The flags of a member that etcd has forced often list no other member.
    let etcd_peers = stored.etcd_peers.iter().flatten();
    // Without entries, a comparison needs the restored data. The running member makes it before it takes part in Raft.
    let known = own
        .members
        .iter()
        .chain(own.former())
        .chain(etcd_peers.filter(|_| settings.force_new_cluster))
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
    let force = force::meaning(settings, stored, &responses);
    match force {
        Force::New => return force::begin(settings, own, &responses),
        Force::Unclear(reason) => return force::refuse_unclear(reason),
        Force::Absent | Force::Interrupted | Force::Spent => {}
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
        None if force == Force::Interrupted => Step::Run(Entry::Force),
        None => Step::Run(Entry::Restart),
    }
}

impl Stored {
    /// Returns whether an interrupted forced recovery has already stored its founding.
    pub(crate) fn has_forced_founding(&self, settings: &Settings) -> bool {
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
        None if settings.force_new_cluster => {
            format!(
                "{text}. To keep both, remove this address from that cluster. This member has used --force-new-cluster already; {FORCE_AGAIN}"
            )
        }
        None => {
            text + ". To keep both, remove this address from that cluster, and start once with --force-new-cluster"
        }
    };
    Some(if has_answer {
        Step::Stop(Refusal::HasYielded, text)
    } else {
        Step::Wait(text)
    })
}
