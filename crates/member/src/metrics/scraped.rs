//! Metrics whose values are read at each scrape.

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;

/// Metrics with their present values.
pub(crate) type Readings = Vec<Box<dyn Collector>>;

/// Collector that creates its metrics again for each scrape, because scrapes can overlap.
pub(crate) struct Scraped {
    read: fn() -> prometheus::Result<Readings>,
    /// Only for their descriptions.
    described: Readings,
}

impl Scraped {
    pub(crate) fn new(read: fn() -> prometheus::Result<Readings>) -> prometheus::Result<Scraped> {
        read().map(|described| Scraped { read, described })
    }
}

impl Collector for Scraped {
    fn desc(&self) -> Vec<&Desc> {
        self.described.iter().flat_map(|metric| metric.desc()).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let readings = (self.read)().unwrap_or_default();
        readings.iter().flat_map(|metric| metric.collect()).collect()
    }
}
