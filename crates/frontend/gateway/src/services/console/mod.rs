//! Console service: read-only queries for the web console and quoratectl. The queries themselves are in the crate
//! `console`.

mod faults;
mod locks;
mod queries;
mod query_thread;
mod recorder;
mod scan;
mod status;

pub(crate) use query_thread::QueryThread;
pub(crate) use recorder::record;
pub(crate) use status::member_status;

use super::range_stream::read_error;
use crate::caller::Credentials;
use crate::messages::responses::Responses;
use crate::shared::Shared;
use crate::slow_requests::has_whole_keys;
use crate::status::{rejected, status as to_status};
use admission::memory::ConnectionMemory;
use api::quorate::console::v1::console_server;
use bytes::Bytes;
use console::pb::search_request::Target;
use console::{ChangeForm, Cursor, Diff, History, Matcher, Search, Tree, pb, with_prefix};
use model::{KeyRange, Rejection, Revision, RevisionKey};
use mvcc::{Read, View};
use node::Caller;
use queries::{RunningDiff, RunningHistory, RunningSearch};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Request, Response, Status, async_trait};

/// Time after which an incomplete list of nodes is returned.
const TREE_TIME: Duration = Duration::from_millis(500);
/// Time after which the remaining nodes keep their estimated sizes.
const SIZE_TIME: Duration = Duration::from_secs(2);

pub(crate) struct Console(pub Arc<Shared>);

impl Console {
    /// Identifies the caller, and waits until all earlier writes are visible here.
    async fn admit<T>(&self, request: &Request<T>, serializable: bool) -> Result<Caller, Status> {
        let caller = self.0.caller(request).await?;
        if !serializable {
            if self.0.node.is_learner() {
                return Err(rejected(Rejection::NotSupportedForLearner));
            }
            self.0.node.read_barrier().await.map_err(to_status)?;
        }
        Ok(caller)
    }

    /// Returns what the caller may read of a range, and whether that is less than all.
    fn readable(&self, range: &KeyRange, caller: &Caller) -> Result<(Vec<KeyRange>, bool), Status> {
        let keys = self.0.node.readable(range, caller).map_err(to_status)?;
        let restricted = keys != [range.clone()];
        Ok((keys, restricted))
    }

    /// Admits a request for a stream. Fails early without permission, because many clients expect the errors of a
    /// request before its responses.
    async fn admit_stream<T>(
        &self,
        request: &Request<T>,
        serializable: bool,
        range: &KeyRange,
    ) -> Result<Stream, Status> {
        let caller = self.admit(request, serializable).await?;
        self.readable(range, &caller)?;
        Ok(Stream {
            credentials: Credentials::of(request),
            memory: request.extensions().get::<Arc<ConnectionMemory>>().cloned(),
            view: self.0.node.view(),
        })
    }

    /// Replaces estimated sizes by exact ones, as far as the time allows.
    async fn measure(
        &self,
        view: &Arc<View>,
        keys: &[KeyRange],
        nodes: &mut [pb::TreeNode],
    ) -> Result<(), Status> {
        let started = Instant::now();
        let mut estimated: Vec<_> = nodes.iter_mut().filter(|node| node.estimated).collect();
        estimated.sort_by_key(|node| node.keys);
        for node in estimated {
            let (mut bytes, mut next) = (0, Some(Bytes::new()));
            while let Some(start) = next {
                if started.elapsed() >= SIZE_TIME {
                    return Ok(());
                }
                let (view, keys, prefix) = (Arc::clone(view), keys.to_vec(), node.name.clone());
                let slice = move || console::measure(&view, &keys, &prefix, &start);
                let slice = self.0.queries.run(slice).await?.map_err(read_error)?;
                bytes += slice.bytes;
                next = slice.next;
            }
            (node.bytes, node.estimated) = (bytes, false);
        }
        Ok(())
    }

    fn form(&self, keys_only: bool, decode: bool) -> ChangeForm {
        ChangeForm {
            keys_only,
            decode,
            descriptors: self.0.options.console.descriptors.clone(),
        }
    }
}

/// Parts of a request that its stream needs.
struct Stream {
    credentials: Credentials,
    memory: Option<Arc<ConnectionMemory>>,
    /// Recent enough for the request.
    view: Arc<View>,
}

impl Stream {
    /// Returns the revision to read at: that of the cursor, the requested one, or the latest.
    fn revision(&self, cursor: &Option<Cursor>, requested: i64) -> Result<i64, Status> {
        let revision = cursor.as_ref().map_or(requested, |cursor| cursor.revision);
        self.view.check_revision(revision.max(0)).map_err(read_error)?;
        Ok(match revision {
            ..=0 => self.view.revision().0,
            revision => revision,
        })
    }
}

/// Decodes the cursor of a request.
fn cursor(encoded: &Bytes) -> Result<Option<Cursor>, Status> {
    Cursor::decode(encoded).map_err(invalid)
}

fn invalid(error: impl std::fmt::Display) -> Status {
    Status::invalid_argument(error.to_string())
}

/// Returns the requested number of results within its limits.
fn limit(requested: i64, default: usize, max: usize) -> usize {
    match usize::try_from(requested) {
        Ok(0) | Err(_) => default,
        Ok(requested) => requested.min(max),
    }
}

#[async_trait]
impl console_server::Console for Console {
    async fn overview(
        &self,
        request: Request<pb::OverviewRequest>,
    ) -> Result<Response<pb::OverviewResponse>, Status> {
        let caller = self
            .0
            .caller_of(api::methods::Method::ConsoleOverview, &request)
            .await?;
        let overview = status::overview(&self.0, &caller, request.get_ref()).await?;
        Ok(Response::new(overview))
    }

    async fn tree(&self, request: Request<pb::TreeRequest>) -> Result<Response<pb::TreeResponse>, Status> {
        let caller = self.admit(&request, request.get_ref().serializable).await?;
        let request = request.into_inner();
        let nodes_max = limit(request.limit, 1000, 10_000);
        let mut next = Some(cursor(&request.cursor)?.map_or(Bytes::new(), |cursor| cursor.position));
        let (keys, restricted) = self.readable(&with_prefix(&request.prefix), &caller)?;
        let tree = Arc::new(Tree {
            separator: match request.separator.is_empty() {
                true => Bytes::from_static(b"/"),
                false => request.separator,
            },
            prefix: request.prefix,
            with_bytes: request.with_bytes,
        });
        let started = Instant::now();
        let mut response = pb::TreeResponse {
            restricted,
            ..Default::default()
        };
        let view = self.0.node.view();
        let count = (Arc::clone(&view), keys.clone());
        let count = self.0.queries.run(move || console::count(&count.0, &count.1));
        response.keys = count.await?.map_err(read_error)?;
        while let Some(start) = next.take() {
            let missing = nodes_max - response.nodes.len();
            if missing == 0 || started.elapsed() >= TREE_TIME {
                next = Some(start);
                break;
            }
            let (tree, view, keys) = (Arc::clone(&tree), Arc::clone(&view), keys.clone());
            let slice = move || tree.slice(&view, &keys, &start, missing);
            let slice = self.0.queries.run(slice).await?.map_err(read_error)?;
            response.nodes.extend(slice.nodes);
            next = slice.next;
        }
        self.measure(&view, &keys, &mut response.nodes).await?;
        let revision = view.revision().0;
        response.cursor = next.map_or(Bytes::new(), |position| Cursor { revision, position }.encode());
        self.0.fill(&mut response.header);
        Ok(Response::new(response))
    }

    async fn value(&self, request: Request<pb::ValueRequest>) -> Result<Response<pb::ValueResponse>, Status> {
        let caller = self.admit(&request, request.get_ref().serializable).await?;
        let request = request.into_inner();
        if request.key.is_empty() {
            return Err(rejected(Rejection::EmptyKey));
        }
        self.readable(&KeyRange::Single(request.key.clone()), &caller)?;
        let view = self.0.node.view();
        let descriptors = self.0.options.console.descriptors.clone();
        let read = move || -> mvcc::Result<_> {
            let Some(kv) = view.version_at(&request.key, request.revision)? else {
                return Ok((Bytes::new(), None));
            };
            let value = mvcc::Kv::decode(kv.clone())?.value;
            Ok((kv, Some(console::decode(&value, descriptors.as_ref()))))
        };
        let (kv, decoded) = self.0.queries.run(read).await?.map_err(read_error)?;
        Ok(Response::new(pb::ValueResponse {
            header: Some(self.0.header()),
            kv,
            decoded,
        }))
    }

    type SearchStream = Responses<pb::SearchResponse>;

    async fn search(
        &self,
        request: Request<pb::SearchRequest>,
    ) -> Result<Response<Self::SearchStream>, Status> {
        let range = with_prefix(&request.get_ref().prefix);
        let serializable = request.get_ref().serializable;
        let matcher = request.get_ref();
        let matcher = Matcher::new(&matcher.query, matcher.regex, matcher.case_sensitive).map_err(invalid)?;
        let stream = self.admit_stream(&request, serializable, &range).await?;
        let request = request.into_inner();
        let cursor = cursor(&request.cursor)?;
        let revision = stream.revision(&cursor, request.revision)?;
        let search = RunningSearch {
            search: Search {
                matcher,
                target: Target::try_from(request.target).map_err(invalid)?,
                revision,
                with_values: request.with_values,
            },
            next: cursor.map(|cursor| cursor.position),
            remaining: limit(request.limit, 100, 10_000),
            matches: Vec::new(),
            searched: 0,
            keys: None,
        };
        Ok(Response::new(scan::responses(
            &self.0,
            stream.credentials,
            stream.memory,
            range,
            revision,
            search,
        )))
    }

    type HistoryStream = Responses<pb::HistoryResponse>;

    async fn history(
        &self,
        request: Request<pb::HistoryRequest>,
    ) -> Result<Response<Self::HistoryStream>, Status> {
        let message = request.get_ref();
        let range = match message.prefix {
            true => with_prefix(&message.key),
            false if message.key.is_empty() => return Err(rejected(Rejection::EmptyKey)),
            false => KeyRange::Single(message.key.clone()),
        };
        let stream = self.admit_stream(&request, message.serializable, &range).await?;
        let request = request.into_inner();
        let revision = stream.view.revision().0;
        let before = match cursor(&request.cursor)? {
            Some(cursor) => {
                RevisionKey::decode(&cursor.position).ok_or_else(|| invalid(console::InvalidCursor))?
            }
            None => RevisionKey {
                main: match request.max_revision {
                    ..=0 => Revision(i64::MAX),
                    max => Revision(max.saturating_add(1)),
                },
                sub: 0,
            },
        };
        let history = RunningHistory {
            history: History {
                key: (!request.prefix).then_some(request.key),
                min_revision: Revision(request.min_revision),
                form: self.form(request.keys_only, request.decode),
            },
            before: Some(before),
            remaining: limit(request.limit, 100, 10_000),
            changes: Vec::new(),
            revision,
            compact_revision: 0,
            shared: Arc::clone(&self.0),
        };
        Ok(Response::new(scan::responses(
            &self.0,
            stream.credentials,
            stream.memory,
            range,
            revision,
            history,
        )))
    }

    type DiffStream = Responses<pb::DiffResponse>;

    async fn diff(&self, request: Request<pb::DiffRequest>) -> Result<Response<Self::DiffStream>, Status> {
        let range = with_prefix(&request.get_ref().prefix);
        let serializable = request.get_ref().serializable;
        let stream = self.admit_stream(&request, serializable, &range).await?;
        let request = request.into_inner();
        if request.from_revision <= 0 {
            return Err(invalid("from_revision is missing"));
        }
        let cursor = cursor(&request.cursor)?;
        let from = stream.revision(&None, request.from_revision)?;
        let to = stream.revision(&cursor, request.to_revision)?;
        let diff = RunningDiff {
            diff: Diff::new(from, to, self.form(request.keys_only, request.decode)),
            next: cursor.map(|cursor| cursor.position),
            remaining: limit(request.limit, 100, 10_000),
            changes: Vec::new(),
        };
        Ok(Response::new(scan::responses(
            &self.0,
            stream.credentials,
            stream.memory,
            range,
            to,
            diff,
        )))
    }

    async fn locks(&self, request: Request<pb::LocksRequest>) -> Result<Response<pb::LocksResponse>, Status> {
        let caller = self.admit(&request, request.get_ref().serializable).await?;
        let request = request.into_inner();
        let after = cursor(&request.cursor)?.map(|cursor| cursor.position);
        let (keys, restricted) = self.readable(&with_prefix(&request.prefix), &caller)?;
        let list = locks::List {
            prefix: request.prefix,
            keys,
            after,
            limit: limit(request.limit, 100, 1000),
        };
        let node = self.0.node.clone();
        let run = move || list.run(&node);
        let mut response = self.0.queries.run(run).await?.map_err(read_error)?;
        response.restricted = restricted;
        response.header = Some(self.0.header());
        Ok(Response::new(response))
    }

    async fn slow_requests(
        &self,
        request: Request<pb::SlowRequestsRequest>,
    ) -> Result<Response<pb::SlowRequestsResponse>, Status> {
        let caller = self.0.caller(&request).await?;
        let is_root = match self.0.node.authorize_root(&caller) {
            Ok(()) => true,
            Err(node::Error::Rejected(Rejection::PermissionDenied)) => false,
            Err(error) => return Err(to_status(error)),
        };
        let may_see = |request: &pb::SlowRequest| {
            let range = KeyRange::new(request.key.clone(), request.range_end.clone());
            let reads_all = || self.0.node.authorize_watch(&range, &caller).is_ok();
            is_root || !request.key.is_empty() && has_whole_keys(request) && reads_all()
        };
        let max = limit(request.get_ref().limit, usize::MAX, usize::MAX);
        Ok(Response::new(pb::SlowRequestsResponse {
            header: Some(self.0.header()),
            requests: self.0.slow_requests.list(max, may_see),
            threshold_us: self.0.options.slow_call.as_micros() as i64,
        }))
    }
}
