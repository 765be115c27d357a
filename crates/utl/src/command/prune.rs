//! `backup prune`

use crate::backup_cli::Prune;
use crate::{Result, source};
use backup::{Location, Object, Reader, Timeline};
use ctl::print::{Printer, Summary};
use ctl::{Failure, go};
use serde_json::json;
use std::fs;
use std::path::Path;

pub(crate) fn run(flags: &Prune, printer: &Printer) -> Result<Summary> {
    let only = flags.source.timeline;
    let whole = match (flags.retention, flags.all, only) {
        (Some(_), false, _) if flags.accept_loss => {
            return Err(Failure::arguments("--accept-loss has no effect without --all"));
        }
        (Some(_), false, _) => None,
        (None, true, Some(timeline)) => Some(timeline),
        _ => {
            return Err(Failure::arguments(
                "prune requires either --retention, or --timeline with --all",
            ));
        }
    };
    let reader = source::open(&flags.source)?;
    let retention_ms = u64::try_from(flags.retention.unwrap_or_default().as_millis()).unwrap_or(u64::MAX);
    let expired = match whole {
        Some(timeline) => backup::restore::whole_timeline(&reader, timeline, flags.accept_loss),
        None => backup::restore::expired(&reader, only, source::now_ms(), retention_ms),
    };
    let expired = expired.map_err(|error| Failure::error(format!("nothing was deleted: {error}")))?;
    let others = whole.map(|timeline| other_files(&reader, timeline)).transpose()?;
    let others = others.unwrap_or_default();
    let sizes = expired.iter().map(|(_, bytes)| bytes);
    let size: u64 = sizes.chain(others.iter().map(|(_, bytes)| bytes)).sum();
    let objects: Vec<Object> = expired.into_iter().map(|(object, _)| object).collect();
    let paths = others.iter().map(|(path, _)| path.clone());
    let paths = Vec::from_iter(paths.chain(objects.iter().map(Object::path)));
    paths.iter().try_for_each(|path| printer.say(path))?;
    let (count, bytes) = (paths.len(), go::bytes(size));
    let data = json!({"objects": paths, "bytes": size, "applied": flags.apply});
    if !flags.apply {
        let text =
            format!("{count} objects with {bytes} can go. This is a preview. Add --apply to delete them.\n");
        return Ok(Summary::new(text, data));
    }
    let failed = |error| Failure::error(format!("{error}; run the command again to continue"));
    // These go first, because the timeline is found only while it has a snapshot or a segment.
    for (path, _) in &others {
        reader.delete_file(path).map_err(failed)?;
    }
    let snapshots = objects.partition_point(|object| matches!(object, Object::Snapshot(..)));
    for group in [&objects[..snapshots], &objects[snapshots..]] {
        reader.delete(group).map_err(failed)?;
    }
    if let (Some(timeline), Ok(Location::Directory(root))) = (whole, Location::parse(&flags.source.from)) {
        remove_folders(&root, timeline);
    }
    Ok(Summary::new(
        format!("Deleted {count} objects with {bytes}.\n"),
        data,
    ))
}

/// Returns the files of a timeline that a restore does not read, with their sizes.
fn other_files(reader: &Reader, timeline: Timeline) -> Result<Vec<(String, u64)>> {
    let (mut files, folder) = (reader.listing().map_err(Failure::error)?, format!("{timeline}/"));
    files.retain(|(path, _)| path.starts_with(&folder) && Object::parse(path).is_none());
    Ok(files)
}

/// Removes the unfinished uploads and the empty folders of a timeline.
fn remove_folders(root: &Path, timeline: Timeline) {
    for kind in fs::read_dir(root.join(timeline.to_string()))
        .into_iter()
        .flatten()
        .flatten()
    {
        let folder = format!("{timeline}/{}", kind.file_name().to_string_lossy());
        for file in fs::read_dir(root.join(&folder)).into_iter().flatten().flatten() {
            // An upload has the name of its object, `#` and a number. Listings hide it.
            let path = format!("{folder}/{}", file.file_name().to_string_lossy());
            let is_upload = |(object, number): (&str, &str)| {
                Object::parse(object).is_some() && number.parse::<u64>().is_ok()
            };
            if path.rsplit_once('#').is_some_and(is_upload) {
                let _ = fs::remove_file(file.path());
            }
        }
        let _ = fs::remove_dir(root.join(folder));
    }
    let _ = fs::remove_dir(root.join(timeline.to_string()));
}
