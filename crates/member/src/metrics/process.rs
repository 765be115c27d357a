//! The library's metrics of the process, except that the CPU time is not rounded down to whole seconds.

use prometheus::core::{Collector, Desc};
use prometheus::process_collector::ProcessCollector;
use prometheus::proto::{Counter, MetricFamily};
use rustix::time::{ClockId, clock_gettime};

const CPU_TIME: &str = "process_cpu_seconds_total";

pub(super) struct Process(ProcessCollector);

impl Process {
    pub(super) fn new() -> Process {
        Process(ProcessCollector::for_self())
    }
}

fn cpu_seconds() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

impl Collector for Process {
    fn desc(&self) -> Vec<&Desc> {
        self.0.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let mut families = self.0.collect();
        let cpu_time = families.iter_mut().filter(|family| family.name() == CPU_TIME);
        for metric in cpu_time.flat_map(|family| family.mut_metric()) {
            let mut counter = Counter::default();
            counter.set_value(cpu_seconds());
            metric.set_counter(counter);
        }
        families
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: the rate of a lightly loaded member is zero, with a spike whenever another second is complete.
    #[test]
    fn the_cpu_time_is_not_rounded() {
        let before = cpu_seconds();
        let families = Process::new().collect();
        let family = families.iter().find(|family| family.name() == CPU_TIME).unwrap();
        let reported = family.get_metric()[0].get_counter().get_value();
        assert!((before..=cpu_seconds()).contains(&reported), "{reported}");
    }
}
