//! Bytes on a connection, through everything between a listener and its handlers: both versions of HTTP, gRPC, JSON and
//! WebSocket. Responses are read until no more arrive.

mod client;
mod member;

use std::sync::LazyLock;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::runtime::Runtime;
use tokio::signal::unix::SignalKind;

/// Time without data after which a response is considered complete.
const IDLE_TIMEOUT: Duration = Duration::from_millis(20);

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let runtime = builder.worker_threads(1).enable_all().build().expect("a runtime");
    // `main` of a fuzzer is not Rust's, which would ignore SIGPIPE. Writing to a closed connection must not end the
    // process.
    let entered = runtime.enter();
    let _ = tokio::signal::unix::signal(SignalKind::pipe()).expect("a handler");
    drop(entered);
    runtime
});

/// Sends bytes to the client listener.
pub(crate) fn gateway(data: &[u8]) -> bool {
    RUNTIME.block_on(async { exchange(client::connect().await, data).await })
}

/// Sends bytes to the peer listener.
pub(crate) fn link(data: &[u8]) -> bool {
    RUNTIME.block_on(async { exchange(member::connect().await, data).await })
}

/// Sends `data` and reads the response. Returns whether there was one.
async fn exchange(stream: impl AsyncRead + AsyncWrite, data: &[u8]) -> bool {
    let (mut reading, mut writing) = tokio::io::split(stream);
    let mut received = 0;
    let mut buffer = vec![0; 1 << 16];
    let write = async {
        let _ = writing.write_all(data).await;
    };
    let read = async {
        while let Ok(Ok(bytes)) = tokio::time::timeout(IDLE_TIMEOUT, reading.read(&mut buffer)).await
            && bytes > 0
        {
            received += bytes;
        }
    };
    tokio::join!(write, read);
    received > 0
}
