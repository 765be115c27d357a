//! `restore`

use super::restore;
use crate::backup_cli::PointInTime;
use crate::engine::Engine;
use crate::{Result, log, progress, source};
use ctl::Failure;
use ctl::print::Summary;
use serde_json::json;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use storage_engines::Engines;

pub(crate) fn run(
    flags: &PointInTime,
    engines: Engines,
    next: startup::data_dir::NextRevision,
) -> Result<Summary> {
    let request = source::request(&flags.source, &flags.point)?;
    match (&flags.output, flags.member.changed_flag()) {
        (None, _) => restore::check(&flags.member)?,
        (Some(_), Some(flag)) => {
            return Err(Failure::arguments(format!(
                "{flag} has no effect with --output; give it to `{} snapshot restore`, which creates a member from \
                 that file",
                crate::cli::program_name()
            )));
        }
        (Some(output), None) if output.exists() => {
            return Err(Failure::error("the file in --output exists already"));
        }
        (Some(_), None) => {}
    }

    // Beside the result, because there must be enough space there anyway.
    let result = flags.output.as_ref().or(flags.member.data_dir.as_ref());
    let parent = result.and_then(|result| result.parent());
    let parent = parent.filter(|parent| !parent.as_os_str().is_empty());
    let parent = parent.unwrap_or(Path::new("."));
    let failed =
        |error: std::io::Error| Failure::io(format!("{}: {}", parent.display(), ctl::go::io_error(&error)));
    let temporary = source::temporary_dir(Some(parent))?;
    let replay = |open_store: &source::OpenStore<'_>| {
        let replay = source::replay_cluster(
            &flags.source,
            &request,
            &flags.users,
            temporary.path(),
            open_store,
        )?;
        log("info", &source::describe_users(&replay, &flags.users), &[]);
        Ok::<_, Failure>(replay)
    };
    let Some(output) = &flags.output else {
        let create = |path: &Path| flags.member.storage_backend.create_for_restore(path);
        return restore::from_replay(replay(&create)?, &flags.member, next);
    };
    let replay = replay(&|path| Engine::temporary(engines).open(path))?;

    let snapshot = temporary.path().join("snapshot.db");
    let mut file = std::fs::OpenOptions::new()
        .read(true)
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&snapshot)
        .map_err(failed)?;
    replay.write(&mut file, progress::bar).map_err(source::failure)?;
    let revision = replay.revision();
    drop(replay);
    std::fs::rename(&snapshot, output).map_err(failed)?;
    support::fs::sync_parent(output).map_err(failed)?;
    log(
        "info",
        "wrote snapshot",
        &[("path", &output.display().to_string())],
    );
    Ok(Summary::data(
        json!({"path": output.to_string_lossy(), "revision": revision}),
    ))
}
