//! Converts between times and revisions. Only Quorate's members know when they applied a revision.

use super::session::{OTHER_SOURCES, probe, rollback_command};
use crate::command::console;
use crate::context::{Context, revision};
use crate::exit::{Failure, Result};
use crate::go;
use crate::print::age::now_ms;
use crate::print::console::time;
use bytes::Bytes;
use futures::StreamExt;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use model::KeyRange;
use rpc_client::pb::quorate::console::v1::cluster_event::Kind;
use rpc_client::pb::quorate::console::v1::{ClusterEvent, HistoryRequest, OverviewRequest, RevisionTime};
use rpc_client::{Client, kv};

/// Parses a time, or a duration before now, to milliseconds since 1970.
pub fn parse(text: &str) -> Result<i64, String> {
    parse_in(text, &TimeZone::system())
}

fn parse_in(text: &str, local: &TimeZone) -> Result<i64, String> {
    if let Ok(ago) = go::parse_duration(text.trim_start_matches('-').trim_end_matches(" ago")) {
        return Ok(now_ms() - ago.as_millis() as i64);
    }
    if let Ok(time) = text.parse::<Timestamp>() {
        return Ok(time.as_millisecond());
    }
    let time = text.parse();
    let time = time.map_err(|_| "expected a time such as 2026-12-18T16:45:00Z, or a duration such as 10m")?;
    let time = local.to_ambiguous_timestamp(time).unambiguous().map_err(|_| {
        "daylight saving time repeats or skips this local time, so add its offset, such as +01:00, or Z for UTC"
    })?;
    Ok(time.as_millisecond())
}

/// Like [`parse`], for a time that has passed.
pub(super) fn parse_past(text: &str) -> Result<i64, String> {
    match parse(text)? {
        future if future > now_ms() => Err(format!("{} is in the future", time(future))),
        past => Ok(past),
    }
}

/// A revision that changed a prefix.
#[derive(Clone, Copy)]
pub(super) struct Change {
    revision: i64,
    /// `None` for a revision that is older than the member's record.
    pub(crate) time: Option<RevisionTime>,
}

impl Change {
    fn may_be_after(&self, time_ms: i64) -> bool {
        self.time
            .is_some_and(|time| time.time_ms + time.error_ms > time_ms)
    }
}

/// A member's history.
pub(super) struct History<'a> {
    client: &'a Client,
    /// The compacted revision in the last response.
    compacted: i64,
    /// Whether the last response left out keys that the user may not read.
    is_restricted: bool,
}

impl History<'_> {
    pub(super) fn new(client: &Client) -> History<'_> {
        History {
            client,
            compacted: 0,
            is_restricted: false,
        }
    }

    /// Returns the newest revision up to `last` that has changed a prefix, or else 0, and the compacted revision. Returns
    /// `None` if the server cannot tell, as etcd cannot, or if it hides some keys from the user.
    pub(super) async fn last_change(&mut self, prefix: &Bytes, last: i64) -> Option<(i64, i64)> {
        let change = self.newest(prefix, 1, last).await.ok()?;
        (!self.is_restricted).then_some((change.map_or(0, |change| change.revision), self.compacted))
    }

    /// Returns the newest change of a prefix from revision `first` to `last`.
    pub(super) async fn newest(
        &mut self,
        prefix: &Bytes,
        first: i64,
        last: i64,
    ) -> rpc_client::Result<Option<Change>> {
        let request = HistoryRequest {
            key: prefix.clone(),
            prefix: true,
            min_revision: first,
            max_revision: last,
            limit: 1,
            keys_only: true,
            ..Default::default()
        };
        let mut responses = self.client.history(request).await?;
        let mut newest = None;
        while let Some(response) = responses.next().await.transpose()? {
            (self.compacted, self.is_restricted) = (response.compact_revision, response.restricted);
            if let Some(event) = response.changes.first().and_then(|change| change.event.as_ref()) {
                newest = Some(Change {
                    revision: kv::key_value(&event.kv)?.mod_revision,
                    time: response.times.first().copied(),
                });
            }
        }
        Ok(newest)
    }

    /// Returns the last change before a time, and the first that may be after it, by binary search.
    async fn around(
        &mut self,
        prefix: &Bytes,
        latest: i64,
        time_ms: i64,
    ) -> rpc_client::Result<(Option<Change>, Option<Change>)> {
        let mut found = (None, None);
        let mut unknown = 1..latest + 1;
        while !unknown.is_empty() {
            let middle = unknown.start.midpoint(unknown.end - 1);
            match self.newest(prefix, unknown.start, middle).await? {
                Some(change) if change.may_be_after(time_ms) => {
                    found.1 = Some(change);
                    unknown.end = change.revision;
                }
                change => {
                    found.0 = change.or(found.0);
                    unknown.start = middle + 1;
                }
            }
        }
        Ok(found)
    }

    /// Returns whether the changes that are compacted or have no time all precede a time.
    async fn reaches(&mut self, before: Option<Change>, time_ms: i64) -> rpc_client::Result<bool> {
        let bound = match before {
            Some(change) => Some(change),
            None if self.compacted == 0 => return Ok(true),
            // A change of any other key dates the end of the compacted history too.
            None => {
                self.newest(&Bytes::new(), self.compacted, self.compacted + 1)
                    .await?
            }
        };
        if bound.is_some_and(|change| change.time.is_some() && !change.may_be_after(time_ms)) {
            return Ok(true);
        }
        let request = OverviewRequest {
            local: true,
            with_timeline: true,
            samples_after_ms: i64::MAX,
        };
        let overview = self.client.overview(request).await?;
        let compacted = model::sentences::compaction(self.compacted);
        let is_last_compaction =
            |event: &&ClusterEvent| event.kind() == Kind::Compaction && event.description == compacted;
        let compaction = overview.events.iter().rfind(is_last_compaction);
        if before.is_none() && compaction.is_some_and(|event| event.time_ms <= time_ms) {
            return Ok(true);
        }
        let status = overview.members.iter().find_map(|member| member.status.as_ref());
        let was_running = status.is_some_and(|status| overview.time_ms - status.uptime_us / 1000 <= time_ms);
        Ok(was_running && bound.is_some_and(|change| change.time.is_none()))
    }
}

/// Returns a revision at which the prefix was as at `time_ms`. Fails rather than guess.
pub(super) async fn revision_at(context: &Context, prefix: &Bytes, time_ms: i64) -> Result<i64> {
    let client = console::client(context).await?;
    let timed = client.with_timeout(Some(context.timeout));
    let latest = revision(
        &timed
            .range(probe(&KeyRange::prefix(prefix.clone())))
            .await?
            .header,
    );
    let mut history = History::new(&client);
    let (before, after) = history.around(prefix, latest, time_ms).await.map_err(failure)?;
    let target = after.map_or(latest, |change| change.revision - 1);
    let command = rollback_command(&context.program, prefix, target);
    if !history.reaches(before, time_ms).await.map_err(failure)? {
        let advice = after.map(|_| format!("To undo the changes that it can date, run:\n  {command}"));
        let message = format!(
            "the member cannot tell the state at {}, because its history does not reach back that far",
            time(time_ms)
        );
        let sources = (history.compacted > 0).then_some(OTHER_SOURCES);
        let listing = "Without --to-time, this command lists the revisions.";
        return Err(Failure::error(message)
            .with_line(Some(listing))
            .with_line(advice.as_deref())
            .with_line(sources));
    }
    match after.and_then(|change| change.time) {
        Some(close) if close.time_ms - close.error_ms < time_ms => Err(Failure::error(format!(
            "revision {} was written at {} ±{} s, which may be before or after --to-time\n\
             To undo it and all later changes, run:\n  {command}",
            close.revision,
            time(close.time_ms),
            close.error_ms / 1000 + 1
        ))),
        _ => Ok(target),
    }
}

fn failure(error: rpc_client::Error) -> Failure {
    if error.is_unimplemented() {
        return Failure::error(
            "--to-time needs Quorate with its console; etcd does not record when keys change\n\
             Run the command without --to-time to list the revisions, and then use --to-revision.",
        );
    }
    console::failure(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a restore takes one of the two hours that have the same name.
    #[test]
    fn a_local_time_must_exist_exactly_once() {
        let berlin = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let parse = |text| parse_in(text, &berlin);
        assert_eq!(parse("2026-10-25T01:30:00"), parse("2026-10-24T23:30:00Z"));
        assert_eq!(parse("2026-10-25T02:30:00+01:00"), Ok(1_792_891_800_000));
        for doubtful in ["2026-10-25T02:30:00", "2026-03-29T02:30:00"] {
            assert!(parse(doubtful).unwrap_err().contains("add its offset"));
        }
    }
}
