//! The queries of the console for a cluster without its service: etcd, or members with `--enable-console=false`.
//!
//! They use only etcd's API, and so read more than the service does. Load, events, sizes and slow requests are missing.

mod changes;
mod keys;
mod overview;

use super::calls::Reply;
use super::json::{CallError, Codec, INVALID_ARGUMENT, UNIMPLEMENTED};
use bytes::Bytes;
use client::pb::etcdserverpb::RangeRequest;
use client::{Client, Options};
use futures::{StreamExt, stream};
use overview::Observer;

type Result<T> = std::result::Result<T, CallError>;

/// State of the queries.
pub struct Plain {
    client: Client,
    observer: Observer,
}

impl Plain {
    /// Creates the queries. `options` are for connections to single members.
    pub fn new(client: Client, options: Options) -> Plain {
        Plain {
            client,
            observer: Observer::new(options),
        }
    }

    /// Executes the method at `path`, which follows `/v3/console/`.
    pub async fn call(&self, codec: &Codec, path: &str, body: &[u8]) -> Result<Reply> {
        let client = &self.client;
        let whole = |json: serde_json::Value| Reply::Whole(json.to_string());
        let line = |json: String| Reply::Lines(stream::iter([json + "\n"]).boxed());
        Ok(match path {
            "overview" => whole(codec.print(&self.observer.overview(client).await?)?),
            "tree" => whole(codec.print(&keys::tree(client, codec.parse(body)?).await?)?),
            "value" => whole(codec.print(&keys::value(client, codec.parse(body)?).await?)?),
            "locks" => whole(codec.print(&keys::locks(client).await?)?),
            "history" => line(codec.print_result(Ok(changes::history(client, codec.parse(body)?).await?))),
            "diff" => line(codec.print_result(Ok(changes::diff(client, codec.parse(body)?).await?))),
            "search" => {
                let (responses, codec) = (keys::search(client.clone(), codec.parse(body)?)?, codec.clone());
                Reply::Lines(
                    responses
                        .map(move |response| codec.print_result(response) + "\n")
                        .boxed(),
                )
            }
            _ => return Err(needs_service()),
        })
    }
}

fn needs_service() -> CallError {
    CallError::new(UNIMPLEMENTED, "this needs Quorate with --enable-console")
}

fn invalid(error: impl ToString) -> CallError {
    CallError::new(INVALID_ARGUMENT, error)
}

/// Returns a request for the keys with a prefix, from `start` on.
fn with_prefix(prefix: &Bytes, start: &Bytes) -> RangeRequest {
    // A zero byte is the first key, and as an end means "all that follow".
    let zero = Bytes::from_static(&[0]);
    RangeRequest {
        key: prefix.max(start).max(&zero).clone(),
        range_end: if prefix.is_empty() {
            zero
        } else {
            client::kv::prefix_end(prefix)
        },
        ..Default::default()
    }
}

/// Returns the first possible key after `key`.
fn after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}
