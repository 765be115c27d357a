//! The list of this member's problems: those that its node knows, and those that show in its metrics.

pub(crate) mod alone;
pub(crate) mod auth_failures;
mod dead_tokens;
mod history;
mod interval;
mod leased_keys;
mod symptoms;

use super::Shared;
use console::pb::finding::Kind;
use console::pb::{Finding, MemberHealth};
use history::HistorySize;
use parking_lot::Mutex;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGaugeVec, Opts};
use std::sync::{Arc, Weak};
use symptoms::Symptoms;

#[derive(Default)]
pub(crate) struct Health {
    pub symptoms: Mutex<Symptoms>,
    /// The problems in the last status. A scrape must not wait for the disk to get a new one.
    pub in_status: Mutex<Vec<Kind>>,
    pub(crate) auth_failures: auth_failures::AuthFailures,
    pub(crate) dead_tokens: dead_tokens::DeadTokens,
    history: HistorySize,
}

impl Shared {
    fn findings(&self) -> Vec<Finding> {
        let mut findings = self.node.findings();
        if !self.opening.is_open() && self.node.leader().is_some() {
            findings.push(Kind::Lagging.found("it does not serve clients yet"));
        }
        findings.extend_from_slice(&self.health.symptoms.lock().findings);
        findings.extend(self.health.auth_failures.finding());
        let alone = alone::lone_member_warning(&self.node, &self.more.listed_members);
        findings.extend(alone.map(|detail| Kind::Settings.found(detail)));
        let key_bytes = self.node.lessor().lock().key_bytes() as u64;
        findings.extend(leased_keys::finding(key_bytes, self.options.console.memory_limit));
        findings
    }

    pub fn member_health(&self) -> MemberHealth {
        let mut health = MemberHealth::default();
        health.member = self.node.member_id().0;
        health.findings = self.findings();
        health.links.clone_from(&self.health.symptoms.lock().links);
        health.history_bytes = self.health.history.get(&self.node, &self.phase).unwrap_or(-1);
        health.live_bytes = self.node.live_size().map_or(0, |bytes| bytes as i64);
        health
    }
}

/// Shows the list as a metric.
pub(crate) struct ProblemCollector {
    shared: Weak<Shared>,
    gauges: IntGaugeVec,
}

impl ProblemCollector {
    pub fn register(shared: &Arc<Shared>) -> prometheus::Result<()> {
        let options = Opts::new(
            "quorate_problem",
            "Whether this member has a problem of this kind.",
        );
        let gauges = IntGaugeVec::new(options, &["kind"])?;
        shared.registry.register(Box::new(ProblemCollector {
            shared: Arc::downgrade(shared),
            gauges,
        }))
    }
}

impl Collector for ProblemCollector {
    fn desc(&self) -> Vec<&Desc> {
        self.gauges.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Some(shared) = self.shared.upgrade() else {
            return Vec::new();
        };
        let mut found = shared.health.in_status.lock().clone();
        found.extend(shared.findings().iter().map(Finding::kind));
        for kind in Kind::all() {
            self.gauges
                .with_label_values(&[kind.as_str_name().to_lowercase()])
                .set(found.contains(&kind).into());
        }
        self.gauges.collect()
    }
}
