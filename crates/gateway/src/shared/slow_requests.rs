//! The latest slow requests, for the log and the console.

use super::Shared;
use admission::memory::ConnectionMemory;
use api::methods::Rpc;
use api::status::code_name;
use bytes::Bytes;
use console::pb::{SlowRequest, Stage};
use node::RequestStats;
use parking_lot::Mutex;
use std::fmt::Write;
use std::time::{Duration, SystemTime};
use support::fair_table::FairQueue;
use tonic::Code;

/// Number of requests that are kept.
const REQUESTS_MAX: usize = 300;
/// Bytes that are kept of a key.
const KEY_BYTES_MAX: usize = 1000;

/// The latest slow requests, by user, or without one by address.
pub(crate) struct SlowRequests(Mutex<FairQueue<String, SlowRequest>>);

impl Default for SlowRequests {
    fn default() -> SlowRequests {
        SlowRequests(Mutex::new(FairQueue::new(REQUESTS_MAX)))
    }
}

impl SlowRequests {
    fn add(&self, request: SlowRequest) {
        let party = if request.user.is_empty() {
            &request.client
        } else {
            &request.user
        };
        self.0.lock().push(party.clone(), request);
    }

    /// Returns at most `max` requests that the caller may see, the newest first.
    pub(crate) fn list(&self, max: usize, may_see: impl Fn(&SlowRequest) -> bool) -> Vec<SlowRequest> {
        let requests = self.0.lock();
        let newest_first = requests.iter().rev().map(|(_, request)| request);
        let visible = newest_first.filter(|request| may_see(request));
        visible.take(max).cloned().collect()
    }
}

/// Returns whether the keys of a request are complete, so that permissions can be checked.
pub(crate) fn has_whole_keys(request: &SlowRequest) -> bool {
    request.key.len() < KEY_BYTES_MAX && request.range_end.len() < KEY_BYTES_MAX
}

/// Describes a call that was slow. Its response has not been sent yet.
#[expect(
    clippy::disallowed_methods,
    reason = "an edge: the time of day is for people who compare reports"
)]
pub(crate) fn describe(
    shared: &Shared,
    method: Rpc,
    code: Code,
    took: Duration,
    stats: Option<&RequestStats>,
    client: Option<&ConnectionMemory>,
) -> SlowRequest {
    let start = SystemTime::now() - took;
    let start = start.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let client = client.and_then(ConnectionMemory::client);
    let mut request = SlowRequest {
        start_ms: start.as_millis() as i64,
        method: method.path(),
        code: code_name(code).to_owned(),
        client: client.map(|client| client.to_string()).unwrap_or_default(),
        total_us: took.as_micros() as i64,
        ..Default::default()
    };
    if let Some(stats) = stats {
        // Copied, because a key shares the memory of its whole request.
        let copy = |key: &Bytes| Bytes::copy_from_slice(&key[..key.len().min(KEY_BYTES_MAX)]);
        let stages = shared.node.request_stages(stats, took);
        request.user.clone_from(&stats.user);
        request.key = copy(&stats.key);
        request.range_end = copy(&stats.range_end);
        request.limit = stats.limit;
        request.revision = stats.revision;
        request.operations = stats.operations as i64;
        request.request_bytes = stats.request_bytes as i64;
        request.response_keys = stats.response_keys as i64;
        request.stages = stages.into_iter().map(|(name, took)| stage(name, took)).collect();
    }
    request
}

/// Logs a slow request and keeps it, after its response has been sent. `took` includes sending.
pub(crate) fn report(shared: &Shared, mut request: SlowRequest, took: Duration) {
    let sending = took.saturating_sub(Duration::from_micros(request.total_us as u64));
    request.stages.push(stage("send", sending));
    request.total_us = took.as_micros() as i64;
    // The names are those of etcd, so that operators find them.
    tracing::warn!(
        "time spent" = ?took,
        remote = request.client,
        "response type" = request.method,
        "request size" = request.request_bytes,
        "response count" = request.response_keys,
        "response size" = request.response_bytes,
        "request content" = content(&request),
        user = request.user,
        code = request.code,
        stages = stages(&request.stages),
        "request stats"
    );
    shared.slow_requests.add(request);
}

fn stage(name: &str, took: Duration) -> Stage {
    Stage {
        name: name.to_owned(),
        us: took.as_micros() as i64,
    }
}

/// Returns the parameters that are set, in protobuf's text format like etcd.
fn content(request: &SlowRequest) -> String {
    let mut text = String::new();
    for (name, value) in [("key", &request.key), ("range_end", &request.range_end)] {
        if !value.is_empty() {
            let _ = write!(text, "{name}:\"{}\" ", value.escape_ascii());
        }
    }
    for (name, value) in [
        ("limit", request.limit),
        ("revision", request.revision),
        ("operations", request.operations),
    ] {
        if value != 0 {
            let _ = write!(text, "{name}:{value} ");
        }
    }
    text.truncate(text.trim_end().len());
    text
}

fn stages(stages: &[Stage]) -> String {
    let texts = stages.iter().map(|Stage { name, us }| {
        let took = Duration::from_micros(*us as u64);
        format!("{name} {took:?}")
    });
    texts.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_visible_requests_are_listed() {
        let requests = SlowRequests::default();
        for number in 0..1000 {
            requests.add(SlowRequest {
                limit: number,
                ..Default::default()
            });
        }
        let limits = |max, may_see: fn(&SlowRequest) -> bool| -> Vec<i64> {
            let found = requests.list(max, may_see).into_iter();
            found.map(|request| request.limit).collect()
        };
        assert_eq!(limits(2, |_| true), [999, 998]);
        assert_eq!(limits(2, |request| request.limit % 10 == 0), [990, 980]);
        assert_eq!(limits(usize::MAX, |_| true).len(), REQUESTS_MAX);
    }

    #[test]
    fn a_busy_user_does_not_push_out_another() {
        let requests = SlowRequests::default();
        for user in ["billing"].into_iter().chain(["busy"; 1000]) {
            requests.add(SlowRequest {
                user: user.into(),
                ..Default::default()
            });
        }
        assert_eq!(requests.list(10, |request| request.user == "billing").len(), 1);
    }

    #[test]
    fn the_log_shows_what_was_requested_and_where_the_time_went() {
        let request = SlowRequest {
            key: Bytes::from_static(b"a\xff\""),
            limit: 7,
            stages: vec![
                stage("queue", Duration::from_micros(15)),
                stage("log", Duration::from_millis(1200)),
            ],
            ..Default::default()
        };
        assert_eq!(content(&request), r#"key:"a\xff\"" limit:7"#);
        assert_eq!(stages(&request.stages), "queue 15µs, log 1.2s");
        assert_eq!(content(&SlowRequest::default()), "");
    }
}
