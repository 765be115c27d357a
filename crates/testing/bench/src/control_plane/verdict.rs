//! Decides whether the store has sustained the load.

use super::measurements::EndpointResult;
use super::watch::WatchResult;
use crate::outcome::{Latency, number};
use serde::Serialize;

/// A tenth of the second that Kubernetes allows for an API call.
const P99_MAX_MS: f64 = 100.0;
const LAG_MAX_MS: f64 = 1000.0;
/// Share of the time awake from which the generator cannot be trusted to read responses promptly.
const BUSY_MAX: f64 = 0.9;
/// Delays up to this are the generator's ticks and ordinary scheduling.
const NORMAL_DELAY_MS: f64 = 10.0;

#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Verdict {
    Sustained,
    NotSustained,
    /// Only time limits were exceeded, and the generator may be the cause.
    GeneratorLimited,
}

impl Verdict {
    pub(super) fn text(self) -> &'static str {
        match self {
            Self::Sustained => "sustained",
            Self::NotSustained => "not sustained",
            Self::GeneratorLimited => "generator-limited",
        }
    }
}

/// The load on the generator itself.
#[derive(Default, Serialize)]
pub(super) struct Generator {
    pub(super) cores: f64,
    /// Share of the time in which its thread was not asleep.
    pub(super) busy: f64,
    /// How late it noticed that operations were due.
    pub(super) delay: Latency,
}

/// The measurements on which the verdict rests.
#[derive(Default, Serialize)]
pub(super) struct Evidence {
    pub(super) answered: u64,
    pub(super) unanswered: u64,
    pub(super) p99_ms: f64,
    pub(super) endpoints: Vec<EndpointResult>,
    pub(super) watches: Vec<WatchResult>,
    pub(super) generator: Generator,
}

impl Evidence {
    pub(super) fn longest_lag_ms(&self) -> f64 {
        self.watches.iter().map(|watch| watch.lag.max).fold(0.0, f64::max)
    }

    /// Returns the verdict and its reasons.
    pub(super) fn judge(&self) -> (Verdict, Vec<String>) {
        let events = |count: fn(&WatchResult) -> u64| self.watches.iter().map(count).sum::<u64>();
        let failed = self.endpoints.iter().map(|endpoint| endpoint.failed).sum();
        let is_saturated = self.generator.busy >= BUSY_MAX;
        let mut reasons = Vec::new();
        let mut blames_store = false;
        for (name, count, is_excused) in [
            ("failed requests", failed, false),
            ("missed watch events", events(|watch| watch.missed), false),
            ("wrong watch events", events(|watch| watch.wrong), false),
            (
                "requests unanswered at the timeout",
                self.unanswered,
                is_saturated,
            ),
            (
                "watch events undelivered at the timeout",
                events(|watch| watch.undelivered as u64),
                is_saturated,
            ),
        ] {
            if count > 0 {
                reasons.push(format!("{name}: {count}"));
                blames_store |= !is_excused;
            }
        }
        for (name, value, limit, own_delay) in [
            ("p99 latency", self.p99_ms, P99_MAX_MS, self.generator.delay.p99),
            (
                "longest watcher lag",
                self.longest_lag_ms(),
                LAG_MAX_MS,
                self.generator.delay.max,
            ),
        ] {
            if value >= limit {
                reasons.push(format!(
                    "{name}: {} ms, with a limit of {limit} ms",
                    number(value)
                ));
                // A late generator adds its delay when it sends, and again when it reads.
                let is_explained = own_delay > NORMAL_DELAY_MS && value - 2.0 * own_delay < limit;
                blames_store |= !is_saturated && !is_explained;
            }
        }
        if self.answered == 0 && reasons.is_empty() {
            reasons.push("no request was due during the measurement".into());
        }
        let verdict = if reasons.is_empty() {
            Verdict::Sustained
        } else if blames_store {
            Verdict::NotSustained
        } else {
            Verdict::GeneratorLimited
        };
        (verdict, reasons)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(change: impl Fn(&mut Evidence)) -> Verdict {
        let mut evidence = Evidence {
            answered: 1000,
            p99_ms: 99.0,
            endpoints: vec![EndpointResult::default()],
            watches: vec![WatchResult::default()],
            ..Evidence::default()
        };
        change(&mut evidence);
        evidence.judge().0
    }

    #[test]
    fn each_fault_fails_the_run_and_a_busy_generator_excuses_only_slowness() {
        assert_eq!(verdict(|_| {}), Verdict::Sustained);
        assert_ne!(verdict(|run| run.answered = 0), Verdict::Sustained);
        let check = |fault: fn(&mut Evidence), if_busy| {
            assert_eq!(verdict(fault), Verdict::NotSustained);
            let busy = |run: &mut Evidence| {
                fault(run);
                run.generator.busy = 0.95;
            };
            assert_eq!(verdict(busy), if_busy);
        };
        check(|run| run.endpoints[0].failed = 1, Verdict::NotSustained);
        check(|run| run.watches[0].missed = 1, Verdict::NotSustained);
        check(|run| run.watches[0].wrong = 1, Verdict::NotSustained);
        check(|run| run.watches[0].undelivered = 1, Verdict::GeneratorLimited);
        check(|run| run.watches[0].lag.max = 1000.0, Verdict::GeneratorLimited);
        check(|run| run.unanswered = 1, Verdict::GeneratorLimited);
        check(|run| run.p99_ms = 100.0, Verdict::GeneratorLimited);
    }

    #[test]
    fn a_late_generator_does_not_excuse_a_much_slower_store() {
        for (p99_ms, expected) in [(130.0, Verdict::GeneratorLimited), (900.0, Verdict::NotSustained)] {
            let late = |run: &mut Evidence| {
                run.p99_ms = p99_ms;
                run.generator.delay.p99 = 60.0;
            };
            assert_eq!(verdict(late), expected);
        }
    }
}
