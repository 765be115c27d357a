//! The report of each seed, and the summary of all.

use super::compare::Kind;
use super::options::{Twin, TwinOptions};
use super::trial::{Finding, Standing, Trial};
use clap::ValueEnum;
use std::collections::{BTreeMap, BTreeSet};

const STANDINGS: [Standing; 5] = [
    Standing::Worse,
    Standing::Inherited,
    Standing::Excepted,
    Standing::Unrepeated,
    Standing::Better,
];

/// Cell of the summary.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Category {
    standing: Standing,
    twin: Twin,
    kind: Kind,
}

#[derive(Default)]
pub(super) struct Summary {
    schedules: usize,
    excused_verdicts: usize,
    counts: BTreeMap<Category, usize>,
    /// Seeds with a difference that counts, but that an option allows.
    tolerated: BTreeSet<u64>,
    pub failed: BTreeSet<u64>,
}

fn name(kind: Kind) -> String {
    kind.to_possible_value()
        .expect("no kind is hidden")
        .get_name()
        .to_owned()
}

impl Summary {
    /// Counts the findings of a seed, and returns its report.
    pub(super) fn add(&mut self, options: &TwinOptions, seed: u64, trial: &Trial) -> String {
        self.schedules += 1;
        self.excused_verdicts += trial.outcomes[&Twin::Build].excused_verdicts;
        let mut groups: BTreeMap<Category, Vec<&Finding>> = BTreeMap::new();
        for finding in &trial.findings {
            let (standing, twin, kind) = (finding.standing, finding.twin, finding.difference.kind);
            groups
                .entry(Category { standing, twin, kind })
                .or_default()
                .push(finding);
            let is_known = twin == Twin::Etcd && options.is_known(seed, kind);
            let is_tolerated = is_known || (options.regressions_only && standing == Standing::Inherited);
            let seeds = if is_tolerated {
                &mut self.tolerated
            } else {
                &mut self.failed
            };
            seeds.extend(finding.counts().then_some(seed));
        }
        let mut report = String::new();
        for (category, findings) in groups {
            *self.counts.entry(category).or_default() += 1;
            let (twin, first) = (category.twin.name(), &findings[0].difference);
            let verdict = match (category.standing, first.exception) {
                (Standing::Better, _) => continue,
                (_, Some(exception)) => format!("excepted against {twin} ({exception:?})"),
                (Standing::Inherited, _) => format!("WORSE than {twin}, like the release"),
                (Standing::Unrepeated, _) => format!("unrepeated against {twin}"),
                _ => format!("WORSE than {twin}"),
            };
            let (kind, count) = (name(category.kind), findings.len());
            report += &format!(
                "  {verdict}: {kind} ({count}): {}: {:.400}\n",
                first.subject, first.detail
            );
        }
        let is_reproduced =
            |finding: &Finding| finding.twin == Twin::Etcd && finding.standing != Standing::Better;
        if options.known_failures && !trial.findings.iter().any(is_reproduced) {
            // No failure, because some of them depend on a race.
            report += "  NOT REPRODUCED: if this is fixed, remove it from known-failures.txt\n";
        }
        if options.is_replay() || !report.is_empty() {
            for (twin, outcome) in &trial.outcomes {
                report += &format!("  {:>9}: {outcome}\n", twin.name());
            }
        }
        report
    }

    pub(super) fn print(&self, options: &TwinOptions) {
        for twin in [Twin::Etcd, Twin::Release] {
            if options.server(twin).is_none() {
                println!("\nnot compared with the last release: --release names it");
                continue;
            }
            let heads = STANDINGS.map(|standing| format!("{:>12}", format!("{standing:?}").to_lowercase()));
            println!("\nschedules against {:8}{}", twin.name(), heads.concat());
            for &kind in Kind::value_variants() {
                let count = |standing| self.counts.get(&Category { standing, twin, kind }).unwrap_or(&0);
                println!(
                    "{:26}{}",
                    name(kind),
                    STANDINGS
                        .map(|standing| format!("{:12}", count(standing)))
                        .concat()
                );
            }
        }
        println!(
            "\ninherited: worse than etcd, like the last release. excepted: worse, but the twin has forked or lost writes"
        );
        println!("{} verdicts excused by a stale address", self.excused_verdicts);
        println!(
            "{} twin schedules, {} tolerated as worse than etcd: {:?}, failed seeds: {:?}",
            self.schedules,
            self.tolerated.len(),
            Vec::from_iter(&self.tolerated),
            Vec::from_iter(&self.failed)
        );
    }
}
