//! Requests to a directory or to cloud storage.

#[cfg(feature = "cloud")]
pub(crate) mod cloud;
#[cfg(feature = "cloud")]
mod credentials;
mod directory;
pub(crate) mod download;
#[cfg(feature = "cloud")]
mod https;
pub(crate) mod location;
pub(crate) mod memory;
pub(crate) mod progress;
mod promotion_marks;
mod reload;
mod retry;

use crate::destination::directory::Row;
use crate::destination::download::{collect, download};
use crate::destination::progress::Progress;
use crate::destination::reload::Reloading;
use crate::destination::retry::retry;
use crate::format::item::{Item, Listed};
use crate::format::seal::HEADER_BYTES;
use crate::{Error, Object, Result, Timeline};
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStore, ObjectStoreExt, PutMode};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// Time limit for one page of a listing. Cloud storage has shorter ones, but a network file system can block for ever.
const LIST_TIMEOUT: Duration = Duration::from_secs(200);

/// An opened destination.
#[derive(Clone, Debug)]
pub struct Destination {
    store: Arc<Reloading>,
    /// Path of all objects.
    root: Path,
    /// Set for a directory.
    directory: Option<PathBuf>,
}

/// Opens the destination. Called again after an error.
pub type DestinationOpener = Arc<dyn Fn() -> Result<Destination> + Send + Sync>;

/// One part of a large object, or an error that aborts the upload. An empty part ends it.
pub(crate) type Part = std::io::Result<Bytes>;

/// Result of a conditional write.
pub(crate) enum Created {
    Yes,
    Exists,
    /// The storage has no conditional writes.
    Unsupported,
}

/// An incomplete upload, whose parts would take space for ever.
struct AbortOnDrop(Option<Box<dyn MultipartUpload>>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        if let (Some(mut upload), Ok(runtime)) = (self.0.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn(async move { timeout(LIST_TIMEOUT, upload.abort()).await });
        }
    }
}

/// Returns whether an error rejects the condition of a write, and would do so each time.
fn lacks_conditional_writes(error: &object_store::Error) -> bool {
    use object_store::Error::{Generic, NotImplemented, NotSupported};
    use std::io::ErrorKind::{PermissionDenied, Unsupported};
    match error {
        NotImplemented { .. } | NotSupported { .. } => true,
        Generic { source, .. } => {
            // The library has no public types for an HTTP status, nor for a failed hard link.
            let text = source.to_string();
            let cause = source
                .source()
                .and_then(|cause| cause.downcast_ref::<std::io::Error>());
            let lacks_links =
                cause.is_some_and(|cause| matches!(cause.kind(), PermissionDenied | Unsupported));
            (lacks_links && text.starts_with("Unable to rename file"))
                || text.contains("501 Not Implemented")
                || text.contains("<Code>NotImplemented<")
                || (text.contains("400 Bad Request") && text.to_lowercase().contains("if-none-match"))
        }
        _ => false,
    }
}

impl Destination {
    /// Uses the objects below `root` in any storage.
    pub fn new(store: Arc<dyn ObjectStore>, root: Path) -> Destination {
        Destination::reloading(Reloading::fixed(store), root)
    }

    pub(crate) fn in_directory(store: LocalFileSystem, directory: PathBuf) -> Destination {
        Destination {
            directory: Some(directory),
            ..Destination::new(Arc::new(store), Path::default())
        }
    }

    pub(crate) fn reloading(store: Reloading, root: Path) -> Destination {
        Destination {
            store: Arc::new(store),
            root,
            directory: None,
        }
    }

    /// Creates the directory of a timeline, which other users must not read.
    pub(crate) async fn prepare(&self, timeline: Timeline) -> Result<()> {
        match &self.directory {
            Some(root) => directory::create_private(root.join(timeline.to_string())).await,
            None => Ok(()),
        }
    }

    /// Returns the paths and sizes of all objects. Repeats a listing that fails.
    pub async fn list(&self) -> Result<Vec<(String, u64)>> {
        let rows = retry(|| async {
            let progress = Progress::default();
            let mut listing = std::pin::pin!(self.list_rows(None, &progress));
            loop {
                match timeout(LIST_TIMEOUT, &mut listing).await {
                    Ok(rows) => return rows,
                    Err(_) if progress.has_advanced() => {}
                    Err(_) => {
                        return Err(Error::Destination(
                            "the destination does not respond to a listing".to_owned(),
                        ));
                    }
                }
            }
        });
        // An unfinished upload to a directory has the name of its object, `#` and a number.
        let is_partial = |row: &Row| {
            row.path
                .rsplit_once('#')
                .is_some_and(|(_, end)| end.parse::<u64>().is_ok())
        };
        let objects = rows.await?.into_iter().filter(|row| !is_partial(row));
        Ok(objects.map(|row| (row.path, row.bytes)).collect())
    }

    /// Lists everything, or the objects of a timeline that sort after its log segments before an index.
    pub(crate) async fn list_items(
        &self,
        tail: Option<(Timeline, u64)>,
        progress: &Progress,
    ) -> Result<Vec<Listed>> {
        let parse = |row: Row| {
            Some(Listed {
                item: Item::parse(&row.path)?,
                bytes: row.bytes,
                stored_ms: row.stored_ms,
            })
        };
        let rows = self.list_rows(tail, progress).await?;
        Ok(rows.into_iter().filter_map(parse).collect())
    }

    async fn list_rows(&self, tail: Option<(Timeline, u64)>, progress: &Progress) -> Result<Vec<Row>> {
        let tail = tail.map(|(timeline, index)| (timeline, format!("{timeline}/log/{index:016x}")));
        if let Some(root) = &self.directory {
            return directory::list(root, tail, progress).await;
        }
        let mut objects = match tail {
            None => self.store.get().list(Some(&self.root)),
            Some((timeline, after)) => {
                let folder = self.path(&timeline.to_string());
                self.store
                    .get()
                    .list_with_offset(Some(&folder), &self.path(&after))
            }
        };
        let mut rows = Vec::new();
        while let Some(object) = objects.try_next().await? {
            progress.advance();
            rows.extend(self.relative(&object.location).map(|path| Row {
                path,
                bytes: object.size,
                stored_ms: object.last_modified.timestamp_millis().max(0) as u64,
            }));
        }
        Ok(rows)
    }

    /// Writes a small object.
    pub async fn put(&self, object: &Object, bytes: Bytes) -> Result<()> {
        self.put_item((*object).into(), bytes).await
    }

    pub(crate) async fn put_item(&self, item: Item, bytes: Bytes) -> Result<()> {
        self.put_file(&item.path(), bytes).await
    }

    /// Writes a small file.
    pub(crate) async fn put_file(&self, relative: &str, bytes: Bytes) -> Result<()> {
        self.store.get().put(&self.path(relative), bytes.into()).await?;
        Ok(())
    }

    /// Deletes a file that is not an object. A missing one is not an error.
    pub(crate) async fn delete_file(&self, relative: &str) -> Result<()> {
        match self.store.get().delete(&self.path(relative)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Writes a small object, unless it exists.
    pub(crate) async fn create(&self, item: Item, bytes: Bytes) -> Result<Created> {
        let (store, path) = (self.store.get(), self.path(&item.path()));
        match store.put_opts(&path, bytes.into(), PutMode::Create.into()).await {
            Ok(_) => Ok(Created::Yes),
            Err(object_store::Error::AlreadyExists { .. } | object_store::Error::Precondition { .. }) => {
                Ok(Created::Exists)
            }
            Err(error) if lacks_conditional_writes(&error) => Ok(Created::Unsupported),
            Err(error) => Err(error.into()),
        }
    }

    /// Reads a small object with one request.
    pub(crate) async fn get_item(&self, item: Item) -> Result<Bytes> {
        let response = self.store.get().get(&self.path(&item.path())).await?;
        Ok(response.bytes().await?)
    }

    /// Reads the header of an object. Returns no bytes if it is missing.
    pub(crate) async fn get_header(&self, item: Item) -> Result<Bytes> {
        let path = self.path(&item.path());
        match self.store.get().get_range(&path, 0..HEADER_BYTES).await {
            Err(object_store::Error::NotFound { .. }) => Ok(Bytes::new()),
            header => Ok(header?),
        }
    }

    /// Writes a large object in parts. It exists only after the last one. Calls `read` once the destination has accepted
    /// the upload. Returns the size.
    pub(crate) async fn upload(
        &self,
        object: &Object,
        read: impl FnOnce() -> mpsc::Receiver<Part>,
        progress: &Progress,
    ) -> Result<u64> {
        let mut guard = AbortOnDrop(None);
        #[cfg(feature = "cloud")]
        let options = crate::destination::cloud::upload_options();
        #[cfg(not(feature = "cloud"))]
        let options = object_store::PutMultipartOptions::default();
        let upload = self
            .store
            .get()
            .put_multipart_opts(&self.path(&object.path()), options)
            .await?;
        let upload = guard.0.insert(upload);
        let (mut parts, mut bytes) = (read(), 0);
        loop {
            let part = progress.locally(parts.recv()).await;
            let part = part.ok_or_else(|| std::io::Error::other("the snapshot ended early"))??;
            if part.is_empty() {
                break;
            }
            bytes += part.len() as u64;
            progress
                .sending(part.len() as u64, upload.put_part(part.into()))
                .await?;
        }
        upload.complete().await?;
        guard.0 = None;
        Ok(bytes)
    }

    /// Reads a small object.
    pub(crate) async fn get(&self, object: &Object) -> Result<Bytes> {
        collect(self.stream(object).await?.1).await
    }

    /// Reads a large object. Returns its size, and its parts in order.
    pub(crate) async fn stream(&self, object: &Object) -> Result<(u64, BoxStream<'static, Result<Bytes>>)> {
        download(self.store.clone(), self.path(&object.path())).await
    }

    /// Returns whether the path of the destination exists. Cloud storage has no empty folders, so a path without
    /// objects counts only in a new bucket.
    pub(crate) async fn exists(&self) -> Result<bool> {
        let store = self.store.get();
        let first = || async { Ok(store.list(Some(&self.root)).try_next().await?) };
        if self.directory.is_some() || retry(first).await?.is_some() {
            return Ok(true);
        }
        // The credentials may be limited to the path.
        Ok(matches!(store.list(None).try_next().await, Ok(None)))
    }

    /// Deletes objects. Missing ones are not an error.
    pub async fn delete(&self, objects: &[Object]) -> Result<()> {
        let items: Vec<Item> = objects.iter().map(|object| Item::from(*object)).collect();
        self.delete_items(&items).await
    }

    pub(crate) async fn delete_items(&self, items: &[Item]) -> Result<()> {
        let (partial, items): (Vec<Item>, Vec<Item>) = items.iter().partition(|item| item.kind.is_partial());
        // `object_store` refuses the names of its own temporary files.
        if let Some(root) = &self.directory {
            for item in partial {
                directory::remove(root.join(item.path())).await?;
            }
        }
        let paths: Vec<_> = items.iter().map(|item| Ok(self.path(&item.path()))).collect();
        let mut deleted = self
            .store
            .get()
            .delete_stream(futures::stream::iter(paths).boxed());
        loop {
            match deleted.try_next().await {
                Ok(Some(_)) | Err(object_store::Error::NotFound { .. }) => {}
                Ok(None) => return Ok(()),
                Err(error) => return Err(error.into()),
            }
        }
    }

    fn path(&self, relative: &str) -> Path {
        relative
            .split('/')
            .fold(self.root.clone(), |path, part| path.join(part))
    }

    fn relative(&self, path: &Path) -> Option<String> {
        let parts: Vec<String> = path
            .prefix_match(&self.root)?
            .map(|part| part.as_ref().to_owned())
            .collect();
        Some(parts.join("/"))
    }
}
