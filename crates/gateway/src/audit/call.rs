//! A request on its way from its arrival to its record.

use super::key_span::KeySpan;
use super::parameters::RecordsValue;
use super::policy::{Keys, Level};
use super::request::{KvRequest, request_descriptor};
use super::{AuditLog, encode, reflect};
use admission::client_identity::ClientIdentity;
use api::methods::{Effect, Kind, RequestType, Rpc};
use api::outcome::Outcome;
use api::status::code_name;
use model::pb::etcdserverpb as pb;
use parking_lot::Mutex;
use prost::Message;
use prost_reflect::DynamicMessage;
use std::sync::Arc;
use std::time::Duration;
use tonic::Code;

/// Length of a message's gRPC header: compression flag and length.
const HEADER: usize = 5;

/// A call that may have to be recorded when it ends.
pub(crate) struct AuditedCall {
    log: Arc<AuditLog>,
    client: Arc<ClientIdentity>,
    method: Rpc,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    user: String,
    record: Record,
    /// Revision of the response, and of a transaction, whether its comparisons succeeded.
    revision: i64,
    succeeded: Option<bool>,
    /// Whether the request can change anything.
    has_effect: bool,
}

#[derive(Default)]
enum Record {
    /// The request has not been decoded.
    #[default]
    Undecided,
    /// No rule wants it.
    Unwanted,
    /// Beginning of the record.
    Begun(Vec<u8>),
}

impl AuditedCall {
    /// Returns `None` if no rule can match.
    pub(crate) fn begin(
        log: &Arc<AuditLog>,
        client: &Arc<ClientIdentity>,
        method: Rpc,
        user: &str,
    ) -> Option<AuditedCall> {
        log.can_record(method).then(|| AuditedCall {
            log: Arc::clone(log),
            client: Arc::clone(client),
            method,
            state: Mutex::new(State {
                user: user.to_owned(),
                ..State::default()
            }),
        })
    }

    /// Decides whether a request for keys is recorded, and begins its record.
    pub(crate) fn describe_kv(&self, request: KvRequest<'_>) {
        let request_type = match request.is_read_only_txn() {
            true => RequestType::Read,
            false => self.method.rules().audit,
        };
        let spans = match self.log.has_prefixes() {
            true => request.spans(),
            false => Vec::new(),
        };
        self.decide(request_type, Keys::Known(&spans), |out, records_value| {
            request.encode(out, records_value);
        });
    }

    /// Like [`describe_kv`](Self::describe_kv), for the encoded request of any method, with its gRPC header.
    pub(crate) fn describe_framed(&self, framed: &[u8]) {
        if let Some((_, message)) = framed.split_at_checked(HEADER) {
            self.describe(message);
        }
    }

    fn describe(&self, message: &[u8]) {
        match self.method {
            Rpc::Range | Rpc::RangeStream => {
                self.describe_decoded(message, |request| KvRequest::Range(request));
            }
            Rpc::Put => self.describe_decoded(message, |request| KvRequest::Put(request)),
            Rpc::DeleteRange => self.describe_decoded(message, |request| KvRequest::DeleteRange(request)),
            Rpc::Txn => self.describe_decoded(message, |request| KvRequest::Txn(request)),
            Rpc::Authenticate => {
                // A failed login is recorded under the name that was tried.
                if let Ok(login) = pb::AuthenticateRequest::decode(message) {
                    self.state.lock().user = login.name;
                }
                self.decide(RequestType::Login, Keys::Known(&[]), |out, _| {
                    out.extend_from_slice(b"{}")
                });
            }
            _ => self.describe_by_descriptor(message),
        }
    }

    fn describe_decoded<M: Message + Default>(
        &self,
        message: &[u8],
        request: impl for<'a> Fn(&'a M) -> KvRequest<'a>,
    ) {
        // The handler rejects a request that cannot be decoded.
        if let Ok(message) = M::decode(message) {
            self.describe_kv(request(&message));
        }
    }

    fn describe_by_descriptor(&self, message: &[u8]) {
        let request_type = self.method.rules().audit;
        let Some(descriptor) = request_descriptor(self.method) else {
            // Health checks and reflection.
            return self.decide(request_type, Keys::Known(&[]), |out, _| {
                out.extend_from_slice(b"{}");
            });
        };
        // The handler rejects a request that cannot be decoded.
        let Ok(message) = DynamicMessage::decode(descriptor, message) else {
            return;
        };
        let mut spans: Vec<KeySpan<'_>> = Vec::new();
        reflect::add_spans(&message, &mut spans);
        let keys = match self.method.rules().keys {
            api::methods::Keys::Any => Keys::Unknown,
            _ => Keys::Known(&spans),
        };
        self.decide(request_type, keys, |out, records_value| {
            let with_values = match &spans[..] {
                [] => records_value(None),
                spans => spans.iter().all(|span| records_value(Some(*span))),
            };
            reflect::encode(out, &message, with_values);
        });
    }

    fn decide(
        &self,
        request: RequestType,
        keys: Keys<'_>,
        parameters: impl FnOnce(&mut Vec<u8>, RecordsValue<'_>),
    ) {
        let mut state = self.state.lock();
        let level = self.log.level(&state.user, request, keys);
        let is_single = self.method.kind() == Kind::Unary;
        state.has_effect =
            is_single && request != RequestType::Read && self.method.rules().effect != Effect::None;
        state.record = match level {
            Level::None => Record::Unwanted,
            _ => {
                let mut out = Vec::with_capacity(256);
                encode::text(&mut out, "user", &state.user);
                encode::text(&mut out, "client", &self.client.address);
                if let Some(name) = &self.client.certificate {
                    encode::text(&mut out, "certificate", name);
                }
                encode::text(&mut out, "type", request.name());
                encode::text(&mut out, "service", self.method.service().name());
                encode::text(&mut out, "method", self.method.name());
                encode::field_name(&mut out, "parameters");
                parameters(&mut out, &|span| {
                    self.log.records_value(&state.user, request, span)
                });
                out.push(b',');
                Record::Begun(out)
            }
        };
    }

    /// Sets the revision of the response, and whether the comparisons of a transaction succeeded.
    pub(crate) fn set_result(&self, revision: i64, succeeded: Option<bool>) {
        let mut state = self.state.lock();
        (state.revision, state.succeeded) = (revision, succeeded);
    }

    /// Takes the result from the beginning of an encoded response, with its gRPC header.
    pub(crate) fn read_result(&self, framed: &[u8]) {
        let response = framed.get(HEADER..).unwrap_or_default();
        if let Some((revision, succeeded)) = result(response) {
            let is_txn = self.method == Rpc::Txn;
            self.set_result(revision, is_txn.then_some(succeeded));
        }
    }

    /// Records one watch of a stream. The stream itself has no record. Without `user`, the user who has opened the stream
    /// is recorded.
    pub(crate) fn record_watch(&self, request: &pb::WatchCreateRequest, user: Option<&str>, code: Code) {
        let opened_by = self.state.lock().user.clone();
        let user = user.unwrap_or(&opened_by);
        if let Some(watch) = AuditedCall::begin(&self.log, &self.client, self.method, user) {
            watch.describe_kv(KvRequest::Watch(request));
            watch.end(code, Outcome::NotApplied, Duration::ZERO);
        }
    }

    /// Records the call. Only the first end counts.
    pub(crate) fn end(&self, code: Code, outcome: Outcome, took: Duration) {
        if matches!(self.state.lock().record, Record::Undecided) {
            if self.method == Rpc::Watch {
                return;
            }
            // Streams of requests have no parameters of their own.
            let keys = match self.method.kind() {
                Kind::BidiStream => Keys::Known(&[]),
                _ => Keys::Unknown,
            };
            self.decide(self.method.rules().audit, keys, |out, _| {
                out.extend_from_slice(b"{}")
            });
        }
        let mut state = self.state.lock();
        let Record::Begun(mut out) = std::mem::replace(&mut state.record, Record::Unwanted) else {
            return;
        };
        if state.revision != 0 {
            encode::number(&mut out, "revision", state.revision);
        }
        if let Some(succeeded) = state.succeeded {
            encode::number(&mut out, "succeeded", succeeded);
        }
        if state.has_effect {
            encode::text(&mut out, "outcome", outcome.name());
        }
        drop(state);
        encode::text(&mut out, "code", code_name(code));
        encode::number(&mut out, "duration_us", took.as_micros());
        encode::end(&mut out, b'}');
        self.log.push(took, out);
    }
}

/// Returns the revision in the header of a response, which is its first field, and whether the second field is true.
fn result(response: &[u8]) -> Option<(i64, bool)> {
    /// Tags of a message in field 1, and of a number in field 2.
    const HEADER_TAG: u8 = 1 << 3 | 2;
    const SUCCEEDED_TAG: u8 = 2 << 3;
    let [HEADER_TAG, len, rest @ ..] = response else {
        return None;
    };
    // A header has at most four numbers of 11 bytes.
    let (header, rest) = rest.split_at_checked(usize::from(*len))?;
    let header = pb::ResponseHeader::decode(header).ok()?;
    Some((header.revision, matches!(rest, [SUCCEEDED_TAG, 1, ..])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_is_in_the_first_fields_of_a_response() {
        let header = Some(pb::ResponseHeader {
            cluster_id: u64::MAX,
            member_id: u64::MAX,
            revision: i64::MAX,
            raft_term: u64::MAX,
        });
        for succeeded in [true, false] {
            let txn = pb::TxnResponse {
                header,
                succeeded,
                ..Default::default()
            };
            assert_eq!(result(&txn.encode_to_vec()), Some((i64::MAX, succeeded)));
        }
        assert_eq!(result(&[]), None);
        assert_eq!(result(&pb::PutResponse::default().encode_to_vec()), None);
    }
}
