//! The trial of one seed: runs its schedule on all twins, and repeats it while a difference remains.

use super::compare::{Difference, worse};
use super::options::{Twin, TwinOptions};
use super::outcome::Outcome;
use anyhow::Context;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use tokio::sync::Semaphore;

/// Holds the [`Job`] of a process that runs one schedule.
pub(super) const JOB_VARIABLE: &str = "QUORATE_CHAOS_TWIN";
pub(super) const OUTCOME_FILE: &str = "outcome.json";

#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct Job {
    pub seed: u64,
    pub twin: Twin,
    pub host: PathBuf,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Standing {
    /// This build was worse in every run.
    Worse,
    /// It was worse than etcd in every run, and the last release was so in at least one.
    Inherited,
    /// The twin has forked or lost writes.
    Excepted,
    /// A repetition did not show it.
    Unrepeated,
    /// The twin was worse in the first run.
    Better,
}

pub(super) struct Finding {
    pub twin: Twin,
    pub standing: Standing,
    pub difference: Difference,
}

impl Finding {
    pub(super) fn counts(&self) -> bool {
        matches!(self.standing, Standing::Worse | Standing::Inherited)
    }
}

pub(super) struct Trial {
    /// The outcomes of the first run.
    pub outcomes: BTreeMap<Twin, Outcome>,
    pub findings: Vec<Finding>,
}

impl Trial {
    fn new(outcomes: BTreeMap<Twin, Outcome>) -> Trial {
        let (own, mut findings) = (&outcomes[&Twin::Build], Vec::new());
        for (&twin, outcome) in outcomes.range(..Twin::Build) {
            for difference in worse(own, outcome) {
                let standing = difference
                    .exception
                    .map_or(Standing::Worse, |_| Standing::Excepted);
                findings.push(Finding {
                    twin,
                    standing,
                    difference,
                });
            }
            let better = worse(outcome, own).into_iter();
            findings.extend(better.map(|difference| Finding {
                twin,
                standing: Standing::Better,
                difference,
            }));
        }
        let mut trial = Trial {
            outcomes: outcomes.clone(),
            findings,
        };
        trial.confirm(&outcomes);
        trial
    }

    /// Holds the findings that still count against the outcomes of a run.
    fn confirm(&mut self, outcomes: &BTreeMap<Twin, Outcome>) {
        for finding in self.findings.iter_mut().filter(|finding| finding.counts()) {
            let shows = |outcome| {
                finding
                    .difference
                    .is_among(&worse(outcome, &outcomes[&finding.twin]))
            };
            if !shows(&outcomes[&Twin::Build]) {
                finding.standing = Standing::Unrepeated;
            } else if outcomes.get(&Twin::Release).is_some_and(shows) {
                finding.standing = Standing::Inherited;
            }
        }
    }

    /// Returns whether another run of a twin can change a finding.
    fn needs(&self, twin: Twin) -> bool {
        self.findings
            .iter()
            .filter(|finding| finding.counts())
            .any(|finding| match twin {
                Twin::Etcd => finding.twin == Twin::Etcd,
                Twin::Release => finding.standing == Standing::Worse,
                Twin::Build => true,
            })
    }
}

pub(super) struct Runner<'a> {
    pub options: &'a TwinOptions,
    pub host: PathBuf,
    pub slots: Semaphore,
}

impl Runner<'_> {
    pub(super) async fn try_seed(&self, seed: u64, directory: &Path) -> anyhow::Result<Trial> {
        let mut trial = Trial::new(self.round(seed, &directory.join("0"), |_| true).await?);
        for round in 1..=self.options.repeats {
            let outcomes = self
                .round(seed, &directory.join(round.to_string()), |twin| trial.needs(twin))
                .await?;
            trial.confirm(&outcomes);
        }
        Ok(trial)
    }

    async fn round(
        &self,
        seed: u64,
        directory: &Path,
        needs: impl Fn(Twin) -> bool,
    ) -> anyhow::Result<BTreeMap<Twin, Outcome>> {
        let mut twins = vec![Twin::Etcd, Twin::Release, Twin::Build];
        twins.retain(|twin| needs(*twin) && self.options.server(*twin).is_some());
        let run = async |twin: Twin| {
            let mut outcome = self.run(seed, twin, &directory.join(twin.name())).await?;
            // Every build would pass beside an etcd that does not run. Its members sometimes fail to join.
            if twin == Twin::Etcd && outcome.setup_error.is_some() {
                outcome = self.run(seed, twin, &directory.join("etcd-again")).await?;
                anyhow::ensure!(outcome.setup_error.is_none(), "etcd: {outcome}");
            }
            Ok((twin, outcome))
        };
        futures::future::join_all(twins.into_iter().map(run))
            .await
            .into_iter()
            .collect()
    }

    async fn run(&self, seed: u64, twin: Twin, directory: &Path) -> anyhow::Result<Outcome> {
        let _slot = self.slots.acquire().await?;
        std::fs::create_dir_all(directory)?;
        let mut command = crate::namespaces::this_program(directory)?;
        command.env(
            JOB_VARIABLE,
            serde_json::to_string(&Job {
                seed,
                twin,
                host: self.host.clone(),
            })?,
        );
        command.stdout(std::fs::File::create(directory.join("timeline"))?);
        let output = tokio::task::spawn_blocking(move || command.output())
            .await?
            .context("cannot run unshare")?;
        anyhow::ensure!(
            output.status.success(),
            "{}: {}",
            twin.name(),
            String::from_utf8_lossy(&output.stderr)
        );
        if !self.options.is_replay() {
            std::fs::remove_dir_all(directory.join("disks"))?;
        }
        Ok(serde_json::from_slice(&std::fs::read(
            directory.join(OUTCOME_FILE),
        )?)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the standings after runs in each of which some twins do not start.
    fn standings(runs: &[&[Twin]]) -> Vec<Standing> {
        let outcomes = |broken: &[Twin]| {
            let outcome = |twin| Outcome {
                setup_error: broken.contains(&twin).then(String::new),
                ..Outcome::default()
            };
            BTreeMap::from([Twin::Etcd, Twin::Release, Twin::Build].map(|twin| (twin, outcome(twin))))
        };
        let mut trial = Trial::new(outcomes(runs[0]));
        runs[1..]
            .iter()
            .for_each(|broken| trial.confirm(&outcomes(broken)));
        trial.findings.iter().map(|finding| finding.standing).collect()
    }

    #[test]
    fn difference_counts_only_if_every_run_shows_it() {
        use Twin::{Build, Release};
        assert_eq!(standings(&[&[Build], &[Build]]), [Standing::Worse; 2]);
        assert_eq!(standings(&[&[Build], &[], &[Build]]), [Standing::Unrepeated; 2]);
        assert_eq!(standings(&[&[Build, Release], &[Build]]), [Standing::Inherited]);
        assert_eq!(standings(&[&[Release]]), [Standing::Better]);
    }
}
