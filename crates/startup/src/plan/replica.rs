//! The start of a replica without data. It founds no cluster, and adds itself to the running one.

use super::Step;
use crate::Refusal;
use crate::divergence::Profile;
use crate::{NewReplica, Settings};
use state_machine::membership::Member;

/// The reason why it waits while no member responds.
pub(super) const NO_CLUSTER: &str = "a replica cannot bootstrap a cluster, and no member of --initial-cluster responds; start the voters, or correct their URLs. With TLS, `quorate check` tries the certificates";

/// Returns the step that adds this member. `predecessor` is the learner that has run at its address.
pub(super) fn add(settings: &Settings, predecessor: Option<&Member>, url: &str, running: &Profile) -> Step {
    if let Some(stop) = check_limit(settings, predecessor, running) {
        return stop;
    }
    let client_urls: Vec<String> = running
        .voters()
        .flat_map(|voter| voter.client_urls.clone())
        .collect();
    match client_urls.is_empty() {
        true => Step::Wait(format!("no voter of the cluster at {url} serves clients yet")),
        false => Step::AddReplica(NewReplica {
            url: url.to_owned(),
            client_urls,
            predecessor: predecessor.map(|member| member.id),
        }),
    }
}

/// Stops a replica whose own limit leaves no room for it: it would reject its own addition when it applies the log.
pub(super) fn check_limit(settings: &Settings, own: Option<&Member>, running: &Profile) -> Option<Step> {
    let is_other = |member: &&Member| member.is_learner && own.is_none_or(|own| own.id != member.id);
    let needed = running.members.iter().filter(is_other).count() + 1;
    (needed > settings.learners_max).then(|| {
        Step::Stop(
            Refusal::TooManyLearners,
            format!(
                "this replica would be learner number {needed}, but its --max-learners is {}. {RAISE_LIMIT}",
                settings.learners_max
            ),
        )
    })
}

/// Stops a replica at the address of a voter that has started before. Its settings may be a copy, so the voter may be healthy.
/// With automatic replacement, the leader finds that out.
pub(super) fn check_address(settings: &Settings, voter: &Member) -> Option<Step> {
    settings.target_voters.is_none().then(|| {
        Step::Stop(Refusal::UsedId, format!(
            "--initial-advertise-peer-urls has the address of the voter {:?}, which has already been bootstrapped as member {}; \
             give this replica an address of its own. If this machine is that voter and has lost its data, start it without \
             --replica",
            voter.name, voter.id
        ))
    })
}

/// The next step if `--max-learners` is in the way.
pub(crate) const RAISE_LIMIT: &str = "Raise --max-learners to the same value on all members, restart them one at a time, \
    and then start this replica again. Or remove a learner";
