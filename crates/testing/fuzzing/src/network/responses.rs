//! HTTP responses of servers that this member does not trust: a peer URL from a client, and a discovery service.

use futures::future::BoxFuture;
use peer::{BoxIo, Connector};
use std::io;
use std::sync::LazyLock;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Runtime;
use url::Url;

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().build().expect("a runtime")
});

/// Parses a response. The first byte selects the request.
pub(crate) fn run(data: &[u8]) -> bool {
    let Some((kind, response)) = data.split_first() else {
        return false;
    };
    let url = "http://member:2380";
    let connector = FixedResponse(response.to_vec());
    match kind % 3 {
        0 => RUNTIME.block_on(peer::members_of(&connector, url)).is_ok(),
        1 => RUNTIME.block_on(peer::version_of(&connector, url)).is_ok(),
        _ => rpc_client::discovery::parse_members(response).is_ok(),
    }
}

/// Connector whose connections return the same response to every request.
struct FixedResponse(Vec<u8>);

impl Connector for FixedResponse {
    fn connect(&self, _: Url) -> BoxFuture<'static, io::Result<BoxIo>> {
        let response = self.0.clone();
        Box::pin(async move {
            let (near, mut far) = tokio::io::duplex(1 << 16);
            tokio::spawn(async move {
                // Requests have no body, so the response can follow the first read.
                let mut request = [0; 1024];
                let _ = far.read(&mut request).await;
                let _ = far.write_all(&response).await;
            });
            Ok(Box::new(near) as BoxIo)
        })
    }
}
