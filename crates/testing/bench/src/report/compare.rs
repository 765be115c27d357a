//! Comparison of two servers' results.

use crate::outcome::{CpuCost, Outcome, Phase};

/// Results of one workload on one server, in the order of the rounds.
pub(super) type Rounds = Vec<Outcome>;

/// A metric of a phase, with the direction in which it improves.
#[derive(Clone, Copy)]
pub(super) struct Figure {
    /// Name of the metric.
    pub name: &'static str,
    /// Whether larger values are better.
    pub more_is_better: bool,
    get: fn(&Phase) -> Option<f64>,
}

const fn figure(name: &'static str, more_is_better: bool, get: fn(&Phase) -> Option<f64>) -> Figure {
    Figure {
        name,
        more_is_better,
        get,
    }
}

fn usage(phase: &Phase, get: fn(&CpuCost) -> f64) -> Option<f64> {
    phase.server.as_ref().map(get)
}

/// The compared metrics, in the order of the report.
pub(super) const FIGURES: [Figure; 9] = [
    figure("ops/s", true, |phase| Some(phase.rate)),
    figure("p50 ms", false, |phase| Some(phase.latency.p50)),
    figure("p99 ms", false, |phase| Some(phase.latency.p99)),
    figure("p99.9 ms", false, |phase| Some(phase.latency.p999)),
    figure("CPU µs/op", false, |phase| usage(phase, |usage| usage.cpu_us)),
    figure("RSS MB", false, |phase| usage(phase, |usage| usage.rss_mb)),
    figure("peak RSS MB", false, |phase| {
        usage(phase, |usage| usage.peak_rss_mb)
    }),
    figure("written B/op", false, |phase| usage(phase, |usage| usage.written)),
    figure("fsyncs/op", false, |phase| usage(phase, |usage| usage.fsyncs)),
];

/// A metric on both servers.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) struct Compared {
    /// Medians over the rounds.
    pub ours: f64,
    pub theirs: f64,
    /// Factor by which our server is better: median, minimum and maximum over the rounds. `None` if a value is 0.
    pub ratio: Option<[f64; 3]>,
}

/// Compares a metric of a phase.
pub(super) fn compare(figure: Figure, phase: &str, ours: &Rounds, theirs: &Rounds) -> Option<Compared> {
    let values = |rounds: &Rounds| -> Vec<f64> {
        let found = rounds.iter().filter_map(|outcome| {
            let phase = outcome.phases.iter().find(|one| one.name == phase)?;
            (figure.get)(phase)
        });
        found.collect()
    };
    of(values(ours), values(theirs), figure.more_is_better)
}

/// The only additional results for which larger values are better.
const MORE_IS_BETTER: [&str; 2] = ["largest sustained node count", "members caught up"];

/// Compares an additional result.
pub(super) fn compare_extra(name: &str, ours: &Rounds, theirs: &Rounds) -> Option<Compared> {
    let values = |rounds: &Rounds| -> Vec<f64> {
        let found = rounds
            .iter()
            .filter_map(|outcome| outcome.figures.get(name).copied());
        found.collect()
    };
    of(values(ours), values(theirs), MORE_IS_BETTER.contains(&name))
}

fn of(ours: Vec<f64>, theirs: Vec<f64>, more_is_better: bool) -> Option<Compared> {
    let ratios = ours
        .iter()
        .zip(&theirs)
        .map(|(ours, theirs)| match more_is_better {
            true => ours / theirs,
            false => theirs / ours,
        });
    let ratios: Vec<f64> = ratios.filter(|ratio| ratio.is_finite() && *ratio > 0.0).collect();
    let bound = |pick: fn(f64, f64) -> f64| ratios.iter().copied().reduce(pick);
    let ratio = match (median(&ratios), bound(f64::min), bound(f64::max)) {
        (Some(median), Some(least), Some(most)) => Some([median, least, most]),
        _ => None,
    };
    Some(Compared {
        ours: median(&ours)?,
        theirs: median(&theirs)?,
        ratio,
    })
}

/// Returns the median.
pub(super) fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    match sorted.len() {
        0 => None,
        count if count % 2 == 1 => Some(sorted[middle]),
        _ => Some((sorted[middle - 1] + sorted[middle]) / 2.0),
    }
}

/// Returns whether both servers' responses were equal in every round. Returns `None` if they were not hashed.
pub(super) fn same_responses(ours: &Rounds, theirs: &Rounds) -> Option<bool> {
    let mut hashes = ours
        .iter()
        .chain(theirs)
        .filter_map(|outcome| outcome.hash.as_ref());
    let first = hashes.next()?;
    Some(hashes.all(|hash| hash == first))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rounds(rates: &[f64]) -> Rounds {
        let outcome = |rate: &f64| Outcome {
            hash: Some("5".into()),
            phases: vec![Phase {
                name: "run".into(),
                rate: *rate,
                latency: crate::outcome::Latency {
                    p99: 1000.0 / rate,
                    ..Default::default()
                },
                ..Phase::default()
            }],
            ..Outcome::default()
        };
        rates.iter().map(outcome).collect()
    }

    #[test]
    fn the_ratio_is_the_median_of_pairs_with_its_spread() {
        let (ours, theirs) = (rounds(&[200.0, 500.0, 300.0]), rounds(&[100.0, 100.0, 200.0]));
        let rate = compare(FIGURES[0], "run", &ours, &theirs).unwrap();
        assert_eq!((rate.ours, rate.theirs), (300.0, 100.0));
        assert_eq!(rate.ratio, Some([2.0, 1.5, 5.0]));
    }

    #[test]
    fn smaller_latencies_are_better() {
        let p99 = compare(FIGURES[2], "run", &rounds(&[200.0]), &rounds(&[100.0])).unwrap();
        assert_eq!(p99.ratio, Some([2.0, 2.0, 2.0]));
    }

    #[test]
    fn missing_measurements_are_not_compared() {
        assert_eq!(compare(FIGURES[4], "run", &rounds(&[1.0]), &rounds(&[1.0])), None);
        assert_eq!(
            compare(FIGURES[0], "other", &rounds(&[1.0]), &rounds(&[1.0])),
            None
        );
        let nothing = compare(FIGURES[0], "run", &rounds(&[1.0]), &rounds(&[0.0])).unwrap();
        assert_eq!(nothing.ratio, None);
    }

    #[test]
    fn different_responses_are_detected() {
        let (ours, mut theirs) = (rounds(&[1.0]), rounds(&[1.0, 2.0]));
        assert_eq!(same_responses(&ours, &theirs), Some(true));
        theirs[1].hash = Some("6".into());
        assert_eq!(same_responses(&ours, &theirs), Some(false));
    }

    #[test]
    fn the_median_of_an_even_number_lies_between() {
        assert_eq!(median(&[4.0, 1.0, 2.0, 3.0]), Some(2.5));
        assert_eq!(median(&[]), None);
    }
}
