//! Reports the member's problems: to the console, to health checks and as a metric.

use super::{alone, leased_keys};
use crate::client_metrics::ClientMetrics;
use crate::monitor::Monitor;
use console::pb::finding::Kind;
use console::pb::{Finding, MemberHealth};
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGaugeVec, Opts, Registry};
use std::sync::{Arc, Weak};

const AUTH_FAILURES: &str = "it keeps rejecting the credentials of some clients";

/// Removes the names and addresses, which only administrators may see.
pub(crate) fn redact(health: &mut MemberHealth) {
    for finding in health
        .findings
        .iter_mut()
        .filter(|finding| finding.kind() == Kind::AuthFailures)
    {
        finding.detail = AUTH_FAILURES.to_owned();
    }
}

impl Monitor {
    /// Returns why clients should use other members, even if this one can still answer them.
    pub fn unready_reason(&self) -> Option<String> {
        if !self.frontend.is_open() {
            return Some("member does not serve clients yet".into());
        }
        for finding in self.node.maintenance().findings() {
            match finding.kind() {
                Kind::Settings => return Some(finding.detail),
                Kind::BrokenLink => return Some("member cannot connect to the leader".into()),
                Kind::Lagging => return Some("member lags behind the others".into()),
                _ => {}
            }
        }
        // The member still serves, but only until its memory is full.
        let is_stalled = self.node.raft().writing_for() > 2 * self.node.election_timeout();
        is_stalled.then(|| "the disk of the log has stalled".into())
    }

    fn findings(&self) -> Vec<Finding> {
        let mut findings = self.node.maintenance().findings();
        if !self.frontend.is_open() && self.node.leader().is_some() {
            findings.push(Kind::Lagging.found("it does not serve clients yet"));
        }
        findings.extend_from_slice(&self.health.symptoms.lock().findings);
        let failing = self.options.rejections.failing_clients();
        findings
            .extend(failing.map(|clients| Kind::AuthFailures.found(format!("{AUTH_FAILURES}: {clients}"))));
        let alone = alone::lone_member_warning(&self.node, &self.options.listed_members);
        findings.extend(alone.map(|detail| Kind::Settings.found(detail)));
        let key_bytes = self.node.leases().read(|leases| leases.key_bytes()) as u64;
        findings.extend(leased_keys::finding(key_bytes, self.options.memory_limit));
        findings.extend(self.frontend.certificates().finding());
        // Without a leader, its keys may be outdated.
        if self.node.leader().is_some() {
            findings.extend(self.services.lock().finding());
        }
        findings
    }

    /// Returns the problems of this member. They can name clients; see `redact`.
    pub fn member_health(&self) -> MemberHealth {
        let frontend = Arc::clone(&self.frontend);
        let history = self
            .health
            .history
            .get(&self.node, move || frontend.is_stopping());
        let findings = self.findings();
        MemberHealth {
            member: self.node.member_id().0,
            findings,
            links: self.health.symptoms.lock().links.clone(),
            history_bytes: history.unwrap_or(-1),
            live_bytes: self
                .node
                .maintenance()
                .live_size()
                .map_or(0, |bytes| bytes as i64),
        }
    }

    /// Adds `quorate_problem`, and the metrics of services and client certificates.
    pub fn register(self: &Arc<Self>, registry: &Registry) -> prometheus::Result<()> {
        registry.register(Box::new(ClientMetrics::new(self)?))?;
        let options = Opts::new(
            "quorate_problem",
            "Whether this member has a problem of this kind.",
        );
        registry.register(Box::new(ProblemCollector {
            monitor: Arc::downgrade(self),
            gauges: IntGaugeVec::new(options, &["kind"])?,
        }))
    }
}

/// Shows the list as a metric.
struct ProblemCollector {
    monitor: Weak<Monitor>,
    gauges: IntGaugeVec,
}

impl Collector for ProblemCollector {
    fn desc(&self) -> Vec<&Desc> {
        self.gauges.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Some(monitor) = self.monitor.upgrade() else {
            return Vec::new();
        };
        let mut found = monitor.health.in_status.lock().clone();
        found.extend(monitor.findings().iter().map(Finding::kind));
        for kind in Kind::all() {
            self.gauges
                .with_label_values(&[kind.as_str_name().to_lowercase()])
                .set(found.contains(&kind).into());
        }
        self.gauges.collect()
    }
}
