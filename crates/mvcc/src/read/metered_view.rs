//! Accounting of the memory that reads collect. A small request can ask for gigabytes.

use crate::{EncodedRange, Kv, Read, ReadMemory, Result, View};
use model::pb::etcdserverpb::{RangeRequest, RangeResponse};
use model::{KeyRange, Revision};
use std::ops::ControlFlow;
use std::sync::Arc;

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

    fn reader(&self) -> crate::read::reader::Reader<'_> {
        crate::read::reader::Reader {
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

    fn is_skipped(&self, revision: Revision) -> bool {
        self.view.is_skipped(revision)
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
        self.reader().count(range, revision)
    }
}
