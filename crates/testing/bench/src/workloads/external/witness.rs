//! A load from etcd's own program `benchmark`, which has TLS and authentication.

use crate::options::Options;
use crate::outcome::{Latency, Outcome, Phase};
use crate::server::Server;
use crate::{Error, Result};

/// Runs `--command`, which must send `--total` requests. Adds the servers' resource usage to what it prints.
pub(crate) fn run(options: &Options) -> Result<Outcome> {
    let Some(total) = options.total else {
        let advice = "witness needs --total, with the same number as in --command";
        return Err(Error::Precondition(advice.to_owned()));
    };
    let server = Server::new(options);
    let before = server.stats();
    let output = super::run_command(options)?;
    let after = server.stats();
    let phase = parse(&output, total).ok_or_else(|| {
        let last_line = output.trim_end().lines().last().unwrap_or_default();
        Error::Precondition(format!(
            "--command printed no summary of etcd's benchmark: {last_line}"
        ))
    })?;
    let mut phase = phase.with_server_stats(&before, &after);
    // That of this process says nothing about the other program.
    phase.client_cpu_us = 0.0;
    Ok(Outcome {
        phases: vec![phase],
        ..Outcome::default()
    })
}

fn parse(output: &str, total: u64) -> Option<Phase> {
    let value = |name: &str| -> Option<f64> {
        let rest = output.lines().find_map(|line| line.trim().strip_prefix(name))?;
        rest.split_whitespace().next()?.parse().ok()
    };
    // Short runs lack the highest percentiles.
    let millis = |name| value(name).map_or(0.0, |seconds| (seconds * 1e6).round() / 1e3);
    let (_, failures) = output.split_once("Error distribution:").unwrap_or_default();
    let failures = failures.lines().filter_map(|line| {
        let (count, message) = line.trim().strip_prefix('[')?.split_once(']')?;
        Some((count.parse::<u64>().ok()?, message.trim()))
    });
    let errors = failures.clone().map(|(count, _)| count).sum();
    let rate = value("Requests/sec:")?;
    Some(Phase {
        name: "run".to_owned(),
        seconds: value("Total:")?,
        operations: total.saturating_sub(errors),
        errors,
        failure: failures.map(|(_, message)| message.to_owned()).next(),
        rate,
        items_rate: rate,
        latency: Latency {
            mean: millis("Average:"),
            p50: millis("50% in"),
            p90: millis("90% in"),
            p99: millis("99% in"),
            p999: millis("99.9% in"),
            max: millis("Slowest:"),
        },
        ..Phase::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_requests_are_not_counted_as_operations() {
        let errors = "\nError distribution:\n  [3]\tetcdserver: too many requests\n  [4]\tcanceled\n";
        let summary = "\nSummary:\n  Total:\t2.5 secs.\n  Requests/sec:\t37.2\n\n\
                       Response time histogram:\n  0.0010 [1]\t|\n\n\
                       Latency distribution:\n  99% in 0.25 secs.\n  99.9% in 0.5 secs.\n";
        let phase = parse(&format!("{summary}{errors}"), 100).unwrap();
        assert_eq!((phase.operations, phase.errors, phase.rate), (93, 7, 37.2));
        assert_eq!((phase.latency.p99, phase.latency.p999), (250.0, 500.0));
        assert_eq!(phase.failure.unwrap(), "etcdserver: too many requests");
        assert_eq!(parse(summary, 100).unwrap().errors, 0);
        assert!(parse(errors, 7).is_none());
    }
}
