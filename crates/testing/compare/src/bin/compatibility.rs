//! Records a release, or compares two builds.

use anyhow::{Context, Result, ensure};
use compare::compatibility::{Build, data, files, json, meaning, releases_dir, rolling, surface};
use std::path::Path;
use std::process::ExitCode;

const USAGE: &str = "\
Usage:
  quorate-compatibility rolling-upgrade OLD_DIR NEW_DIR
  quorate-compatibility compare OLD_DIR NEW_DIR [SEEDS]
  quorate-compatibility record NAME BUILD_DIR [SOURCE_DIR]

Each *_DIR of a build has quorate, quoratectl and quorateutl. `record` writes releases/NAME. Without the
sources of the release, it records only the data.";

#[tokio::main]
async fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let result = match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["rolling-upgrade", old, new] => rolling_upgrade(old.as_ref(), new.as_ref()).await,
        ["compare", old, new] => compare(old.as_ref(), new.as_ref(), "20").await,
        ["compare", old, new, seeds] => compare(old.as_ref(), new.as_ref(), seeds).await,
        ["record", name, build] => record(name, build.as_ref(), None).await,
        ["record", name, build, source] => record(name, build.as_ref(), Some(source.as_ref())).await,
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn rolling_upgrade(old: &Path, new: &Path) -> Result<()> {
    rolling::upgrade_and_roll_back(&Build::in_dir(old)?, &Build::in_dir(new)?).await
}

async fn compare(old: &Path, new: &Path, seeds: &str) -> Result<()> {
    let seeds = seeds.parse().context("SEEDS must be a number")?;
    meaning::compare(&Build::in_dir(old)?, &Build::in_dir(new)?, seeds).await
}

async fn record(name: &str, build: &Path, source: Option<&Path>) -> Result<()> {
    let (build, target) = (Build::in_dir(build)?, releases_dir().join(name));
    ensure!(
        !target.exists(),
        "{} exists, and a record never changes: choose another name",
        target.display()
    );
    // Renamed when it is complete, so that a failure leaves no part of a record.
    let dir = tempfile::tempdir_in(releases_dir())?;
    data::record(&build, dir.path()).await?;
    if let Some(source) = source {
        files::record(&build, dir.path()).await?;
        for (file, items) in [
            (surface::FILE, surface::record(&build, source).await?),
            (json::FILE, json::record(&build).await?),
        ] {
            let lines: String = items.iter().map(|item| format!("{item}\n")).collect();
            std::fs::write(dir.path().join(file), lines)?;
        }
    }
    std::fs::rename(dir.path(), &target).with_context(|| format!("cannot create {}", target.display()))?;
    println!("recorded {}", target.display());
    Ok(())
}
