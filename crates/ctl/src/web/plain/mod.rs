//! The queries of the console for a cluster without its service: etcd, or members with `--enable-console=false`.
//!
//! They are those of the service, and run here. They read through etcd's API, and so more than in a member. Load, events,
//! sizes and slow requests are missing.

mod import;
mod overview;
mod rollback;
mod source;

use super::calls::Reply;
use super::json::{CallError, Codec, INTERNAL, INVALID_ARGUMENT, UNIMPLEMENTED};
use crate::command::attribution::REQUIREMENT;
use console::{Host, Matcher, Query, QueryError, Step};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use model::Rejection;
use overview::Observer;
use prost::Message;
use rpc_client::pb::quorate::attribution::v1::{LeasedKeysRequest, LeasedKeysResponse};
use rpc_client::pb::quorate::console::v1::{LocksRequest, LocksResponse, SearchRequest, TreeRequest};
use rpc_client::{Client, Options};
use source::{Remote, RemoteLeases};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::Instant;

/// Time after which a query looks whether its page still waits. Each query has a thread.
const SLICE_TIME: Duration = Duration::from_secs(1);
/// Memory for one query.
const QUERY_BYTES_MAX: usize = 1 << 30;
/// gRPC code.
const RESOURCE_EXHAUSTED: i32 = 8;

type Result<T> = std::result::Result<T, CallError>;

/// State of the queries.
pub(crate) struct Plain {
    client: Client,
    observer: Observer,
}

impl Plain {
    /// Creates the queries. `options` are for connections to single members.
    pub(crate) fn new(client: Client, options: Options) -> Plain {
        Plain {
            client,
            observer: Observer::new(options),
        }
    }

    /// Executes the method at `path`, which follows `/v3/console/`.
    pub(crate) async fn call(&self, codec: &Codec, path: &str, body: &[u8]) -> Result<Reply> {
        let host = Box::new(LocalHost(Instant::now()));
        match path {
            "overview" => {
                let overview = self.observer.overview(&self.client).await?;
                Ok(Reply::Whole(codec.print(&overview)?.to_string()))
            }
            "tree" => match codec.parse::<TreeRequest>(body)? {
                // Sizes would need all values.
                request if request.with_bytes => Err(needs_service()),
                request => self.whole(codec, Query::tree(request, host)?).await,
            },
            "value" => self.whole(codec, Query::value(codec.parse(body)?, host)?).await,
            "locks" => reply(codec, &self.locks(codec.parse(body)?).await?),
            "leased-keys" => reply(codec, &self.leased_keys(codec.parse(body)?).await?),
            "authors" | "load" | "owners" | "sizes" => {
                Err(CallError::new(UNIMPLEMENTED, format!("this needs {REQUIREMENT}")))
            }
            "preview-import" => reply(codec, &import::preview(&self.client, codec.parse(body)?).await?),
            "preview-rollback" => reply(codec, &rollback::preview(&self.client, codec.parse(body)?).await?),
            "history" => Ok(self.lines(codec, Query::history(codec.parse(body)?, host)?)),
            "diff" => Ok(self.lines(codec, Query::diff(codec.parse(body)?, host)?)),
            "search" => {
                let request: SearchRequest = codec.parse(body)?;
                let matcher = Matcher::new(&request.query, request.regex, request.case_sensitive);
                let matcher = matcher.map_err(|error| CallError::new(INVALID_ARGUMENT, error))?;
                Ok(self.lines(codec, Query::search(request, matcher, host)?))
            }
            _ => Err(needs_service()),
        }
    }

    /// Returns locks and elections.
    pub(crate) async fn locks(&self, request: LocksRequest) -> Result<LocksResponse> {
        let host = Box::new(LocalHost(Instant::now()));
        self.response(Query::locks(request, self.leases(), host)?).await
    }

    /// Returns leased keys, without their owners and times.
    pub(crate) async fn leased_keys(&self, request: LeasedKeysRequest) -> Result<LeasedKeysResponse> {
        let host = Box::new(LocalHost(Instant::now()));
        self.response(Query::leased_keys(request, self.leases(), host)?)
            .await
    }

    fn leases(&self) -> Box<RemoteLeases> {
        Box::new(RemoteLeases(self.client.clone(), Handle::current()))
    }

    async fn whole<R: Message + 'static>(&self, codec: &Codec, query: Query<R>) -> Result<Reply> {
        reply(codec, &self.response(query).await?)
    }

    async fn response<R: Message + 'static>(&self, query: Query<R>) -> Result<R> {
        let response = self.responses(query).next().await;
        response.ok_or_else(|| CallError::new(INTERNAL, "the query has no response"))?
    }

    fn lines<R: Message + 'static>(&self, codec: &Codec, query: Query<R>) -> Reply {
        let codec = codec.clone();
        let lines = self
            .responses(query)
            .map(move |response| codec.print_result(response) + "\n");
        Reply::Lines(lines.boxed())
    }

    /// Runs a query while its responses are awaited.
    fn responses<R: Message + 'static>(&self, query: Query<R>) -> BoxStream<'static, Result<R>> {
        let source = Arc::new(Remote::new(
            self.client.clone(),
            query.range(),
            query.is_serializable(),
        ));
        let next = move |mut running: Option<Query<R>>| {
            let source = Arc::clone(&source);
            async move {
                while let Some(mut query) = running {
                    let source = Arc::clone(&source);
                    // The cluster checks the permissions.
                    let slice = move || {
                        (
                            query.slice(source, vec![query.range().clone()], SLICE_TIME),
                            query,
                        )
                    };
                    let slice = tokio::task::spawn_blocking(slice).await;
                    let (step, query) = slice.map_err(|error| CallError::new(INTERNAL, error))?;
                    match step? {
                        Step::Paused => running = Some(query),
                        Step::Response(response) => return Ok(Some((response, Some(query)))),
                        Step::Done(response) => return Ok(Some((response, None))),
                    }
                }
                Ok(None)
            }
        };
        stream::try_unfold(Some(query), next).boxed()
    }
}

/// This process, since the start of a query.
struct LocalHost(Instant);

impl Host for LocalHost {
    fn now(&self) -> Duration {
        self.0.elapsed()
    }

    fn charge(&self, bytes: usize) -> std::result::Result<(), Rejection> {
        (bytes <= QUERY_BYTES_MAX)
            .then_some(())
            .ok_or(Rejection::ResponseTooLarge)
    }
}

impl From<QueryError> for CallError {
    fn from(error: QueryError) -> CallError {
        let code = match (&error, error.rejection()) {
            (QueryError::Remote { code, .. }, _) => *code,
            (_, Some(Rejection::ResponseTooLarge)) => RESOURCE_EXHAUSTED,
            (QueryError::Invalid(_), _) | (_, Some(_)) => INVALID_ARGUMENT,
            _ => INTERNAL,
        };
        CallError::new(code, error)
    }
}

fn reply(codec: &Codec, response: &impl Message) -> Result<Reply> {
    Ok(Reply::Whole(codec.print(response)?.to_string()))
}

fn needs_service() -> CallError {
    CallError::new(UNIMPLEMENTED, "this needs Quorate with --enable-console")
}
