//! Checks watches: a watcher must receive the exact history of its range.
//!
//! One comparison covers most validators of etcd's robustness tests. Between the first and the last revision delivered,
//! the events must equal the model's (filter, ordered, unique, reliable, prev_kv, is-create). Revisions come whole
//! (atomic), from the requested start on (resumable). Progress must not precede events, nor decrease (bookmarkable). No
//! other header may pass an event either, because clients resume from them.

use super::{Check, KvModel};
use model::KeyRange;
use model::pb::etcdserverpb as pb;
use model::pb::mvccpb;
use prost::Message;

/// Checker of one watcher.
#[derive(Clone, Debug)]
pub(crate) struct WatchChecker {
    /// Create request.
    pub request: pb::WatchCreateRequest,
    range: KeyRange,
    /// Next revision to be delivered. 0 until the response to a create request with start revision 0.
    pub next: i64,
    /// Revision in the last header, or 0.
    pub(crate) header: i64,
    created: bool,
    progress: i64,
    /// Number of events delivered.
    pub events: u64,
    /// Compacted revision with which the watch was cancelled.
    pub compacted: Option<i64>,
    /// The stream has ended.
    pub ended: bool,
}

impl WatchChecker {
    /// Returns the checker of a requested watch.
    pub(crate) fn new(request: pb::WatchCreateRequest) -> WatchChecker {
        WatchChecker {
            range: KeyRange::new(request.key.clone(), request.range_end.clone()),
            next: request.start_revision,
            header: 0,
            created: false,
            progress: 0,
            events: 0,
            compacted: None,
            ended: false,
            request,
        }
    }

    /// Checks a response.
    pub(crate) fn receive(&mut self, response: &pb::WatchResponse, kv_model: &KvModel) -> Check {
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        if response.created {
            if response.canceled {
                return Err(format!("watch rejected: {}", response.cancel_reason));
            }
            if std::mem::replace(&mut self.created, true) {
                return Err("second created response".to_owned());
            }
            if self.next == 0 {
                self.next = revision + 1;
            }
            self.check_revision(revision, kv_model)?;
            return self.check_position("created response", revision, kv_model);
        }
        if !self.created {
            return Err("response before the created response".to_owned());
        }
        if response.canceled {
            return self.check_cancellation(response, kv_model);
        }
        self.check_revision(revision, kv_model)?;
        if response.events.is_empty() {
            return self.check_progress(revision, kv_model);
        }
        self.check_events(response, revision, kv_model)?;
        self.check_position("events", revision, kv_model)
    }

    fn check_position(&mut self, kind: &str, revision: i64, kv_model: &KvModel) -> Check {
        if let Some((missed, event)) = self.expected(revision, kv_model).first() {
            return Err(format!(
                "{kind} for {revision}, but the event at {missed} on {:?} was not delivered; next revision was {}",
                event.key, self.next
            ));
        }
        self.header = revision;
        Ok(())
    }

    fn check_revision(&self, revision: i64, kv_model: &KvModel) -> Check {
        match revision <= kv_model.revision {
            true => Ok(()),
            false => Err(format!(
                "revision {revision} does not exist yet, current is {}",
                kv_model.revision
            )),
        }
    }

    fn check_cancellation(&mut self, response: &pb::WatchResponse, kv_model: &KvModel) -> Check {
        let compacted = response.compact_revision;
        self.ended = true;
        if compacted == 0 {
            return Err(format!("cancelled: {}", response.cancel_reason));
        }
        self.compacted = Some(compacted);
        if kv_model.is_from_recovery(compacted) && (1..compacted).contains(&self.request.start_revision) {
            return Ok(());
        }
        // The events of the compacted revision have no previous values.
        let compacted_max = kv_model.compacted + i64::from(self.request.prev_kv);
        if compacted > compacted_max || compacted < self.next {
            return Err(format!(
                "cancelled with compacted revision {compacted}, but the next revision was {} and the store is compacted at {}",
                self.next, kv_model.compacted
            ));
        }
        Ok(())
    }

    fn check_progress(&mut self, revision: i64, kv_model: &KvModel) -> Check {
        if revision < self.progress {
            return Err(format!(
                "progress revision decreased from {} to {revision}",
                self.progress
            ));
        }
        self.progress = revision;
        self.check_position("progress notification", revision, kv_model)?;
        self.next = self.next.max(revision + 1);
        Ok(())
    }

    fn check_events(&mut self, response: &pb::WatchResponse, revision: i64, kv_model: &KvModel) -> Check {
        let mut found = Vec::new();
        for event in &response.events {
            let event = mvccpb::Event::decode(event.clone()).map_err(|error| error.to_string())?;
            let kv = mvcc::Kv::decode(event.kv.clone()).map_err(|error| error.to_string())?;
            found.push((kv.modified, event));
        }
        let last = found.last().map_or(0, |(modified, _)| *modified);
        if last < self.next || last > revision {
            return Err(format!(
                "events up to {last} in a response with revision {revision}, next revision was {}",
                self.next
            ));
        }
        let expected = self.expected(last, kv_model);
        let shown = |list: &mut dyn Iterator<Item = (i64, String)>| {
            let items: Vec<String> = list.map(|(revision, key)| format!("{key}@{revision}")).collect();
            items.join(" ")
        };
        if expected.len() != found.len() {
            return Err(format!(
                "expected events from {} to {last}: [{}], delivered: [{}]",
                self.next,
                shown(
                    &mut expected
                        .iter()
                        .map(|(at, event)| (*at, format!("{:?}", event.key)))
                ),
                shown(&mut found.iter().map(|(at, event)| {
                    let key = mvcc::Kv::decode(event.kv.clone()).map(|kv| kv.key);
                    (*at, format!("{:?}", key.unwrap_or_default()))
                })),
            ));
        }
        for ((at, right), (_, event)) in expected.iter().zip(&found) {
            let prev = match self.request.prev_kv {
                true => &right.prev_kv[..],
                false => &[],
            };
            if event.kv != right.kv || (event.r#type == 1) != right.delete || event.prev_kv != prev {
                return Err(format!("event at revision {at} is {event:?}, expected {right:?}"));
            }
        }
        self.events += found.len() as u64;
        self.next = last + 1;
        Ok(())
    }

    /// Returns the events up to a revision that the watcher has yet to receive.
    pub(crate) fn expected<'a>(
        &self,
        to: i64,
        kv_model: &'a KvModel,
    ) -> Vec<(i64, &'a super::kv_model::Event)> {
        use pb::watch_create_request::FilterType;
        let filtered = |kind: FilterType| self.request.filters.contains(&(kind as i32));
        let mut events = kv_model.changes(&self.range, self.next, to);
        events.retain(|(_, event)| match event.delete {
            true => !filtered(FilterType::Nodelete),
            false => !filtered(FilterType::Noput),
        });
        events
    }
}
