//! The threads that receive raft messages, in the pattern "leader/followers".
//!
//! One of them at a time reads all sockets. It then lets the kernel wake another for the next message, and writes or applies
//! a lone entry itself. A thread of tokio's runtime cannot do that: while it blocks, no other one watches the sockets.

use parking_lot::Mutex;
use raft_engine::InlineWork;
use rustix::buffer::spare_capacity;
use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use rustix::event::{EventfdFlags, Timespec, eventfd};
use std::collections::BTreeMap;
use std::io;
use std::net::TcpStream;
use std::os::fd::{AsRawFd, OwnedFd};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// One more than the engine can block, so that heartbeats are still read while its disks hang.
const THREADS: usize = InlineWork::BLOCKED_THREADS_MAX + 1;
const EVENTS_MAX: usize = 32;

const READABLE: EventData = EventData::new_u64(0);
const STOP: EventData = EventData::new_u64(1);
const ONCE: EventFlags = EventFlags::IN.union(EventFlags::ONESHOT);

/// Reads from a socket without blocking. Returns `false` when it will not read again.
type Reader = dyn Fn() -> bool + Send + Sync;
type Watched = (Arc<TcpStream>, Arc<Reader>);

/// The threads end when this is dropped.
pub(crate) struct ReceivingThreads(Arc<Sockets>);

struct Sockets {
    /// The threads wait for this set. It has `stop`, and `readable` while no thread reads.
    turn: OwnedFd,
    /// The set of all sockets.
    readable: OwnedFd,
    stop: OwnedFd,
    /// By the descriptor of the socket.
    readers: Mutex<BTreeMap<u64, Watched>>,
}

/// The threads watch a socket until this is dropped.
pub(super) struct Registration(Arc<Sockets>, Arc<TcpStream>);

impl ReceivingThreads {
    pub(super) fn start() -> io::Result<Self> {
        let sockets = Sockets {
            turn: epoll::create(CreateFlags::CLOEXEC)?,
            readable: epoll::create(CreateFlags::CLOEXEC)?,
            stop: eventfd(0, EventfdFlags::CLOEXEC)?,
            readers: Mutex::default(),
        };
        epoll::add(&sockets.turn, &sockets.readable, READABLE, ONCE)?;
        epoll::add(&sockets.turn, &sockets.stop, STOP, EventFlags::IN)?;
        let threads = Self(Arc::new(sockets));
        for _ in 0..THREADS {
            let sockets = threads.0.clone();
            let thread = std::thread::Builder::new().name("raft-receive".to_owned());
            thread.spawn(move || {
                if let Err(error) = sockets.serve() {
                    tracing::error!(%error, "cannot wait for raft messages");
                }
            })?;
        }
        Ok(threads)
    }

    /// Calls `reader` whenever the socket is readable.
    pub(super) fn watch(&self, socket: Arc<TcpStream>, reader: Arc<Reader>) -> io::Result<Registration> {
        let (registration, key) = (Registration(self.0.clone(), socket.clone()), key(&socket));
        self.0.readers.lock().insert(key, (socket.clone(), reader));
        epoll::add(&self.0.readable, &socket, EventData::new_u64(key), EventFlags::IN)?;
        Ok(registration)
    }
}

impl Drop for ReceivingThreads {
    fn drop(&mut self) {
        // Fails only if the counter overflows.
        let _ = rustix::io::write(&self.0.stop, &1_u64.to_ne_bytes());
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.0.remove(&self.1);
    }
}

impl Sockets {
    fn serve(&self) -> io::Result<()> {
        let mut events = Vec::with_capacity(EVENTS_MAX);
        loop {
            wait(&self.turn, &mut events, None)?;
            if events.iter().any(|event| event.data.u64() == STOP.u64()) {
                return Ok(());
            }
            // Messages that arrive meanwhile wake no other thread.
            let work = loop {
                wait(&self.readable, &mut events, Some(&Timespec::default()))?;
                let work =
                    InlineWork::collect(|| events.iter().for_each(|event| self.read(event.data.u64())));
                if events.is_empty() || !work.is_empty() {
                    break work;
                }
            };
            epoll::modify(&self.turn, &self.readable, READABLE, ONCE)?;
            work.run();
        }
    }

    fn read(&self, key: u64) {
        let found = self.readers.lock().get(&key).cloned();
        // After a panic, the stream is silent until its timeout closes it.
        if let Some((socket, reader)) = found
            && !catch_unwind(AssertUnwindSafe(&*reader)).unwrap_or(false)
        {
            self.remove(&socket);
        }
    }

    fn remove(&self, socket: &TcpStream) {
        // Fails if it has been removed before.
        let _ = epoll::delete(&self.readable, socket);
        let removed = self.readers.lock().remove(&key(socket));
        drop(removed);
    }
}

fn key(socket: &TcpStream) -> u64 {
    socket.as_raw_fd() as u64
}

fn wait(set: &OwnedFd, events: &mut Vec<Event>, timeout: Option<&Timespec>) -> io::Result<()> {
    events.clear();
    rustix::io::retry_on_intr(|| epoll::wait(set, spare_capacity(&mut *events), timeout))?;
    Ok(())
}
