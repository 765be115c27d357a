//! `backup prune`

use crate::backup_cli::Prune;
use crate::{Result, source};
use archive::{Location, Object, Timeline};
use ctl::{Failure, go, write_out};
use std::fs;
use std::path::Path;

pub fn run(flags: &Prune) -> Result {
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
        Some(timeline) => restore::whole_timeline(&reader, timeline, flags.accept_loss),
        None => restore::expired(&reader, only, source::now_ms(), retention_ms),
    };
    let expired = expired.map_err(|error| Failure::error(format!("nothing was deleted: {error}")))?;
    let bytes = go::bytes(expired.iter().map(|(_, bytes)| bytes).sum());
    let objects: Vec<Object> = expired.into_iter().map(|(object, _)| object).collect();
    let paths: String = objects.iter().map(|object| object.path() + "\n").collect();
    write_out(paths.as_bytes())?;
    let count = objects.len();
    if !flags.apply {
        let text =
            format!("{count} objects with {bytes} can go. This is a preview. Add --apply to delete them.\n");
        return write_out(text.as_bytes());
    }
    let snapshots = objects.partition_point(|object| matches!(object, Object::Snapshot(..)));
    for group in [&objects[..snapshots], &objects[snapshots..]] {
        let deleted = reader.delete(group);
        deleted.map_err(|error| Failure::error(format!("{error}; run the command again to continue")))?;
    }
    if let (Some(timeline), Ok(Location::Directory(root))) = (whole, Location::parse(&flags.source.from)) {
        remove_folders(&root, timeline);
    }
    write_out(format!("Deleted {count} objects with {bytes}.\n").as_bytes())
}

/// Removes the unfinished uploads and the empty folders of a timeline. Other files stay, and so do their folders.
fn remove_folders(root: &Path, timeline: Timeline) {
    for kind in ["snapshot", "log"] {
        let folder = format!("{timeline}/{kind}");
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
