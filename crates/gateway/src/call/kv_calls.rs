//! Key-value calls that the task of their connection answers: gets of single keys, puts, deletes, and transactions of
//! single keys. The services answer all others.
//!
//! For a single-key get, even a future, a timer and a response body cost more than the read itself. Here, gets that arrive
//! together share one read barrier and one lookup, and all calls share one timer. The drawback is that a get that waits for
//! the disk delays the other calls on its thread.
//!
//! A write is copied only once, from the read buffer into its log entry. If it has a field that this version doesn't know,
//! it is re-encoded without that field. Otherwise, members running different versions could apply different writes.
//!
//! Other methods use futures, which are the clearest way to wait for several events. Both paths call the same checks, and
//! `tests/it/direct.rs` compares their responses.

use super::admit::{AdmissionHeaders, admit};
use super::connection::Connection;
use super::guard::RpcMetricsGuard;
use super::kv_responses::reject;
use super::waiting_reads::WaitingReads;
use crate::audit::{AuditedCall, KvRequest};
use crate::messages::decoded_size::held_bytes;
use crate::messages::large_txns::operations_if_large;
use crate::services::{reads_one_key, returns_many_values, returns_values};
use crate::shared::accounting::CallAccount;
use crate::shared::caller::Credentials;
use crate::shared::library::Library;
use crate::shared::quorum_loss::single_proposal_status;
use crate::shared::rejected_calls::is_denied;
use crate::status::{rejected, status};
use crate::transport::content_type::is_grpc;
use crate::transport::http2::direct_calls::{DirectCalls, Dispatch, Responses};
use crate::transport::http2::request::unary_method;
use admission::memory::CallCharge;
use api::methods::Rpc;
use http2::{Head, Known, StreamId, UnaryRequest};
use model::pb::etcdserverpb as pb;
use model::{Request, RequestKind};
use mvcc::ReadMemory;
use node::{CallResult, Caller, EncodedRequest, PendingCalls, Proposal, ReadPermit, RequestStats};
use prost::Message;
use state_machine::validate;
use std::mem;
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;
use tonic::Status;

/// The calls of one connection.
pub(crate) struct KvCalls {
    pub(super) connection: Arc<Connection>,
    pub(super) pending: PendingCalls<OpenCall, OpenRead>,
    /// Empty between polls. Keeps its memory.
    results: Vec<CallResult<OpenCall, OpenRead>>,
    /// Reads that can begin.
    pub(super) readable: Vec<(OpenRead, ReadPermit)>,
    pub(super) waiting: WaitingReads,
}

/// A call that waits for its result.
pub(super) struct OpenCall {
    pub(crate) stream: StreamId,
    pub(crate) metrics: RpcMetricsGuard,
    /// The time limit of the client.
    pub(crate) timeout: Option<Duration>,
    /// Facts about a write, for the report if it is slow.
    pub(crate) stats: Option<RequestStats>,
    /// Held until the response has been sent.
    pub(crate) charge: Option<CallCharge>,
    /// Is charged for the values in the response to a write, while it is applied.
    pub(crate) meter: Option<Arc<dyn ReadMemory>>,
}

/// A range that waits for its read barrier.
pub(super) struct OpenRead {
    pub(crate) call: OpenCall,
    pub(crate) request: pb::RangeRequest,
    pub(crate) caller: Caller,
}

/// A decoded request that is answered here.
struct DirectRequest {
    message: RequestMessage,
    caller: Result<Caller, Status>,
}

enum RequestMessage {
    Range(pb::RangeRequest),
    Write(EncodedRequest),
}

impl DirectRequest {
    /// Returns the user; empty without valid credentials.
    fn user(&self) -> &str {
        self.caller.as_ref().map_or("", |caller| &caller.username)
    }
}

impl RequestMessage {
    fn describe(&self, audited: &AuditedCall) {
        let request = match self {
            RequestMessage::Range(range) => Some(KvRequest::Range(range)),
            RequestMessage::Write(write) => KvRequest::of(write.request()),
        };
        if let Some(request) = request {
            audited.describe_kv(request);
        }
    }
}

/// A request that has passed all checks.
enum Checked {
    Range(pb::RangeRequest, Caller),
    Write(Proposal, RequestStats, Option<Arc<dyn ReadMemory>>),
}

/// Returns the kind of a method's requests, or `None` if the services answer all of them.
fn request_kind(method: Rpc) -> Option<RequestKind> {
    match method {
        Rpc::Range => Some(RequestKind::Range),
        Rpc::Put => Some(RequestKind::Put),
        Rpc::DeleteRange => Some(RequestKind::DeleteRange),
        Rpc::Txn => Some(RequestKind::Txn),
        _ => None,
    }
}

impl KvCalls {
    /// Creates the calls of a connection. Call on the thread that serves it.
    pub(crate) fn new(connection: Arc<Connection>) -> KvCalls {
        KvCalls {
            pending: connection.rpc_thread.shared.node.pending_calls(),
            connection,
            results: Vec::new(),
            readable: Vec::new(),
            waiting: WaitingReads::default(),
        }
    }

    /// Decodes a request. Returns `None` if the services must answer it, which also report the errors of decoding.
    fn decode(&self, method: Rpc, head: &Head, message: &[u8]) -> Option<DirectRequest> {
        let kind = request_kind(method)?;
        let shared = &self.connection.rpc_thread.shared;
        let is_call = self.connection.client.accepts_grpc() && is_grpc(head.known(Known::ContentType));
        let is_too_large = message.len() > shared.options.message_bytes_max();
        // Only the services find out whether a client can be sent away.
        if !is_call
            || is_too_large
            || self.connection.client.slot.is_reserved()
            || shared.may_refuse()
            || shared.options.print_headers
        {
            return None;
        }
        let caller = match shared.node.auth().is_enabled() {
            true => shared.identify_now(&self.credentials(head))?,
            false => Ok(Caller::anonymous()),
        };
        let message = match kind {
            RequestKind::Range => {
                let range = pb::RangeRequest::decode(message).ok()?;
                let must_wait = range.serializable && shared.node.keys().is_ahead(&range);
                (reads_one_key(&range) && !must_wait).then_some(RequestMessage::Range(range))?
            }
            RequestKind::Txn if operations_if_large(message).is_some() => return None,
            _ => {
                // Without a valid caller, the request is rejected after its validation.
                let anonymous = Caller::anonymous();
                let caller = caller.as_ref().unwrap_or(&anonymous);
                let write = shared.node.decode_request(kind, message, caller).ok()??;
                if returns_many_values(write.request()) {
                    return None;
                }
                // Only the services keep the request, which shows the key that is denied.
                if let Request::Txn(txn) = write.request()
                    && !caller.username.is_empty()
                    && is_denied(&shared.node.auth(), &caller.username, txn)
                {
                    return None;
                }
                RequestMessage::Write(write)
            }
        };
        Some(DirectRequest { message, caller })
    }

    fn credentials(&self, head: &Head) -> Credentials {
        let token = head
            .known(Known::Token)
            .or_else(|| head.known(Known::Authorization));
        Credentials::new(token, self.connection.client.certificate_user())
    }

    /// Admits a call, and runs the checks of its handler, in the same order.
    fn admit(
        &self,
        head: &Head,
        message: &[u8],
        request: DirectRequest,
        call: &RpcMetricsGuard,
    ) -> Result<(Checked, CallCharge), Status> {
        let connection = &*self.connection;
        let shared = &connection.rpc_thread.shared;
        let headers =
            AdmissionHeaders::new(head.known(Known::ClientApiVersion), head.known(Known::HasLeader));
        // Only the services can delay a call.
        let mut charge = admit(connection, call, headers)?.charge;
        charge.add(held_bytes(call.method, message))?;
        let admitted = match request.message {
            RequestMessage::Range(range) => {
                shared.check_range(&range)?;
                Checked::Range(range, request.caller?)
            }
            RequestMessage::Write(write) => {
                let validated = match write.request() {
                    Request::Put(put) => validate::put(put),
                    Request::DeleteRange(delete) => validate::delete_range(delete),
                    Request::Txn(txn) => validate::txn(txn, shared.options.txn_ops_max),
                    _ => Ok(()),
                };
                validated.map_err(rejected)?;
                request.caller?;
                let stats = self.pending.write_stats(&write);
                let meter = returns_values(write.request()).then(|| connection.client.memory.meter());
                Checked::Write(shared.node.check_request(write).map_err(status)?, stats, meter)
            }
        };
        Ok((admitted, charge))
    }
}

/// Returns the number by which the node knows a call.
fn number(stream: StreamId) -> u64 {
    u32::from(stream).into()
}

impl DirectCalls for KvCalls {
    fn call(&mut self, request: &UnaryRequest<'_>, responses: &mut Responses<'_>) -> Dispatch {
        let head = &*request.head;
        let (Some(method), Some(message)) = (unary_method(head), request.message()) else {
            return Dispatch::Declined;
        };
        let Some(direct) = self.decode(method, head, message) else {
            return Dispatch::Declined;
        };
        // Only the services can delay a call.
        if let Some(accounting) = &self.connection.rpc_thread.shared.accounting
            && accounting.is_throttled(&self.connection.client.identity, direct.user())
        {
            return Dispatch::Declined;
        }
        let failover = &self.connection.failover;
        failover.identify(|| {
            let user_agent = head.fields().find(|(name, _)| *name == b"user-agent");
            Library::of_connection(
                user_agent.map(|(_, value)| value),
                head.known(Known::ClientApiVersion).is_some(),
            )
        });
        self.pending.set_patience(failover.patience(None));
        let (stream, timeout) = (request.stream, head.timeout());
        let mut metrics = RpcMetricsGuard::start(Arc::clone(&self.connection.rpc_thread), method, || {
            head.known(Known::TraceParent)
        });
        metrics
            .rpc_thread
            .counters
            .received(method, 1, message.len() as u64);
        if let Some(accounting) = &self.connection.rpc_thread.shared.accounting {
            let identity = &self.connection.client.identity;
            metrics.account = accounting.open(identity, method, direct.user(), metrics.started);
            if let Some(CallAccount {
                audited: Some(audited),
                ..
            }) = metrics.account.as_deref()
            {
                direct.message.describe(audited);
            }
        }
        let (admitted, charge) = match self.admit(head, message, direct, &metrics) {
            Ok(admitted) => admitted,
            Err(status) => {
                let (shared, client) = (
                    &self.connection.rpc_thread.shared,
                    &self.connection.client.identity,
                );
                shared.record_call(client, method, &self.credentials(head), message, &status);
                reject(stream, &mut metrics, status, responses);
                return Dispatch::Responded;
            }
        };
        metrics.charge(message.len() as u64);
        let mut call = OpenCall {
            stream,
            metrics,
            timeout,
            stats: None,
            charge: Some(charge),
            meter: None,
        };
        match admitted {
            Checked::Range(request, caller) => {
                let is_serializable = request.serializable;
                let read = OpenRead {
                    call,
                    request,
                    caller,
                };
                if is_serializable {
                    // Read in the next poll, together with all others that have arrived.
                    self.readable
                        .push((read, self.pending.permit_serializable_read()));
                } else {
                    self.pending.confirm_read(timeout, read);
                }
            }
            Checked::Write(proposal, mut stats, meter) => {
                stats.request_bytes = message.len();
                if let Some(span) = call.metrics.span() {
                    self.pending.trace(&proposal, span);
                }
                call.stats = Some(stats);
                call.meter.clone_from(&meter);
                call.metrics.begin();
                self.pending
                    .propose_charged(number(stream), proposal, timeout, meter, call);
            }
        }
        Dispatch::Pending
    }

    fn cancel(&mut self, stream: StreamId) {
        // The metrics of the call count it as cancelled when they are dropped.
        self.pending.cancel(number(stream));
        self.waiting.cancel(stream);
        self.readable.retain(|(read, _)| read.call.stream != stream);
    }

    fn end_batch(&mut self) {
        self.pending.end_batch();
    }

    fn poll(&mut self, cx: &mut Context<'_>, responses: &mut Responses<'_>) {
        let mut results = mem::take(&mut self.results);
        self.pending.poll(cx, &mut results);
        for result in results.drain(..) {
            match result {
                CallResult::Applied(call, result) => {
                    self.respond(call, result.map_err(single_proposal_status), || None, responses)
                }
                CallResult::Confirmed(read, Ok(permit)) => self.readable.push((read, permit)),
                CallResult::Confirmed(read, Err(error)) => {
                    self.respond_to_read(read, Err(single_proposal_status(error)), responses);
                }
            }
        }
        self.results = results;
        if let Some((read, permit)) = self.waiting.poll(cx, &self.connection.client.memory) {
            match permit {
                Ok(permit) => self.readable.push((read, permit)),
                Err(status) => self.respond_to_read(read, Err(status), responses),
            }
        }
        self.respond_to_reads(responses);
        if self.waiting.needs_poll() || !self.readable.is_empty() {
            cx.waker().wake_by_ref();
        }
    }
}
