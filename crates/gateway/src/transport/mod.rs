//! Transport: listeners, RPC threads, HTTP/1 and HTTP/2, and the limits of connections. Knows no node.
//!
//! [`threads::serve`] passes each request to an [`application::Application`].

pub(crate) mod application;
pub(crate) mod body;
mod charged_socket;
pub(crate) mod client;
mod connection;
pub(crate) mod content_type;
mod departures;
pub(crate) mod error_text;
pub(crate) mod http1;
pub(crate) mod http2;
pub(crate) mod preface_timeout;
mod protocol;
pub(crate) mod proxied_certificate;
pub(crate) mod refusal;
pub(crate) mod request_path;
pub(crate) mod slots;
pub(crate) mod threads;
pub(crate) mod trace;
pub(crate) mod unsent;
