//! Requests of clients that this member forwards to a leader running etcd, and hashes for comparisons.

use crate::rafthttp::client::{Answer, Client, Connection};
use crate::rafthttp::codec::reasons;
use crate::{Error, members_from_json};
use bytes::Bytes;
use http::{Method, StatusCode};
use model::pb::etcdserverpb as pb;
use model::{MemberId, Rejection};
use prost::Message as _;
use serde::{Deserialize, Serialize};

const PROTOBUF: &str = "application/protobuf";
const JSON: &str = "application/json";

/// Lease renewals per connection. The caller sends the rest in further calls.
const RENEWALS_MAX: usize = 256;

/// `leasepb.LeaseInternalRequest`.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct LeaseInternalRequest {
    #[prost(message, optional, tag = "1")]
    pub(crate) time_to_live: Option<pb::LeaseTimeToLiveRequest>,
}

/// `leasepb.LeaseInternalResponse`.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct LeaseInternalResponse {
    #[prost(message, optional, tag = "1")]
    pub(crate) time_to_live: Option<pb::LeaseTimeToLiveResponse>,
}

/// Body of `GET /members/hashkv`.
#[derive(Serialize, Deserialize)]
pub(crate) struct HashRequest {
    #[serde(default)]
    pub(crate) revision: i64,
}

/// Response to `GET /members/hashkv`. Go leaves out numbers that are 0.
#[derive(Serialize, Deserialize)]
pub(crate) struct HashResponse {
    #[serde(default)]
    pub(crate) header: HashHeader,
    #[serde(default)]
    pub(crate) hash: u32,
    #[serde(default)]
    pub(crate) compact_revision: i64,
    #[serde(default)]
    pub(crate) hash_revision: i64,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct HashHeader {
    #[serde(default)]
    pub(crate) revision: i64,
}

impl Client {
    /// Renews leases in order. Returns the TTLs of the first ones, at least of one.
    pub(crate) async fn renew_leases(&self, urls: &[String], ids: &[i64]) -> Result<Vec<i64>, Error> {
        let mut connection = self.open(urls).await?;
        let mut ttls = Vec::new();
        for id in ids.iter().take(RENEWALS_MAX) {
            match self.renew_lease(&mut connection, *id).await {
                Ok(ttl) => ttls.push(ttl),
                Err(error) if ttls.is_empty() => return Err(error),
                // The caller asks again, beginning with this one.
                Err(_) => break,
            }
        }
        Ok(ttls)
    }

    async fn renew_lease(&self, connection: &mut Connection, id: i64) -> Result<i64, Error> {
        let request = pb::LeaseKeepAliveRequest { id }.encode_to_vec();
        let answer = self
            .ask(connection, Method::POST, "/leases", PROTOBUF, request)
            .await?;
        let body = match self.lease_answer(answer) {
            // A TTL of 0 tells the client that the lease does not exist.
            Err(Error::Rejected(Rejection::LeaseNotFound)) => return Ok(0),
            body => body?,
        };
        let response = pb::LeaseKeepAliveResponse::decode(body);
        Ok(response.map_err(|error| self.unexpected(error))?.ttl)
    }

    /// Returns the remaining time to live of a lease.
    pub(crate) async fn time_to_live(
        &self,
        urls: &[String],
        request: pb::LeaseTimeToLiveRequest,
    ) -> Result<pb::LeaseTimeToLiveResponse, Error> {
        let mut connection = self.open(urls).await?;
        let id = request.id;
        let request = LeaseInternalRequest {
            time_to_live: Some(request),
        };
        let (path, request) = ("/leases/internal", request.encode_to_vec());
        let answer = self.ask(&mut connection, Method::POST, path, PROTOBUF, request);
        let answer = answer.await?;
        match self.lease_answer(answer) {
            Ok(body) => LeaseInternalResponse::decode(body)
                .map_err(|error| self.unexpected(error))?
                .time_to_live
                .ok_or_else(|| self.unexpected("response without a lease")),
            // As a member that leads answers for a lease that does not exist.
            Err(Error::Rejected(Rejection::LeaseNotFound)) => Ok(pb::LeaseTimeToLiveResponse {
                id,
                ttl: -1,
                ..Default::default()
            }),
            Err(error) => Err(error),
        }
    }

    /// Promotes a learner.
    pub(crate) async fn promote(
        &self,
        urls: &[String],
        learner: MemberId,
        token: Option<String>,
    ) -> Result<Vec<pb::Member>, Error> {
        let mut connection = self.open(urls).await?;
        connection.token = token;
        let path = format!("/members/promote/{}", learner.0);
        let answer = self
            .ask(&mut connection, Method::POST, &path, JSON, Vec::new())
            .await?;
        if answer.status == StatusCode::OK {
            return members_from_json(&answer.body).map_err(|error| self.unexpected(error));
        }
        let text = answer.reason();
        let rejection = reasons::rejection_of_promotion(answer.status, &text);
        Err(rejection.map_or_else(|| self.unexpected(&text), Error::from))
    }

    /// Returns the hash of the member's keys at a revision.
    pub(crate) async fn hash_kv(&self, urls: &[String], revision: i64) -> Result<pb::HashKvResponse, Error> {
        let mut connection = self.open(urls).await?;
        let request = serde_json::to_vec(&HashRequest { revision }).unwrap_or_default();
        let answer = self
            .ask(&mut connection, Method::GET, "/members/hashkv", JSON, request)
            .await?;
        if answer.status != StatusCode::OK {
            let text = answer.reason();
            let rejection = reasons::rejection_of_hash(&text);
            return Err(rejection.map_or_else(|| self.unexpected(&text), Error::from));
        }
        let response: HashResponse =
            serde_json::from_slice(&answer.body).map_err(|error| self.unexpected(error))?;
        Ok(pb::HashKvResponse {
            header: Some(pb::ResponseHeader {
                revision: response.header.revision,
                ..Default::default()
            }),
            hash: response.hash,
            compact_revision: response.compact_revision,
            hash_revision: response.hash_revision,
        })
    }

    async fn open(&self, urls: &[String]) -> Result<Connection, Error> {
        self.connect_any(urls)
            .await
            .map_err(|reason| self.unreachable(reason))
    }

    async fn ask(
        &self,
        connection: &mut Connection,
        method: Method,
        path: &str,
        content_type: &'static str,
        body: Vec<u8>,
    ) -> Result<Answer, Error> {
        let answer = connection.ask(method, path, content_type, body.into()).await;
        answer.map_err(|reason| self.unreachable(reason))
    }

    fn lease_answer(&self, answer: Answer) -> Result<Bytes, Error> {
        match answer.status {
            StatusCode::OK => Ok(answer.body),
            StatusCode::NOT_FOUND => Err(Rejection::LeaseNotFound.into()),
            StatusCode::REQUEST_TIMEOUT => Err(Error::TimedOut {
                peer: self.to.to_string(),
            }),
            _ => Err(self.unexpected(answer.reason())),
        }
    }

    fn unreachable(&self, reason: String) -> Error {
        Error::Unreachable {
            peer: self.to.to_string(),
            reason,
        }
    }

    fn unexpected(&self, reason: impl ToString) -> Error {
        Error::Unexpected {
            peer: self.to.to_string(),
            reason: reason.to_string(),
        }
    }
}
