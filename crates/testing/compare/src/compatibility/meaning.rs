//! Gives a release and a new build the same settings, certificates and requests. Whatever works with the release must work
//! with the new build, and have the same effect. The inputs are those of the comparisons with etcd.

mod applications;
mod certificates;
mod settings;

pub use applications::upgrade_applications;

use crate::compatibility::Build;
use crate::differential::{ApiVersion, Setup, Verdict};
use anyhow::{Result, ensure};
use std::sync::Mutex;

/// Number of inputs that run at the same time.
const THREADS: usize = 3;
/// Number of requests for each seed.
const STEPS: usize = 250;

/// Runs all comparisons, with `seeds` random inputs of each kind beside the fixed ones. Prints the differences.
pub async fn compare(old: &Build, new: &Build, seeds: u64) -> Result<()> {
    ensure!(old.ctl.is_file(), "{} is missing", old.ctl.display());
    let mut inputs = crate::start_diff::settings::single(false);
    inputs.extend((0..seeds).map(crate::start_diff::settings::random));
    let mut breaks = count_breaks("settings", &inputs, |input| settings::compare(input, old, new));
    let mut cases = crate::start_diff::certificates::single();
    cases.extend((0..seeds).map(crate::start_diff::certificates::random));
    breaks += count_breaks("certificates", &cases, |case| {
        certificates::compare(case, old, new)
    });
    breaks += compare_requests(old, new, seeds).await?;
    upgrade_applications(old, new).await?;
    println!("applications: all work after the upgrade");
    ensure!(breaks == 0, "{breaks} inputs no longer work as in the release");
    Ok(())
}

/// The result of one input.
enum Finding {
    /// The release rejects it.
    Invalid,
    Kept,
    /// It has another effect, for a reason that docs/operate/upgrade.md lists.
    Changed(&'static str, String),
    Broken(String),
}

fn count_breaks<T: Sync>(kind: &str, inputs: &[T], compare: impl Fn(&T) -> Finding + Sync) -> usize {
    let (queue, counts) = (Mutex::new(inputs.iter()), Mutex::new([0; 4]));
    let next = || queue.lock().expect("no panic").next();
    let work = || {
        while let Some(input) = next() {
            let at = match compare(input) {
                Finding::Invalid => 0,
                Finding::Kept => 1,
                Finding::Changed(reason, name) => {
                    println!("changed: {name}: {reason}");
                    2
                }
                Finding::Broken(report) => {
                    println!("BROKEN: {report}");
                    3
                }
            };
            counts.lock().expect("no panic")[at] += 1;
        }
    };
    std::thread::scope(|scope| (0..THREADS).for_each(|_| drop(scope.spawn(work))));
    let [invalid, kept, changed, broken] = counts.into_inner().expect("no panic");
    println!(
        "{kind}: {kept} kept, {changed} changed on purpose, {broken} broken, {invalid} invalid in the release"
    );
    // A release that never starts proves nothing.
    broken + usize::from(kept == 0)
}

async fn compare_requests(old: &Build, new: &Build, seeds: u64) -> Result<usize> {
    let setup = Setup {
        ours: new.server.clone(),
        theirs: old.server.clone(),
        dialect: ApiVersion::of(&old.server)?,
        dir: std::env::temp_dir(),
    };
    let (mut sent, mut breaks) = (0, 0);
    for seed in 0..seeds {
        let trial = setup
            .play(&crate::differential::generate(seed, STEPS, setup.dialect))
            .await?;
        sent += trial.sent.len();
        if let Verdict::Differs(difference) = trial.verdict {
            println!("BROKEN: requests of seed {seed}: {difference}");
            breaks += 1;
        }
    }
    println!("requests: {sent} sent, {breaks} of {seeds} histories differ");
    Ok(breaks)
}
