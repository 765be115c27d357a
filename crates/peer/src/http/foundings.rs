//! Keeps members with different histories apart; see the crate `startup`.
//!
//! ```text
//! GET  /quorate/founding   the profile of the member
//! POST /quorate/founding   the same, after the member has handled the profile of the sender
//! ```
//!
//! All other requests between members carry the sender's stage and the number of its process in headers. They are checked
//! once for each request, and therefore not for each raft message.

use super::{raw_json, read_body, text};
use crate::identity::{CLUSTER, MEMBER};
use crate::proof::wire::{PROOF, Standing};
use crate::shared::Shared;
use bytes::Bytes;
use futures::FutureExt;
use http::{HeaderMap, Method, Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use model::{ClusterId, MemberId};
use startup::founding::{Stage, Status};
use startup::{Profile, Supervisor};
use tokio::sync::watch;
use tonic::metadata::{MetadataMap, MetadataValue};

pub(crate) const PATH: &str = "/quorate/founding";
pub(crate) const STAGE: &str = "quorate-founding";
pub(crate) const PROCESS: &str = "quorate-process";

/// Error for a request whose sender has another history, or has not sent its profile yet.
pub(crate) const NOT_ADMITTED: &str = "the member has not accepted the sender yet; this is normal while one of them starts, and lasts if they have diverged";

/// Largest accepted status: one with the greatest number of directories.
const STATUS_BYTES_MAX: usize = 512 << 10;

/// The founding of this member.
#[tonic::async_trait]
pub trait Founding: Send + Sync + 'static {
    /// Returns the durable stage of this member.
    fn stage(&self) -> &watch::Receiver<Stage>;

    /// Reports a rejected call of a member with this cluster's ID.
    fn on_rejected_call(&self, member: MemberId);

    /// Handles the status of another member, if there is one. Returns the own status, unless it is not known yet.
    async fn exchange(&self, status: Option<Status>) -> Option<Status>;

    /// Returns the supervisor that also compares the lineages of members. Without one, only their stages are compared.
    fn supervisor(&self) -> Option<&Supervisor> {
        None
    }
}

#[tonic::async_trait]
impl Founding for Supervisor {
    fn stage(&self) -> &watch::Receiver<Stage> {
        Supervisor::stage(self)
    }

    fn on_rejected_call(&self, member: MemberId) {
        self.on_rejected_request(member);
    }

    async fn exchange(&self, status: Option<Status>) -> Option<Status> {
        let own = Supervisor::exchange(self, status.map(Profile::of_status)).await?;
        Some(own.status().clone())
    }

    fn supervisor(&self) -> Option<&Supervisor> {
        Some(self)
    }
}

impl Shared {
    pub(crate) fn stage(&self) -> Option<Stage> {
        self.founding.get().map(|founding| *founding.stage().borrow())
    }

    fn supervisor(&self) -> Option<&Supervisor> {
        self.founding.get()?.supervisor()
    }

    /// Returns whether a member has turned out to have another history, perhaps after its connection was accepted.
    pub(crate) fn is_foreign(&self, member: MemberId) -> bool {
        self.supervisor()
            .is_some_and(|supervisor| supervisor.denies(member))
    }

    /// Adds the metadata that identifies this member, its founding and the recipient.
    pub(crate) fn add_sender_headers(&self, metadata: &mut MetadataMap, to: MemberId) {
        self.identity.add_sender_headers(metadata, to);
        if let Some(Ok(stage)) = self.stage().map(|it| MetadataValue::try_from(it.to_string())) {
            metadata.insert(STAGE, stage);
        }
        if let Some(supervisor) = self.supervisor() {
            metadata.insert(PROCESS, supervisor.process().into());
        }
        let proof = self.authenticator.as_ref().and_then(|it| it.proof_for(to));
        if let Some(Ok(proof)) = proof.map(|proof| MetadataValue::try_from(proof.0)) {
            metadata.insert(PROOF, proof);
        }
    }

    /// Waits until this member may take part in raft.
    pub(crate) async fn founded(&self) {
        if let Some(founding) = self.founding.get() {
            let mut stage = founding.stage().clone();
            if stage.wait_for(|stage| *stage != Stage::New).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Checks the stage of a request's sender. Returns the reason for a rejection.
    pub(crate) fn check_founding(&self, headers: &HeaderMap) -> Result<(), &'static str> {
        let (Some(founding), Some(own)) = (self.founding.get(), self.stage()) else {
            return Ok(());
        };
        let caller = caller_of(headers);
        // The later checks have the usual errors for another cluster ID.
        if caller.is_some_and(|(cluster, _)| cluster != self.identity.cluster) {
            return Ok(());
        }
        let parse = |value: &http::HeaderValue| value.to_str().ok()?.parse().ok();
        let theirs = headers.get(STAGE).map(|value| parse(value).unwrap_or(Stage::New));
        let process = headers
            .get(PROCESS)
            .and_then(|value| value.to_str().ok()?.parse().ok());
        let is_accepted = match (founding.supervisor(), caller) {
            (Some(supervisor), Some((_, member))) => supervisor.accepts(member, theirs, process),
            _ => own.accepts(theirs),
        };
        if is_accepted {
            return Ok(());
        }
        if own.accepts(theirs) {
            return Err(NOT_ADMITTED);
        }
        if let Some((_, member)) = caller {
            founding.on_rejected_call(member);
        }
        Err(match (own, theirs.and_then(Stage::id)) {
            (Stage::New, _) => "the member waits for the bootstrap of its cluster",
            (Stage::Identified(_), Some(_)) => {
                "the member has diverged: it belongs to another bootstrap of this cluster"
            }
            _ => "only one of the two members knows the ID of their bootstrap",
        })
    }
}

/// Returns the sender of a request in Quorate's or etcd's protocol.
pub(crate) fn caller_of(headers: &HeaderMap) -> Option<(ClusterId, MemberId)> {
    let id = |name| u64::from_str_radix(headers.get(name)?.to_str().ok()?, 16).ok();
    let cluster = id(CLUSTER).or_else(|| id("x-etcd-cluster-id"))?;
    let member = id(MEMBER).or_else(|| id("x-server-from"))?;
    Some((ClusterId(cluster), MemberId(member)))
}

/// Handles a request for [`PATH`].
pub(crate) async fn respond(
    request: Request<Incoming>,
    shared: &Shared,
    standing: Standing,
) -> Response<Full<Bytes>> {
    let Some(founding) = shared.founding.get() else {
        return text(StatusCode::NOT_FOUND, "404 page not found\n");
    };
    // A profile can stop a member. One that has not served yet must hear from the cluster whose address it has taken.
    let has_served = || {
        shared
            .supervisor()
            .is_none_or(|it| it.cleared().now_or_never().is_some())
    };
    let is_heard = standing == Standing::Member || !has_served();
    let mut theirs = None;
    if request.method() == Method::POST && is_heard {
        let body = read_body(request, STATUS_BYTES_MAX).await;
        theirs = body.and_then(|body| Profile::from_json(&body));
        if theirs.is_none() {
            return text(StatusCode::BAD_REQUEST, "invalid bootstrap status\n");
        }
    }
    let own = match founding.supervisor() {
        Some(supervisor) => supervisor.exchange(theirs).await,
        None => founding
            .exchange(theirs.map(|it| it.status().clone()))
            .await
            .map(Profile::of_status),
    };
    match own {
        Some(own) => raw_json(own.to_json()),
        None => text(
            StatusCode::SERVICE_UNAVAILABLE,
            "the member is starting or stopping\n",
        ),
    }
}
