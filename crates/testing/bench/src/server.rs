//! Statistics of the servers, from the operating system and from their own metrics.

use crate::client::resolve;
use crate::clock::SECOND;
use crate::options::Options;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// Ticks per second in /proc/PID/stat. Linux has this value on all machines on which the generator runs.
const TICKS: u64 = 100;

/// The processes and endpoints whose statistics are read.
pub(crate) struct Server {
    pids: Vec<u32>,
    endpoints: Vec<String>,
}

/// Totals over all servers since their start.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
pub(crate) struct ServerStats {
    /// Processor time of the servers, nanoseconds.
    pub cpu: u64,
    /// Processor time of this process, nanoseconds.
    pub own_cpu: u64,
    /// Resident memory now, bytes.
    pub rss: u64,
    /// The same without mapped files, bytes.
    pub anonymous: u64,
    /// Largest resident memory so far, bytes.
    pub peak_rss: u64,
    /// Bytes sent to disks.
    pub written: u64,
    /// Fsyncs of the WAL.
    pub fsyncs: u64,
    /// Whether IDs of processes were given.
    pub processes: bool,
}

impl Server {
    /// Creates an instance from the options.
    pub(crate) fn new(options: &Options) -> Server {
        Server::of(&options.server_pid, &options.all_endpoints())
    }

    /// Creates an instance for these processes and endpoints.
    pub(crate) fn of(pids: &[u32], endpoints: &[String]) -> Server {
        Server {
            pids: pids.to_vec(),
            endpoints: endpoints.to_vec(),
        }
    }

    /// Returns the time since the start of the first process, in nanoseconds with a resolution of 10 ms.
    pub(crate) fn age(&self) -> Option<u64> {
        let pid = self.pids.first()?;
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        let uptime = std::fs::read_to_string("/proc/uptime").ok()?;
        let uptime: f64 = uptime.split_whitespace().next()?.parse().ok()?;
        Some(((uptime * SECOND as f64) as u64).saturating_sub(parse_start(&stat)?))
    }

    /// Returns current statistics. Values that cannot be read are 0.
    pub(crate) fn stats(&self) -> ServerStats {
        let mut stats = ServerStats {
            own_cpu: cpu(std::process::id()).unwrap_or_default(),
            processes: !self.pids.is_empty(),
            ..ServerStats::default()
        };
        for pid in &self.pids {
            stats.cpu += cpu(*pid).unwrap_or_default();
            let pid = pid.to_string();
            stats.rss += named(&pid, "status", "VmRSS:").unwrap_or_default() * 1024;
            stats.anonymous += named(&pid, "status", "RssAnon:").unwrap_or_default() * 1024;
            stats.peak_rss += named(&pid, "status", "VmHWM:").unwrap_or_default() * 1024;
            stats.written += named(&pid, "io", "write_bytes:").unwrap_or_default();
        }
        for endpoint in &self.endpoints {
            stats.fsyncs += metrics(endpoint)
                .and_then(|text| value(&text, "etcd_disk_wal_fsync_duration_seconds_count"))
                .unwrap_or_default() as u64;
        }
        stats
    }
}

/// Returns user and system time of a process in nanoseconds. The ticks of /proc/PID/stat are too coarse for short runs.
fn cpu(pid: u32) -> Option<u64> {
    let mut clock = 0;
    // SAFETY: a timespec has only integers. Each call writes only to the variable that it is given.
    let time = unsafe {
        let mut time: libc::timespec = std::mem::zeroed();
        let is_read = libc::clock_getcpuclockid(pid.try_into().ok()?, &mut clock) == 0
            && libc::clock_gettime(clock, &mut time) == 0;
        is_read.then_some(time)?
    };
    Some(time.tv_sec as u64 * SECOND + time.tv_nsec as u64)
}

/// Returns the start time of a process, in nanoseconds since the machine booted.
fn parse_start(stat: &str) -> Option<u64> {
    // The name in parentheses can contain any character. The start time is the 20th field after it.
    let ticks: u64 = stat
        .rsplit_once(')')?
        .1
        .split_whitespace()
        .nth(19)?
        .parse()
        .ok()?;
    Some(ticks * (SECOND / TICKS))
}

fn named(pid: &str, file: &str, name: &str) -> Option<u64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/{file}")).ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace().next()?.parse().ok()
}

/// Returns the metrics page of an endpoint.
fn metrics(endpoint: &str) -> Option<String> {
    let (authority, address) = resolve(endpoint).ok()?;
    let mut socket = TcpStream::connect_timeout(&address, Duration::from_secs(2)).ok()?;
    socket.set_read_timeout(Some(Duration::from_secs(5))).ok()?;
    let request = format!("GET /metrics HTTP/1.1\r\nHost: {authority}\r\nConnection: close\r\n\r\n");
    socket.write_all(request.as_bytes()).ok()?;
    let mut text = Vec::new();
    socket.read_to_end(&mut text).ok()?;
    Some(String::from_utf8_lossy(&text).into_owned())
}

/// Returns the value of a metric without labels.
fn value(text: &str, name: &str) -> Option<f64> {
    text.lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_time_is_found_behind_a_name_with_spaces() {
        let stat = "7 (a ) b) S 1 7 7 0 -1 4194560 90 0 0 0 150 25 0 0 20 0 9 0 100";
        assert_eq!(parse_start(stat), Some(SECOND));
    }

    #[test]
    fn a_process_has_an_age() {
        let server = Server {
            pids: vec![std::process::id()],
            endpoints: Vec::new(),
        };
        assert!(server.age().is_some_and(|age| age < 3_600 * SECOND));
    }

    #[test]
    fn a_metric_is_not_mistaken_for_one_with_a_longer_name() {
        let text = "# TYPE a_count counter\na_count_total 9\na_count 12\n";
        assert_eq!(value(text, "a_count"), Some(12.0));
        assert_eq!(value(text, "a"), None);
    }

    #[test]
    fn statistics_of_this_process_can_be_read() {
        assert!(cpu(std::process::id()).is_some_and(|time| time > 0));
        assert!(named("self", "status", "VmRSS:").is_some_and(|size| size > 0));
    }
}
