//! A destination in memory, for simulations.

use crate::Destination;
use async_trait::async_trait;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, UNIX_EPOCH};

/// Objects in memory, with times from a given clock. Clones share the objects.
#[derive(Clone)]
pub struct MemoryDestination(Arc<Shared>);

struct Shared {
    objects: InMemory,
    /// Replaces the times of `objects`, which reads the clock of the system.
    stored_ms: Mutex<BTreeMap<Path, u64>>,
    time_ms: Box<dyn Fn() -> u64 + Send + Sync>,
    is_reachable: AtomicBool,
}

impl MemoryDestination {
    /// Creates an empty destination. Only writes call `time_ms`, which returns milliseconds since 1970.
    pub fn new(time_ms: impl Fn() -> u64 + Send + Sync + 'static) -> MemoryDestination {
        MemoryDestination(Arc::new(Shared {
            objects: InMemory::new(),
            stored_ms: Mutex::default(),
            time_ms: Box::new(time_ms),
            is_reachable: AtomicBool::new(true),
        }))
    }

    /// Begins or ends an outage, in which requests fail at once.
    pub fn set_reachable(&self, is_reachable: bool) {
        self.0.is_reachable.store(is_reachable, Relaxed);
    }

    /// Writes any file, as another program could.
    pub async fn put_file(&self, path: &str, bytes: Vec<u8>) -> crate::Result<()> {
        self.open().put_file(path, bytes.into()).await
    }

    /// Returns the destination for a [`crate::Reader`].
    pub fn open(&self) -> Destination {
        Destination::new(self.0.clone(), Path::default())
    }
}

impl Shared {
    fn check(&self) -> Result<()> {
        match self.is_reachable.load(Relaxed) {
            true => Ok(()),
            // Readers do not repeat a request after this error, so they do not wait in real time.
            false => Err(Error::Unauthenticated {
                path: String::new(),
                source: "the destination is unreachable".into(),
            }),
        }
    }

    fn stamp(&self, path: &Path) {
        self.stored_ms.lock().insert(path.clone(), (self.time_ms)());
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("memory")
    }
}

impl fmt::Display for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

#[async_trait]
impl ObjectStore for Shared {
    async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        self.check()?;
        let result = self.objects.put_opts(path, payload, options).await?;
        self.stamp(path);
        Ok(result)
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.check()?;
        self.stamp(path);
        self.objects.put_multipart_opts(path, options).await
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.check()?;
        self.objects.get_opts(path, options).await
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        match self.check() {
            Ok(()) => self.objects.delete_stream(paths),
            Err(error) => stream::iter([Err(error)]).boxed(),
        }
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        if let Err(error) = self.check() {
            return stream::iter([Err(error)]).boxed();
        }
        let times = self.stored_ms.lock().clone();
        let restamp = move |mut object: ObjectMeta| {
            let stored_ms = times.get(&object.location).copied().unwrap_or_default();
            object.last_modified = (UNIX_EPOCH + Duration::from_millis(stored_ms)).into();
            object
        };
        self.objects.list(prefix).map_ok(restamp).boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.check()?;
        self.objects.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.check()?;
        self.stamp(to);
        self.objects.copy_opts(from, to, options).await
    }
}
