//! This version against the recorded releases.

mod data;
mod entry_point;
mod surface;

use compatibility::Build;
use std::path::{Path, PathBuf};

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

/// Keeps scripts/rolling-upgrade working. That runs the same steps with two different builds.
#[tokio::test(flavor = "multi_thread")]
async fn rolling_upgrade_to_the_same_build() {
    let build = Build::current();
    compatibility::rolling::upgrade_and_roll_back(&build, &build)
        .await
        .unwrap();
}
