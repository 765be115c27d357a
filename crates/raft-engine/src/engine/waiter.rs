//! Callbacks that always fire: dropping one unanswered reports `Stopped`.

use crate::{ReadError, TransferError};

/// Receives the read index after the state machine has applied it: the caller may read at once.
pub type ReadCallback = Box<dyn FnOnce(Result<u64, ReadError>) + Send>;

/// Receives the outcome of a leadership transfer.
pub type TransferCallback = Box<dyn FnOnce(Result<(), TransferError>) + Send>;

/// Callback of a pending read index request.
pub(crate) struct ReadWaiter {
    callback: Option<ReadCallback>,
    /// Whether the index must be applied first.
    pub(crate) needs_state: bool,
    /// Whether the index must be committed first.
    pub(crate) needs_commit: bool,
}

impl ReadWaiter {
    pub(crate) fn new(callback: ReadCallback) -> Self {
        Self {
            callback: Some(callback),
            needs_state: true,
            needs_commit: true,
        }
    }

    pub(crate) fn without_commit(callback: ReadCallback) -> Self {
        Self {
            callback: Some(callback),
            needs_state: false,
            needs_commit: false,
        }
    }

    pub(crate) fn complete(mut self, result: Result<u64, ReadError>) {
        if let Some(callback) = self.callback.take() {
            callback(result);
        }
    }
}

impl Drop for ReadWaiter {
    fn drop(&mut self) {
        if let Some(callback) = self.callback.take() {
            callback(Err(ReadError::Stopped));
        }
    }
}

/// Callback of a pending leadership transfer.
pub(crate) struct TransferWaiter(Option<TransferCallback>);

impl TransferWaiter {
    pub(crate) fn new(callback: TransferCallback) -> Self {
        Self(Some(callback))
    }

    pub(crate) fn complete(mut self, result: Result<(), TransferError>) {
        if let Some(callback) = self.0.take() {
            callback(result);
        }
    }
}

impl Drop for TransferWaiter {
    fn drop(&mut self) {
        if let Some(callback) = self.0.take() {
            callback(Err(TransferError::Stopped));
        }
    }
}
