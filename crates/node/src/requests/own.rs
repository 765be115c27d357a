//! Proposals that no client has asked for.
//!
//! They need a [`Voter`], so the settings and the state of a learner cannot change its cluster. A learner can only publish its
//! own attributes, and append an entry without an effect for another member.

use super::caller::ROOT;
use crate::error::to_rejection;
use crate::state::core::Core;
use crate::{Caller, GuestBug, Result};
use model::pb::etcdserverpb::AlarmRequest;
use model::pb::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use model::{Command, Rejection, Request, Response};
use support::seeded_bugs::seeded_bug;

/// The right to propose for the cluster. Its proposals have root permissions, and skip the checks of client requests.
#[derive(Clone, Copy)]
pub(crate) struct Voter<'a>(&'a Core);

impl Core {
    /// Fails unless this member votes.
    #[seeded_bug(GuestBug::LearnerProposes, self.votes() => true)]
    pub(crate) fn as_voter(&self) -> Result<Voter<'_>, Rejection> {
        match self.votes() {
            true => Ok(Voter(self)),
            false => Err(Rejection::NotSupportedForLearner),
        }
    }

    /// Publishes the name and the client URLs of this member.
    pub(crate) async fn publish_attributes(&self) -> Result<Response> {
        let request = Request::ClusterMemberAttrSet(ClusterMemberAttrSetRequest {
            member_id: self.member.0,
            member_attributes: Some(Attributes {
                name: self.resources.name.clone(),
                client_urls: self.resources.client_urls.clone(),
            }),
        });
        self.propose_as(request, &self.own_caller()).await
    }

    /// Lists the alarms through the log. That changes nothing, and every version can apply it.
    pub(crate) async fn propose_no_op(&self) -> Result<Response> {
        self.propose_as(Request::Alarm(AlarmRequest::default()), &self.own_caller())
            .await
    }

    fn own_caller(&self) -> Caller {
        let mut caller = Caller::anonymous();
        if self.state.auth().is_enabled() {
            caller.username = ROOT.to_owned();
            // Newer than any change of users and roles before the command is applied.
            caller.auth_revision = u64::MAX;
        }
        caller
    }
}

impl Voter<'_> {
    /// Proposes a request, and waits for its result.
    pub(crate) async fn propose(self, request: Request) -> Result<Response> {
        self.0.propose_as(request, &self.0.own_caller()).await
    }

    /// Like [`Voter::propose`], but only while this member is leader of `term`.
    pub(crate) async fn propose_as_leader(self, term: u64, request: Request) -> Result<Response> {
        let mut pending = self.0.requests.register(None, None);
        let (entry, started) = (self.encode(pending.id, request), self.0.clock.now());
        self.0
            .engine
            .propose_as_leader(term, vec![entry])
            .map_err(to_rejection)?;
        self.0.await_response(&mut pending, started).await
    }

    /// Proposes requests without waiting for their results.
    pub(crate) fn submit(self, requests: impl IntoIterator<Item = Request>) -> Result<(), Rejection> {
        let entries = requests.into_iter().map(|request| self.encode(0, request));
        self.0.engine.propose(entries.collect()).map_err(to_rejection)
    }

    /// Like [`Voter::submit`], but only while this member is leader of `term`.
    pub(crate) fn submit_as_leader(self, term: u64, requests: Vec<Request>) -> Result<(), Rejection> {
        let entries = requests.into_iter().map(|request| self.encode(0, request));
        self.0
            .engine
            .propose_as_leader(term, entries.collect())
            .map_err(to_rejection)
    }

    fn encode(self, id: u64, request: Request) -> bytes::Bytes {
        let Caller {
            username,
            auth_revision,
            ..
        } = self.0.own_caller();
        Command {
            id,
            username,
            auth_revision,
            request,
        }
        .encode()
    }
}
