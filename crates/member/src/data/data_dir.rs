//! Checks of the data directory before its use: it must exist, be writable, and have free space.

use anyhow::{Context, bail};
use config::Config;
use rustix::fs::{Access, access, statvfs};
use rustix::io::Errno;
use startup::Cause;
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::Path;
use support::member_dir;

/// Creates missing directories, readable only for their owner, and checks that this process can write to them. Without
/// the check, the first error would come from a lower layer, without any advice.
pub(crate) fn prepare(config: &Config) -> anyhow::Result<()> {
    for (flag, dir) in [
        ("--data-dir", Some(&config.data_dir)),
        ("--wal-dir", config.wal_dir.as_ref()),
    ] {
        let Some(dir) = dir else { continue };
        let created = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(dir);
        match created {
            Ok(()) => {}
            Err(error) if matches!(error.kind(), ErrorKind::AlreadyExists | ErrorKind::NotADirectory) => {
                bail!(
                    "{} is a file, not a directory; choose another one with {flag}",
                    dir.display()
                );
            }
            Err(error) => {
                return Err(error).with_context(|| {
                    format!(
                        "cannot create the directory {} as user {}; create it for this user, or choose another one with {flag}",
                        dir.display(),
                        user(),
                    )
                });
            }
        }
        // Includes `member`, which belongs to root after a single start as root.
        let inner = [member_dir::WAL, member_dir::SNAP].map(|name| member_dir::join(dir, name));
        for path in [dir.to_path_buf(), member_dir::path(dir)].iter().chain(&inner) {
            check_writable(path.components().as_path(), flag)?;
        }
    }
    Ok(())
}

fn check_writable(dir: &Path, flag: &str) -> anyhow::Result<()> {
    let dir_name = dir.display();
    match access(dir, Access::WRITE_OK | Access::EXEC_OK) {
        Err(Errno::ACCESS) => {
            let owner = std::fs::metadata(dir).map_or_else(
                |_| "another user".to_owned(),
                |data| format!("user {}", data.uid()),
            );
            bail!(
                "cannot write to {dir_name}: it belongs to {owner}, and this process runs as user {user}; run `chown -R {user} \
                 {dir_name}` as root, or choose another directory with {flag}",
                user = user(),
            )
        }
        Err(Errno::ROFS) => bail!("cannot write to {dir_name}: its file system is mounted read-only"),
        // Missing directories are created later. Other errors are reported when the directory is used.
        _ => Ok(()),
    }
}

fn user() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// Returns the files and directories at or below `path` that this process may not read and write.
fn inaccessible(path: &Path) -> Vec<String> {
    if path.ends_with("lost+found") {
        return Vec::new();
    }
    if access(path, Access::READ_OK | Access::WRITE_OK) == Err(Errno::ACCESS) {
        return vec![path.display().to_string()];
    }
    let entries = std::fs::read_dir(path)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    entries
        .filter(|path| !path.is_symlink())
        .flat_map(|path| inaccessible(&path))
        .collect()
}

/// Adds advice to an error that was caused by a full disk, or by the files of another user.
pub(crate) fn explain(error: anyhow::Error, config: &Config) -> anyhow::Error {
    let cause = super::repairs::cause(&error);
    if cause == Some(Cause::PermissionDenied) {
        for dir in [&member_dir::path(&config.data_dir)]
            .into_iter()
            .chain(&config.wal_dir)
            .filter(|dir| dir.exists())
        {
            let files = inaccessible(dir);
            if !files.is_empty() {
                return error.context(format!(
                    "user {user} cannot use {}; run `chown -R {user} {dir} && chmod -R u+rwX {dir}` as root",
                    files[..files.len().min(5)].join(", "),
                    user = user(),
                    dir = dir.display(),
                ));
            }
        }
    }
    if cause != Some(Cause::DiskFull) {
        return error;
    }
    let dirs = std::iter::once(&config.data_dir).chain(&config.wal_dir);
    let spaces: Vec<String> = dirs
        .filter_map(|dir| {
            let free = statvfs(dir)
                .ok()
                .map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize))?;
            Some(format!("{} has {} MB left", dir.display(), free / 1_000_000))
        })
        .collect();
    let advice = format!(
        "the disk is full: {}; free some space and start the member again, no data is lost",
        spaces.join(", ")
    );
    error.context(advice)
}

/// Several guides to etcd back it up with `cp`.
pub(crate) const NO_BACKUP: &str =
    "Quorate keeps no data in member/snap/db; back up with `quoratectl snapshot save`";

/// Returns whether k0s has started this process. It takes a missing `member/snap/db` for a member that has yet to join.
pub(crate) fn is_run_by_k0s() -> bool {
    std::env::var_os("_K0S_MANAGED").is_some_and(|value| value == "yes")
}

/// Logs [`NO_BACKUP`] if a copy of that file would succeed.
pub(crate) fn log_placeholder(config: &Config) {
    if config.engine.is_durable() && is_run_by_k0s() {
        tracing::warn!("{NO_BACKUP}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use anyhow::anyhow;
    use config::settings::Settings;

    fn config(dir: &Path) -> Config {
        let (settings, _) =
            Settings::from_args([format!("--data-dir={}", dir.display())], Default::default()).unwrap();
        Config::from_settings(&settings).unwrap()
    }

    #[test]
    fn a_file_in_place_of_the_data_directory_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("file");
        std::fs::write(&file, "").unwrap();
        let error = prepare(&config(&file)).unwrap_err().to_string();
        assert!(error.contains("is a file, not a directory"), "{error}");
        let error = format!("{:#}", prepare(&config(&file.join("below"))).unwrap_err());
        assert!(error.contains("is a file, not a directory"), "{error}");
    }

    #[test]
    fn data_of_a_newer_version_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let flags = [
            format!("--data-dir={}", dir.path().display()),
            "--listen-client-urls=http://127.0.0.1:0".to_owned(),
            "--advertise-client-urls=http://127.0.0.1:1".to_owned(),
            "--listen-peer-urls=http://127.0.0.1:0".to_owned(),
        ];
        let config =
            Config::from_settings(&Settings::from_args(flags, Default::default()).unwrap().0).unwrap();
        let member = dir.path().join("member");
        std::fs::create_dir(&member).unwrap();
        let store = crate::data::store::opener(&config, 64).unwrap()(&member.join("store")).unwrap();
        let mut batch = storage::Batch::new();
        // The first byte is the format.
        batch.put(storage::ColumnFamily::Meta, "mvcc/head", vec![99; 41]);
        store.write(batch).unwrap();
        store.flush().unwrap();
        drop(store);
        let error = format!(
            "{:#}",
            crate::run::run(config, crate::occupancy::Occupancy::Alone).unwrap_err()
        );
        assert!(error.contains("written by a newer version of Quorate"), "{error}");
    }

    #[test]
    fn only_errors_of_a_full_disk_get_advice() {
        let dir = tempfile::tempdir().unwrap();
        let config = config(dir.path());
        let full = std::io::Error::from(Errno::NOSPC);
        let text = format!("{:#}", explain(anyhow!("store: {full}"), &config));
        assert!(
            text.starts_with("the disk is full: ") && text.contains("MB left"),
            "{text}"
        );
        assert!(text.contains("store: "), "{text}");
        let reworded = startup::Fault::new(Cause::DiskFull, "MDB_MAP_FULL");
        assert!(
            explain(reworded.into(), &config)
                .to_string()
                .starts_with("the disk is full: ")
        );
        assert_eq!(explain(anyhow!("x"), &config).to_string(), "x");
    }
}
