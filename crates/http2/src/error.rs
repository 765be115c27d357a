//! Error codes of HTTP/2, and the error that ends a connection.

use std::fmt;

/// Error code of a stream or connection (RFC 9113, section 7).
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Reason(pub u32);

macro_rules! reasons {
    ($($(#[$doc:meta])* $name:ident = $code:literal,)*) => {
        impl Reason {
            $($(#[$doc])* pub const $name: Reason = Reason($code);)*
        }

        impl fmt::Debug for Reason {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match *self {
                    $(Reason::$name => f.write_str(stringify!($name)),)*
                    Reason(code) => write!(f, "Reason({code})"),
                }
            }
        }
    };
}

reasons! {
    /// Not an error: the end of a stream or connection.
    NO_ERROR = 0,
    /// The other side has violated the protocol.
    PROTOCOL_ERROR = 1,
    /// An error of this side.
    INTERNAL_ERROR = 2,
    /// More data than the window allows.
    FLOW_CONTROL_ERROR = 3,
    /// A frame for a stream that its sender has ended.
    STREAM_CLOSED = 5,
    /// A frame of an invalid length.
    FRAME_SIZE_ERROR = 6,
    /// The request was not processed and can be repeated.
    REFUSED_STREAM = 7,
    /// The stream is not needed any more.
    CANCEL = 8,
    /// Invalid header compression.
    COMPRESSION_ERROR = 9,
    /// The other side causes too much work.
    ENHANCE_YOUR_CALM = 11,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// Error that ends a connection. The client is told both parts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Error {
    /// Code in the GOAWAY frame.
    pub(crate) reason: Reason,
    /// Description of the violation.
    pub(crate) detail: &'static str,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HTTP/2 {}: {}", self.reason, self.detail)
    }
}

impl std::error::Error for Error {}

impl Error {
    pub(crate) fn new(reason: Reason, detail: &'static str) -> Error {
        Error { reason, detail }
    }

    pub(crate) fn protocol(detail: &'static str) -> Error {
        Error::new(Reason::PROTOCOL_ERROR, detail)
    }

    pub(crate) fn frame_size(detail: &'static str) -> Error {
        Error::new(Reason::FRAME_SIZE_ERROR, detail)
    }

    pub(crate) fn compression(detail: &'static str) -> Error {
        Error::new(Reason::COMPRESSION_ERROR, detail)
    }
}
