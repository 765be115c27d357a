//! Finds problems in the metrics of this member, with the limits of the alerts. Has neither a clock nor I/O.

use super::interval::{Interval, Series};
use admission::saturation::Limit;
use console::pb::finding::Kind;
use console::pb::{Finding, Link};
use prometheus::proto::{MetricFamily, MetricType};
use std::collections::BTreeMap;

/// Readings in about a minute.
const MINUTE: u32 = 7;
const ROUND_TRIPS: &str = "etcd_network_peer_round_trip_time_seconds";
/// The codes for which a client is not to blame.
const FAILURES: [&str; 5] = [
    "Unavailable",
    "DeadlineExceeded",
    "ResourceExhausted",
    "Internal",
    "DataLoss",
];

struct Rule {
    kind: Kind,
    /// The readings in a row that must show it.
    readings: u32,
    find: fn(&Interval<'_>) -> Option<String>,
}

const fn rule(kind: Kind, readings: u32, find: fn(&Interval<'_>) -> Option<String>) -> Rule {
    Rule { kind, readings, find }
}

const RULES: &[Rule] = &[
    rule(Kind::FailingWork, 1, |metrics| {
        (metrics.gauge("quorate_tls_unusable_revocation_lists") > 0.0)
            .then(|| "it cannot read a revocation list, and rejects all certificates".into())
    }),
    rule(Kind::FailedRequests, 1, failed_calls),
    rule(Kind::QuotaNearLimit, 1, used_quotas),
    rule(Kind::ClientsLimited, 1, |metrics| {
        let found = metrics
            .series("quorate_client_limit_rejections_total")
            .find(|series| series.increase() > 0.0)?;
        Some(format!(
            "it rejects clients that exceed their limit of {}",
            found.label("limit")
        ))
    }),
    rule(Kind::ClientsLimited, 1, reached_limits),
    rule(Kind::LeaderChanges, 4, |metrics| {
        let has_changed = metrics
            .series("etcd_server_leader_changes_seen_total")
            .any(|series| series.increase() > 0.0);
        has_changed.then(|| "the leader changes again and again".into())
    }),
    rule(Kind::SlowLog, MINUTE, |metrics| {
        let is_slow = metrics
            .series("etcd_disk_wal_fsync_duration_seconds")
            .any(|series| series.p99_exceeds(0.1));
        is_slow.then(|| "syncs of its log often take more than 0.1 s".into())
    }),
    rule(Kind::SlowStore, MINUTE, |metrics| {
        let is_slow = metrics
            .series("etcd_disk_backend_commit_duration_seconds")
            .any(|series| series.p99_exceeds(0.25));
        (is_slow || metrics.gauge("quorate_store_write_stalled") > 0.0)
            .then(|| "its storage engine delays writes".into())
    }),
    rule(Kind::SlowLink, MINUTE, |metrics| {
        let slow = metrics
            .series(ROUND_TRIPS)
            .find(|series| series.p99_exceeds(0.15))?;
        Some(format!(
            "round trips to member {} take more than 0.15 s",
            slow.label("To")
        ))
    }),
    rule(Kind::SlowRequests, MINUTE, |metrics| {
        let slow = metrics
            .series("grpc_server_handling_seconds")
            .filter(is_short_call)
            .find(|series| series.p99_exceeds(0.15))?;
        Some(format!(
            "calls of {} often take more than 0.15 s",
            slow.label("grpc_method")
        ))
    }),
    rule(Kind::Lagging, MINUTE, |metrics| {
        let lag = metrics.gauge("quorate_replica_lag_seconds");
        (lag > 1.0).then(|| format!("it is {lag:.0} s behind the leader"))
    }),
    rule(Kind::FailingWork, 180 * MINUTE, |metrics| {
        let interval = metrics.gauge("quorate_verification_interval_seconds");
        let is_overdue = |last: &Series<'_>| {
            interval > 0.0 && metrics.unix_seconds - last.gauge() > 2.0 * interval + 7200.0
        };
        let overdue = metrics
            .series("quorate_verification_last_success_timestamp_seconds")
            .find(is_overdue)?;
        Some(format!(
            "the verification of its {} is overdue",
            overdue.label("part")
        ))
    }),
];

#[derive(Default)]
pub(crate) struct Symptoms {
    before: Vec<MetricFamily>,
    /// For each rule, the readings in a row that have shown it.
    streaks: [u32; RULES.len()],
    pub(super) findings: Vec<Finding>,
    pub(super) links: Vec<Link>,
}

impl Symptoms {
    /// Takes the next reading. `peers` are the other members that use Quorate's protocol.
    pub(crate) fn read(&mut self, mut now: Vec<MetricFamily>, peers: &[u64], time_ms: i64) {
        // Nearly all pairs of a method and a code never occur.
        for family in now
            .iter_mut()
            .filter(|family| family.get_field_type() == MetricType::COUNTER)
        {
            family
                .mut_metric()
                .retain(|metric| metric.get_counter().get_value() > 0.0);
            family.mut_metric().shrink_to_fit();
        }
        let metrics = Interval {
            before: &self.before,
            now: &now,
            unix_seconds: time_ms as f64 / 1e3,
            used: Default::default(),
        };
        self.findings.clear();
        for (rule, streak) in RULES.iter().zip(&mut self.streaks) {
            let detail = (rule.find)(&metrics);
            *streak = if detail.is_some() {
                streak.saturating_add(1)
            } else {
                0
            };
            self.findings.extend(
                detail
                    .filter(|_| *streak >= rule.readings)
                    .map(|detail| rule.kind.found(detail)),
            );
        }
        self.links = peers.iter().map(|to| link(&metrics, *to, &self.links)).collect();
        let broken = self.links.iter().filter(|link| link.is_broken);
        self.findings.extend(
            broken.map(|link| Kind::BrokenLink.found(format!("it cannot reach member {:x}", link.to))),
        );
        let used = metrics.used.into_inner();
        now.retain(|family| used.contains(&family.name()));
        self.before = now;
    }
}

fn link(metrics: &Interval<'_>, to: u64, before: &[Link]) -> Link {
    let find = |name, label| {
        metrics
            .series(name)
            .find(|series| u64::from_str_radix(series.label(label), 16) == Ok(to))
    };
    let before = before.iter().find(|link| link.to == to);
    let mut link = before.copied().unwrap_or_default();
    link.to = to;
    link.is_connected =
        find("etcd_network_active_peers", "Remote").is_some_and(|series| series.gauge() > 0.0);
    link.is_broken = !link.is_connected && before.is_some_and(|before| !before.is_connected);
    if let Some(seconds) = find(ROUND_TRIPS, "To").and_then(Series::mean) {
        link.round_trip_ms = (seconds * 1e3) as f32;
    }
    link
}

/// Streams and waits for a lock often end with the deadline of their client, and installers repeat a change of members
/// until the cluster allows it. A health probe fails during every election, which has findings of its own.
/// The console's own queries say nothing about applications, and the page that sends them shows their errors.
fn is_short_call(series: &Series<'_>) -> bool {
    series.label("grpc_type") == "unary"
        && ![
            "etcdserverpb.Cluster",
            "quorate.console.v1.Console",
            "quorate.attribution.v1.Attribution",
        ]
        .contains(&series.label("grpc_service"))
        && !["Lock", "Campaign", "Defragment", "Check"].contains(&series.label("grpc_method"))
}

/// Counts for each method, because successful reads would hide failing writes.
fn failed_calls(metrics: &Interval<'_>) -> Option<String> {
    let mut methods: BTreeMap<&str, Vec<Series<'_>>> = BTreeMap::new();
    for series in metrics.series("grpc_server_handled_total").filter(is_short_call) {
        methods
            .entry(series.label("grpc_method"))
            .or_default()
            .push(series);
    }
    methods.iter().find_map(|(method, codes)| {
        let all: f64 = codes.iter().map(|series| series.increase()).sum();
        let is_failure = |series: &&Series<'_>| match series.label("grpc_code") {
            // A client that gives up waiting looks like one that has lost interest.
            "Canceled" => series.increase() >= (all / 2.0).max(3.0),
            code => FAILURES.contains(&code) && series.increase() > 0.0,
        };
        let failures = || codes.iter().filter(is_failure);
        let failed: f64 = failures().map(|series| series.increase()).sum();
        let codes = Vec::from_iter(failures().map(|series| series.label("grpc_code"))).join(" or ");
        (failed > all / 20.0)
            .then(|| format!("{failed} of its last {all} calls of {method} have ended with {codes}"))
    })
}

fn reached_limits(metrics: &Interval<'_>) -> Option<String> {
    let hit = metrics
        .series("quorate_limit_hits_total")
        .filter(|series| series.increase() > 0.0);
    let blocking = metrics
        .series("quorate_limit_blocked")
        .filter(|series| series.gauge() > 0.0);
    let labels = Vec::from_iter(hit.chain(blocking).map(|series| series.label("limit")));
    let reached = Limit::ALL.iter().filter(|limit| labels.contains(&limit.label()));
    (!labels.is_empty()).then(|| Vec::from_iter(reached.map(|limit| limit.advice())).join(". Also, "))
}

fn used_quotas(metrics: &Interval<'_>) -> Option<String> {
    // A large write is rejected long before the quota is used up.
    let rejects = metrics
        .series("grpc_server_handled_total")
        .any(|series| series.label("grpc_code") == "ResourceExhausted" && series.increase() > 0.0);
    let percent_max = if rejects { 50.0 } else { 90.0 };
    let mut found = Vec::new();
    for (used, limit, unit, remedy) in [
        (
            "quorate_quota_keys",
            "quorate_quota_keys_limit",
            "keys",
            "Delete keys",
        ),
        (
            "quorate_quota_bytes",
            "quorate_quota_bytes_limit",
            "bytes",
            "Delete keys",
        ),
        (
            "quorate_quota_history_bytes",
            "quorate_quota_history_bytes_limit",
            "old revisions",
            "Compact the history",
        ),
    ] {
        for limit in metrics.series(limit) {
            let used = metrics
                .series(used)
                .find(|used| used.has_labels_of(limit))
                .map_or(0.0, Series::gauge);
            let share = match 100.0 * used / limit.gauge() {
                100.0.. => "all",
                percent if percent > percent_max => "most",
                _ => continue,
            };
            let (kind, name) = (limit.label("kind"), limit.label("name"));
            found.push(format!("{kind} {name} has used {share} of its quota for {unit}, and writes beyond it are rejected. {remedy}"));
        }
    }
    (!found.is_empty()).then(|| found.join(". The "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use prometheus::{Histogram, HistogramOpts, IntCounterVec, Opts, Registry};

    /// Fault: opening the Load page during an outage causes a problem of its own.
    #[test]
    fn failed_queries_of_the_console_are_no_problem() {
        let labels = ["grpc_type", "grpc_service", "grpc_method", "grpc_code"];
        let calls = IntCounterVec::new(Opts::new("grpc_server_handled_total", "help"), &labels).unwrap();
        let (registry, mut symptoms) = (Registry::new(), Symptoms::default());
        registry.register(Box::new(calls.clone())).unwrap();
        for (service, method, problems) in [
            ("quorate.attribution.v1.Attribution", "Sizes", 0),
            ("quorate.console.v1.Console", "Tree", 0),
            ("etcdserverpb.KV", "Range", 1),
        ] {
            calls
                .with_label_values(&["unary", service, method, "Unavailable"])
                .inc();
            symptoms.read(registry.gather(), &[], 0);
            assert_eq!(symptoms.findings.len(), problems, "{method}");
        }
    }

    #[test]
    fn problems_begin_and_end_with_their_symptoms() {
        let labels = ["grpc_type", "grpc_method", "grpc_code"];
        let calls = IntCounterVec::new(Opts::new("grpc_server_handled_total", "help"), &labels).unwrap();
        let syncs =
            Histogram::with_opts(HistogramOpts::new("etcd_disk_wal_fsync_duration_seconds", "help")).unwrap();
        let (registry, mut symptoms) = (Registry::new(), Symptoms::default());
        registry.register(Box::new(calls.clone())).unwrap();
        registry.register(Box::new(syncs.clone())).unwrap();
        let mut read = |method, code, sync_seconds, peers: &[u64]| {
            calls.with_label_values(&["unary", "Range", "OK"]).inc_by(1000);
            calls.with_label_values(&["unary", method, code]).inc_by(3);
            syncs.observe(sync_seconds);
            symptoms.read(registry.gather(), peers, 0);
            Vec::from_iter(symptoms.findings.iter().map(Finding::kind))
        };
        assert_eq!(read("Put", "Unavailable", 0.3, &[]), [Kind::FailedRequests]);
        assert_eq!(read("Range", "Unavailable", 0.3, &[]), []);
        assert_eq!(read("Put", "PermissionDenied", 0.3, &[]), []);
        assert_eq!(read("Lock", "DeadlineExceeded", 0.3, &[]), []);
        assert_eq!(read("Put", "OK", 0.3, &[7]), []);
        assert_eq!(read("Put", "OK", 0.3, &[7]), [Kind::BrokenLink]);
        assert_eq!(read("Put", "OK", 0.3, &[]), [Kind::SlowLog]);
        assert_eq!(read("Put", "OK", 0.001, &[]), []);
        assert_eq!(read("Check", "Unavailable", 0.001, &[]), []);
        assert_eq!(read("Range", "Canceled", 0.001, &[]), []);
        assert_eq!(read("Put", "Canceled", 0.001, &[]), [Kind::FailedRequests]);
    }
}
