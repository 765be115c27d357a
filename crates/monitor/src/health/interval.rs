//! Two readings of the metrics, and the changes between them.

use prometheus::proto::{Metric, MetricFamily};
use std::cell::RefCell;

pub(super) struct Interval<'a> {
    pub(crate) before: &'a [MetricFamily],
    pub(crate) now: &'a [MetricFamily],
    pub(crate) unix_seconds: f64,
    /// The metrics that were looked at. Only they are kept for the next interval.
    pub(crate) used: RefCell<Vec<&'static str>>,
}

#[derive(Clone, Copy)]
pub(super) struct Series<'a> {
    before: &'a [Metric],
    now: &'a Metric,
}

impl<'a> Interval<'a> {
    pub(crate) fn series(&self, name: &'static str) -> impl Iterator<Item = Series<'a>> + use<'a> {
        self.used.borrow_mut().push(name);
        let [before, now] = [self.before, self.now].map(|families| {
            families
                .iter()
                .find(|family| family.name() == name)
                .map_or(&[][..], MetricFamily::get_metric)
        });
        now.iter().map(move |now| Series { before, now })
    }

    pub(crate) fn gauge(&self, name: &'static str) -> f64 {
        self.series(name).map(Series::gauge).sum()
    }
}

impl<'a> Series<'a> {
    pub(crate) fn label(self, name: &str) -> &'a str {
        self.now
            .get_label()
            .iter()
            .find(|label| label.name() == name)
            .map_or("", |label| label.value())
    }

    pub(crate) fn has_labels_of(self, other: Series<'_>) -> bool {
        self.now.get_label() == other.now.get_label()
    }

    pub(crate) fn gauge(self) -> f64 {
        self.now.get_gauge().get_value()
    }

    fn change(self, value: impl Fn(&Metric) -> f64) -> f64 {
        let before = self
            .before
            .iter()
            .find(|before| before.get_label() == self.now.get_label());
        value(self.now) - before.map_or(0.0, &value)
    }

    pub(crate) fn increase(self) -> f64 {
        self.change(|metric| metric.get_counter().get_value())
    }

    fn samples(self) -> f64 {
        self.change(|metric| metric.get_histogram().get_sample_count() as f64)
    }

    pub(crate) fn mean(self) -> Option<f64> {
        let samples = self.samples();
        (samples > 0.0).then(|| self.change(|metric| metric.get_histogram().get_sample_sum()) / samples)
    }

    /// Returns whether more than one sample in a hundred is certainly above the limit.
    pub(crate) fn p99_exceeds(self, limit: f64) -> bool {
        let above = self.change(|metric| {
            let histogram = metric.get_histogram();
            let below = histogram
                .get_bucket()
                .iter()
                .find(|bucket| bucket.upper_bound() >= limit);
            below.map_or(0, |below| {
                histogram
                    .get_sample_count()
                    .saturating_sub(below.cumulative_count())
            }) as f64
        });
        above > self.samples() / 100.0
    }
}
