//! The `.tar.gz` files of a recorded release.

use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::process::Command;

/// Writes the file or directory `name`, which is in `dir`, into an archive.
pub(crate) fn pack(dir: &Path, name: &str, archive: &Path) -> Result<()> {
    let owner = ["--owner=0", "--group=0", "--numeric-owner"];
    tar(
        &[&["--create", "--sparse"], &owner[..], &[name]].concat(),
        archive,
        dir,
    )
}

pub(crate) fn unpack(archive: &Path, dir: &Path) -> Result<()> {
    tar(&["--extract", "--no-same-owner"], archive, dir)
}

fn tar(args: &[&str], archive: &Path, dir: &Path) -> Result<()> {
    let mut command = Command::new("tar");
    command
        .args(["--gzip", "--file"])
        .arg(archive)
        .arg("--directory")
        .arg(dir)
        .args(args);
    ensure!(
        command.status().context("cannot run tar")?.success(),
        "tar failed"
    );
    Ok(())
}
