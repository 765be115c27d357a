//! The position of one watch in the history, which moves with its responses. No I/O.

use crate::bugs::WatchBug;
use crate::{Result, kv};
use model::pb::etcdserverpb::{WatchCreateRequest, WatchResponse};
use support::seeded_bugs::seeded_bug;

pub(super) struct Cursor {
    /// Starts at the first revision that has not been delivered.
    pub(super) request: WatchCreateRequest,
    /// Received part of a fragmented response.
    fragments: Option<WatchResponse>,
    /// Whether the server may send events from before the start.
    is_ahead: bool,
}

impl Cursor {
    pub(super) fn new(request: WatchCreateRequest) -> Cursor {
        Cursor {
            request,
            fragments: None,
            is_ahead: false,
        }
    }

    pub(super) fn next(&self) -> i64 {
        self.request.start_revision
    }

    /// Continues with a watcher that the server has created at `revision`, from the cursor's request or `from_now`.
    #[seeded_bug(WatchBug::KeepsFragments, self.fragments = None => ())]
    #[seeded_bug(WatchBug::DeliversEventsBeforeStart, self.is_ahead = from_now => self.is_ahead = false)]
    pub(super) fn attach(&mut self, revision: i64, from_now: bool) {
        self.fragments = None;
        self.is_ahead = from_now;
        // Do not add 1: a change may have happened between the start of the watch and its confirmation.
        if self.next() == 0 {
            self.request.start_revision = revision;
        }
    }

    /// Takes the word of the server that all events up to `revision` have been sent.
    pub(super) fn pass(&mut self, revision: i64) {
        self.request.start_revision = self.next().max(revision.saturating_add(1));
    }

    /// Takes a response with events. Returns `None` while fragments are missing, or if none of the events is wanted.
    pub(super) fn accept(&mut self, mut response: WatchResponse) -> Result<Option<WatchResponse>> {
        if let Some(mut fragments) = self.fragments.take() {
            fragments.events.append(&mut response.events);
            fragments.fragment = response.fragment;
            response = fragments;
        }
        if response.fragment {
            self.fragments = Some(response);
            return Ok(None);
        }
        if self.is_ahead {
            let is_early = |event| kv::event(event).is_ok_and(|event| event.kv.mod_revision < self.next());
            let early = response.events.iter().take_while(|event| is_early(event)).count();
            response.events.drain(..early);
        }
        let Some(last) = response.events.last() else {
            return Ok(None);
        };
        self.request.start_revision = kv::event(last)?.kv.mod_revision.saturating_add(1);
        self.is_ahead = false;
        Ok(Some(response))
    }

    pub(super) fn has_fragments(&self) -> bool {
        self.fragments.is_some()
    }
}
