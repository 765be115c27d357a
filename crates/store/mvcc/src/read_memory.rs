//! Accounting of the memory that reads collect. A small request can ask for gigabytes.

use crate::{EncodedRange, Kv, Read, Result, View, range_count};
use model::pb::etcdserverpb::{RangeRequest, RangeResponse};
use model::{KeyRange, Rejection, Revision};
use std::ops::ControlFlow;
use std::sync::Arc;

/// Is charged for a response while it is collected.
pub trait ReadMemory: Send + Sync {
    /// Charges `bytes` more. An error ends the read.
    fn grow(&self, bytes: usize) -> Result<(), Rejection>;
}

/// A view whose ranges can be charged to a [`ReadMemory`].
pub struct MeteredView {
    /// The state that is read.
    pub view: Arc<View>,
    /// Is charged for responses.
    pub memory: Option<Arc<dyn ReadMemory>>,
}

impl MeteredView {
    /// Executes [`Read::range`] and returns the encoded response.
    pub fn range_wire(&self, request: &RangeRequest) -> Result<EncodedRange> {
        self.reader().range_wire(request)
    }

    fn reader(&self) -> crate::reader::Reader<'_> {
        crate::reader::Reader {
            memory: self.memory.as_deref(),
            ..self.view.reader()
        }
    }
}

impl Read for MeteredView {
    fn revision(&self) -> Revision {
        self.view.revision()
    }

    fn compacted(&self) -> Revision {
        self.view.compacted()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Kv>> {
        self.view.get(key)
    }

    fn range(&self, request: &RangeRequest) -> Result<RangeResponse> {
        self.reader().range(request)
    }

    fn scan(&self, range: &KeyRange, visit: &mut dyn FnMut(Kv) -> ControlFlow<()>) -> Result<()> {
        self.view.scan(range, visit)
    }

    fn count(&self, range: &KeyRange, revision: i64) -> Result<u64> {
        let reader = self.reader();
        let revision = reader.resolve_revision(revision)?;
        range_count::count(&reader, range, revision)
    }
}
