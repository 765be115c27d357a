//! One watch over a WebSocket.

use super::json::{CallError, Codec, INVALID_ARGUMENT};
use futures::{SinkExt, StreamExt};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use rpc_client::Client;
use rpc_client::pb::etcdserverpb::WatchRequest;
use rpc_client::pb::etcdserverpb::watch_request::RequestUnion;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;

/// Serves the watch that the first message creates, until it fails or the page closes the socket.
pub(crate) async fn serve(upgrade: OnUpgrade, client: Client, codec: Codec) -> Option<()> {
    let stream = TokioIo::new(upgrade.await.ok()?);
    let mut socket = WebSocketStream::from_raw_socket(stream, Role::Server, None).await;
    let first = socket.next().await?.ok()?.into_data();
    let request = codec.parse::<WatchRequest>(&first).ok();
    let Some(RequestUnion::CreateRequest(request)) = request.and_then(|request| request.request_union) else {
        let error = CallError::new(INVALID_ARGUMENT, "the first message must create a watch");
        return socket.send(Message::text(error.to_json())).await.ok();
    };
    let mut watcher = client.with_timeout(None).watch(request);
    loop {
        let response = tokio::select! {
            response = watcher.next() => response,
            message = socket.next() => {
                message?.ok()?;
                continue;
            }
        };
        let is_last = response.is_err();
        let response = match response {
            Err(rpc_client::Error::WatchEnded(response)) => Ok(*response),
            response => response.map_err(CallError::from),
        };
        socket
            .send(Message::text(codec.print_result(response)))
            .await
            .ok()?;
        if is_last {
            return socket.close(None).await.ok();
        }
    }
}
