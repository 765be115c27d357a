//! The result of a run, as JSON and as text.

use super::measurements::Measurements;
use super::verdict::{Evidence, Generator};
use super::watch::Watch;
use crate::clock::Nanos;
use crate::outcome::{Latency, Outcome, Phase, number};
use crate::server::ServerStats;
use crate::stats::Tally;
use serde::Serialize;
use std::fmt;

/// The measured part of a run.
pub(super) struct Period {
    pub(super) length: Nanos,
    /// Share of the time in which the generator was not asleep.
    pub(super) busy: f64,
    pub(super) before: ServerStats,
    pub(super) after: ServerStats,
}

/// An [`Outcome`] with more fields, so that `quorate-bench report` can read it.
#[derive(Serialize)]
pub(super) struct Summary {
    #[serde(flatten)]
    outcome: Outcome,
    #[serde(flatten)]
    evidence: Evidence,
    verdict: &'static str,
    reasons: Vec<String>,
}

impl Summary {
    pub(super) fn new(
        mut outcome: Outcome,
        period: &Period,
        measurements: Measurements,
        watches: &[Watch],
    ) -> Summary {
        let mut all = Tally::default();
        for (name, tally) in measurements.by_action {
            all.merge(tally.clone());
            outcome.phases.push(Phase::new(name, period.length, tally));
        }
        let all = Phase::new("all", period.length, all).with_server_stats(&period.before, &period.after);
        let evidence = Evidence {
            answered: all.operations,
            unanswered: measurements.unanswered,
            p99_ms: all.latency.p99,
            endpoints: measurements.endpoints,
            watches: watches.iter().map(Watch::result).collect(),
            generator: Generator {
                cores: all.client_cpu_us * all.rate / 1e6,
                busy: period.busy,
                delay: Latency::from(&measurements.own_delay),
            },
        };
        outcome.phases.insert(0, all);
        outcome
            .figures
            .insert("longest watcher lag in ms".into(), evidence.longest_lag_ms());
        let (verdict, reasons) = evidence.judge();
        Summary {
            outcome,
            evidence,
            verdict: verdict.text(),
            reasons,
        }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}", self.outcome.table())?;
        for watch in &self.evidence.watches {
            let [p99, max] = [watch.lag.p99, watch.lag.max].map(number);
            writeln!(
                out,
                "watcher {} of {}: {} events, lag p99 {p99} ms, max {max} ms, resumed {} times",
                watch.watcher, watch.prefix, watch.events, watch.resumed
            )?;
        }
        for endpoint in &self.evidence.endpoints {
            writeln!(
                out,
                "{}: {} sent, {} refused and repeated, {} failed",
                endpoint.url, endpoint.sent, endpoint.refused, endpoint.failed
            )?;
            for (error, count) in &endpoint.failed_by_error {
                writeln!(out, "  {count} times: {}", error.escape_debug())?;
            }
        }
        let Generator { cores, busy, delay } = &self.evidence.generator;
        let [cores, busy, delay] = [*cores, busy * 100.0, delay.p99].map(number);
        writeln!(
            out,
            "generator: {cores} cores, {busy}% busy, delay p99 {delay} ms"
        )?;
        writeln!(out, "verdict: {}", self.verdict)?;
        self.reasons
            .iter()
            .try_for_each(|reason| writeln!(out, "  {reason}"))
    }
}
