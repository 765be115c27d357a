//! `backup snapshot`

use crate::backup_cli::RequestSnapshot;
use crate::{Result, log, source};
use backup::restore::{Request, format_time};
use backup::{Location, Target};
use ctl::Failure;
use ctl::print::Summary;
use serde_json::json;

pub(crate) fn run(flags: &RequestSnapshot) -> Result<Summary> {
    let reader = source::open(&flags.source)?;
    let mut request = Request::new(Target::Latest);
    request.timeline = flags.source.timeline;
    let timeline = backup::restore::select_in(&reader, &request).map_err(source::failure)?;
    let catalog = reader.catalog().map_err(Failure::error)?;
    let newest = catalog
        .timelines
        .get(&timeline)
        .and_then(|objects| objects.snapshots.last());
    let newest = newest.ok_or_else(|| Failure::error("the timeline has no base snapshot yet"))?;
    log(
        "info",
        "requesting a base snapshot",
        &[("timeline", &timeline.to_string())],
    );
    let name = Location::parse(&flags.source.from)
        .and_then(|location| backup::request_snapshot(&location.open()?, timeline, *newest, flags.wait))
        .map_err(Failure::error)?;
    let (revision, time) = (name.revision, format_time(name.time_ms));
    Ok(Summary::new(
        format!("The backup has a new base snapshot of revision {revision} ({time}).\n"),
        json!({"timeline": timeline.to_string(), "revision": revision, "time": time}),
    ))
}
