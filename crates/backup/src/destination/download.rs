//! Downloads in parallel parts, each of which resumes after a broken or stalled connection.

use crate::destination::reload::Reloading;
use crate::{Error, Result};
use bytes::{Bytes, BytesMut};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{GetOptions, GetRange};
use std::sync::Arc;
use std::time::Duration;
use support::Backoff;
use tokio::task::JoinHandle;

/// Size of a part. AWS recommends ranges of 8 or 16 MB.
const PART_BYTES: u64 = 8 << 20;
/// Requests in progress for one download. S3 delivers about 90 MB/s per connection.
pub(crate) const PARALLEL_REQUESTS: usize = 8;
/// Time without data after which a request is repeated. Also applies to a directory, which can be a hung mount.
const STALL_TIMEOUT: Duration = Duration::from_secs(20);
/// Failed attempts in a row that end a download.
const ATTEMPTS_MAX: u32 = 5;
/// Data after which a failed attempt does not count. Without a minimum, a trickle would never end.
const PROGRESS_BYTES: usize = 16 << 10;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::MAX);

/// Starts a download. Returns the size of the object, and its parts in order.
pub(crate) async fn download(
    store: Arc<Reloading>,
    path: Path,
) -> Result<(u64, BoxStream<'static, Result<Bytes>>)> {
    let (size, first) = part(&store, &path, 0, None).await?;
    let starts = (first.len() as u64..size).step_by(PART_BYTES as usize);
    let rest = stream::iter(starts).map(move |start| {
        let (store, path) = (store.clone(), path.clone());
        Task::spawn(async move { Ok(part(&store, &path, start, Some(size)).await?.1) }).join()
    });
    let parts = stream::iter([Ok(first)]).chain(rest.buffered(PARALLEL_REQUESTS));
    Ok((size, parts.boxed()))
}

/// Joins the parts of a download.
pub(crate) async fn collect(parts: BoxStream<'static, Result<Bytes>>) -> Result<Bytes> {
    let mut parts: Vec<Bytes> = parts.try_collect().await?;
    Ok(match parts.len() {
        1 => parts.remove(0),
        _ => parts.concat().into(),
    })
}

/// Reads the part that begins at `start`. Also returns the size of the object.
async fn part(store: &Reloading, path: &Path, start: u64, size: Option<u64>) -> Result<(u64, Bytes)> {
    let mut part = Part {
        start,
        size,
        data: BytesMut::new(),
    };
    let mut range = size.map(|size| GetRange::Bounded(start..size.min(start + PART_BYTES)));
    let (mut failures, mut backoff) = (0, BACKOFF);
    loop {
        let before = part.data.len();
        let error = match part.read(store, path, range).await {
            Ok(size) => return Ok((size, part.data.freeze())),
            Err(error) => error,
        };
        if part.data.len() - before >= PROGRESS_BYTES {
            (failures, backoff) = (0, BACKOFF);
        }
        failures += 1;
        if failures == ATTEMPTS_MAX || is_permanent(&error) {
            return Err(error);
        }
        tokio::time::sleep(backoff.pause()).await;
        let next = start + part.data.len() as u64;
        range = (next > 0).then_some(GetRange::Offset(next));
    }
}

/// A part that is being read.
struct Part {
    start: u64,
    /// Size of the object, once a response has reported it.
    size: Option<u64>,
    data: BytesMut,
}

impl Part {
    /// Sends one request and reads until the part is complete. Returns the size of the object.
    async fn read(&mut self, store: &Reloading, path: &Path, range: Option<GetRange>) -> Result<u64> {
        let options = GetOptions {
            range,
            ..GetOptions::default()
        };
        let response = unless_stalled(path, store.get().get_opts(path, options)).await?;
        let size = *self.size.get_or_insert(response.meta.size);
        if size != response.meta.size {
            return Err(Error::object(path, "it was replaced during the download"));
        }
        let len = (size - self.start).min(PART_BYTES) as usize;
        self.data.reserve(len - self.data.len());
        let mut body = response.into_stream();
        while self.data.len() < len {
            let Some(bytes) = unless_stalled(path, body.try_next()).await? else {
                return Err(Error::Destination(format!("{path}: the download ended early")));
            };
            let wanted = bytes.len().min(len - self.data.len());
            self.data.extend_from_slice(&bytes[..wanted]);
        }
        Ok(size)
    }
}

async fn unless_stalled<T>(path: &Path, read: impl Future<Output = object_store::Result<T>>) -> Result<T> {
    match tokio::time::timeout(STALL_TIMEOUT, read).await {
        Ok(result) => Ok(result?),
        Err(_) => Err(Error::Destination(format!(
            "{path}: the destination sent no data for {STALL_TIMEOUT:?}"
        ))),
    }
}

pub(crate) fn is_permanent(error: &Error) -> bool {
    use object_store::Error::{NotFound, PermissionDenied, Unauthenticated};
    matches!(
        error,
        Error::Object { .. }
            | Error::Request(NotFound { .. } | PermissionDenied { .. } | Unauthenticated { .. })
    )
}

/// A task that ends when its result is dropped.
pub(crate) struct Task<T>(JoinHandle<Result<T>>);

impl<T: Send + 'static> Task<T> {
    pub(crate) fn spawn(work: impl Future<Output = Result<T>> + Send + 'static) -> Task<T> {
        Task(tokio::spawn(work))
    }

    pub(crate) async fn join(mut self) -> Result<T> {
        (&mut self.0).await.map_err(|error| Error::Io(error.into()))?
    }
}

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use async_trait::async_trait;
    use object_store::memory::InMemory;
    use object_store::*;
    use parking_lot::Mutex;
    use support::SplitMix64;

    /// Storage whose responses end after at most `bytes_max`: with an error, without one, or never.
    #[derive(Debug)]
    struct Breaking {
        inner: InMemory,
        bytes_max: u64,
        random: Mutex<SplitMix64>,
    }

    impl std::fmt::Display for Breaking {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("Breaking")
        }
    }

    type Result<T> = object_store::Result<T>;

    #[async_trait]
    impl ObjectStore for Breaking {
        async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
            let mut response = self.inner.get_opts(path, options).await?;
            let rest = self.inner.get_range(path, response.range.clone()).await?;
            let mut random = self.random.lock();
            let len = rest.len().min(1 + random.below(self.bytes_max) as usize);
            let reset = object_store::Error::Generic {
                store: "test",
                source: "connection reset".into(),
            };
            let end = match random.below(3) {
                0 => stream::iter([Err(reset)]).boxed(),
                1 => stream::empty().boxed(),
                _ => stream::pending().boxed(),
            };
            let body = stream::iter([Ok(rest.slice(..len))]).chain(end);
            response.payload = GetResultPayload::Stream(body.boxed());
            Ok(response)
        }

        async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
            self.inner.put_opts(path, payload, options).await
        }

        async fn put_multipart_opts(
            &self,
            path: &Path,
            options: PutMultipartOptions,
        ) -> Result<Box<dyn MultipartUpload>> {
            self.inner.put_multipart_opts(path, options).await
        }

        fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
            self.inner.delete_stream(paths)
        }

        fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
            self.inner.list(prefix)
        }

        async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
            self.inner.list_with_delimiter(prefix).await
        }

        async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
            self.inner.copy_opts(from, to, options).await
        }
    }

    async fn read_back(content: Bytes, bytes_max: u64) -> crate::Result<Bytes> {
        let store = Breaking {
            inner: InMemory::new(),
            bytes_max,
            random: Mutex::new(SplitMix64(content.len() as u64)),
        };
        let path = Path::from("object");
        store.put(&path, content.into()).await?;
        let (_, parts) = download(Arc::new(Reloading::fixed(Arc::new(store))), path).await?;
        collect(parts).await
    }

    #[tokio::test(start_paused = true)]
    async fn broken_and_stalled_downloads_resume() {
        let period: Vec<u8> = (0..251).collect();
        let content = Bytes::from(period.repeat(3 * PART_BYTES as usize / 251));
        for len in [1, PART_BYTES, PART_BYTES + 1, 2 * PART_BYTES + 77] {
            let content = content.slice(..len as usize);
            assert!(
                read_back(content.clone(), 2 << 20).await.unwrap() == content,
                "{len}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_download_without_progress_ends() {
        assert!(read_back(vec![0; 1 << 20].into(), 10).await.is_err());
    }
}
