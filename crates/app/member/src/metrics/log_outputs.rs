//! The metric of the log's outputs.

use prometheus::IntCounter;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use std::sync::{Mutex, PoisonError};

/// Reads the number of dropped lines at each scrape.
pub struct LogMetrics {
    dropped: IntCounter,
    /// Two scrapes must not both add the same difference.
    scrape: Mutex<()>,
}

impl LogMetrics {
    pub fn new() -> prometheus::Result<LogMetrics> {
        let help = "Log lines that were dropped because their output was stuck or failed.";
        Ok(LogMetrics {
            dropped: IntCounter::new("quorate_log_dropped_lines_total", help)?,
            scrape: Mutex::new(()),
        })
    }
}

impl Collector for LogMetrics {
    fn desc(&self) -> Vec<&Desc> {
        self.dropped.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let _scrape = self.scrape.lock().unwrap_or_else(PoisonError::into_inner);
        self.dropped.inc_by(logging::dropped_lines() - self.dropped.get());
        self.dropped.collect()
    }
}
