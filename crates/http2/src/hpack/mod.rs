//! Header compression (RFC 7541). The public parts also suit a client.

mod decoder;
mod encoder;
mod fields;
mod huffman;
mod integer;
mod table;

pub use decoder::Decoder;
pub(crate) use encoder::Encoder;
pub use encoder::put_string;
pub use fields::Known;
pub use integer::put as put_integer;

/// Size of both tables, unless the client's table is smaller: HTTP/2's default.
const TABLE_SIZE: usize = 4096;
/// Size of an entry besides its text (RFC 7541, section 4.1).
pub(crate) const ENTRY_OVERHEAD: usize = 32;
