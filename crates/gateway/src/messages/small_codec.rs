//! The codec of the streams that every client keeps open. By default, tonic gives each 8 KiB in each direction.

use prost::Message;
use std::marker::PhantomData;
use tonic::codec::{BufferSettings, Codec};
use tonic_prost::{ProstDecoder, ProstEncoder};

/// Buffers grow from this size as needed.
const BUFFER_BYTES: usize = 256;
/// Responses that are ready are batched into one frame up to this size.
const BATCH_BYTES: usize = 32 << 10;

#[derive(Default)]
pub(crate) struct SmallCodec<Response, Request>(PhantomData<(Response, Request)>);

impl<Response: Message + 'static, Request: Message + Default + 'static> Codec
    for SmallCodec<Response, Request>
{
    type Encode = Response;
    type Decode = Request;
    type Encoder = ProstEncoder<Response>;
    type Decoder = ProstDecoder<Request>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstEncoder::new(BufferSettings::new(BUFFER_BYTES, BATCH_BYTES))
    }

    fn decoder(&mut self) -> Self::Decoder {
        ProstDecoder::new(BufferSettings::new(BUFFER_BYTES, BATCH_BYTES))
    }
}
