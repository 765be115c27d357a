//! Single actions of an operator.

use sim::{Loss, Plot, crash_after_each_step, run_seed};

/// Runs a procedure with a crash after each of its steps, and returns their number.
fn crash_after_each(action: &'static str) -> Result<u64, String> {
    const LOSSES: [Loss; 4] = [Loss::AllButLast, Loss::All, Loss::Nothing, Loss::Half];
    let steps_of = |seed| {
        crash_after_each_step(seed, Plot::Operator(Some(action)), |step| {
            LOSSES[step as usize % 4]
        })
        .map_err(|failure| failure.to_string())
    };
    // The cluster of a seed can refuse the action, for example because its members have just restarted.
    (0..5)
        .map(steps_of)
        .find(|steps| *steps != Ok(0))
        .unwrap_or(Ok(0))
}

/// Checks that a procedure survives a crash after each of its steps.
fn crash_throughout(action: &'static str, steps_min: u64) {
    let steps = crash_after_each(action).unwrap_or_else(|failure| panic!("{failure}"));
    assert!(steps >= steps_min, "{action} has only {steps} steps");
}

full_tests! {
    bootstrap_survives_each_crash => crash_throughout("interrupt a founding", 20),
    member_add_survives_each_crash => crash_throughout("add a member", 4),
    force_survives_each_crash => crash_throughout("force", 10),
    restore_survives_each_crash => crash_throughout("lose all disks", 40),
    store_repair_survives_each_crash => crash_throughout("damage a store", 30),
    log_repair_survives_each_crash => crash_throughout("damage a log", 40),
    migration_survives_each_crash => crash_throughout("go back to etcd and forth", 30),
    conversion_survives_each_crash => crash_throughout("change the engine", 9),
    promotion_survives_each_crash => crash_throughout("lose the first site", 10),
}

/// As `docs/recover/outage.md` says, both sides take writes. A force of one member must end that, and keep all earlier writes.
#[test]
#[cfg_attr(not(feature = "bugs"), ignore = "needs the feature bugs")]
fn a_clone_and_its_original_can_fork_their_cluster() {
    let plot = Plot::Operator(Some("run a clone beside its original"));
    let run =
        |seed| run_seed(seed, Some(plot.config(seed)), false).unwrap_or_else(|failure| panic!("{failure}"));
    assert!((0..40).any(|seed| run(seed).totals["splits by a copy"] > 0));
}

fn forget_force_requests() -> Result<u64, String> {
    let plot = Plot::Operator(Some("forget a request to force"));
    let reports = (0..12)
        .map(|seed| run_seed(seed, Some(plot.config(seed)), false).map_err(|failure| failure.to_string()));
    reports
        .map(|report| Ok(report?.totals["forgotten requests"]))
        .sum()
}

full_tests! {
    a_forgotten_request_forces_nothing => assert!(forget_force_requests().unwrap() >= 4),
}

support::seeded_bugs::test_detection!(outdated_force_requests_are_detected, startup::ForceBug, || {
    forget_force_requests().is_err()
});

fn lose_watched_writes() -> Result<u64, String> {
    let plot = Plot::Operator(Some("lose a watched write"));
    let reports = (0..30)
        .map(|seed| run_seed(seed, Some(plot.config(seed)), false).map_err(|failure| failure.to_string()));
    reports
        .map(|report| Ok(report?.totals["watchers of lost writes"]))
        .sum()
}

full_tests! {
    the_watcher_of_a_lost_write_lists_again => assert!(lose_watched_writes().unwrap() >= 10),
}

#[cfg(feature = "bugs")]
#[test]
fn watchers_that_miss_a_recovery_are_detected() {
    use mvcc::HistoryGapBug::{
        ForkIgnored, ReusedRevisionsTrusted, SkippedRevisionWatched, UnconfirmedWritesTrusted,
    };
    let bugs = [
        ForkIgnored,
        ReusedRevisionsTrusted,
        SkippedRevisionWatched,
        UnconfirmedWritesTrusted,
    ]
    .map(|bug| bug.path());
    let missed = support::seeded_bugs::local::undetected(bugs.into_iter(), || lose_watched_writes().is_err());
    assert!(missed.is_empty(), "seeded bugs were not detected: {missed:?}");
}

/// Runs a directed action with some seeds, and returns the sum of a counter.
fn count_in(action: &'static str, counter: &str) -> Result<u64, String> {
    let plot = Plot::Operator(Some(action));
    let reports = (0..12)
        .map(|seed| run_seed(seed, Some(plot.config(seed)), false).map_err(|failure| failure.to_string()));
    reports.map(|report| Ok(report?.totals[counter])).sum()
}

full_tests! {
    a_forgotten_flag_forces_once => assert!(count_in("forget the flag to force", "forgotten flags").unwrap() >= 4),
    a_forgotten_flag_completes_its_force => crash_throughout("forget the flag to force", 10),
}

support::seeded_bugs::test_detection!(misread_force_flags_are_detected, startup::ForceFlagBug, || {
    count_in("forget the flag to force", "forgotten flags").is_err()
        || crash_after_each("forget the flag to force").is_err()
});

/// Returns the lowest number of runs that have reached the check of one of these actions.
fn start_with_other_lists() -> Result<u64, String> {
    let empty = count_in("wipe the majority", "empty majorities")?;
    let lone = count_in("list members that ran alone", "lists of lone members")?;
    let shrunk = count_in("shrink to one member", "shrunk clusters")?;
    Ok(empty.min(lone).min(shrunk))
}

full_tests! {
    a_new_cluster_needs_all_listed_members => assert!(start_with_other_lists().unwrap() >= 4),
}

support::seeded_bugs::test_detection!(
    clusters_without_their_members_are_detected,
    startup::InitialMembersBug,
    || { start_with_other_lists().is_err() }
);

support::seeded_bugs::test_detection!(faulty_markers_are_detected, startup::data_dir::MarkerBug, || {
    crash_after_each("go back to etcd and forth").is_err()
});
