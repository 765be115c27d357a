//! A store, its writer and a hub, without threads.

use bytes::Bytes;
use model::pb::etcdserverpb::WatchResponse;
use model::pb::mvccpb;
use model::{EventKind, KeyRange, Revision};
use mvcc::{Store, Writer};
use prost::Message;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use storage::faulty::FaultyBackend;
use storage::memory::MemoryBackend;
use watch::{Hub, Options, WatchReceiver};

pub(crate) struct World {
    pub(crate) backend: Arc<FaultyBackend>,
    pub store: Store,
    pub writer: Writer,
    pub hub: Hub,
    pub now: Duration,
}

/// One operation of a request.
#[derive(Clone, Debug)]
pub(crate) enum Op {
    Put(String, String),
    Delete(KeyRange),
}

impl World {
    pub(crate) fn new(options: Options) -> World {
        let backend = Arc::new(FaultyBackend::new(Arc::new(MemoryBackend::new())));
        let (store, writer) = Store::open(backend.clone(), mvcc::Options::default()).unwrap();
        World {
            hub: Hub::new(store.clone(), options),
            backend,
            store,
            writer,
            now: Duration::ZERO,
        }
    }

    /// Commits one request and publishes it.
    pub(crate) fn write(&mut self, ops: &[Op]) -> Revision {
        let revision = self.stage(ops);
        let changes = self.writer.commit().unwrap();
        self.hub.publish(changes);
        if let Some(large) = self.writer.take_large_revision() {
            self.hub.publish_large(large);
        }
        revision
    }

    /// Commits one request without publishing it, as if it had arrived with a snapshot.
    pub(crate) fn write_unpublished(&mut self, ops: &[Op]) -> Revision {
        let revision = self.stage(ops);
        self.writer.commit().unwrap();
        revision
    }

    /// Executes one request without committing it.
    pub(crate) fn stage(&mut self, ops: &[Op]) -> Revision {
        let mut tx = self.writer.begin();
        for op in ops {
            match op {
                Op::Put(key, value) => {
                    tx.put(key.clone().into(), value.clone().into(), 0).unwrap();
                }
                Op::Delete(range) => {
                    tx.delete_range(range).unwrap();
                }
            }
        }
        tx.finish()
    }

    pub(crate) fn compact(&mut self, revision: i64) -> Result<(), mvcc::Error> {
        self.writer.compact(Revision(revision))?;
        self.hub.publish(self.writer.commit()?);
        Ok(())
    }

    /// Calls `tick` until the hub has nothing more to do at this time.
    pub(crate) fn settle(&mut self) {
        for _ in 0..100_000 {
            match self.hub.tick(self.now).unwrap() {
                Some(at) if at <= self.now => {}
                _ => return,
            }
        }
        panic!("the hub always has more to do");
    }
}

/// Returns the next response if one is ready.
pub(crate) fn poll(responses: &mut WatchReceiver) -> Option<WatchResponse> {
    match responses.poll_next(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(response) => Some(response.expect("the stream is open")),
        Poll::Pending => None,
    }
}

/// Returns all responses that are ready.
pub(crate) fn drain(responses: &mut WatchReceiver) -> Vec<WatchResponse> {
    std::iter::from_fn(|| poll(responses)).collect()
}

/// A decoded event.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Event {
    pub kind: EventKind,
    pub kv: mvccpb::KeyValue,
    pub prev: Option<mvccpb::KeyValue>,
}

pub(crate) fn events(response: &WatchResponse) -> Vec<Event> {
    let decode = |encoded: &Bytes| {
        let event = mvccpb::Event::decode(encoded.clone()).unwrap();
        let kv = |encoded: &Bytes| mvccpb::KeyValue::decode(encoded.clone()).unwrap();
        Event {
            kind: match event.r#type {
                0 => EventKind::Put,
                _ => EventKind::Delete,
            },
            kv: kv(&event.kv),
            prev: (!event.prev_kv.is_empty()).then(|| kv(&event.prev_kv)),
        }
    };
    response.events.iter().map(decode).collect()
}
