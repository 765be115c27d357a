//! Requests to a directory or to cloud storage.

use crate::download::{collect, download};
use crate::executor::Progress;
use crate::item::{Item, Listed};
use crate::reload::Reloading;
use crate::{Error, Object, Result, Timeline};
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStore, ObjectStoreExt, PutMode};
use std::fmt;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;
use url::Url;

/// Time limit for one page of a listing. Cloud storage has shorter ones, but a network file system can block for ever.
const LIST_TIMEOUT: Duration = Duration::from_secs(200);

/// Place for backups: a directory, or a URL such as `s3://BUCKET/PATH`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Location {
    /// A directory.
    Directory(PathBuf),
    /// Cloud storage.
    Cloud(Url),
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::Directory(path) => write!(f, "{}", path.display()),
            Location::Cloud(url) => write!(f, "{url}"),
        }
    }
}

impl Location {
    /// Parses a path or URL. For cloud storage, also checks the form of its environment variables.
    pub fn parse(text: &str) -> Result<Location> {
        if !text.contains("://") {
            return Ok(Location::Directory(text.into()));
        }
        let wrong = |reason: &str| {
            Error::Destination(format!(
                "{text}: {reason}; expected a directory, s3://BUCKET/PATH, gs://BUCKET/PATH or az://CONTAINER/PATH"
            ))
        };
        let url = Url::parse(text).map_err(|error| wrong(&error.to_string()))?;
        match url.scheme() {
            "file" => url
                .to_file_path()
                .map(Location::Directory)
                .map_err(|()| wrong("not a local file")),
            "s3" | "gs" | "az" if url.host_str().is_none_or(str::is_empty) => {
                Err(wrong("the bucket is missing"))
            }
            #[cfg(feature = "cloud")]
            "s3" | "gs" | "az" => crate::cloud::check(&url).map(|()| Location::Cloud(url)),
            #[cfg(not(feature = "cloud"))]
            "s3" | "gs" | "az" => Err(wrong(
                "this build supports only directories; for cloud storage, build with `cargo build --release -p server -p utl`",
            )),
            _ => Err(wrong("unknown kind of storage")),
        }
    }

    /// Opens the destination. A directory must exist, because a missing one can be a disk that is not mounted. Sends no
    /// request to cloud storage.
    pub fn open(&self) -> Result<Destination> {
        match self {
            Location::Directory(path) => {
                if !path.is_dir() {
                    let reason = "is not a directory; create it, or mount its disk";
                    return Err(Error::Destination(format!("{} {reason}", path.display())));
                }
                let store = LocalFileSystem::new_with_prefix(path)?.with_fsync(true);
                Ok(Destination {
                    directory: Some(path.clone()),
                    ..Destination::new(Arc::new(store), Path::default())
                })
            }
            Location::Cloud(url) => open_cloud(url),
        }
    }
}

#[cfg(feature = "cloud")]
fn open_cloud(url: &Url) -> Result<Destination> {
    crate::cloud::open(url)
}

#[cfg(not(feature = "cloud"))]
fn open_cloud(_: &Url) -> Result<Destination> {
    Err(Error::Destination(
        "this build supports only directories".to_owned(),
    ))
}

/// An opened destination.
#[derive(Clone, Debug)]
pub struct Destination {
    store: Arc<Reloading>,
    /// Path of all objects.
    root: Path,
    /// Set for a directory.
    directory: Option<PathBuf>,
}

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

    pub(crate) fn reloading(store: Reloading, root: Path) -> Destination {
        Destination {
            store: Arc::new(store),
            root,
            directory: None,
        }
    }

    /// Creates the directory of a timeline, which other users must not read.
    pub(crate) async fn prepare(&self, timeline: Timeline) -> Result<()> {
        let Some(directory) = &self.directory else {
            return Ok(());
        };
        let path = directory.join(timeline.to_string());
        let create = move || match std::fs::DirBuilder::new().mode(0o700).create(&path) {
            Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists => Err(Error::Destination(
                format!("cannot create {}: {error}", path.display()),
            )),
            _ => Ok(()),
        };
        tokio::task::spawn_blocking(create)
            .await
            .map_err(std::io::Error::from)?
    }

    /// Returns the paths and sizes of all objects.
    pub async fn list(&self) -> Result<Vec<(String, u64)>> {
        let mut objects = self.store.get().list(Some(&self.root));
        let mut listed = Vec::new();
        let stalled = |_| Error::Destination("the destination does not respond to a listing".to_owned());
        while let Some(object) = timeout(LIST_TIMEOUT, objects.try_next())
            .await
            .map_err(stalled)??
        {
            listed.push(object);
        }
        Ok(listed
            .into_iter()
            .filter_map(|object| Some((self.relative(&object.location)?, object.size)))
            .collect())
    }

    /// Lists everything, or the objects of a timeline that sort after its log segments before an index.
    pub(crate) async fn list_items(
        &self,
        tail: Option<(Timeline, u64)>,
        progress: &Progress,
    ) -> Result<Vec<Listed>> {
        let mut objects = match tail {
            None => self.store.get().list(Some(&self.root)),
            Some((timeline, index)) => {
                let offset = self.path(&format!("{timeline}/log/{index:016x}"));
                let folder = self.path(&timeline.to_string());
                self.store.get().list_with_offset(Some(&folder), &offset)
            }
        };
        let mut listed = Vec::new();
        while let Some(object) = objects.try_next().await? {
            progress.advance();
            let item = self
                .relative(&object.location)
                .and_then(|path| Item::parse(&path));
            listed.extend(item.map(|item| Listed {
                item,
                bytes: object.size,
                stored_ms: object.last_modified.timestamp_millis().max(0) as u64,
            }));
        }
        Ok(listed)
    }

    /// Writes a small object.
    pub async fn put(&self, object: &Object, bytes: Bytes) -> Result<()> {
        self.put_item((*object).into(), bytes).await
    }

    pub(crate) async fn put_item(&self, item: Item, bytes: Bytes) -> Result<()> {
        self.store
            .get()
            .put(&self.path(&item.path()), bytes.into())
            .await?;
        Ok(())
    }

    /// Writes a small file that is not an object of a timeline.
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
        Ok(self
            .store
            .get()
            .get(&self.path(&item.path()))
            .await?
            .bytes()
            .await?)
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
        let upload = self.store.get().put_multipart(&self.path(&object.path())).await?;
        let upload = guard.0.insert(upload);
        let (mut parts, mut bytes) = (read(), 0);
        loop {
            let part = progress.locally(parts.recv()).await;
            let part = part.ok_or_else(|| std::io::Error::other("the snapshot ended early"))??;
            if part.is_empty() {
                break;
            }
            bytes += part.len() as u64;
            upload.put_part(part.into()).await?;
        }
        upload.complete().await?;
        guard.0 = None;
        Ok(bytes)
    }

    /// Reads a small object.
    pub async fn get(&self, object: &Object) -> Result<Bytes> {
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
        if self.directory.is_some() || store.list(Some(&self.root)).try_next().await?.is_some() {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_are_paths_or_urls() {
        let parse = |text: &str| Location::parse(text).map_err(|error| error.to_string());
        assert_eq!(parse("/backup"), Ok(Location::Directory("/backup".into())));
        assert_eq!(parse("file:///a/b"), Ok(Location::Directory("/a/b".into())));
        for (text, reason) in [
            ("ftp://a/b", "unknown kind of storage"),
            ("s3:///a", "the bucket is missing"),
            ("s3://", "the bucket is missing"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(
                error.contains(reason) && error.contains("s3://BUCKET/PATH"),
                "{error}"
            );
        }
    }

    /// Fault: a disk that is not mounted fills the root file system with backups.
    #[test]
    fn a_missing_directory_is_not_created() {
        let dir = tempfile::tempdir().unwrap();
        let missing = dir.path().join("missing");
        let error = Location::Directory(missing.clone()).open().unwrap_err();
        assert!(error.to_string().contains("mount its disk"), "{error}");
        assert!(!missing.exists());
    }
}
