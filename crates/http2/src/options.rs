//! Limits of a connection.

use std::sync::Arc;
use std::time::Duration;

/// Limits of a connection, and the methods whose requests it delivers in one piece.
#[derive(Clone, Debug)]
pub struct Options {
    /// Paths of unary gRPC methods. Their requests arrive as [`Event::Unary`](crate::Event::Unary) if possible.
    pub unary_methods: Arc<UnaryMethods>,
    /// Maximum number of open requests.
    pub concurrent_streams_max: u32,
    /// Bytes that a client may send on a stream before they have been released. At least 65,535, which every client may
    /// use before it has received the settings.
    pub stream_window: u32,
    /// The same for all streams together.
    pub connection_window: u32,
    /// Maximum size of a request's headers, at most 1 MiB. Counts 32 bytes for each field besides its text.
    pub header_bytes_max: u32,
    /// Minimum time between the pings of a client, as in grpc-go's enforcement policy; `None` for no minimum.
    pub ping_interval_min: Option<Duration>,
}

/// HTTP/2's default window, which also is the smallest one that a server can rely on.
pub(crate) const DEFAULT_WINDOW: u32 = 65_535;
/// Maximum window.
pub(crate) const WINDOW_MAX: u32 = (1 << 31) - 1;
const HEADER_BYTES_MAX: u32 = 1 << 20;

impl Options {
    /// Replaces values that the protocol does not allow by the nearest allowed ones.
    pub(crate) fn normalized(mut self) -> Options {
        self.stream_window = self.stream_window.clamp(DEFAULT_WINDOW, WINDOW_MAX);
        self.connection_window = self.connection_window.clamp(DEFAULT_WINDOW, WINDOW_MAX);
        self.header_bytes_max = self.header_bytes_max.min(HEADER_BYTES_MAX);
        self
    }
}

impl Default for Options {
    fn default() -> Options {
        Options {
            unary_methods: Arc::default(),
            concurrent_streams_max: 100,
            stream_window: DEFAULT_WINDOW,
            connection_window: 1 << 20,
            header_bytes_max: 64 << 10,
            ping_interval_min: None,
        }
    }
}

/// A list of paths in which a path is found by its length and text.
#[derive(Clone, Debug, Default)]
pub struct UnaryMethods(Vec<(String, usize)>);

impl<P: Into<String>> FromIterator<P> for UnaryMethods {
    fn from_iter<T: IntoIterator<Item = P>>(paths: T) -> UnaryMethods {
        let numbered = paths.into_iter().enumerate();
        let mut paths: Vec<_> = numbered.map(|(number, path)| (path.into(), number)).collect();
        paths.sort_by(|(a, _), (b, _)| key(a.as_bytes()).cmp(&key(b.as_bytes())));
        UnaryMethods(paths)
    }
}

impl UnaryMethods {
    /// Returns the position of a path in the list.
    pub(crate) fn find(&self, path: &[u8]) -> Option<usize> {
        let found = self
            .0
            .binary_search_by(|(listed, _)| key(listed.as_bytes()).cmp(&key(path)));
        found.ok().map(|place| self.0[place].1)
    }
}

/// Paths of one service have a long prefix in common, so the length tells them apart more quickly.
fn key(path: &[u8]) -> (usize, &[u8]) {
    (path.len(), path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_found_at_their_position() {
        let paths = ["/kv/Range", "/kv/Put", "/kv/Txn", "/a/B"];
        let methods: UnaryMethods = paths.into_iter().collect();
        for (number, path) in paths.iter().enumerate() {
            assert_eq!(methods.find(path.as_bytes()), Some(number));
        }
        assert_eq!((methods.find(b"/kv/Pus"), methods.find(b"")), (None, None));
    }
}
