//! Latency histograms.

use api::methods::Rpc;
use console::pb::MethodCalls;
use prometheus::core::Collector;
use prometheus::{Histogram, HistogramOpts, HistogramVec, Registry, exponential_buckets, proto};
use std::collections::BTreeMap;
use std::sync::OnceLock;

/// `etcd_server_request_duration_seconds`: latency of requests to the state machine, by type.
pub(super) struct Durations {
    vec: HistogramVec,
    /// Indexed by method, then by success. As in etcd, a series is created by its first request.
    series: Vec<[OnceLock<Histogram>; 2]>,
}

impl Durations {
    pub(crate) fn register(registry: &Registry) -> prometheus::Result<Durations> {
        let options = HistogramOpts::new(
            "etcd_server_request_duration_seconds",
            "Response latency distribution in seconds for each type.",
        );
        let vec = HistogramVec::new(
            options.buckets(exponential_buckets(0.001, 2.0, 14)?),
            &["type", "success"],
        )?;
        registry.register(Box::new(vec.clone()))?;
        // Creates one series, because a family without series is not exported at all.
        vec.with_label_values(&["Put", "true"]);
        Ok(Durations {
            vec,
            series: Rpc::ALL.iter().map(|_| Default::default()).collect(),
        })
    }

    pub(crate) fn observe(&self, method: Rpc, seconds: f64, succeeded: bool) {
        let Some(kind) = kind(method) else {
            return;
        };
        self.series[method as usize][usize::from(succeeded)]
            .get_or_init(|| {
                self.vec
                    .with_label_values(&[kind, if succeeded { "true" } else { "false" }])
            })
            .observe(seconds);
    }
}

/// Reads the histograms of [`Durations`].
pub(crate) struct CallCounters(HistogramVec);

impl CallCounters {
    pub(super) fn of(durations: &Durations) -> CallCounters {
        CallCounters(durations.vec.clone())
    }

    /// Returns the counters of all methods that have been called.
    pub(crate) fn read(&self) -> Vec<MethodCalls> {
        let mut calls: BTreeMap<String, MethodCalls> = BTreeMap::new();
        for metric in self.0.collect().iter().flat_map(|family| family.get_metric()) {
            let label = |name| {
                let labels = metric.get_label().iter();
                labels
                    .clone()
                    .find(|label| label.name() == name)
                    .map_or("", |label| label.value())
            };
            let method = label("type").to_owned();
            let histogram = metric.get_histogram();
            let count = histogram.get_sample_count() as i64;
            let found = calls.entry(method.clone()).or_insert_with(|| MethodCalls {
                method,
                ..Default::default()
            });
            let us = (histogram.get_sample_sum() * 1e6) as i64;
            if label("success") == "true" {
                found.succeeded += count;
            } else {
                found.failed += count;
                found.failed_us += us;
                add_latencies(&mut found.failed_latencies, histogram);
            }
            found.total_us += us;
            add_latencies(&mut found.latencies, histogram);
        }
        let called = calls.into_values();
        called
            .filter(|calls| calls.succeeded + calls.failed > 0)
            .collect()
    }
}

/// Adds the number of calls in each bucket, and last the number of calls above all buckets.
fn add_latencies(latencies: &mut Vec<i64>, histogram: &proto::Histogram) {
    let buckets = histogram.get_bucket();
    latencies.resize(buckets.len() + 1, 0);
    let totals = buckets.iter().map(|bucket| bucket.cumulative_count());
    let mut below = 0;
    for (latency, total) in latencies
        .iter_mut()
        .zip(totals.chain([histogram.get_sample_count()]))
    {
        *latency += total.saturating_sub(below) as i64;
        below = total;
    }
}

/// Returns etcd's `type` label for a method; `None` if the method is not a request to the state machine.
fn kind(method: Rpc) -> Option<&'static str> {
    Some(match method {
        Rpc::Range => "Range",
        Rpc::Put => "Put",
        Rpc::DeleteRange => "DeleteRange",
        Rpc::Txn => "Txn",
        Rpc::Compact => "Compaction",
        Rpc::LeaseGrant => "LeaseGrant",
        Rpc::LeaseRevoke => "LeaseRevoke",
        Rpc::Alarm => "Alarm",
        Rpc::Authenticate => "Authenticate",
        Rpc::AuthEnable => "AuthEnable",
        Rpc::AuthDisable => "AuthDisable",
        Rpc::AuthStatus => "AuthStatus",
        Rpc::UserAdd => "AuthUserAdd",
        Rpc::UserDelete => "AuthUserDelete",
        Rpc::UserChangePassword => "AuthUserChangePassword",
        Rpc::UserGrantRole => "AuthUserGrantRole",
        Rpc::UserGet => "AuthUserGet",
        Rpc::UserRevokeRole => "AuthUserRevokeRole",
        Rpc::UserList => "AuthUserList",
        Rpc::RoleAdd => "AuthRoleAdd",
        Rpc::RoleGrantPermission => "AuthRoleGrantPermission",
        Rpc::RoleGet => "AuthRoleGet",
        Rpc::RoleRevokePermission => "AuthRoleRevokePermission",
        Rpc::RoleDelete => "AuthRoleDelete",
        Rpc::RoleList => "AuthRoleList",
        _ => return None,
    })
}

/// Time from passing on a watch response until its stream asks for the next. This is the delay caused by the client and
/// the network.
pub(crate) struct WatchSend {
    /// Responses with events.
    pub(crate) events: Histogram,
    /// The same duration, divided by the number of events.
    pub(crate) per_event: Histogram,
    /// Responses that report that a watcher was created or canceled.
    pub(crate) control: Histogram,
    /// Progress notifications.
    pub(crate) progress: Histogram,
}

impl WatchSend {
    pub(crate) fn register(registry: &Registry) -> prometheus::Result<WatchSend> {
        let histogram = |name: &str, help: &str| -> prometheus::Result<Histogram> {
            let name = format!("etcd_debugging_server_watch_send_loop_{name}_seconds");
            let options = HistogramOpts::new(name, help).buckets(exponential_buckets(0.001, 2.0, 14)?);
            let histogram = Histogram::with_opts(options)?;
            registry.register(Box::new(histogram.clone()))?;
            Ok(histogram)
        };
        Ok(WatchSend {
            events: histogram(
                "watch_stream_duration",
                "The total duration in seconds of running through the send loop watch stream response.",
            )?,
            per_event: histogram(
                "watch_stream_duration_per_event",
                "The average duration per event in seconds of running through the send loop watch stream response.",
            )?,
            control: histogram(
                "control_stream_duration",
                "The total duration in seconds of running through the send loop control stream response.",
            )?,
            progress: histogram(
                "progress_duration",
                "The total duration in seconds of running through the progress loop control stream response.",
            )?,
        })
    }
}
