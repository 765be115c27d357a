//! Requests to a directory or to cloud storage.

use crate::download::{collect, download};
use crate::reload::Reloading;
use crate::{Error, Object, Result, Timeline};
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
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

    /// Creates what a new timeline needs. Other users must not read backups in a directory.
    pub(crate) fn prepare(&self, timeline: Timeline) -> Result<()> {
        if let Some(directory) = &self.directory {
            std::fs::DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(directory.join(timeline.to_string()))?;
        }
        Ok(())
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

    /// Returns all timelines, oldest first.
    pub(crate) async fn timelines(&self) -> Result<Vec<Timeline>> {
        let listed = self.store.get().list_with_delimiter(Some(&self.root)).await?;
        let names = listed.common_prefixes.iter().filter_map(|path| path.filename());
        let mut timelines: Vec<Timeline> = names.filter_map(|name| name.parse().ok()).collect();
        timelines.sort();
        Ok(timelines)
    }

    /// Returns the objects in a folder of a timeline whose name is after `after`.
    pub(crate) async fn list_after(
        &self,
        timeline: Timeline,
        folder: &str,
        after: &str,
    ) -> Result<Vec<Object>> {
        let folder = self.path(&format!("{timeline}/{folder}"));
        let offset = folder.clone().join(after);
        let listed: Vec<_> = match after {
            "" => self.store.get().list(Some(&folder)).try_collect().await?,
            _ => {
                self.store
                    .get()
                    .list_with_offset(Some(&folder), &offset)
                    .try_collect()
                    .await?
            }
        };
        let paths = listed.iter().filter_map(|object| self.relative(&object.location));
        Ok(paths.filter_map(|path| Object::parse(&path)).collect())
    }

    /// Writes a small object.
    pub async fn put(&self, object: &Object, bytes: Bytes) -> Result<()> {
        self.store
            .get()
            .put(&self.path(&object.path()), bytes.into())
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

    /// Writes a large object in parts. It exists only after the last one. Calls `read` once the destination has accepted
    /// the upload. Returns the size.
    pub(crate) async fn upload(
        &self,
        object: &Object,
        read: impl FnOnce() -> mpsc::Receiver<Part>,
    ) -> Result<u64> {
        let mut upload = self.store.get().put_multipart(&self.path(&object.path())).await?;
        let mut parts = read();
        let mut bytes = 0;
        let result = loop {
            let part = parts.recv().await.unwrap_or_else(|| {
                let reason = "the snapshot ended early";
                Err(std::io::Error::other(reason))
            });
            match part {
                Ok(part) if part.is_empty() => break Ok(()),
                Ok(part) => {
                    bytes += part.len() as u64;
                    if let Err(error) = upload.put_part(part.into()).await {
                        break Err(error.into());
                    }
                }
                Err(error) => break Err(Error::Io(error)),
            }
        };
        let result = match result {
            Ok(()) => upload.complete().await.map(drop).map_err(Error::from),
            Err(error) => Err(error),
        };
        if result.is_err() {
            // Best effort: the first error is the one to report.
            let _ = upload.abort().await;
        }
        result.map(|()| bytes)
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
        let paths: Vec<_> = objects
            .iter()
            .map(|object| Ok(self.path(&object.path())))
            .collect();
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
