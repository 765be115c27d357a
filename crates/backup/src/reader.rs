//! Reads objects for a restore. Blocks, because restores run in tools without a runtime.

use crate::destination::download::{PARALLEL_REQUESTS, Task};
use crate::format::item::{Item, Kind};
use crate::format::snapshot::read_hash;
use crate::format::trailer::read_trailer;
use crate::{
    Catalog, Destination, Entry, Error, Key, KvHash, Object, Opener, PlanError, Result, SegmentName,
    SnapshotName, Timeline, TimelineObjects, Usage, decode_entries,
};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use std::io::{self, Read, Write};
use tokio::runtime::{Handle, Runtime};

/// Threads that download while the caller decodes and applies.
const THREADS: usize = 2;
const BUFFER_BYTES: usize = 256 << 10;
/// Path of the mark of a new cluster.
const NEW_CLUSTER: &str = "new-cluster";

/// The content of an object, and the evidence of its history.
#[derive(Debug)]
pub(crate) struct Linked<T> {
    /// The content.
    pub(crate) content: T,
    /// Checksum of the log before a segment, or at the last entry of a snapshot. Earlier versions store none.
    pub(crate) link: Option<u32>,
}

/// Reader of a destination.
///
/// [`Error::Object`] means that an object is unusable. Other errors are those of the network or of a local disk.
pub struct Reader {
    /// Taken when the reader is dropped.
    owned: Option<Runtime>,
    runtime: Handle,
    destination: Destination,
    keys: Vec<Key>,
}

impl Drop for Reader {
    fn drop(&mut self) {
        // A thread that reads from a hung mount never ends.
        if let Some(runtime) = self.owned.take() {
            runtime.shutdown_background();
        }
    }
}

impl Reader {
    /// Reads from an opened destination. `keys` are needed for encrypted objects.
    pub fn new(destination: Destination, keys: Vec<Key>) -> Result<Reader> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(THREADS)
            .thread_name("download")
            .enable_all()
            .build()?;
        Ok(Reader {
            runtime: runtime.handle().clone(),
            owned: Some(runtime),
            destination,
            keys,
        })
    }

    /// Lists all objects.
    pub fn catalog(&self) -> Result<Catalog> {
        let listing = self.listing()?;
        Ok(Catalog::new(
            listing.iter().map(|(path, bytes)| (&path[..], *bytes)),
        ))
    }

    /// Returns the paths and sizes of all objects.
    pub fn listing(&self) -> Result<Vec<(String, u64)>> {
        self.runtime.block_on(self.destination.list())
    }

    /// Returns the newest result of [`crate::Member::members`] in a timeline, or `None` if its uploaders stored none.
    pub fn members(&self, timeline: Timeline) -> Result<Option<Vec<u8>>> {
        let listing = self.listing()?;
        let items = listing.iter().filter_map(|(path, _)| Item::parse(path));
        let lists = items.filter(|item| item.timeline == timeline && matches!(item.kind, Kind::Members(_)));
        let read = |item: Item| {
            let sealed = self.runtime.block_on(self.destination.get_item(item))?;
            Ok(self.unseal(&item.path(), &sealed)?.content)
        };
        lists.max().map(read).transpose()
    }

    /// Makes a timeline the one that restores use. Another one competes with it again only if its cluster runs on.
    pub fn choose(&self, timeline: Timeline) -> Result<()> {
        let listing = self.listing()?;
        let catalog = Catalog::new(listing.iter().map(|(path, bytes)| (&path[..], *bytes)));
        if catalog
            .timelines
            .get(&timeline)
            .is_none_or(|objects| objects.snapshots.is_empty())
        {
            return Err(Error::Destination(PlanError::NoTimeline(timeline).to_string()));
        }
        let newest_ms = catalog.timelines.values().map(TimelineObjects::newest_ms).max();
        let usage = Usage::new(listing.iter().map(|(path, _)| &path[..]));
        let mark = usage.choice(timeline, newest_ms.unwrap_or_default());
        // Its name is the message. Some storage takes an empty object for a folder.
        self.runtime
            .block_on(self.destination.put_item(mark, Bytes::from_static(b"\n")))
    }

    fn unseal(&self, path: &str, mut sealed: &[u8]) -> Result<Linked<Vec<u8>>> {
        let mut bytes = Vec::with_capacity(sealed.len());
        let read =
            Opener::new(&mut sealed, path, &self.keys).and_then(|mut opener| opener.read_to_end(&mut bytes));
        let link = read
            .and_then(|_| read_trailer(sealed, path))
            .map_err(|error| Error::object(path, error))?;
        Ok(Linked { content: bytes, link })
    }

    /// Returns whether the path of the destination exists. A path in a bucket without any objects does.
    pub fn exists(&self) -> Result<bool> {
        self.runtime.block_on(self.destination.exists())
    }

    /// Records that the destination is meant for a new cluster, and is not the result of a wrong path.
    pub fn mark_as_new(&self) -> Result<()> {
        let text =
            Bytes::from_static(b"Members may bootstrap an empty cluster while there is no backup here.\n");
        self.runtime
            .block_on(self.destination.put_file(NEW_CLUSTER, text))
    }

    /// Returns whether [`Reader::mark_as_new`] was called for the destination.
    pub(crate) fn is_marked_as_new(&self) -> Result<bool> {
        Ok(self.listing()?.iter().any(|(path, _)| path == NEW_CLUSTER))
    }

    /// Deletes a file of a listing that is neither a snapshot nor a segment.
    pub fn delete_file(&self, path: &str) -> Result<()> {
        self.runtime.block_on(self.destination.delete_file(path))
    }

    /// Deletes objects. Missing ones are not an error.
    pub fn delete(&self, objects: &[Object]) -> Result<()> {
        self.runtime.block_on(self.destination.delete(objects))
    }

    /// Returns the entries of a segment, or `None` if it no longer exists: the uploader replaces small segments by
    /// larger ones.
    pub fn entries(&self, timeline: Timeline, name: &SegmentName) -> Result<Option<Vec<Entry>>> {
        let sealed = self
            .runtime
            .block_on(self.destination.get(&Object::Segment(timeline, *name)));
        let segment = self.decode(timeline, name, sealed)?;
        Ok(segment.map(|segment| segment.content))
    }

    /// Returns [`Reader::entries`] for each segment in order, and downloads the next ones meanwhile.
    pub(crate) fn segments<'a>(
        &'a self,
        timeline: Timeline,
        names: &'a [SegmentName],
    ) -> impl Iterator<Item = (SegmentName, Result<Option<Vec<Entry>>>)> + 'a {
        let segments = self.linked_segments(timeline, names);
        segments.map(|(name, read)| (name, read.map(|found| found.map(|segment| segment.content))))
    }

    /// Like [`Reader::segments`], with the checksum of the log before each one.
    pub(crate) fn linked_segments<'a>(
        &'a self,
        timeline: Timeline,
        names: &'a [SegmentName],
    ) -> impl Iterator<Item = (SegmentName, Result<Option<Linked<Vec<Entry>>>>)> + 'a {
        let start = move |name: &SegmentName| {
            let (destination, object) = (self.destination.clone(), Object::Segment(timeline, *name));
            Task::spawn(async move { destination.get(&object).await }).join()
        };
        let mut downloads = stream::iter(names).map(start).buffered(PARALLEL_REQUESTS);
        names.iter().map_while(move |name| {
            let sealed = self.runtime.block_on(downloads.next())?;
            Some((*name, self.decode(timeline, name, sealed)))
        })
    }

    fn decode(
        &self,
        timeline: Timeline,
        name: &SegmentName,
        sealed: Result<Bytes>,
    ) -> Result<Option<Linked<Vec<Entry>>>> {
        let path = Object::Segment(timeline, *name).path();
        let sealed = match sealed {
            Err(error) if is_missing(&error) => return Ok(None),
            sealed => sealed?,
        };
        let Linked { content, link } = self.unseal(&path, &sealed)?;
        let entries = decode_entries(&path, &content.into())?;
        let range = (
            entries.first().map(|entry| entry.index),
            entries.last().map(|entry| entry.index),
        );
        if range != (Some(name.first), Some(name.last)) {
            return Err(Error::object(
                &path,
                "it contains other entries than its name says",
            ));
        }
        Ok(Some(Linked {
            content: entries,
            link,
        }))
    }

    /// Writes the database of a base snapshot to `out`. Returns the hash of its keys, if the snapshot has one.
    pub fn snapshot(
        &self,
        timeline: Timeline,
        name: &SnapshotName,
        out: &mut impl Write,
    ) -> Result<Option<KvHash>> {
        Ok(self.linked_snapshot(timeline, name, out, &|_, _| {})?.content)
    }

    /// Like [`Reader::snapshot`], with the checksum of the log at its last entry. Calls `progress` with the bytes that were
    /// downloaded and the size of the object.
    pub(crate) fn linked_snapshot(
        &self,
        timeline: Timeline,
        name: &SnapshotName,
        out: &mut impl Write,
        progress: &dyn Fn(u64, u64),
    ) -> Result<Linked<Option<KvHash>>> {
        let object = Object::Snapshot(timeline, *name);
        let path = object.path();
        let missing = |error| match is_missing(&error) {
            true => Error::object(&path, "it was deleted"),
            false => error,
        };
        let started = self.runtime.block_on(self.destination.stream(&object));
        let (size, content) = started.map_err(missing)?;
        let mut download = Download {
            runtime: &self.runtime,
            content,
            part: Bytes::new(),
            done: 0,
            progress: &|done| progress(done, size),
            error: None,
        };
        let copied = self.copy_snapshot(&path, &mut download, out);
        download.error.map_or(copied, |error| Err(missing(error)))
    }

    fn copy_snapshot(
        &self,
        path: &str,
        mut sealed: impl Read,
        out: &mut impl Write,
    ) -> Result<Linked<Option<KvHash>>> {
        let damaged = |error: io::Error| Error::object(path, error);
        let mut opener = Opener::new(&mut sealed, path, &self.keys).map_err(damaged)?;
        let hash = read_hash(path, &mut opener)?;
        let mut buffer = vec![0; BUFFER_BYTES];
        loop {
            match opener.read(&mut buffer).map_err(damaged)? {
                0 => break,
                len => out.write_all(&buffer[..len])?,
            }
        }
        let link = read_trailer(sealed, path).map_err(damaged)?;
        Ok(Linked { content: hash, link })
    }
}

fn is_missing(error: &Error) -> bool {
    matches!(error, Error::Request(object_store::Error::NotFound { .. }))
}

/// An object that is being downloaded.
struct Download<'a> {
    runtime: &'a Handle,
    content: BoxStream<'static, Result<Bytes>>,
    part: Bytes,
    done: u64,
    progress: &'a dyn Fn(u64),
    /// The cause of a failed read. The decoder would report it as damage.
    error: Option<Error>,
}

impl Read for Download<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.part.is_empty() {
            match self.runtime.block_on(self.content.try_next()) {
                Ok(None) => return Ok(0),
                Ok(Some(part)) => self.part = part,
                Err(error) => return Err(io::Error::other(self.error.insert(error).to_string())),
            }
            self.done += self.part.len() as u64;
            (self.progress)(self.done);
        }
        let len = out.len().min(self.part.len());
        out[..len].copy_from_slice(&self.part.split_to(len));
        Ok(len)
    }
}
