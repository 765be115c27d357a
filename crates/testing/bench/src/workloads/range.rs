//! Reads of single keys, ranges, pages and counts.

use super::{background, fill};
use crate::Result;
use crate::client::caller::Caller;
use crate::client::grpc::method::{RANGE, RANGE_STREAM};
use crate::client::grpc::{self, Field, fields};
use crate::client::unary::{Plan, ResponseSummary};
use crate::keys::{END, Keys};
use crate::load::runner::measure;
use crate::options::Options;
use crate::outcome::Outcome;
use crate::stats::{Digest, hash};
use model::pb::etcdserverpb::{RangeRequest, RangeResponse};
use prost::Message;

/// Parameters of a read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shape {
    extent: Extent,
    serializable: bool,
    keys_only: bool,
    revision: i64,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Extent {
    /// A single key.
    Key,
    /// A range with this number of keys, from a random one on.
    Interval(u64),
    /// A range from a random key to the last one, limited to this number of keys. The response counts the rest.
    Page(u64),
    /// The number of all keys.
    Count,
    /// All keys, streamed.
    Stream,
}

impl Shape {
    fn of(extent: Extent) -> Shape {
        Shape {
            extent,
            serializable: false,
            keys_only: false,
            revision: 0,
        }
    }

    /// Returns a read of a single key.
    pub(super) fn key() -> Shape {
        Shape::of(Extent::Key)
    }

    /// Returns a read of this number of adjacent keys.
    pub(super) fn interval(keys: u64) -> Shape {
        Shape::of(Extent::Interval(keys))
    }

    /// Returns a read of a page with the count of the rest.
    pub(super) fn page(keys: u64) -> Shape {
        Shape::of(Extent::Page(keys))
    }

    /// Returns a count of all keys.
    pub(super) fn count() -> Shape {
        Shape::of(Extent::Count)
    }

    /// Returns a streamed read of all keys.
    pub(super) fn stream() -> Shape {
        Shape::of(Extent::Stream)
    }

    /// Reads from the member's own state.
    pub(super) fn serializable(self) -> Shape {
        Shape {
            serializable: true,
            ..self
        }
    }

    /// Omits the values.
    pub(super) fn keys_only(self) -> Shape {
        Shape {
            keys_only: true,
            ..self
        }
    }
}

/// Reads keys that are written first if necessary.
pub(super) fn run(options: &Options, shape: Shape) -> Result<Outcome> {
    fill::filled(options)?;
    measure(options, &|_| Box::new(Read::new(options, shape)))
}

/// Reads pages at one revision during background puts.
pub(super) fn list(options: &Options) -> Result<Outcome> {
    fill::filled(options)?;
    let request = RangeRequest {
        key: END.into(),
        ..RangeRequest::default()
    };
    let now: RangeResponse = Caller::connect(&options.endpoints[0])?.call(RANGE, &request)?;
    let shape = Shape {
        revision: now.header.unwrap_or_default().revision,
        ..Shape::page(options.limit.unwrap_or(500))
    };
    let mut puts = background::puts(options)?;
    puts.warm_up(options.warmup)?;
    let mut outcome = puts.during("puts", |_| {
        measure(options, &|_| Box::new(Read::new(options, shape)))
    })?;
    outcome.phases.extend(puts.finish()?.phases);
    Ok(outcome)
}

/// Plan that reads with the parameters of a [`Shape`].
pub(super) struct Read {
    keys: Keys,
    shape: Shape,
}

impl Read {
    pub(super) fn new(options: &Options, shape: Shape) -> Read {
        Read {
            keys: Keys::new(options),
            shape,
        }
    }
}

impl Plan for Read {
    fn request(&mut self, number: u64, _: usize, body: &mut Vec<u8>) -> &'static str {
        let keys = &self.keys;
        let (first, end, limit) = match self.shape.extent {
            Extent::Key => (keys.choose(number), Vec::new(), 0),
            Extent::Interval(size) => {
                let first = keys.random(number) % keys.count().saturating_sub(size).max(1);
                (first, keys.key(first + size), 0)
            }
            // A random start in the first half, so that the page is full and the count has a rest.
            Extent::Page(size) => (keys.random(number) % keys.count().div_ceil(2), END.to_vec(), size),
            Extent::Count | Extent::Stream => (0, END.to_vec(), 0),
        };
        let request = RangeRequest {
            key: keys.key(first).into(),
            range_end: end.into(),
            limit: limit as i64,
            revision: self.shape.revision,
            serializable: self.shape.serializable,
            keys_only: self.shape.keys_only,
            count_only: self.shape.extent == Extent::Count,
            ..RangeRequest::default()
        };
        // Encoding into a vector does not fail.
        let _ = request.encode(body);
        match self.shape.extent {
            Extent::Stream => RANGE_STREAM,
            _ => RANGE,
        }
    }

    fn on_response(&mut self, number: u64, _: usize, message: &[u8]) -> ResponseSummary {
        let message = match self.shape.extent {
            Extent::Stream => grpc::bytes(message, 1).unwrap_or_default(),
            _ => message,
        };
        let hashed = Digest::covers(number);
        let (mut items, mut sum) = (0, 0u64);
        for field in fields(message) {
            match field {
                Field::Bytes(2, key_value) => {
                    items += 1;
                    if hashed {
                        sum = sum.wrapping_add(hash_of(key_value));
                    }
                }
                // A server may send the counts of a stream in any of its messages, or omit them.
                Field::Varint(3 | 4, value) if self.shape.extent != Extent::Stream => {
                    sum = sum.wrapping_add(value);
                }
                _ => {}
            }
        }
        ResponseSummary {
            hash: sum,
            items: items.max(u64::from(self.shape.extent == Extent::Count)),
            more: false,
        }
    }
}

/// Returns a hash of key and value. Revisions are excluded, because they depend on the order of writes.
fn hash_of(key_value: &[u8]) -> u64 {
    let part = |number| hash(grpc::bytes(key_value, number).unwrap_or_default());
    part(1).rotate_left(1) ^ part(5)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::tests::options;
    use bytes::Bytes;
    use model::pb::mvccpb::KeyValue;

    fn summary(shape: Shape, kvs: &[KeyValue], number: u64) -> ResponseSummary {
        let response = RangeResponse {
            kvs: kvs.iter().map(|kv| Bytes::from(kv.encode_to_vec())).collect(),
            count: 9,
            ..RangeResponse::default()
        };
        Read::new(&options(&[]), shape).on_response(number, 0, &response.encode_to_vec())
    }

    #[test]
    fn the_hash_depends_on_keys_and_values_but_not_on_revisions() {
        let kv = |value: &'static str, revision| KeyValue {
            key: "k".into(),
            value: value.into(),
            mod_revision: revision,
            ..KeyValue::default()
        };
        let right = summary(Shape::page(1), &[kv("v", 5)], 0);
        assert_eq!(right.items, 1);
        assert_eq!(summary(Shape::page(1), &[kv("v", 6)], 0).hash, right.hash);
        assert_ne!(summary(Shape::page(1), &[kv("w", 5)], 0).hash, right.hash);
        assert_ne!(summary(Shape::page(1), &[], 0).hash, right.hash);
    }

    #[test]
    fn an_interval_never_leaves_the_keys() {
        let options = options(&["--keys", "1000"]);
        let mut read = Read::new(&options, Shape::interval(100));
        let end = Keys::new(&options).key(1000);
        for number in 0..1000 {
            let mut body = Vec::new();
            read.request(number, 0, &mut body);
            let request = RangeRequest::decode(&body[..]).unwrap();
            assert!(request.range_end <= end);
        }
    }
}
