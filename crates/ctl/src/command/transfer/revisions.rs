//! Lists the latest changes of a prefix that a rollback can undo. A watch replays them, which works with etcd too.

use super::session::{BEFORE_RESTORE, OTHER_SOURCES, probe};
use super::time::History;
use crate::command::attribution::batches;
use crate::context::{Context, revision};
use crate::exit::Result;
use crate::print::attribution::message;
use crate::print::console::{columns, padded, printable, time};
use crate::print::{Format, Summary};
use crate::replay::Replay;
use crate::{go, progress, undo};
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use import::prefix::Revisions;
use model::KeyRange;
use rpc_client::pb::etcdserverpb::RangeRequest;
use rpc_client::pb::mvccpb::KeyValue;
use rpc_client::pb::quorate::attribution::v1::{Author, AuthorsRequest, KeyRevision, author::Kind};
use rpc_client::pb::quorate::console::v1::RevisionTime;
use rpc_client::{Client, kv};
use serde_json::json;
use std::collections::{HashMap, HashSet, VecDeque};

/// Revisions that are searched first. The whole history can be gigabytes.
const FIRST_WINDOW: i64 = 1000;

/// What one change did to the prefix.
#[derive(Default)]
struct Row {
    /// Its first revision under the prefix.
    revision: i64,
    /// Its other revisions under the prefix.
    later: Vec<i64>,
    time: Option<RevisionTime>,
    author: Author,
    created: u64,
    changed: u64,
    deleted: u64,
    first_key: Vec<u8>,
}

pub(super) async fn list(context: &Context, prefix: &Bytes, limit: usize) -> Result {
    let client = context.client().await?;
    let (mut rows, compacted) =
        progress::during(changes(&client, prefix, limit), "Searching the history").await?;
    let mut history = History::new(&client);
    for row in &mut rows {
        // etcd has no times, and the list is useful without them.
        let Ok(change) = history.newest(prefix, row.revision, row.revision).await else {
            break;
        };
        row.time = change.and_then(|change| change.time);
    }
    if context.printer.format != Format::Simple {
        let revisions = Vec::from_iter(rows.iter().map(Row::json));
        return context.summarize(Summary::data(json!({ "revisions": revisions })));
    }
    if let Some(newest) = rows.first() {
        let width = newest.revision.to_string().len().max("REVISION".len());
        let time_width = rows
            .iter()
            .map(|row| row.time().chars().count())
            .fold(20, usize::max);
        let key_width = rows
            .iter()
            .map(|row| columns(&go::quote(&row.first_key)).min(60))
            .fold(9, usize::max);
        context.say(format!(
            "{:>width$}  {:<time_width$}  CREATED  CHANGED  DELETED  {:<key_width$}  USER",
            "REVISION", "TIME", "FIRST KEY"
        ))?;
        rows.iter()
            .try_for_each(|row| context.say(row.line(width, time_width, key_width)))?;
        context.say(offer(&client, &context.program, prefix, newest, compacted).await)?;
    } else {
        context.say("The history has no changes under this prefix that can be undone.")?;
    }
    if rows.len() == limit {
        print_error!("There may be older changes. Use --limit to get them.");
    } else if compacted > 0
        && let Some((changed, removed)) = history.last_change(prefix, compacted).await
        && changed > removed.max(0)
    {
        print_error!("The cluster was restored at revision {compacted}.\n{BEFORE_RESTORE}");
    } else if compacted > 0 {
        print_error!("The history before revision {compacted} has been compacted.\n{OTHER_SOURCES}");
    }
    Ok(())
}

/// Returns the way to undo a change, or what is left of it after the compaction.
async fn offer(client: &Client, program: &str, prefix: &Bytes, row: &Row, compacted: i64) -> String {
    let revisions = Revisions::from_iter(row.later.iter().copied().chain([row.revision]));
    let known = undo::describe(client, &revisions).await;
    if known.is_some_and(|known| known.first_revision <= compacted) {
        let flags = format!("--to-revision {compacted}");
        let command = undo::rollback(program, prefix, &flags);
        let command = command.unwrap_or_else(|| format!("{program} rollback --all {flags}"));
        return format!(
            "\nChange {} began before the compaction. To return to the oldest state that is left, run:\n  {command}",
            row.revision
        );
    }
    let command = undo::commands(client, program, &revisions, std::slice::from_ref(prefix)).await;
    format!("\nTo undo change {}, run:\n{command}", row.revision)
}

/// Like [`undoable`], with one row for all revisions of a bulk operation, and with authors.
async fn changes(client: &Client, prefix: &Bytes, limit: usize) -> rpc_client::Result<(Vec<Row>, i64)> {
    let mut revisions_max = limit;
    loop {
        let (mut rows, compacted) = undoable(client, prefix, revisions_max).await?;
        attribute(client, &mut rows).await;
        let has_older = rows.len() == revisions_max;
        let oldest = rows.last().map_or(0, |row| row.revision);
        let mut rows = join(rows);
        rows.truncate(limit);
        let is_cut = |row: &Row| (1..oldest).contains(&row.author.change);
        if !has_older || (rows.len() == limit && !rows.iter().any(is_cut)) {
            return Ok((rows, compacted));
        }
        revisions_max = revisions_max.saturating_mul(8);
    }
}

/// etcd has no authors, and the list is useful without them.
async fn attribute(client: &Client, rows: &mut [Row]) {
    let wanted = Vec::from_iter(rows.iter().map(|row| KeyRevision {
        key: row.first_key.clone().into(),
        revision: row.revision,
    }));
    let mut rows = rows.iter_mut();
    for batch in batches(&wanted, |change| change.key.len()) {
        let changes = batch.to_vec();
        let Ok(response) = client.authors(AuthorsRequest { changes }).await else {
            return;
        };
        for (author, row) in response.authors.into_iter().zip(&mut rows) {
            row.author = author;
        }
    }
}

/// Joins the rows of each bulk operation, in the place of its newest one.
fn join(rows: Vec<Row>) -> Vec<Row> {
    let (mut joined, mut places) = (Vec::<Row>::new(), HashMap::<i64, usize>::new());
    for row in rows {
        let Some(place) = places.get(&row.author.change).filter(|_| row.author.change != 0) else {
            places.insert(row.author.change, joined.len());
            joined.push(row);
            continue;
        };
        let whole = &mut joined[*place];
        whole
            .later
            .push(std::mem::replace(&mut whole.revision, row.revision));
        whole.created += row.created;
        whole.changed += row.changed;
        whole.deleted += row.deleted;
        whole.first_key = row.first_key;
    }
    joined
}

/// Like [`search`], without rows for keys that have got a lease since, which a rollback skips too.
async fn undoable(client: &Client, prefix: &Bytes, limit: usize) -> rpc_client::Result<(Vec<Row>, i64)> {
    let mut leased = HashSet::new();
    loop {
        let (rows, compacted) = search(client, prefix, limit, &leased).await?;
        let known = leased.len();
        for row in &rows {
            let key = Bytes::copy_from_slice(&row.first_key);
            let request = RangeRequest {
                key,
                ..Default::default()
            };
            for found in client.range(request).await?.kvs {
                let found = kv::key_value(&found)?;
                leased.extend((found.lease != 0).then_some(found.key));
            }
        }
        if leased.len() == known {
            return Ok((rows, compacted));
        }
    }
}

/// Returns whether the undo of an event changes its key, provided that the key has no lease now.
fn is_undoable(event: &kv::Event) -> bool {
    let after = Some(&event.kv).filter(|kv| kv.version != 0);
    match &event.prev_kv {
        None => event.kv.lease == 0,
        Some(before) => before.lease == 0 && after.is_none_or(|kv| kv.lease == 0 && kv.value != before.value),
    }
}

/// Returns the newest rows first, and the compacted revision if the search has learned it.
async fn search(
    client: &Client,
    prefix: &Bytes,
    limit: usize,
    skipped: &HashSet<Bytes>,
) -> rpc_client::Result<(Vec<Row>, i64)> {
    let (range, mut history) = (&KeyRange::prefix(prefix.clone()), History::new(client));
    let mut last = revision(&client.range(probe(range)).await?.header);
    let mut rows = Vec::new();
    let mut compacted = 0;
    let mut window = FIRST_WINDOW;
    while rows.len() < limit && last > compacted.max(1) {
        // A replay reads the changes of all keys, so it skips those that it can.
        if let Some((changed, now_compacted)) = history.last_change(prefix, last).await {
            compacted = compacted.max(now_compacted);
            if changed <= compacted {
                break;
            }
            if last - changed >= FIRST_WINDOW {
                window = FIRST_WINDOW;
            }
            last = changed;
        }
        let base = (last - window).max(compacted).max(1);
        match replay(client, range, base, last, limit - rows.len(), skipped).await {
            Err(rpc_client::Error::WatchEnded(end)) if end.compact_revision > compacted => {
                compacted = end.compact_revision
            }
            found => {
                rows.extend(found?);
                last = base;
                window = window.saturating_mul(10);
            }
        }
    }
    Ok((rows, compacted))
}

/// Returns the newest rows after `base` and up to `last`. Fails if `base` is compacted, so every row can be undone.
async fn replay(
    client: &Client,
    range: &KeyRange,
    base: i64,
    last: i64,
    limit: usize,
    skipped: &HashSet<Bytes>,
) -> rpc_client::Result<VecDeque<Row>> {
    let mut replay = Replay::begin(client, range, base..=last, true).await?;
    let mut rows = VecDeque::<Row>::new();
    while let Some(event) = replay.event().await? {
        let kv = &event.kv;
        if kv.mod_revision == base || !is_undoable(&event) || skipped.contains(&kv.key) {
            continue;
        }
        if rows.front().is_none_or(|row| row.revision != kv.mod_revision) {
            rows.push_front(Row {
                revision: kv.mod_revision,
                first_key: kv.key.to_vec(),
                ..Row::default()
            });
            rows.truncate(limit);
        }
        rows[0].add(kv);
    }
    Ok(rows)
}

impl Row {
    fn add(&mut self, kv: &KeyValue) {
        match kv.version {
            0 => self.deleted += 1,
            1 => self.created += 1,
            _ => self.changed += 1,
        }
    }

    /// A member that was paused or cut off knows the time only roughly.
    fn time(&self) -> String {
        match self.time {
            None => "unknown".to_owned(),
            Some(known) if known.error_ms < 2000 => time(known.time_ms),
            Some(known) => format!("{} ±{} s", time(known.time_ms), known.error_ms / 1000),
        }
    }

    fn line(&self, width: usize, time_width: usize, key_width: usize) -> String {
        let Row {
            revision,
            created,
            changed,
            deleted,
            ..
        } = self;
        let time = self.time();
        let key = padded(&go::quote(&self.first_key), key_width);
        let user = match (self.author.kind(), self.author.user.as_bytes()) {
            (Kind::Write, []) if self.author.message.is_empty() => "-".to_owned(),
            (Kind::Write, []) => "anonymous".to_owned(),
            (Kind::Write, user) => printable(user),
            (Kind::LeaseEnded, _) => "(lease ended)".to_owned(),
            (Kind::Unknown, _) => "unknown".to_owned(),
        };
        let message = message(&self.author);
        format!(
            "{revision:>width$}  {time:<time_width$}  {created:>7}  {changed:>7}  {deleted:>7}  {key}  {user}{message}"
        )
    }

    fn json(&self) -> serde_json::Value {
        json!({
            "revision": self.revision,
            "time_ms": self.time.map(|time| time.time_ms),
            "error_ms": self.time.map(|time| time.error_ms),
            "user": (self.author.kind() == Kind::Write).then_some(&self.author.user),
            "message": Some(&self.author.message).filter(|message| !message.is_empty()),
            "created": self.created,
            "changed": self.changed,
            "deleted": self.deleted,
            "first_key": BASE64_STANDARD.encode(&self.first_key),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rough_time_shows_its_error() {
        let shown = |error_ms| {
            let time = Some(RevisionTime {
                revision: 2,
                time_ms: 60_000,
                error_ms,
            });
            Row {
                time,
                ..Row::default()
            }
            .time()
        };
        assert_eq!(shown(500), "1970-01-01T00:01:00Z");
        assert_eq!(shown(10_000), "1970-01-01T00:01:00Z ±10 s");
    }
}
