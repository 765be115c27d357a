//! Responses to the calls of [`KvCalls`].

use super::guard::RpcMetricsGuard;
use super::kv_calls::{KvCalls, OpenCall, OpenRead};
use crate::messages::unary;
use crate::services::unexpected_response;
use crate::shared::attribution::read_usage;
use crate::shared::refused_calls::CallSignature;
use crate::status::status;
use crate::transport::http2::direct_calls::Responses;
use crate::transport::refusal;
use admission::memory::CallCharge;
use api::methods::Rpc;
use api::outcome::Outcome;
use bytes::BufMut;
use http2::StreamId;
use model::Response;
use model::pb::etcdserverpb as pb;
use node::{Caller, KeyRead, ReadPermit, RequestStats};
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};
use std::mem;
use tokio::time::Instant;
use tonic::{Code, Status};

/// Number of the field `kvs` in a `RangeResponse`.
const KVS: u32 = 2;
/// Thousands of gets of large values would keep the thread from its other connections for seconds.
const READS_PER_POLL: usize = 128;

impl KvCalls {
    /// Writes the response to a read, and records its end.
    pub(super) fn respond_to_read(
        &self,
        read: OpenRead,
        result: Result<pb::RangeResponse, Status>,
        responses: &mut Responses<'_>,
    ) {
        let keys = result.as_ref().map_or(0, |response| response.kvs.len());
        let stats = || Some(self.read_stats(&read.request, &read.caller, keys));
        self.respond(read.call, result.map(Response::Range), stats, responses);
    }

    /// Writes the response to a call, and records its end. A read has no stats until a report needs them.
    pub(super) fn respond(
        &self,
        mut call: OpenCall,
        result: Result<Response, Status>,
        read_stats: impl Fn() -> Option<RequestStats>,
        responses: &mut Responses<'_>,
    ) {
        let shared = &self.connection.rpc_thread.shared;
        call.metrics.conclude(result.as_ref().err());
        if let Err(status) = &result {
            self.note_failure(&call, status, call.stats.clone().or_else(&read_stats));
        }
        // The encoded response is charged instead.
        call.meter = None;
        let sent = result.and_then(|response| match response {
            Response::Range(mut message) => {
                shared.fill(&mut message.header);
                set_result(&call, message.header.as_ref(), None);
                self.send(&mut call, &message, responses)
            }
            Response::Put(mut message) => {
                shared.fill(&mut message.header);
                set_result(&call, message.header.as_ref(), None);
                self.send(&mut call, &message, responses)
            }
            Response::DeleteRange(mut message) => {
                shared.fill(&mut message.header);
                set_result(&call, message.header.as_ref(), None);
                self.send(&mut call, &message, responses)
            }
            Response::Txn(mut message) => {
                shared.fill(&mut message.header);
                set_result(&call, message.header.as_ref(), Some(message.succeeded));
                self.send(&mut call, &message, responses)
            }
            _ => Err(unexpected_response()),
        });
        let response_bytes = sent.as_ref().map_or(0, |sent| *sent);
        let code = end(call.stream, sent, call.metrics.reported_outcome(), responses);
        call.metrics.charge(response_bytes as u64);
        let stats = call.stats.take();
        if let Some(stats) = &stats {
            shared.load.count_call(
                &self.connection.client.identity,
                stats,
                call.metrics.outcome,
                response_bytes,
            );
        }
        let stats = || stats.or_else(read_stats);
        call.metrics
            .end_with(code, Some(&self.connection.client.memory), stats);
        call.metrics.set_response_bytes(|| response_bytes);
    }

    /// Records a rejection, and remembers a refused call.
    #[cold]
    fn note_failure(&self, call: &OpenCall, status: &Status, stats: Option<RequestStats>) {
        let (shared, client) = (&self.connection.rpc_thread.shared, &self.connection.client);
        shared.record_stats(
            &client.identity,
            call.metrics.method,
            &stats.unwrap_or_default(),
            status,
        );
        if refusal::is_refusal(status) && self.connection.failover.may_return() {
            let (now, waited) = (Instant::now(), call.metrics.started.elapsed());
            let signature = CallSignature {
                address: client.memory.client(),
                method: call.metrics.method,
                deadline: call
                    .timeout
                    .and_then(|timeout| now.checked_add(timeout.saturating_sub(waited))),
                digest: None,
            };
            shared.quorum_loss.refused.lock().add(signature, now);
        }
    }

    /// Returns the status of a read that has failed, and records a rejection.
    #[cold]
    fn fail_read(&self, read: &OpenRead, error: node::Error) -> Status {
        let (status, stats) = (status(error), self.read_stats(&read.request, &read.caller, 0));
        let (shared, client) = (
            &self.connection.rpc_thread.shared,
            &self.connection.client.identity,
        );
        shared.record_stats(client, Rpc::Range, &stats, &status);
        status
    }

    /// Reads the ranges that have their permit, and responds to them.
    pub(super) fn respond_to_reads(&mut self, responses: &mut Responses<'_>) {
        if self.readable.is_empty() {
            return;
        }
        let mut reads = mem::take(&mut self.readable);
        let mut later = reads.split_off(reads.len().min(READS_PER_POLL));
        let node = &self.connection.rpc_thread.shared.node;
        for (read, permit) in reads.extract_if(.., |(read, _)| !reads_newest_version(&read.request)) {
            let response = node.keys().range_now(&permit, &read.request, &read.caller);
            self.count_read(&read, response.as_ref().map_or(0, Message::encoded_len));
            self.respond_to_read(read, response.map_err(status), responses);
        }
        if !reads.is_empty() {
            self.respond_with_newest_versions(&mut reads, responses);
        }
        reads.append(&mut later);
        self.readable = reads;
    }

    /// Looks up the keys of all reads together, and copies their versions from the store to the output.
    fn respond_with_newest_versions(
        &mut self,
        reads: &mut Vec<(OpenRead, ReadPermit)>,
        responses: &mut Responses<'_>,
    ) {
        let shared = &self.connection.rpc_thread.shared;
        let keys = reads.iter().map(|(read, permit)| KeyRead {
            permit,
            key: &read.request.key,
            caller: &read.caller,
        });
        let keys: Vec<_> = keys.collect();
        let header = shared.header();
        // No code stands for a response that waits for memory.
        let mut ends = vec![(Some(Code::Unknown), 0, 0); keys.len()];
        shared.node.keys().get_now(&keys, &mut |position, version| {
            let call = &reads[position].0.call;
            let len = version
                .as_ref()
                .ok()
                .and_then(|version| version.kv)
                .map(<[u8]>::len);
            let version = version.map_err(|error| self.fail_read(&reads[position].0, error));
            let sent = version.and_then(|version| {
                let header = pb::ResponseHeader {
                    revision: version.revision.0,
                    ..header
                };
                set_result(call, Some(&header), None);
                self.send_version(call.stream, header, version.kv, responses)
            });
            let response_bytes = sent.as_ref().map_or(0, |sent| *sent);
            let (code, bytes) = match (sent, len) {
                (Err(_), Some(len)) => (None, len),
                (sent, _) => (Some(end(call.stream, sent, None, responses)), response_bytes),
            };
            ends[position] = (code, bytes, usize::from(len.is_some()));
        });
        for ((read, permit), (code, response_bytes, found)) in reads.drain(..).zip(ends) {
            let Some(code) = code else {
                self.waiting.push(read, permit, response_bytes);
                continue;
            };
            self.count_read(&read, response_bytes);
            let OpenRead {
                mut call,
                request,
                caller,
            } = read;
            call.metrics.charge(response_bytes as u64);
            let stats = || Some(self.read_stats(&request, &caller, found));
            call.metrics
                .end_with(code, Some(&self.connection.client.memory), stats);
            call.metrics.set_response_bytes(|| response_bytes);
        }
    }

    fn read_stats(&self, request: &pb::RangeRequest, caller: &Caller, keys: usize) -> RequestStats {
        let mut stats = self.pending.read_stats(request, caller);
        stats.request_bytes = request.encoded_len();
        stats.response_keys = keys;
        stats
    }

    #[inline]
    fn count_read(&self, read: &OpenRead, response_bytes: usize) {
        let load = &self.connection.rpc_thread.shared.load;
        load.count(
            &self.connection.client.identity,
            &read.caller.username,
            &read.request.key,
            read_usage(response_bytes),
        );
    }

    /// Writes the response to a range that has read one key.
    fn send_version(
        &self,
        stream: StreamId,
        header: pb::ResponseHeader,
        kv: Option<&[u8]>,
        responses: &mut Responses<'_>,
    ) -> Result<usize, Status> {
        let before = pb::RangeResponse {
            header: Some(header),
            ..Default::default()
        };
        let after = pb::RangeResponse {
            count: kv.map_or(0, |_| 1),
            ..Default::default()
        };
        let kv_len = kv.map_or(0, |kv| {
            key_len(KVS) + encoded_len_varint(kv.len() as u64) + kv.len()
        });
        let len = before.encoded_len() + kv_len + after.encoded_len();
        self.send_message(stream, Rpc::Range, len, &mut None, responses, |out| {
            before.encode_raw(out);
            if let Some(kv) = kv {
                encode_key(KVS, WireType::LengthDelimited, out);
                encode_varint(kv.len() as u64, out);
                out.put_slice(kv);
            }
            after.encode_raw(out);
        })
    }

    fn send(
        &self,
        call: &mut OpenCall,
        message: &impl Message,
        responses: &mut Responses<'_>,
    ) -> Result<usize, Status> {
        let len = message.encoded_len();
        let (stream, method) = (call.stream, call.metrics.method);
        let write = |out: &mut Vec<u8>| message.encode_raw(out);
        let sent = self.send_message(stream, method, len, &mut call.charge, responses, write);
        sent.map_err(|cause| call.metrics.outcome.undelivered(cause))
    }

    /// Writes a message of `len` bytes. Returns its length, or zero if the client no longer waits for it.
    fn send_message(
        &self,
        stream: StreamId,
        method: Rpc,
        len: usize,
        charge: &mut Option<CallCharge>,
        responses: &mut Responses<'_>,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> Result<usize, Status> {
        unary::check_len(len)?;
        let mut is_open = false;
        responses.respond(stream, len, charge, |out| {
            is_open = true;
            write(out);
        })?;
        if is_open {
            self.connection.rpc_thread.counters.sent(method, 1, len as u64);
        }
        Ok(if is_open { len } else { 0 })
    }
}

/// Sets the result of a successful call for the audit log.
fn set_result(call: &OpenCall, header: Option<&pb::ResponseHeader>, succeeded: Option<bool>) {
    if let Some(account) = &call.metrics.account {
        account.set_result(header, succeeded);
    }
}

/// Returns whether a range asks for nothing but the newest version of one key.
fn reads_newest_version(request: &pb::RangeRequest) -> bool {
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    let has_options = request.keys_only || request.count_only || filters != [0; 4];
    request.range_end.is_empty() && request.revision <= 0 && !has_options
}

/// Writes the response to a call unless it was sent. Returns the code with which the call ends.
fn end(
    stream: StreamId,
    sent: Result<usize, Status>,
    outcome: Option<Outcome>,
    responses: &mut Responses<'_>,
) -> Code {
    match sent {
        Ok(0) => Code::Cancelled,
        Ok(_) => Code::Ok,
        Err(status) => {
            match refusal::is_refusal(&status) {
                true => responses.refuse(stream),
                false => responses.respond_error(stream, &status, outcome),
            }
            status.code()
        }
    }
}

/// Writes the response to a rejected call, and records its end.
pub(super) fn reject(
    stream: StreamId,
    metrics: &mut RpcMetricsGuard,
    status: Status,
    responses: &mut Responses<'_>,
) {
    let code = end(stream, Err(status), metrics.reported_outcome(), responses);
    metrics.end(code);
}
