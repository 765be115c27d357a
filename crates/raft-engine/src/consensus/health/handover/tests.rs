use super::super::speed::Activity;
use super::*;

const SECOND: u64 = 1000;

/// A leader that stays in office whatever it decides.
#[derive(Default)]
struct Bench {
    policy: HandoverPolicy,
    now_ms: u64,
    log: Speed,
    store: Speed,
    makes_checkpoint: bool,
    is_requested: bool,
    is_needed_for_quorum: bool,
}

impl Bench {
    /// Returns time, target and reason of each handover. `activity` gets the time, and returns that of log and store.
    fn run(
        &mut self,
        duration_ms: u64,
        candidates: &[Candidate],
        activity: impl Fn(u64) -> (Activity, Activity),
    ) -> Vec<(u64, u64, HandoverReason)> {
        let mut handovers = Vec::new();
        for elapsed in (100..=duration_ms).step_by(100) {
            self.now_ms += 100;
            let (log, store) = activity(elapsed);
            self.log.observe(self.now_ms, log);
            self.store.observe(self.now_ms, store);
            let time = Time {
                now_ms: self.now_ms,
                tick_ms: 100,
                election_ms: SECOND,
            };
            let leader = Leader {
                leaves_only_if_stalled: false,
                log: &self.log,
                store: &self.store,
                is_log_stalled: log.running_ms > SECOND,
                makes_checkpoint: self.makes_checkpoint,
                others_are_quorum: !self.is_needed_for_quorum,
                priority: (!self.is_requested).then_some(100),
            };
            let handover = self.policy.tick(time, &leader, candidates);
            handovers.extend(handover.map(|handover| (elapsed, handover.to, handover.reason)));
        }
        handovers
    }
}

/// Returns the activity at `now_ms` of a thread whose operations follow each other, and take `each_ms`.
fn busy(now_ms: u64, each_ms: u64) -> Activity {
    Activity {
        finished_ms: (now_ms % each_ms < 100).then_some(each_ms),
        running_ms: now_ms % each_ms,
    }
}

fn slow_log(each_ms: u64) -> impl Fn(u64) -> (Activity, Activity) {
    move |now_ms| (busy(now_ms, each_ms), busy(now_ms, 1))
}

fn slow_store(each_ms: u64) -> impl Fn(u64) -> (Activity, Activity) {
    move |now_ms| (busy(now_ms, 1), busy(now_ms, each_ms))
}

fn member(id: u64, delay_ms: u64, priority: u16) -> Candidate {
    Candidate {
        id,
        delay_ms,
        priority,
        reports: true,
        in_cooldown: false,
    }
}

#[test]
fn any_slow_or_stalled_leader_hands_over_within_five_seconds() {
    let others = [member(2, 5, 100), member(3, 5000, 100)];
    for each_ms in (100..3000).step_by(50).chain([u64::MAX]) {
        let handovers = Bench::default().run(5 * SECOND, &others, slow_log(each_ms));
        assert_eq!(
            handovers.first().map(|first| first.1),
            Some(2),
            "syncs of {each_ms} ms"
        );
        let handovers = Bench::default().run(5 * SECOND, &others, slow_store(each_ms));
        assert_eq!(
            handovers.first().map(|first| first.1),
            Some(2),
            "applies of {each_ms} ms"
        );
    }
}

#[test]
fn equally_slow_members_and_single_outliers_change_nothing() {
    for each_ms in [1, 100, 300, 2500] {
        let others = [member(2, each_ms / 2, 100), member(3, each_ms, 100)];
        assert_eq!(Bench::default().run(600 * SECOND, &others, slow_log(each_ms)), []);
    }
    let outliers = |now_ms| match now_ms % (3 * SECOND) {
        part @ ..=800 => (busy(part, 800), Activity::default()),
        _ => slow_log(1)(now_ms),
    };
    assert_eq!(
        Bench::default().run(600 * SECOND, &[member(2, 1, 100)], outliers),
        []
    );
}

#[test]
fn slowness_that_follows_the_leader_moves_it_less_and_less_often() {
    let handovers = Bench::default().run(3600 * SECOND, &[member(2, 1, 100)], slow_store(300));
    let pauses: Vec<u64> = handovers
        .windows(2)
        .map(|two| (two[1].0 - two[0].0) / SECOND)
        .collect();
    assert_eq!(pauses, [10, 20, 40, 80, 160, 320, 640, 640, 640, 640]);
}

#[test]
fn failed_attempt_is_repeated_with_another_member() {
    let others = [member(2, 1, 100), member(3, 2, 100)];
    let handovers = Bench::default().run(4 * SECOND, &others, slow_log(u64::MAX));
    let reason = HandoverReason::StalledLog;
    assert_eq!(handovers, [(1300, 2, reason), (3300, 3, reason)]);
}

/// It could not vote for its successor, and would only end the reads that still work.
#[test]
fn stalled_log_keeps_a_leader_that_the_quorum_needs() {
    let mut bench = Bench {
        is_needed_for_quorum: true,
        ..Bench::default()
    };
    assert_eq!(
        bench.run(60 * SECOND, &[member(2, 1, 100)], slow_log(u64::MAX)),
        []
    );
}

#[test]
fn long_checkpoint_is_finished_after_some_handovers() {
    let mut bench = Bench {
        makes_checkpoint: true,
        ..Bench::default()
    };
    let attempts = (0..5).map(|_| {
        bench.policy.reset();
        bench.run(40 * SECOND, &[member(2, 1, 100)], slow_store(u64::MAX))
    });
    let interrupted: Vec<bool> = attempts.map(|handovers| !handovers.is_empty()).collect();
    assert_eq!(interrupted, [true, true, true, false, false]);
}

#[test]
fn member_without_reports_succeeds_a_clearly_slow_leader() {
    let silent = Candidate {
        reports: false,
        ..member(3, 0, 100)
    };
    assert_eq!(Bench::default().run(60 * SECOND, &[silent], slow_log(150)), []);
    assert_eq!(Bench::default().run(5 * SECOND, &[silent], slow_log(300))[0].1, 3);
    let both = [member(2, 9, 100), silent];
    assert_eq!(Bench::default().run(5 * SECOND, &both, slow_log(300))[0].1, 2);
}

#[test]
fn highest_priority_leads_if_its_member_is_fit() {
    let first = |mut bench: Bench, others: &[Candidate]| {
        let handovers = bench.run(60 * SECOND, others, slow_log(1));
        handovers.first().map(|(time, to, _)| (*time, *to))
    };
    let (second, highest) = (member(2, 1, 150), member(3, 1, 200));
    assert_eq!(first(Bench::default(), &[second, highest]), Some((3000, 3)));
    for unfit in [
        member(3, 60, 200),
        Candidate {
            in_cooldown: true,
            ..highest
        },
    ] {
        assert_eq!(first(Bench::default(), &[second, unfit]), Some((3000, 2)));
    }
    assert_eq!(
        first(Bench::default(), &[member(2, 1, 100), member(3, 1, 0)]),
        None
    );
    let requested = Bench {
        is_requested: true,
        ..Bench::default()
    };
    assert_eq!(first(requested, &[second, highest]), None);
}
