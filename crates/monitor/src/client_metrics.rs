//! Metrics about the applications that use a member. A scrape only copies the results of background work.

use crate::monitor::Monitor;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntCounterVec, IntGaugeVec, Opts};
use std::sync::{Arc, Weak};

/// The label `service` would collide with the one that the Prometheus Operator adds to each target.
const PREFIX: &[&str] = &["prefix"];

/// Created again for each scrape, because scrapes can overlap and series can end.
struct Readings {
    instances: IntGaugeVec,
    expired: IntCounterVec,
    omitted: IntGaugeVec,
    certificate: IntGaugeVec,
}

impl Readings {
    fn new() -> prometheus::Result<Readings> {
        let gauge = |name: &str, help: &str, labels: &[&str]| IntGaugeVec::new(Opts::new(name, help), labels);
        let expired = Opts::new(
            "quorate_service_expired_instances_total",
            "Instances of a service whose lease expired while this member was leader.",
        );
        Ok(Readings {
            instances: gauge(
                "quorate_service_instances",
                "Registered instances of a service.",
                PREFIX,
            )?,
            expired: IntCounterVec::new(expired, PREFIX)?,
            omitted: gauge(
                "quorate_service_omitted_instances",
                "Instances under a listed prefix whose service has no series, because there are too many or its name is too long.",
                PREFIX,
            )?,
            certificate: gauge(
                "quorate_tls_client_certificate_not_after_timestamp_seconds",
                "Time at which the first certificate of a recent client expires.",
                &[],
            )?,
        })
    }

    fn all(&self) -> [&dyn Collector; 4] {
        [&self.instances, &self.expired, &self.omitted, &self.certificate]
    }
}

pub(crate) struct ClientMetrics {
    monitor: Weak<Monitor>,
    /// Only for their descriptions.
    described: Readings,
}

impl ClientMetrics {
    pub(crate) fn new(monitor: &Arc<Monitor>) -> prometheus::Result<ClientMetrics> {
        Ok(ClientMetrics {
            monitor: Arc::downgrade(monitor),
            described: Readings::new()?,
        })
    }
}

impl Collector for ClientMetrics {
    fn desc(&self) -> Vec<&Desc> {
        self.described
            .all()
            .into_iter()
            .flat_map(Collector::desc)
            .collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let (Some(monitor), Ok(readings)) = (self.monitor.upgrade(), Readings::new()) else {
            return Vec::new();
        };
        let services = monitor.services.lock();
        for series in services.series() {
            readings
                .instances
                .with_label_values(&[series.label])
                .set(series.instances);
            readings
                .expired
                .with_label_values(&[series.label])
                .inc_by(series.expired);
        }
        for (label, instances) in services.omitted() {
            readings.omitted.with_label_values(&[label]).set(instances);
        }
        drop(services);
        if let Some(seconds) = monitor.frontend.certificates().first_expiry() {
            readings.certificate.with_label_values::<&str>(&[]).set(seconds);
        }
        readings.all().into_iter().flat_map(Collector::collect).collect()
    }
}
