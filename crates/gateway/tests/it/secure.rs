//! TLS connections and client certificates. The handshake is replaced by a single byte, the first one of TLS: the
//! gateway does not implement the encryption.

use crate::support::{Server, enable_auth, put, rejection};
use api::etcdserverpb::kv_client::KvClient;
use gateway::{Options, Secure, Socket, TlsConnection};
use http::{Request, StatusCode};
use http_body_util::Full;
use hyper_util::rt::TokioIo;
use std::future::Future;
use std::io;
use std::pin::Pin;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::Code;
use tonic::transport::{Channel, Endpoint, Uri};

const HANDSHAKE: u8 = 0x16;

/// Accepts every client as ada.
pub(crate) struct FakeTls;

impl Secure for FakeTls {
    fn handshake(
        &self,
        mut socket: Socket,
    ) -> Pin<Box<dyn Future<Output = io::Result<TlsConnection>> + Send>> {
        Box::pin(async move {
            let first = socket.read_u8().await?;
            if first != HANDSHAKE {
                return Err(io::Error::other("no handshake"));
            }
            Ok(TlsConnection {
                stream: Box::new(socket),
                common_name: Some("ada".into()),
                validity: None,
            })
        })
    }
}

async fn connect(server: &Server) -> TokioIo<TcpStream> {
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    stream.write_u8(HANDSHAKE).await.unwrap();
    TokioIo::new(stream)
}

async fn kv(server: &Server) -> KvClient<Channel> {
    let address = server.address;
    let connector = tower::service_fn(move |_: Uri| async move {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_u8(HANDSHAKE).await?;
        Ok::<_, io::Error>(TokioIo::new(stream))
    });
    let channel = Endpoint::from_shared(server.url())
        .unwrap()
        .connect_with_connector(connector)
        .await;
    KvClient::new(channel.unwrap())
}

#[tokio::test]
async fn the_common_name_is_the_user() {
    let options = Options {
        certificate_users: true,
        ..Default::default()
    };
    let server = Server::secured(options).await;
    enable_auth(&server).await;
    let mut ada = kv(&server).await;
    ada.put(put("a/1", "1")).await.unwrap();
    assert_eq!(
        rejection(ada.put(put("b", "1")).await),
        (Code::PermissionDenied, "etcdserver: permission denied".into())
    );
    // On the same port without a handshake, the caller is anonymous.
    assert_eq!(
        rejection(server.kv().await.put(put("a/1", "1")).await),
        (Code::InvalidArgument, "etcdserver: user name is empty".into())
    );
    server.stop().await;
}

#[tokio::test]
async fn the_common_name_is_ignored_unless_enabled() {
    let server = Server::secured(Options::default()).await;
    enable_auth(&server).await;
    assert_eq!(
        rejection(kv(&server).await.put(put("a/1", "1")).await),
        (Code::InvalidArgument, "etcdserver: user name is empty".into())
    );
    server.stop().await;
}

#[tokio::test]
async fn json_requests_with_a_client_certificate_are_rejected() {
    let options = Options {
        certificate_users: true,
        ..Default::default()
    };
    let server = Server::secured(options).await;
    enable_auth(&server).await;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(connect(&server).await)
        .await
        .unwrap();
    tokio::spawn(connection);
    let request = Request::post("/v3/kv/put")
        .header("host", "localhost")
        .body(Full::new(bytes::Bytes::from_static(br#"{"key":"YS8x"}"#)))
        .unwrap();
    assert_eq!(
        sender.send_request(request).await.unwrap().status(),
        StatusCode::BAD_REQUEST
    );
    let without_certificate = crate::http::send(&server, Request::post("/v3/auth/status"), "{}").await;
    assert_eq!(without_certificate.0, StatusCode::OK);
    server.stop().await;
}
