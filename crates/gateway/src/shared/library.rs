//! Client libraries, which recover from errors in different ways.

use http::{HeaderMap, HeaderValue, header};

/// The library of a client.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Library {
    /// etcd's own client.
    Go,
    /// jetcd. It reports each end of a watch to its application, so the streams of a client that has returned stay.
    Java,
    /// Node's etcd3. It opens a stream again after any error, but logs in again only for a unary call.
    Node,
    /// python-etcd3 and its forks, which leave all recovery to the application.
    Python,
    /// The crate `rpc-client`, which repeats refused requests and then reports that the member has no leader.
    Quorate {
        has_other_endpoints: bool,
    },
    /// Any library, if the operator has declared that all clients cope.
    Any,
    Unknown,
}

impl Library {
    /// Returns the library that has made a call, and that gets its errors.
    pub(crate) fn from_headers(headers: &HeaderMap) -> Library {
        let user_agent = headers.get(header::USER_AGENT).map(HeaderValue::as_bytes);
        let mut known = Library::named_in(user_agent, headers.contains_key("client-api-version"));
        known.next().unwrap_or(Library::Unknown)
    }

    /// Returns the library that has opened the connection of a call. A gRPC proxy appends its name to that of the caller,
    /// and shares the connection among callers of all kinds.
    pub(crate) fn of_connection(user_agent: Option<&[u8]>, has_version: bool) -> Library {
        let mut known = Library::named_in(user_agent, has_version);
        known.next_back().unwrap_or(Library::Unknown)
    }

    /// Returns whether it gets a new token by itself when a stream has been rejected.
    pub(crate) fn logs_in_for_streams(self) -> bool {
        matches!(self, Library::Go | Library::Quorate { .. })
    }

    /// `has_version` tells whether the call has the header `client-api-version`.
    fn named_in(user_agent: Option<&[u8]>, has_version: bool) -> impl DoubleEndedIterator<Item = Library> {
        let products = user_agent.unwrap_or_default().split(|byte| *byte == b' ');
        products.filter_map(move |product| match product {
            b"quorate-client/single" => Some(Library::Quorate {
                has_other_endpoints: false,
            }),
            b"quorate-client/failover" => Some(Library::Quorate {
                has_other_endpoints: true,
            }),
            _ if product.starts_with(b"grpc-go/") && has_version => Some(Library::Go),
            _ if product.starts_with(b"grpc-java") => Some(Library::Java),
            _ if product.starts_with(b"grpc-node-js/") => Some(Library::Node),
            _ if product.starts_with(b"grpc-python/") => Some(Library::Python),
            _ => None,
        })
    }
}
