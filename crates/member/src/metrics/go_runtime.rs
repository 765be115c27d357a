//! Metrics with the names of Go's runtime metrics, for dashboards and alerts made for etcd. They report the closest
//! equivalents in this process: anonymous memory for the heap, threads for goroutines. Metrics without an equivalent,
//! such as those of the garbage collector, are zero.

use super::scraped::Readings;
use procfs::process::Status;
use prometheus::core::{Collector, Desc};
use prometheus::proto::{Metric, MetricFamily, MetricType, Summary};
use prometheus::{IntCounter, IntGauge, IntGaugeVec, Opts};

/// Gauges without an equivalent.
const GAUGES: [&str; 11] = [
    "go_gc_gogc_percent",
    "go_memstats_buck_hash_sys_bytes",
    "go_memstats_gc_sys_bytes",
    "go_memstats_heap_objects",
    "go_memstats_last_gc_time_seconds",
    "go_memstats_mcache_inuse_bytes",
    "go_memstats_mcache_sys_bytes",
    "go_memstats_mspan_inuse_bytes",
    "go_memstats_mspan_sys_bytes",
    "go_memstats_next_gc_bytes",
    "go_memstats_other_sys_bytes",
];

/// Counters without an equivalent.
const COUNTERS: [&str; 3] = [
    "go_memstats_alloc_bytes_total",
    "go_memstats_frees_total",
    "go_memstats_mallocs_total",
];

const NOTHING: &str = "Always 0: this server is not written in Go.";

/// Process state reported by the kernel; sizes in bytes.
struct Process {
    threads: u64,
    processors: u64,
    resident: u64,
    mapped: u64,
    stack: u64,
}

impl Process {
    fn now() -> Process {
        let status = procfs::process::Process::myself()
            .and_then(|process| process.status())
            .ok();
        let bytes = |kib: fn(&Status) -> Option<u64>| status.as_ref().and_then(kib).unwrap_or(0) << 10;
        Process {
            threads: status.as_ref().map_or(0, |status| status.threads),
            processors: std::thread::available_parallelism().map_or(1, |count| count.get() as u64),
            resident: bytes(|status| status.rssanon),
            mapped: bytes(|status| status.vmdata),
            stack: bytes(|status| status.vmstk),
        }
    }

    fn idle(&self) -> u64 {
        self.mapped.saturating_sub(self.resident)
    }
}

/// Reads all of these metrics.
pub(crate) fn read() -> prometheus::Result<Readings> {
    let (process, mut readings) = (Process::now(), Readings::new());
    let mut add = |names: &[&str], value: u64, help: &str| {
        for name in names {
            let gauge = IntGauge::new(*name, help)?;
            gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
            readings.push(Box::new(gauge));
        }
        prometheus::Result::Ok(())
    };
    let help = "Number of threads: this server is not written in Go.";
    add(&["go_goroutines"], process.threads, help)?;
    add(&["go_threads"], process.threads, "Number of threads.")?;
    let help = "Number of available processors.";
    add(&["go_sched_gomaxprocs_threads"], process.processors, help)?;
    let names = [
        "go_memstats_alloc_bytes",
        "go_memstats_heap_alloc_bytes",
        "go_memstats_heap_inuse_bytes",
    ];
    add(&names, process.resident, "Resident anonymous memory.")?;
    let help = "Mapped anonymous memory.";
    add(&["go_memstats_heap_sys_bytes"], process.mapped, help)?;
    let help = "Mapped anonymous memory that is not resident.";
    let names = ["go_memstats_heap_idle_bytes", "go_memstats_heap_released_bytes"];
    add(&names, process.idle(), help)?;
    let names = ["go_memstats_stack_inuse_bytes", "go_memstats_stack_sys_bytes"];
    add(&names, process.stack, "Stack size of the main thread.")?;
    let help = "Mapped anonymous memory and stack.";
    add(&["go_memstats_sys_bytes"], process.mapped + process.stack, help)?;
    let help = "No limit: there is no garbage collector.";
    add(&["go_gc_gomemlimit_bytes"], u64::MAX, help)?;
    add(&GAUGES, 0, NOTHING)?;
    for name in COUNTERS {
        readings.push(Box::new(IntCounter::new(name, NOTHING)?));
    }
    let opts = Opts::new("go_info", "Language of the server; the value is always 1.");
    let language = IntGaugeVec::new(opts, &["version"])?;
    language.with_label_values(&["none (rust)"]).set(1);
    readings.push(Box::new(language));
    readings.push(Box::new(Collections));
    Ok(readings)
}

/// An empty summary, which the library cannot create itself.
struct Collections;

impl Collector for Collections {
    fn desc(&self) -> Vec<&Desc> {
        Vec::new()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let mut metric = Metric::default();
        metric.set_summary(Summary::default());
        let mut family = MetricFamily::default();
        family.set_name("go_gc_duration_seconds".to_owned());
        family.set_help("Always empty: this server has no garbage collector.".to_owned());
        family.set_field_type(MetricType::SUMMARY);
        family.set_metric(vec![metric]);
        vec![family]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::scraped::Scraped;
    use prometheus::{Registry, TextEncoder};

    #[test]
    fn go_runtime_metrics_are_exported() {
        let registry = Registry::new();
        registry.register(Box::new(Scraped::new(read).unwrap())).unwrap();
        let text = TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
        for line in [
            "# TYPE go_gc_duration_seconds summary",
            "go_gc_duration_seconds_count 0",
            "go_info{version=\"none (rust)\"} 1",
            "# TYPE go_memstats_mallocs_total counter",
            "go_memstats_next_gc_bytes 0",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} in:\n{text}");
        }
        assert!(
            !text.contains("\ngo_threads 0\n") && !text.contains("\ngo_memstats_alloc_bytes 0\n"),
            "{text}"
        );
    }

    /// Fault: kibibytes or pages are reported as bytes.
    #[test]
    fn sizes_are_in_bytes() {
        let block = std::hint::black_box(vec![1u8; 32 << 20]);
        let process = Process::now();
        assert!(process.resident.min(process.mapped) >= block.len() as u64);
        assert!(crate::system_memory::anonymous_bytes() >= Some(block.len()));
    }
}
