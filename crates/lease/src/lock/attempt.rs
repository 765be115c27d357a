//! One `Lock` or `Campaign` call, without I/O.
//!
//! A call and its retries have the same lease, so they share one key. They can run on different members, and a frozen member
//! can join or clean up at any later time. Three rules keep a cleanup from deleting a key that another call was granted:
//!
//! 1. A cleanup deletes the key only if nobody has written it since this call did.
//! 2. A call is granted only while it is the last one to have written the key. If it is not, it writes the key again.
//! 3. A call that writes an existing key at the head of the queue never cleans up, because the lock may be held already.

use super::{Entry, Malformed, Queue, found_at, op};
use bytes::Bytes;
use model::LeaseId;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::compare::{CompareTarget, TargetUnion};
use model::pb::etcdserverpb::request_op::Request;
use support::seeded_bugs::seeded_bug;

support::seeded_bugs::declare! {
    /// Bugs that the simulator must find.
    #[non_exhaustive]
    pub enum AttemptBug {
        /// A cleanup deletes a key that a retry has written, as in etcd.
        CleanupIgnoresRetry,
        /// A call is granted although one that joined later can still clean up.
        LateJoinIgnored,
        /// A call that joins after its retry was granted cleans up.
        HeldKeyCleanedUp,
    }
}

/// What the caller of an [`Attempt`] must do next.
#[derive(Debug)]
#[non_exhaustive]
pub enum Step {
    /// Send the next request.
    Continue,
    /// Wait until this key is deleted after the revision of the response, then continue. Continuing earlier does no harm.
    Wait(Bytes),
    /// Tell the client that it holds the lock.
    Granted(Entry),
    /// Fail the call, because its key has been deleted.
    Lost,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    Join,
    Look,
    Rewrite,
}

/// The state of one call.
#[derive(Debug)]
pub struct Attempt {
    queue: Queue,
    lease: LeaseId,
    /// A candidate's value, until it is stored.
    value: Option<Bytes>,
    entry: Entry,
    phase: Phase,
    /// The revision of this call's last write, unless it must not clean up.
    written: Option<i64>,
}

impl Attempt {
    /// Begins a call. Without a value, an existing key keeps the one it has.
    pub fn new(queue: Queue, lease: LeaseId, value: Option<Bytes>) -> Attempt {
        Attempt {
            entry: Entry {
                key: queue.key(lease),
                created: 0,
            },
            queue,
            lease,
            value,
            phase: Phase::Join,
            written: None,
        }
    }

    /// Returns the next transaction.
    pub fn request(&self) -> pb::TxnRequest {
        // Values can be large, and every waiter would hold a copy.
        let read = |range, keys_only| op(Request::RequestRange(pb::RangeRequest { keys_only, ..range }));
        let first = || read(self.queue.first(), true);
        let put = |value: Option<Bytes>| {
            op(Request::RequestPut(pb::PutRequest {
                key: self.entry.key.clone(),
                lease: self.lease.0,
                ignore_value: value.is_none(),
                value: value.unwrap_or_default(),
                ..Default::default()
            }))
        };
        let mut request = pb::TxnRequest {
            compare: vec![self.entry.exists()],
            ..Default::default()
        };
        match self.phase {
            Phase::Join => {
                request.success = vec![put(Some(self.value.clone().unwrap_or_default())), first()];
                // A second copy of the value could make the request too large.
                request.failure = vec![put(None), first(), read(self.entry.get(), self.value.is_none())];
            }
            Phase::Rewrite => request.success = vec![put(self.value.clone()), first()],
            Phase::Look => {
                request.success.push(read(self.entry.get(), true));
                request
                    .success
                    .extend(self.queue.predecessor(&self.entry).map(|range| read(range, true)));
            }
        }
        request
    }

    /// Returns whether the next transaction writes. An abandoned call needs its response in order to clean up.
    pub fn is_writing(&self) -> bool {
        self.phase != Phase::Look
    }

    /// Handles the response to [`Attempt::request`].
    pub fn receive(&mut self, response: &pb::TxnResponse) -> Result<Step, Malformed> {
        if self.phase != Phase::Join && !response.succeeded {
            self.written = None;
            return Ok(Step::Lost);
        }
        match self.phase {
            Phase::Join | Phase::Rewrite => self.after_write(response),
            Phase::Look => self.after_read(response),
        }
    }

    #[seeded_bug(AttemptBug::HeldKeyCleanedUp, is_new || !is_first => true)]
    fn after_write(&mut self, response: &pb::TxnResponse) -> Result<Step, Malformed> {
        let revision = response.header.map_or(0, |header| header.revision);
        let is_new = self.phase == Phase::Join && response.succeeded;
        if is_new {
            self.entry.created = revision;
        }
        if response.succeeded {
            self.value = None;
        } else {
            let existing = found_at(response, 2)?.ok_or(Malformed::MissingRange)?;
            self.entry.created = existing.create_revision;
            self.value.take_if(|value| *value == existing.value);
        }
        let is_first =
            found_at(response, 1)?.is_some_and(|first| first.create_revision == self.entry.created);
        let may_clean_up = is_new || !is_first;
        self.written = may_clean_up.then_some(revision);
        if self.value.is_some() {
            self.phase = Phase::Rewrite;
        } else if is_first {
            return Ok(Step::Granted(self.entry.clone()));
        } else {
            self.phase = Phase::Look;
        }
        Ok(Step::Continue)
    }

    #[seeded_bug(AttemptBug::LateJoinIgnored, self.written == Some(own.mod_revision) => true)]
    fn after_read(&mut self, response: &pb::TxnResponse) -> Result<Step, Malformed> {
        if let Some(predecessor) = found_at(response, 1)? {
            return Ok(Step::Wait(predecessor.key));
        }
        let own = found_at(response, 0)?.ok_or(Malformed::MissingRange)?;
        if self.written == Some(own.mod_revision) {
            return Ok(Step::Granted(self.entry.clone()));
        }
        self.phase = Phase::Rewrite;
        Ok(Step::Continue)
    }

    /// Returns the transaction to send if the client is not told that it holds the lock. It is safe to repeat and to delay.
    #[seeded_bug(AttemptBug::CleanupIgnoresRetry, request.compare.push(..) => ())]
    pub fn cleanup(&self) -> Option<pb::TxnRequest> {
        let written = self.written?;
        let mut request = self.entry.leave();
        request.compare.push(pb::Compare {
            target: CompareTarget::Mod.into(),
            target_union: Some(TargetUnion::ModRevision(written)),
            ..self.entry.exists()
        });
        Some(request)
    }
}
