//! Converts the head of a request to the types of the crate `http`.

use api::methods::{Kind, Rpc};
use bytes::Bytes;
use http::uri::{Authority, Parts, PathAndQuery, Scheme, Uri};
use http::{HeaderValue, Request, Version, header};
use http2::{Head, Known, UnaryMethods};
use std::sync::{Arc, LazyLock};

/// All unary methods, in the order in which the connection knows them.
static UNARY: LazyLock<Vec<Rpc>> = LazyLock::new(|| {
    let all = Rpc::ALL.iter().copied();
    all.filter(|method| method.kind() == Kind::Unary).collect()
});

/// Returns the paths of all unary methods.
pub(super) fn unary_methods() -> Arc<UnaryMethods> {
    static PATHS: LazyLock<Arc<UnaryMethods>> =
        LazyLock::new(|| Arc::new(UNARY.iter().map(|method| method.path()).collect()));
    Arc::clone(&PATHS)
}

/// Returns the unary method that a request calls.
pub(crate) fn unary_method(head: &Head) -> Option<Rpc> {
    UNARY.get(head.unary_method()?).copied()
}

/// Creates the request for the services. Returns `None` if the method or path cannot be represented.
pub(super) fn convert(head: &Head) -> Option<Request<()>> {
    let mut request = Request::new(());
    *request.version_mut() = Version::HTTP_2;
    *request.method_mut() = http::Method::from_bytes(head.method()).ok()?;
    *request.uri_mut() = uri(head)?;
    *request.headers_mut() = head.to_header_map();
    if request.uri().authority().is_none()
        && let Some(Ok(host)) = head.known(Known::Authority).map(HeaderValue::from_bytes)
    {
        request.headers_mut().entry(header::HOST).or_insert(host);
    }
    Some(request)
}

fn uri(head: &Head) -> Option<Uri> {
    let mut parts = Parts::default();
    parts.path_and_query = Some(PathAndQuery::from_maybe_shared(Bytes::copy_from_slice(head.path())).ok()?);
    // Old versions of grpc-go send a URL or an internal name. etcd ignores the authority of calls, and checks only the
    // host of other requests.
    let authority = head.known(Known::Authority).map(Authority::try_from);
    let scheme = head.known(Known::Scheme).map(Scheme::try_from);
    if let (Some(Ok(authority)), Some(Ok(scheme))) = (authority, scheme) {
        parts.authority = Some(authority);
        parts.scheme = Some(scheme);
    }
    Uri::from_parts(parts).ok()
}
