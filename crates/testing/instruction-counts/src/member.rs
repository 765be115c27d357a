//! A member without Raft: the processing between the encoded request and the encoded response.

use crate::operations::Failure;
use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use model::{ClusterId, Command, LogIndex, Request, Response, Term};
use mvcc::{Read, RevisionChanges};
use prost::Message;
use state_machine::auth::Tokens;
use state_machine::{ApplyResult, StateMachine, validate};
use std::hint::black_box;
use std::sync::Arc;
use std::time::Duration;
use storage::memory::MemoryBackend;
use watch::Hub;

/// Number of requests that are applied and committed together. A busy member has groups of about this size.
pub(crate) const GROUP: usize = 100;

/// A state machine and its watchers.
pub(crate) struct Member {
    machine: StateMachine,
    hub: Hub,
    index: u64,
    responses: Vec<Response>,
}

impl Member {
    /// Creates a member with an empty store.
    pub(crate) fn new() -> Result<Member, Failure> {
        let options = state_machine::Options {
            cluster: ClusterId(1),
            quota_bytes: Some(2 << 30),
            mvcc: mvcc::Options::default(),
            lease: lease::Options::default(),
            tokens: Arc::new(Tokens::open("simple", Duration::from_secs(300))?),
            learners_max: 1,
        };
        let machine = StateMachine::open(Arc::new(MemoryBackend::new()), options)?;
        let hub = Hub::new(machine.applied_state().store.clone(), watch::Options::default());
        Ok(Member {
            machine,
            hub,
            index: 0,
            responses: Vec::new(),
        })
    }

    /// Returns the hub of the watchers.
    pub(crate) fn hub(&self) -> &Hub {
        &self.hub
    }

    /// Decodes, validates and applies a put. The encoded proposal is decoded again, as from the log.
    pub(crate) fn put(&mut self, request: Bytes) -> Result<(), Failure> {
        let request = pb::PutRequest::decode(request)?;
        validate::put(&request)?;
        self.propose(Request::Put(request))
    }

    /// Decodes, validates and applies a transaction, like [`Member::put`].
    pub(crate) fn txn(&mut self, request: Bytes) -> Result<(), Failure> {
        let request = pb::TxnRequest::decode(request)?;
        validate::txn(&request, 128)?;
        self.propose(Request::Txn(request))
    }

    fn propose(&mut self, request: Request) -> Result<(), Failure> {
        self.index += 1;
        let entry = Command::new(self.index, request).encode();
        let command = Command::decode(entry)?;
        let ApplyResult { result, .. } = self.machine.apply(
            LogIndex(self.index),
            Term(1),
            &command,
            state_machine::Client::Waits(None),
        )?;
        self.responses.push(result?);
        Ok(())
    }

    /// Commits the group and returns its changes. [`Member::encode_responses`] must follow.
    pub(crate) fn commit(&mut self) -> Result<Vec<Arc<RevisionChanges>>, Failure> {
        let changes = self.machine.commit()?;
        black_box(self.machine.take_stats());
        Ok(changes)
    }

    /// Encodes the responses of the group.
    pub(crate) fn encode_responses(&mut self) {
        for response in self.responses.drain(..) {
            match response {
                Response::Put(mut response) => {
                    fill(&mut response.header);
                    black_box(response.encode_to_vec());
                }
                Response::Txn(mut response) => {
                    fill(&mut response.header);
                    black_box(response.encode_to_vec());
                }
                _ => unreachable!("only puts and transactions are proposed here"),
            }
        }
    }

    /// Serves a read of one key, from the encoded request to the encoded response.
    pub(crate) fn get(&self, request: Bytes) -> Result<(), Failure> {
        let request = pb::RangeRequest::decode(request)?;
        validate::range(&request)?;
        let mut response = self.machine.applied_state().store.view().range(&request)?;
        fill(&mut response.header);
        black_box(response.encode_to_vec());
        Ok(())
    }

    /// Serves a read of many keys, like [`Member::get`]. Their stored bytes are copied between the other fields.
    pub(crate) fn range(&self, request: Bytes) -> Result<(), Failure> {
        let request = pb::RangeRequest::decode(request)?;
        validate::range(&request)?;
        let range = self.machine.applied_state().store.view().range_wire(&request)?;
        let mut before = pb::RangeResponse::default();
        fill(&mut before.header);
        let after = pb::RangeResponse {
            more: range.more,
            count: range.count,
            ..Default::default()
        };
        black_box((before.encode_to_vec(), range.kvs, after.encode_to_vec()));
        Ok(())
    }
}

/// Adds the fields to the header that the gateway sets.
pub(crate) fn fill(header: &mut Option<pb::ResponseHeader>) {
    let header = header.get_or_insert_default();
    header.cluster_id = 0xcdf8_181e_3277_a000;
    header.member_id = 0x8e9e_05c5_2164_6940;
    header.raft_term = 2;
}
