//! Checks of the directories and files that a member writes. They change nothing, and take no lock.

use super::Report;
use anyhow::{Context, bail, ensure};
use config::Config;
use rustix::fs::{Access, access, statvfs};
use std::path::Path;
use support::member_dir;
use telemetry::logging::Output;

/// Returns whether the data directory has a member.
pub(crate) fn check(config: &Config, report: &mut Report) -> bool {
    let logs = config.log.outputs.iter().filter_map(|output| match output {
        Output::File(path) => Some(("--log-outputs", path, config.log.rotation.is_some())),
        Output::Stderr | Output::Stdout => None,
    });
    let audit = &config.audit.output;
    let is_file = !["", "stdout"].contains(&&**audit) && !audit.contains("://");
    for (flag, path, creates_dirs) in logs.chain(is_file.then_some(("--audit-output", audit, true))) {
        report.require(check_file(Path::new(path), creates_dirs).context(flag));
    }
    let (dir, log_dir) = (&config.data_dir, config.log_dir());
    let dirs = [
        dir.clone(),
        member_dir::path(dir),
        member_dir::join(dir, member_dir::SNAP),
        log_dir.clone(),
    ];
    let is_writable = report
        .require(dirs.iter().try_for_each(|dir| check_dir(dir)))
        .is_some();
    let mut names = std::fs::read_dir(&log_dir).into_iter().flatten().flatten();
    let has_member = names.any(|entry| {
        entry
            .path()
            .extension()
            .is_some_and(|extension| extension == "wal")
    });
    if is_writable {
        report
            .require(check_contents(config, has_member))
            .inspect(|text| report.ok(text));
    }
    has_member
}

/// Checks that this user can write to a directory, or create it.
fn check_dir(dir: &Path) -> anyhow::Result<()> {
    let existing = dir.ancestors().find(|dir| dir.exists()).unwrap_or(Path::new("."));
    ensure!(
        existing.is_dir(),
        "{} is a file, not a directory",
        existing.display()
    );
    access(existing, Access::WRITE_OK | Access::EXEC_OK).with_context(|| {
        let user = rustix::process::geteuid().as_raw();
        format!(
            "user {user} cannot write to {}; run the check as the member's user",
            existing.display()
        )
    })
}

fn check_file(path: &Path, creates_dirs: bool) -> anyhow::Result<()> {
    ensure!(!path.is_dir(), "{} is a directory", path.display());
    if path.exists() {
        return access(path, Access::WRITE_OK).with_context(|| format!("cannot write to {}", path.display()));
    }
    let dir = path
        .parent()
        .filter(|dir| !dir.as_os_str().is_empty())
        .unwrap_or(Path::new("."));
    ensure!(
        creates_dirs || dir.exists(),
        "the directory {} does not exist",
        dir.display()
    );
    check_dir(dir)
}

/// Describes the data directory. Fails if the start would not find the log, or could not import etcd's database.
fn check_contents(config: &Config, has_log: bool) -> anyhow::Result<String> {
    let dir = config.data_dir.display();
    let path = member_dir::join(&config.data_dir, member_dir::DATABASE);
    let database = std::fs::metadata(&path).ok();
    let has_store = startup::data_dir::current_store(&config.data_dir)?.is_some();
    match (database, has_log) {
        (_, true) if has_store => Ok(format!("data directory {dir} has a member of Quorate")),
        (Some(database), true) => {
            let version = super::etcd_version::check(&path)?;
            let disk =
                statvfs(&config.data_dir).with_context(|| format!("cannot read the free space of {dir}"))?;
            let megabytes = |bytes: u64| bytes.div_ceil(1_000_000);
            let (needed, free) = (
                megabytes(database.len()),
                megabytes(disk.f_bavail.saturating_mul(disk.f_frsize)),
            );
            ensure!(
                free >= needed,
                "the import copies etcd's database of {needed} MB, but {dir} has only {free} MB left; free some space"
            );
            Ok(format!(
                "data directory {dir} has a member of etcd, and room to import its {needed} MB; {version}"
            ))
        }
        // A start of Quorate that ended early leaves only a short placeholder.
        (Some(database), false) if database.len() > 4096 => bail!(
            "{dir} has a database, but {} has no Raft log; check --wal-dir",
            config.log_dir().display()
        ),
        (None, true) if config.engine.is_durable() => {
            bail!(
                "{} has a Raft log, but {dir} has no database; check --data-dir",
                config.log_dir().display()
            )
        }
        (_, _) => Ok(format!("data directory {dir} has no data yet")),
    }
}
