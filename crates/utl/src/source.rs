//! Opens a continuous backup, and restores a point of it into a temporary store.

use crate::backup_cli::Source;
use crate::engine::Engine;
use crate::point_cli::{Point, Users};
use crate::{Result, log, progress};
use backup::restore::{Context, Event, Replay, Request, format_time};
use backup::{Key, Location, Reader, Target};
use ctl::Failure;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, SystemTime};
use storage_engines::Engines;
use tempfile::TempDir;

/// Time after the end of the backup that `--to-time` accepts with a warning, and that it gives a running cluster to
/// upload. An idle cluster uploads nothing, so a time just after its last write could otherwise never be restored.
const IDLE_MS: u64 = 5000;

pub(crate) type OpenStore<'a> = dyn Fn(&Path) -> storage::Result<std::sync::Arc<dyn storage::Backend>> + 'a;

/// Opens the destination of a backup. Fails if it does not exist.
pub(crate) fn open(source: &Source) -> Result<Reader> {
    let open = || {
        let keys = source.encryption_key_files.iter().map(|file| Key::read(file));
        let keys = keys.collect::<backup::Result<Vec<Key>>>()?;
        let reader = Reader::new(Location::parse(&source.from)?.open()?, keys)?;
        Ok::<_, backup::Error>(reader.exists()?.then_some(reader))
    };
    let missing = || {
        format!(
            "{} does not exist: the bucket has no object below this path",
            source.from
        )
    };
    open()
        .map_err(Failure::error)?
        .ok_or_else(|| Failure::error(missing()))
}

/// Creates a directory for temporary files in `parent`, or in that of the system. Only its owner can enter it, because
/// the storage engines choose the modes of their files.
pub(crate) fn temporary_dir(parent: Option<&Path>) -> Result<TempDir> {
    let parent = parent.map_or_else(std::env::temp_dir, Path::to_owned);
    let dir = tempfile::Builder::new()
        .prefix(".quorate-restore-")
        .permissions(PermissionsExt::from_mode(0o700))
        .tempdir_in(&parent);
    dir.map_err(|error| Failure::io(format!("{}: {}", parent.display(), ctl::go::io_error(&error))))
}

/// Returns the means to restore into `dir`.
pub(crate) fn context<'a>(reader: &'a Reader, dir: &'a Path, open_store: &'a OpenStore<'a>) -> Context<'a> {
    Context {
        reader,
        dir,
        open_store,
        progress: progress::bar,
        report: &|event| match event {
            Event::Snapshot(timeline, name) => {
                let (timeline, revision) = (timeline.to_string(), name.revision.to_string());
                log(
                    "info",
                    "reading base snapshot",
                    &[("timeline", &timeline), ("revision", &revision)],
                );
            }
            Event::Problem(problem) => log("warn", "found a problem in the backup", &[("problem", &problem)]),
        },
    }
}

/// Converts the flags that select a state.
pub(crate) fn request(source: &Source, point: &Point) -> Result<Request> {
    let mut request = Request::new(match (point.latest, point.to_time, point.to_revision) {
        (true, None, None) => Target::Latest,
        (false, Some(time_ms), None) => Target::Time(time_ms),
        (false, None, Some(revision)) => Target::Revision(revision),
        _ => {
            let message = "restore requires exactly one of --latest, --to-time and --to-revision";
            return Err(Failure::arguments(message));
        }
    });
    request.timeline = source.timeline;
    request.accept_loss = point.accept_loss;
    Ok(request)
}

/// Restores a state into a temporary store in `dir`.
pub(crate) fn replay(source: &Source, request: &Request, dir: &Path, engines: Engines) -> Result<Replay> {
    replay_with(source, request, dir, &|path| {
        Engine::temporary(engines).open(path)
    })
}

/// Restores the state of a whole cluster into a temporary store in `dir`. It has the newest users, unless the flags ask for
/// its own.
pub(crate) fn replay_cluster(
    source: &Source,
    request: &Request,
    users: &Users,
    dir: &Path,
    open_store: &OpenStore<'_>,
) -> Result<Replay> {
    if users.restore_users {
        crate::command::restore::warn_of_old_passwords();
        return replay_with(source, request, dir, open_store);
    }
    let newest =
        backup::restore::newest_users(&context(&open(source)?, dir, open_store), request).map_err(failure)?;
    let mut replay = replay_with(source, request, dir, open_store)?;
    if let Some(newest) = newest {
        replay.keep_users(newest).map_err(failure)?;
    }
    Ok(replay)
}

/// Says which users a result of [`replay_cluster`] has.
pub(crate) fn describe_users(replay: &Replay, users: &Users) -> String {
    let which = match users.restore_users {
        true => "those of the restored state",
        false => "the newest in the backup",
    };
    format!(
        "Users, roles and passwords are {which}, from {}.",
        replay.users_from()
    )
}

fn replay_with(source: &Source, request: &Request, dir: &Path, open_store: &OpenStore<'_>) -> Result<Replay> {
    let reader = open(source)?;
    let context = context(&reader, dir, open_store);
    let mut request = *request;
    let replay = match (backup::restore::restore(&context, &request), request.target) {
        (Err(backup::restore::Error::Incomplete(shortfall)), Target::Time(time_ms))
            if shortfall.is_after_end() && time_ms <= now_ms() =>
        {
            #[expect(
                clippy::disallowed_methods,
                reason = "a destination does not notify its readers"
            )]
            std::thread::sleep(Duration::from_millis(
                (time_ms + IDLE_MS).saturating_sub(now_ms()),
            ));
            request.idle_ms = IDLE_MS;
            backup::restore::restore(&context, &request)
        }
        (result, _) => result,
    };
    let replay = replay.map_err(failure)?;
    let (revision, time) = (replay.revision().to_string(), format_time(replay.time_ms()));
    log(
        "info",
        "replayed the log",
        &[("revision", &revision), ("last-write", &time)],
    );
    Ok(replay)
}

/// Returns the time of day in milliseconds since 1970.
pub(crate) fn now_ms() -> u64 {
    #[expect(clippy::disallowed_methods, reason = "times in a backup are times of day")]
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    now.unwrap_or_default().as_millis() as u64
}

/// Converts an error, with the exit code of its kind.
pub(crate) fn failure(error: backup::restore::Error) -> Failure {
    match error {
        backup::restore::Error::Local(_) => Failure::io(error),
        _ => Failure::error(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: other users can read the restored store while a backup is verified.
    #[test]
    fn a_temporary_directory_is_private() {
        let dir = temporary_dir(None).unwrap();
        assert_eq!(dir.path().metadata().unwrap().permissions().mode() & 0o077, 0);
    }
}
