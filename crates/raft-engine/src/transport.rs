//! Interface for sending messages to other members.

use std::path::Path;
use std::sync::{Arc, Weak};

use bytes::Bytes;

/// Sends messages to other members. It may lose, delay and reorder them. It must not deliver forwarded proposals twice,
/// because a leader that runs etcd would append them twice. [`MessageKind`](crate::MessageKind) does not distinguish them, so a transport
/// must not repeat any message. Both methods are called by the raft thread and must not block.
pub trait Transport: Send + Sync + 'static {
    /// Sends encoded raft messages to `to`, in order where possible. Drops messages that do not fit into a bounded
    /// queue, and then calls [`Handle::report_unreachable`](crate::Handle::report_unreachable).
    fn send(&self, to: u64, messages: Vec<Bytes>);

    /// Starts sending a snapshot: first the files of `checkpoint`, then `message`. The receiver passes `message` and
    /// the directory of the received files to [`Handle::install_snapshot`](crate::Handle::install_snapshot). The
    /// transport must report the outcome with [`Handle::report_snapshot`](crate::Handle::report_snapshot) and keep
    /// `checkpoint` until then: the files are removed when its last clone is dropped. A clone dropped without a report
    /// counts as a failure.
    fn send_snapshot(&self, to: u64, message: Bytes, checkpoint: Checkpoint);
}

/// A directory with a copy of the state. It is removed when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Checkpoint {
    files: Arc<Files>,
    /// Shared by the clones that belong to one transmission, so that the engine notices when the last one is dropped.
    _sending: Arc<()>,
}

#[derive(Debug)]
struct Files {
    path: std::path::PathBuf,
    index: u64,
    term: u64,
}

impl Checkpoint {
    /// Takes ownership of the directory `path`, which will be removed.
    pub fn new(path: std::path::PathBuf, index: u64, term: u64) -> Self {
        Self {
            files: Arc::new(Files { path, index, term }),
            _sending: Arc::new(()),
        }
    }

    /// Returns a clone to send, and a reference that dies with the last clone of it.
    pub(crate) fn sending(&self) -> (Self, Weak<()>) {
        let sending = Arc::new(());
        let watch = Arc::downgrade(&sending);
        (
            Self {
                files: self.files.clone(),
                _sending: sending,
            },
            watch,
        )
    }

    /// Takes ownership of the directory `path`, which has the same state in another form, to be sent instead.
    pub fn converted(&self, path: std::path::PathBuf) -> Self {
        Self {
            _sending: self._sending.clone(),
            ..Self::new(path, self.index(), self.term())
        }
    }

    /// Returns the directory.
    pub fn path(&self) -> &Path {
        &self.files.path
    }

    /// Returns the applied index of the state in the directory.
    pub fn index(&self) -> u64 {
        self.files.index
    }

    /// Returns the term of the entry at that index.
    pub fn term(&self) -> u64 {
        self.files.term
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        crate::engine::directory::discard(&self.path);
    }
}
