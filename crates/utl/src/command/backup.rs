//! `backup list`, `backup verify` and `backup choose`

use crate::backup_cli::{Choose, Source, Verify};
use crate::{Result, log, source};
use backup::restore::{Depth, format_time as time};
use backup::{Catalog, Location, Reader, Timeline, TimelineObjects, Usage};
use ctl::Failure;
use ctl::go;
use ctl::print::Summary;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use storage_engines::Engines;

/// Returns the restorable ranges of each timeline, oldest first.
pub(crate) fn list(source: &Source) -> Result<Summary> {
    let listing = source::open(source)?.listing().map_err(Failure::error)?;
    let catalog = Catalog::new(listing.iter().map(|(path, bytes)| (&path[..], *bytes)));
    let usage = Usage::new(listing.iter().map(|(path, _)| &path[..]));
    let timelines = catalog
        .timelines
        .iter()
        .filter(|(timeline, _)| source.timeline.is_none_or(|wanted| wanted == **timeline));
    let rows: Vec<Row> = timelines
        .flat_map(|(timeline, objects)| Row::all(*timeline, objects, &usage))
        .collect();
    rows.iter().for_each(Row::warn);
    let titles = ["timeline", "from", "to", "revisions", "snapshots", "size"];
    let table = go::table(&titles, &Vec::from_iter(rows.iter().map(Row::cells)));
    Ok(Summary::new(&table, Vec::from_iter(rows.iter().map(Row::json))).with_table(table))
}

/// Records which timeline is in use.
pub(crate) fn choose(flags: &Choose) -> Result<Summary> {
    let choose = || Reader::new(Location::parse(&flags.from)?.open()?, Vec::new())?.choose(flags.timeline);
    choose().map_err(Failure::error)?;
    let text = format!(
        "Restores now use timeline {}. Nothing was deleted.\n",
        flags.timeline
    );
    Ok(Summary::new(
        text,
        json!({"timeline": flags.timeline.to_string()}),
    ))
}

/// An unbroken range of a timeline.
struct Row {
    timeline: Timeline,
    from_ms: u64,
    to_ms: u64,
    revisions: (i64, i64),
    snapshots: usize,
    /// Size of the whole timeline.
    bytes: u64,
    /// Spans within it whose writes have unknown times.
    untimed: BTreeSet<(u64, u64)>,
}

impl Row {
    /// Returns a row for each unbroken range.
    fn all(timeline: Timeline, objects: &TimelineObjects, usage: &Usage) -> impl Iterator<Item = Row> {
        objects.restorable_ranges().into_iter().map(move |range| {
            let (begin, end) = (range.begin(), range.end());
            let snapshots = objects.snapshots.iter();
            Row {
                timeline,
                from_ms: begin.time_ms,
                to_ms: end.time_ms,
                revisions: (begin.revision, end.revision),
                snapshots: snapshots
                    .filter(|name| (begin.index..=end.index).contains(&name.index))
                    .count(),
                bytes: objects.bytes,
                untimed: usage
                    .untimed(timeline)
                    .filter(|(from_ms, to_ms)| *to_ms > begin.time_ms && *from_ms < end.time_ms)
                    .collect(),
            }
        })
    }

    fn cells(&self) -> Vec<String> {
        vec![
            self.timeline.to_string(),
            time(self.from_ms),
            time(self.to_ms),
            format!("{} to {}", self.revisions.0, self.revisions.1),
            self.snapshots.to_string(),
            go::bytes(self.bytes),
        ]
    }

    fn warn(&self) {
        for (from_ms, to_ms) in &self.untimed {
            let (timeline, from, to) = (self.timeline.to_string(), time(*from_ms), time(*to_ms));
            let fields = [("timeline", &timeline[..]), ("from", &from), ("to", &to)];
            log(
                "warn",
                "the times of the writes in this span are unknown",
                &fields,
            );
        }
    }

    fn json(&self) -> Value {
        let span = |(from_ms, to_ms): &(u64, u64)| json!({"from": time(*from_ms), "to": time(*to_ms)});
        json!({
            "timeline": self.timeline.to_string(),
            "from": time(self.from_ms),
            "to": time(self.to_ms),
            "firstRevision": self.revisions.0,
            "lastRevision": self.revisions.1,
            "snapshots": self.snapshots,
            "bytes": self.bytes,
            "untimed": Vec::from_iter(self.untimed.iter().map(span)),
        })
    }
}

/// Returns the message for a failed check. `needs_choice` is whether it has no state only until a timeline is chosen.
fn explain(problems: &[String], needs_choice: bool) -> String {
    let (locked, others): (Vec<&str>, Vec<&str>) = problems
        .iter()
        .map(String::as_str)
        .partition(|text| backup::lacks_key(text));
    if let Some(first) = locked.first() {
        // Each object has this problem, and none of them is damaged for it.
        let listed = [&[*first], &others[..]].concat().join("\n- ");
        return format!("the backup cannot be checked without its key:\n- {listed}");
    }
    // A new base snapshot does not replace a choice.
    let advice = match needs_choice {
        true => "",
        false => "\nKeep the cluster running until it has uploaded a new base snapshot.",
    };
    format!(
        "the backup is incomplete or damaged:\n- {}{advice}",
        others.join("\n- ")
    )
}

/// Checks the backup, and returns the newest state that it restores.
pub(crate) fn verify(flags: &Verify, engines: Engines) -> Result<Summary> {
    let reader = source::open(&flags.source)?;
    // The quick check also runs on a file system that is read-only.
    let temporary = (!flags.quick).then(|| source::temporary_dir(flags.temp_dir.as_deref()));
    let temporary = temporary.transpose()?;
    let (dir, depth) = match &temporary {
        Some(dir) => (dir.path(), Depth::Contents),
        None => (std::path::Path::new(""), Depth::Names),
    };
    let open_store = |path: &std::path::Path| crate::engine::Engine::temporary(engines).open(path);
    let verified = backup::restore::verify(
        &source::context(&reader, dir, &open_store),
        flags.source.timeline,
        depth,
    );
    let verified = verified.map_err(source::failure)?;
    let mut problems = verified.problems;
    for gap in verified.old_gaps {
        match flags.accept_old_gaps {
            true => log("warn", "found a problem in the backup", &[("problem", &gap)]),
            false => problems.push(format!("{gap}; --accept-old-gaps ignores this")),
        }
    }
    let Some(newest) = verified.newest.filter(|_| problems.is_empty()) else {
        return Err(Failure::error(explain(&problems, verified.needs_choice)));
    };
    let (time, revision) = (time(newest.time_ms), newest.revision);
    let hash = verified.hash.map(|hash| hash.hash);
    let text = match hash {
        Some(hash) => format!("The backup is valid up to {time}, revision {revision}, hash {hash}\n"),
        None => format!(
            "The backup is continuous up to {time}, revision {revision}. Contents were not checked.\n"
        ),
    };
    Ok(Summary::new(
        text,
        json!({"time": time, "revision": revision, "hash": hash}),
    ))
}
