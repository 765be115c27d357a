//! `backup prune`

use crate::backup_cli::Prune;
use crate::{Result, source};
use archive::Object;
use ctl::{Failure, go, write_out};
use std::time::SystemTime;

pub fn run(flags: &Prune) -> Result {
    let reader = source::open(&flags.source)?;
    #[expect(
        clippy::disallowed_methods,
        reason = "the retention counts back from the present"
    )]
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let now_ms = now.unwrap_or_default().as_millis() as u64;
    let retention_ms = u64::try_from(flags.retention.as_millis()).unwrap_or(u64::MAX);
    let expired = restore::expired(&reader, flags.source.timeline, now_ms, retention_ms);
    let expired = expired.map_err(|error| Failure::error(format!("nothing was deleted: {error}")))?;
    let bytes = go::bytes(expired.iter().map(|(_, bytes)| bytes).sum());
    let objects: Vec<Object> = expired.into_iter().map(|(object, _)| object).collect();
    let paths: String = objects.iter().map(|object| object.path() + "\n").collect();
    write_out(paths.as_bytes())?;
    let count = objects.len();
    if !flags.apply {
        let text = format!(
            "{count} objects with {bytes} have expired. This is a preview. Add --apply to delete them.\n"
        );
        return write_out(text.as_bytes());
    }
    let snapshots = objects.partition_point(|object| matches!(object, Object::Snapshot(..)));
    for group in [&objects[..snapshots], &objects[snapshots..]] {
        let deleted = reader.delete(group);
        deleted.map_err(|error| Failure::error(format!("{error}; run the command again to continue")))?;
    }
    write_out(format!("Deleted {count} objects with {bytes}.\n").as_bytes())
}
