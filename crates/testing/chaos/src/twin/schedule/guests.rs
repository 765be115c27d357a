//! Schedules in which three members run etcd in every twin. Only their guest differs: a learner that runs etcd, or a replica.

use super::draft::Draft;
use super::step::Action::*;
use super::step::{Audit, Change, Settings, Stall as Kind};
use super::{Platform, Schedule};

/// The machine of the guest.
pub(crate) const GUEST: usize = 3;

/// Flags of the voters. The run translates those of etcd 3.5 for later versions.
const FLAGS: [&[&str]; 6] = [
    &["--experimental-corrupt-check-time=3s"],
    &[
        "--experimental-compact-hash-check-enabled",
        "--experimental-compact-hash-check-time=2s",
    ],
    &["--experimental-initial-corrupt-check"],
    &["--quota-backend-bytes=8589934592"],
    &[
        "--snapshot-count=20",
        "--experimental-snapshot-catchup-entries=10",
    ],
    &["--max-request-bytes=8000000", "--pre-vote=false"],
];

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Visit {
    pub voter_flags: Vec<&'static str>,
    /// A quota that the data outgrows, as a large cluster outgrows the default.
    pub has_small_quota: bool,
}

pub(crate) fn draw(seed: u64) -> Schedule {
    let mut draft = Draft::new(seed);
    let voters = draft.take_spares(GUEST);
    draft.members = voters.clone();
    draft.configure(draft.cluster, &voters);
    draft.on_all(&voters, &[Start, Await]);
    let setup = std::mem::take(&mut draft.steps);
    let flags = FLAGS.into_iter().filter(|_| draft.random.percent(60));
    let mut visit = Visit {
        voter_flags: flags.flatten().copied().collect(),
        has_small_quota: draft.random.one_in(5),
    };
    if draft.random.one_in(4) {
        visit.voter_flags.push("--auto-compaction-retention=10s");
    }
    draft.on(0, &[Lead, Write { megabytes: 2 }, Compact, Pause { seconds: 2 }]);
    join(&mut draft);
    for _ in 0..draft.random.pick(&[2, 3, 4]) {
        add_event(&mut draft);
    }
    // Background work can have an interval of a minute.
    draft.pause(&[3, 3, 3, 65]);
    if !visit.has_small_quota {
        draft.on(GUEST, &[Check(Audit::CaughtUp)]);
    }
    if draft.random.one_in(2) {
        draft.story.push("Removal".to_owned());
        draft.change(Change::Remove, GUEST);
        draft.on(GUEST, &[Stop]);
        draft.join(GUEST + 1);
    }
    draft.on_all(
        &voters,
        &[Check(Audit::NoAlarm), Check(Audit::History), Check(Audit::NoHash)],
    );
    Schedule {
        story: format!("guest: {} {visit:?}", draft.story.join(" ")),
        platform: Platform {
            user: 0,
            has_links: true,
            uses_fjall: draft.random.one_in(4),
        },
        visit: Some(visit),
        setup,
        steps: draft.steps,
    }
}

fn join(draft: &mut Draft) {
    match draft.random.one_in(2) {
        true => draft.change(Change::AddLearner, GUEST),
        false => draft.change(Change::Invite, GUEST),
    }
    let settings = Settings {
        joins: true,
        ..draft.settings(draft.cluster, GUEST, &[0, 1, 2, GUEST])
    };
    // etcd refuses to join while a voter has not applied the addition.
    draft.on(
        GUEST,
        &[
            Pause { seconds: 1 },
            Configure(settings),
            Start,
            Check(Audit::CaughtUp),
        ],
    );
}

fn add_event(draft: &mut Draft) {
    let (voter, seconds) = (draft.any_member(), draft.random.pick(&[2, 6]));
    let work = [Write { megabytes: 6 }, Compact, Pause { seconds: 3 }];
    let name = match draft.random.below(5) {
        0 => {
            draft.on(voter, &work);
            "Writes"
        }
        1 => {
            draft.on(voter, &[Stop, Start, Await]);
            "VoterRestart"
        }
        2 => {
            draft.on(voter, &[Lead, Kill, Pause { seconds }, Start, Await]);
            "LeaderCrash"
        }
        3 => {
            draft.on(GUEST, &[Kill]);
            draft.on(voter, &work);
            draft.on(GUEST, &[Start]);
            "GuestCrash"
        }
        _ => {
            let what = draft
                .random
                .pick(&[Kind::Disk, Kind::AllLinks, Kind::Distance(300)]);
            draft.on(GUEST, &[Stall { what, seconds }]);
            draft.on(voter, &work);
            draft.on(GUEST, &[AwaitStalls]);
            "GuestStall"
        }
    };
    draft.story.push(name.to_owned());
}
