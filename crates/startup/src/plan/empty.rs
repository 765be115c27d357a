//! The start of a member without data. It never founds or restores while a member of its cluster has data, and calls it
//! or can be reached.

use super::{Empty, Facts, HELD_BACK, Step, found, join, replica};
use crate::Refusal;
use crate::founding::{LISTEN_TIME, Stage};
use crate::{Answer, Initial, Restored, Settings, StartBug};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time in which it is normal that members which start together see each other starting.
const QUIET_TIME: Duration = Duration::from_secs(3);

#[seeded_bug(StartBug::FlagsAreMembership, caller.peer_urls.iter() => [].iter())]
#[seeded_bug(StartBug::FlagsAreMembership, knows_of_data(..) => false)]
pub(super) fn decide(settings: &Settings, facts: &Facts, empty: &Empty) -> Step {
    let Some(initial) = &facts.initial else {
        return Step::Discover;
    };
    if let (Err(reason), false) = (&initial.founders, settings.joins_by_itself()) {
        return Step::Stop(Refusal::Settings, reason.clone());
    }
    let own = own_urls(settings, initial, facts);
    let callers = facts.callers.values().flat_map(|caller| caller.peer_urls.iter());
    let running = facts.running().flat_map(|(_, other)| &other.members);
    let backed_up = facts.backup_members.iter().flatten().flatten();
    let listed = running.chain(backed_up).flat_map(|member| &member.peer_urls);
    let known = initial.members.members.values().flatten().chain(&empty.hints);
    if let Some(step) = facts.ask(
        known
            .chain(callers)
            .chain(listed)
            .filter(|url| !own.contains(url)),
    ) {
        return step;
    }
    if is_own_restore_running(facts) {
        return Step::Install;
    }
    if facts
        .running()
        .any(|(_, other)| other.record().stage != Stage::New)
    {
        return join::decide(settings, facts, empty, initial, &own);
    }
    if settings.is_replica {
        return match facts.elapsed < LISTEN_TIME {
            true => Step::Listen,
            false => Step::Wait(replica::NO_CLUSTER.to_owned()),
        };
    }
    // Other founders may have restored the same backup, and wait for this one.
    let may_restore = settings.restore_on_start && empty.is_blank;
    match facts.running().next() {
        Some(_) if may_restore && facts.restored.is_none() => {}
        Some((url, _)) => {
            return Step::Wait(format!(
                "the member at {url} was restored from a snapshot, and waits for a majority of its cluster; restore the \
                 same snapshot on the other members"
            ));
        }
        None if knows_of_data(facts, empty) => return Step::Wait(HELD_BACK.to_owned()),
        None if facts
            .answers
            .values()
            .any(|answer| matches!(answer, Answer::Starting)) =>
        {
            return match facts.elapsed < QUIET_TIME {
                true => Step::Listen,
                false => Step::Wait("another member is still replaying its log".to_owned()),
            };
        }
        None if facts.elapsed < LISTEN_TIME && !settings.has_random_ports => return Step::Listen,
        None => {}
    }
    found::decide(settings, facts, initial, &own, may_restore)
}

/// Returns the peer URLs by which a cluster may know this member.
fn own_urls(settings: &Settings, initial: &Initial, facts: &Facts) -> Vec<String> {
    // With automatic replacement, the flags of a new machine can have the name of the member that it replaces.
    let founder = initial
        .founders
        .as_ref()
        .ok()
        .filter(|_| settings.target_voters.is_none() || !settings.is_existing);
    let listed = founder.and_then(|(cluster, own)| cluster.member(*own));
    let listed = listed.into_iter().flat_map(|member| &member.peer_urls);
    let aliases = facts.aliases.iter().flatten();
    settings
        .peer_urls
        .iter()
        .chain(listed)
        .chain(aliases)
        .cloned()
        .collect()
}

/// Returns whether other members have started with the state that this one has restored, and still wait for it.
fn is_own_restore_running(facts: &Facts) -> bool {
    let Some((founder, Restored::Cluster(id))) = &facts.restored else {
        return false;
    };
    let mut same = facts
        .running()
        .filter(|(_, other)| other.record().cluster == id.0)
        .peekable();
    same.peek().is_some() && same.all(|(_, other)| !join::has_met(other, founder.own))
}

/// Returns whether a member with data exists, although none responds now.
fn knows_of_data(facts: &Facts, empty: &Empty) -> bool {
    let reports_data = |answer: &Answer| match answer {
        Answer::Empty { was_called, .. } => *was_called,
        Answer::Running(other) => {
            facts.is_related(other.record().cluster) && (other.status.has_heard || !other.record().is_empty())
        }
        Answer::Silent | Answer::Starting => false,
    };
    facts
        .callers
        .keys()
        .any(|(cluster, _)| facts.is_related(*cluster))
        || empty.joined.is_some()
        || facts.answers.values().any(reports_data)
}
