//! Storage in memory whose requests fail on demand.

use async_trait::async_trait;
use futures::stream::{self, BoxStream, StreamExt};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMode,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, UploadPart,
};
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A fault of the storage.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fault {
    None,
    /// Every request is denied.
    Denied,
    /// Objects can be written, listed and deleted, but not read.
    WriteOnly,
    /// Objects cannot be written.
    Full,
    /// Objects are written, but the response is lost.
    ResponseLost,
    /// Requests get no response.
    Silent,
    /// The parts of large objects get no response.
    PartsStall,
    /// Conditional writes are rejected, as by older storage with S3's API.
    NoConditions,
    /// Claims are written, but log segments are not.
    NoSegments,
    /// The next listing fails after its first object.
    ListingBreaksOnce,
}

/// An upload whose parts get no response.
#[derive(Debug)]
struct Stalled(Arc<AtomicUsize>);

#[async_trait]
impl MultipartUpload for Stalled {
    fn put_part(&mut self, _: PutPayload) -> UploadPart {
        Box::pin(std::future::pending())
    }

    async fn complete(&mut self) -> Result<PutResult> {
        Err(failed("a part is missing"))
    }

    async fn abort(&mut self) -> Result<()> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

/// Storage that can fail.
#[derive(Clone, Debug)]
pub(crate) struct FaultyStore {
    inner: Arc<InMemory>,
    fault: Arc<Mutex<Fault>>,
    /// Stalled uploads that were aborted.
    pub aborted: Arc<AtomicUsize>,
}

impl FaultyStore {
    pub(crate) fn new(fault: Fault) -> FaultyStore {
        FaultyStore {
            inner: Arc::default(),
            aborted: Arc::default(),
            fault: Arc::new(Mutex::new(fault)),
        }
    }

    pub(crate) fn set(&self, fault: Fault) {
        *self.fault.lock() = fault;
    }

    /// Returns the error of a request.
    async fn check(&self, is_write: bool) -> Result<()> {
        let fault = *self.fault.lock();
        match fault {
            Fault::Denied => Err(denied()),
            Fault::Full if is_write => Err(failed("no space left")),
            Fault::Silent => std::future::pending().await,
            _ => Ok(()),
        }
    }
}

fn denied() -> Error {
    Error::PermissionDenied {
        path: "bucket".into(),
        source: "access denied".into(),
    }
}

fn failed(reason: &'static str) -> Error {
    Error::Generic {
        store: "faulty",
        source: reason.into(),
    }
}

impl fmt::Display for FaultyStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("faulty")
    }
}

#[async_trait]
impl ObjectStore for FaultyStore {
    async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        self.check(true).await?;
        match *self.fault.lock() {
            Fault::NoConditions if options.mode == PutMode::Create => {
                return Err(failed("Server returned non-2xx status code: 501 Not Implemented"));
            }
            Fault::NoSegments if path.as_ref().contains("/log/") => return Err(failed("status 503")),
            _ => {}
        }
        let result = self.inner.put_opts(path, payload, options).await?;
        match *self.fault.lock() {
            Fault::ResponseLost => Err(failed("connection reset")),
            _ => Ok(result),
        }
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.check(true).await?;
        if *self.fault.lock() == Fault::PartsStall {
            return Ok(Box::new(Stalled(self.aborted.clone())));
        }
        self.inner.put_multipart_opts(path, options).await
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.check(false).await?;
        if *self.fault.lock() == Fault::WriteOnly {
            return Err(denied());
        }
        self.inner.get_opts(path, options).await
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        self.inner.delete_stream(paths)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        if *self.fault.lock() != Fault::ListingBreaksOnce {
            return self.inner.list(prefix);
        }
        self.set(Fault::None);
        let end = stream::iter([Err(failed("connection reset"))]);
        self.inner.list(prefix).take(1).chain(end).boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.check(false).await?;
        self.inner.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.inner.copy_opts(from, to, options).await
    }
}
