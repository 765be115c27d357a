//! Settings from `OTEL_*` variables.

use crate::otlp::Running;
use http::Request;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use rustls::pki_types::PrivateKeyDer;
use std::convert::Infallible;
use std::sync::Arc;
use telemetry::otlp::messages::ExportTraceServiceRequest;
use telemetry::otlp::text_attribute;
use tokio::net::TcpListener;

/// Catches: a collector that needs TLS and a token, and gets them from etcd, receives nothing.
#[tokio::test]
async fn certificate_headers_and_attributes_reach_the_collector() {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let trusted = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&trusted, made.cert.pem()).unwrap();
    let key = PrivateKeyDer::try_from(made.signing_key.serialize_der()).unwrap();
    #[expect(deprecated, reason = "tests need no post-quantum key exchange")]
    let config = rustls::ServerConfig::builder().with_no_client_auth();
    let config = config
        .with_single_cert(vec![made.cert.der().clone()], key)
        .unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let variables = [
        ("OTEL_EXPORTER_OTLP_CERTIFICATE", trusted.path().to_str().unwrap()),
        ("OTEL_EXPORTER_OTLP_HEADERS", "api-key=secret"),
        ("OTEL_RESOURCE_ATTRIBUTES", "site=north,service.name=other"),
    ];
    let exporter = Running::start_with(&listener.local_addr().unwrap().to_string(), &variables);
    exporter.record("apply", 1);

    let stream = listener.accept().await.unwrap().0;
    let stream = tokio_rustls::TlsAcceptor::from(Arc::new(config))
        .accept(stream)
        .await
        .unwrap();
    let (sender, mut requests) = tokio::sync::mpsc::unbounded_channel();
    let service = hyper::service::service_fn(move |request: Request<Incoming>| {
        sender.send(request).unwrap();
        std::future::pending::<Result<http::Response<String>, Infallible>>()
    });
    let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
    tokio::spawn(server.serve_connection(TokioIo::new(stream), service));
    let (head, body) = requests.recv().await.unwrap().into_parts();
    assert_eq!(head.headers["api-key"], "secret");
    let framed = body.collect().await.unwrap().to_bytes();
    let mut request = ExportTraceServiceRequest::decode(&framed[5..]).unwrap();
    let expected = [
        ("service.instance.id", "m1"),
        ("service.name", "etcd"),
        ("site", "north"),
    ];
    assert_eq!(
        request.resource_spans.remove(0).resource.unwrap().attributes,
        expected.map(|(key, value)| text_attribute(key, value))
    );
}
