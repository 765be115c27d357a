//! Metrics of the certificates that the process presents or trusts.

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGaugeVec, Opts};

/// Collector that looks at the certificates at each scrape, so that it follows replaced files.
pub struct CertificateMetrics {
    /// Only for their descriptions. Each scrape fills its own gauges, because scrapes can overlap.
    described: [IntGaugeVec; 2],
}

impl CertificateMetrics {
    /// Creates the collector.
    pub fn new() -> prometheus::Result<CertificateMetrics> {
        Ok(CertificateMetrics { described: gauges()? })
    }
}

fn gauges() -> prometheus::Result<[IntGaugeVec; 2]> {
    let gauge = |name, help| IntGaugeVec::new(Opts::new(name, help), &["file", "subject"]);
    Ok([
        gauge(
            "quorate_tls_certificate_not_before_timestamp_seconds",
            "Time from which a presented or trusted certificate is valid.",
        )?,
        gauge(
            "quorate_tls_certificate_not_after_timestamp_seconds",
            "Time at which a presented or trusted certificate expires.",
        )?,
    ])
}

impl Collector for CertificateMetrics {
    fn desc(&self) -> Vec<&Desc> {
        self.described.iter().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Ok([not_before, not_after]) = gauges() else {
            return Vec::new();
        };
        for certificate in tls::certificates_in_use() {
            let labels = [certificate.file.display().to_string(), certificate.subject];
            not_before.with_label_values(&labels).set(certificate.not_before);
            not_after.with_label_values(&labels).set(certificate.not_after);
        }
        [not_before, not_after]
            .iter()
            .flat_map(Collector::collect)
            .collect()
    }
}
