//! This version against the recorded releases.

mod data;
mod entry_point;
mod files;
mod json;
mod surface;

use compare::compatibility::Build;
use std::path::{Path, PathBuf};

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

/// Keeps scripts/checks/rolling-upgrade working. That runs the same steps with two different builds.
#[tokio::test(flavor = "multi_thread")]
async fn rolling_upgrade_to_the_same_build() {
    let build = Build::current();
    compare::compatibility::rolling::upgrade_and_roll_back(&build, &build)
        .await
        .unwrap();
}

/// `scripts/checks/compare-release` runs the same uses with a release as the first build.
#[tokio::test(flavor = "multi_thread")]
async fn applications_work_after_a_restart_with_the_same_build() {
    let build = Build::current();
    compare::compatibility::meaning::upgrade_applications(&build, &build)
        .await
        .unwrap();
}
