//! Lists a directory. `object_store` omits files that it cannot examine, and fails at folders such as `lost+found`.

use crate::destination::progress::Progress;
use crate::{Error, Result, Timeline};
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

/// A file or an object in a listing.
pub(crate) struct Row {
    /// Relative to the destination.
    pub(crate) path: String,
    pub(crate) bytes: u64,
    pub(crate) stored_ms: u64,
}

/// The files of one folder, and the paths of its folders.
#[derive(Default)]
struct Folder {
    files: Vec<Row>,
    folders: Vec<String>,
}

/// Lists the files at the top and in the timelines, in the order of cloud storage. With `tail`, lists only the files of
/// a timeline that sort after a path.
pub(crate) async fn list(
    root: &Path,
    tail: Option<(Timeline, String)>,
    progress: &Progress,
) -> Result<Vec<Row>> {
    let (start, after) = tail.map_or_else(Default::default, |(timeline, after)| {
        (format!("{timeline}/"), after)
    });
    let (mut rows, mut folders) = (Vec::new(), vec![start]);
    while let Some(prefix) = folders.pop() {
        let (root, after) = (root.to_owned(), after.clone());
        let mut folder = blocking(move || read_folder(&root, &prefix, &after)).await?;
        progress.advance();
        rows.append(&mut folder.files);
        // Claims come before the log, so that a listing has no claim that is newer than its segments.
        folder.folders.sort();
        folders.extend(folder.folders.into_iter().rev());
    }
    Ok(rows)
}

fn read_folder(root: &Path, prefix: &str, after: &str) -> Result<Folder> {
    let (path, mut folder) = (root.join(prefix), Folder::default());
    let entries = match fs::read_dir(&path) {
        // It was removed meanwhile, unless the whole destination is gone.
        Err(error) if error.kind() == ErrorKind::NotFound && root.is_dir() => return Ok(folder),
        entries => entries.map_err(|error| failed("list", &path, error))?,
    };
    for entry in entries {
        let entry = entry.map_err(|error| failed("list", &path, error))?;
        let Ok(name) = entry.file_name().into_string() else {
            continue;
        };
        let is_foreign = prefix.is_empty() && name.parse::<Timeline>().is_err();
        let relative = format!("{prefix}{name}");
        if *relative <= *after && !after.starts_with(&relative) {
            continue;
        }
        let data = match fs::metadata(entry.path()) {
            Ok(data) => data,
            Err(error) if is_foreign || error.kind() == ErrorKind::NotFound => continue,
            Err(error) => return Err(failed("examine", &entry.path(), error)),
        };
        if data.is_file() {
            let modified = data
                .modified()
                .ok()
                .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
            folder.files.push(Row {
                path: relative,
                bytes: data.len(),
                stored_ms: modified.unwrap_or_default().as_millis() as u64,
            });
        } else if data.is_dir() && !is_foreign && prefix.matches('/').count() < 2 {
            folder.folders.push(relative + "/");
        }
    }
    Ok(folder)
}

/// Creates the folder of a timeline, which other users must not read.
pub(crate) async fn create_private(path: PathBuf) -> Result<()> {
    blocking(move || match fs::DirBuilder::new().mode(0o700).create(&path) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(failed("create", &path, error)),
        _ => Ok(()),
    })
    .await
}

/// Deletes a file. A missing one is not an error.
pub(crate) async fn remove(path: PathBuf) -> Result<()> {
    blocking(move || match fs::remove_file(&path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(failed("delete", &path, error)),
        _ => Ok(()),
    })
    .await
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::from)?
}

fn failed(action: &str, path: &Path, error: io::Error) -> Error {
    let own = rustix::process::geteuid().as_raw();
    let owner = fs::metadata(path).map(|data| data.uid()).ok();
    let hint = match owner.filter(|owner| *owner != own && error.kind() == ErrorKind::PermissionDenied) {
        Some(owner) => format!(
            "; it belongs to user ID {owner}, and this process has user ID {own}. All members need the same user ID"
        ),
        None => String::new(),
    };
    Error::Destination(format!("cannot {action} {}: {error}{hint}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    /// Fault: a restore lacks the newest writes because their file cannot be examined, or another folder stops the backup.
    #[tokio::test]
    async fn only_errors_within_timelines_fail_a_listing() {
        let (dir, progress) = (tempfile::tempdir().unwrap(), Progress::default());
        let log = dir.path().join("0000000000000006-5-7/log");
        for folder in [&log, &dir.path().join("lost+found")] {
            fs::create_dir_all(folder).unwrap();
            fs::write(folder.join("file"), "x").unwrap();
        }
        // A link to itself cannot be examined, even by root.
        symlink("loop", dir.path().join("lost+found/loop")).unwrap();
        let rows = list(dir.path(), None, &progress).await.unwrap();
        let paths: Vec<&str> = rows.iter().map(|row| &row.path[..]).collect();
        assert_eq!(paths, ["0000000000000006-5-7/log/file"]);
        symlink("loop", log.join("loop")).unwrap();
        let error = list(dir.path(), None, &progress).await.err().unwrap();
        assert!(error.to_string().contains("cannot examine"), "{error}");
    }
}
