//! Declares metrics as a table.

/// Declares a struct of metrics, which is their collector too.
///
/// The comment of a field is the help text that Prometheus gets. After the name of a metric follow its labels, and then the
/// buckets of a histogram.
macro_rules! metrics {
    ($(#[$doc:meta])* struct $table:ident {
        $($(#[doc = $help:literal])+ $field:ident: $kind:ident = $name:literal $(, $argument:expr)*;)*
    }) => {
        $(#[$doc])*
        #[derive(Clone)]
        pub(crate) struct $table {
            $(pub $field: prometheus::$kind,)*
        }

        impl $table {
            pub(crate) fn new() -> prometheus::Result<$table> {
                let opts = |name, help: &str| prometheus::Opts::new(name, help.trim_start());
                Ok($table {
                    $($field: metrics!($kind, opts($name, concat!($($help),+)) $(, $argument)*)?,)*
                })
            }
        }

        impl prometheus::core::Collector for $table {
            fn desc(&self) -> Vec<&prometheus::core::Desc> {
                [$(self.$field.desc()),*].concat()
            }

            fn collect(&self) -> Vec<prometheus::proto::MetricFamily> {
                [$(self.$field.collect()),*].into_iter().flatten().collect()
            }
        }
    };
    (Histogram, $opts:expr, $buckets:expr) => {
        prometheus::Histogram::with_opts(prometheus::HistogramOpts::from($opts).buckets($buckets))
    };
    (HistogramVec, $opts:expr, $labels:expr, $buckets:expr) => {
        prometheus::HistogramVec::new(prometheus::HistogramOpts::from($opts).buckets($buckets), &$labels)
    };
    ($kind:ident, $opts:expr) => { prometheus::$kind::with_opts($opts) };
    ($kind:ident, $opts:expr, $labels:expr) => { prometheus::$kind::new($opts, &$labels) };
}

pub(crate) use metrics;

/// Returns `count` bucket bounds. Each is twice the previous one.
pub(crate) fn doubling(start: f64, count: usize) -> Vec<f64> {
    let bounds = std::iter::successors(Some(start), |bound| Some(bound * 2.0));
    bounds.take(count).collect()
}
