//! Replicas and a standby site. Every fourth of the ordinary seeds has replicas too.

use sim::{Focus, Part, Scenario, run_seed, run_with_operator};

/// A kind of run.
#[derive(Clone, Copy, Debug)]
enum Run {
    Scenario(Scenario),
    /// A run with an operator, who takes only this action.
    Action(&'static str),
}

fn violation(run: Run, seed: u64) -> Option<String> {
    let failure = match run {
        Run::Scenario(scenario) => run_seed(seed, Some(scenario.config(seed)), false).err(),
        Run::Action(action) => {
            let (action, crash) = (Some(action), None);
            run_with_operator(seed, Focus { action, crash }, false).err()
        }
    };
    failure.map(|failure| failure.to_string())
}

fn assert_correct(runs: &[Run], seeds: u64) {
    for run in runs {
        if let Some(violation) = (0..seeds).find_map(|seed| violation(*run, seed)) {
            panic!("{run:?}: {violation}");
        }
    }
}

#[test]
fn scenarios_with_replicas_pass() {
    let scenarios = [
        Scenario::CutOffReplica,
        Scenario::MuteReplica,
        Scenario::StalledReplicas(Part::Log),
        Scenario::StalledReplicas(Part::Store),
        Scenario::Switch,
    ];
    assert_correct(&scenarios.map(Run::Scenario), 4);
}

#[test]
fn a_guest_with_a_small_quota_does_no_harm() {
    assert_correct(&[Run::Scenario(Scenario::SmallQuotas)], 4);
}

::seeded_bugs::test_detection!(bugs_of_guests_are_found, node::GuestBug, || {
    violation(Run::Scenario(Scenario::SmallQuotas), 0).is_some()
});

#[test]
fn replicas_add_themselves_and_are_not_replaced() {
    assert_correct(
        &["add replicas", "lose a replica and a voter"].map(Run::Action),
        10,
    );
}

#[test]
fn a_switch_can_be_interrupted_and_reversed() {
    assert_correct(&[Run::Action("switch sites")], 10);
}

#[test]
fn a_promotion_begins_one_new_history() {
    assert_correct(&["lose the first site", "force a promotion"].map(Run::Action), 20);
}

/// A bug counts only if the same run is correct without it.
#[cfg(feature = "bugs")]
#[test]
fn bugs_of_replicas_and_sites_are_found() {
    use node::SiteBug;
    use raft_engine::LearnerBug;
    use startup::PromotionBug;

    let of_node = SiteBug::ALL.iter().map(|bug| {
        let run = match bug {
            SiteBug::ReadWithoutBarrier => Run::Scenario(Scenario::CutOffReplica),
            SiteBug::SilentWatch => Run::Scenario(Scenario::MuteReplica),
            SiteBug::DemotedMemberRefuses | SiteBug::SwitchIgnoresLag => Run::Scenario(Scenario::Switch),
            SiteBug::RevisionNotRaised | SiteBug::StrandedReplicaWaits => Run::Action("lose the first site"),
            SiteBug::LogNotHeld => Run::Action("force a promotion"),
            SiteBug::ReplicaIsReplaced => Run::Action("lose a replica and a voter"),
        };
        (bug.path(), run)
    });
    let of_engine = LearnerBug::ALL.iter();
    let of_engine = of_engine.map(|bug| (bug.path(), Run::Scenario(Scenario::CutOffReplica)));
    let of_start = PromotionBug::ALL.iter().map(|bug| match bug {
        PromotionBug::QuorumIgnored | PromotionBug::MarkIgnored => {
            (bug.path(), Run::Action("lose the first site"))
        }
        PromotionBug::LogNotCompared => (bug.path(), Run::Action("force a promotion")),
    });
    let mut missed = Vec::new();
    for (bug, run) in of_node.chain(of_engine).chain(of_start) {
        let mut found = None;
        missed.extend(::seeded_bugs::local::undetected([bug].into_iter(), || {
            found = (0..40).find_map(|seed| Some((seed, violation(run, seed)?)));
            found.is_some()
        }));
        if let Some((seed, found)) = found {
            println!(
                "{bug}: {:?}",
                found.lines().find(|line| line.starts_with("seed "))
            );
            assert_eq!(violation(run, seed), None, "violation without {bug}");
        }
    }
    assert!(missed.is_empty(), "seeded bugs were not detected: {missed:?}");
}
