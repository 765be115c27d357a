//! Header compression (RFC 7541).

mod decoder;
mod encoder;
mod fields;
mod huffman;
mod integer;
mod table;

pub(crate) use decoder::Decoder;
pub(crate) use encoder::Encoder;
pub use fields::Known;

/// Size of both tables, unless the client's table is smaller: HTTP/2's default.
const TABLE_SIZE: usize = 4096;
/// Size of an entry besides its text (RFC 7541, section 4.1).
pub(crate) const ENTRY_OVERHEAD: usize = 32;
