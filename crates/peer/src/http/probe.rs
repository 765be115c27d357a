//! Finds out what runs at a peer URL: a process without data, a member of any version, or etcd.

use super::foundings::PATH;
use super::join::HEARD_PATH;
use super::{TIMEOUT, exchange, is_not_found, pool};
use crate::identity::{CLUSTER, MEMBER, URLS};
use crate::proof::wire::PROOF;
use crate::{Authenticator, Connector, Error, nonce_of};
use bytes::Bytes;
use startup::{Answer, Caller, Network, Profile};
use state_machine::membership::Member;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Sends the requests of a member's start and of its supervisor.
pub struct Prober(Arc<dyn Connector>, Arc<OnceLock<Arc<Authenticator>>>);

impl Prober {
    /// Creates a prober. `member` is set once the start knows who it is.
    pub fn new(connector: Arc<dyn Connector>, member: Arc<OnceLock<Arc<Authenticator>>>) -> Prober {
        Prober(connector, member)
    }

    /// Opens the connection for a call. An empty process that has just got the URL listens only briefly for its former cluster.
    async fn reconnect(&self, url: &str, handshake_timeout: Duration) -> io::Result<()> {
        pool::renew(
            &*self.0,
            url.parse().map_err(io::Error::other)?,
            handshake_timeout,
        )
        .await
    }

    async fn profile(
        &self,
        url: &str,
        caller: Option<&Caller>,
        body: Option<Bytes>,
    ) -> Result<Profile, Error> {
        let headers = caller.map(|caller| {
            vec![
                (CLUSTER, format!("{:x}", caller.cluster)),
                (MEMBER, format!("{:x}", caller.member)),
                (URLS, caller.peer_urls.join(",")),
            ]
        });
        let mut headers = headers.unwrap_or_default();
        if let Some(member) = self.1.get().filter(|_| body.is_some()) {
            // Without a proof, the response still tells what runs there, and a process without data hears the call.
            match member.headers_for(url).await {
                Ok(proved) => headers.extend(proved.into_iter().filter(|(name, _)| *name == PROOF)),
                Err(Error::Unexpected { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        match exchange(&*self.0, url, (PATH, &headers), body).await {
            Ok((_, json)) => Profile::from_json(&json).ok_or_else(|| invalid(url)),
            Err(error) if is_not_found(&error) => {
                let (cluster, members) = self.members(url).await?;
                Ok(Profile::of_earlier_program(url, cluster, members))
            }
            Err(error) => Err(error),
        }
    }

    async fn members(&self, url: &str) -> Result<(u64, Vec<Member>), Error> {
        let (cluster, json) = exchange(&*self.0, url, ("/members", &[]), None).await?;
        let found = cluster.map(|it| it.0).zip(serde_json::from_slice(&json).ok());
        found.ok_or_else(|| invalid(url))
    }

    /// Examines a process that has responded, but not with a profile.
    async fn without_profile(&self, url: &str) -> Answer {
        if self.members(url).await.is_ok() {
            return Answer::Starting;
        }
        let heard = crate::http::call::<Vec<u64>>(&*self.0, url, HEARD_PATH, None)
            .await
            .ok();
        match (nonce_of(&*self.0, url).await.ok(), heard) {
            (None, None) => Answer::Silent,
            (nonce, heard) => Answer::Empty {
                nonce,
                was_called: heard.is_some_and(|(_, clusters)| !clusters.is_empty()),
            },
        }
    }
}

#[tonic::async_trait]
impl Network for Prober {
    async fn probe(&self, url: &str, caller: Option<&Caller>) -> Answer {
        if caller.is_some() && self.reconnect(url, TIMEOUT).await.is_err() {
            return Answer::Silent;
        }
        match self.profile(url, caller, None).await {
            Ok(profile) if profile.lacks_members() => match self.members(url).await {
                Ok((_, members)) => Answer::Running(Box::new(profile.with_members(members))),
                Err(_) => Answer::Starting,
            },
            Ok(profile) => Answer::Running(Box::new(profile)),
            Err(Error::Unexpected { .. }) => self.without_profile(url).await,
            Err(_) => Answer::Silent,
        }
    }

    async fn exchange(&self, url: &str, own: &Profile, handshake_timeout: Duration) -> Option<Profile> {
        let caller = own.caller();
        if caller.is_some() {
            self.reconnect(url, handshake_timeout).await.ok()?;
        }
        let sent = self
            .profile(url, caller.as_ref(), Some(own.to_json().into()))
            .await;
        sent.ok()
    }

    async fn refuses(&self, url: &str) -> bool {
        let Ok(url) = url.parse() else { return false };
        let attempt = self.0.connect(url).await;
        attempt.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
    }
}

fn invalid(url: &str) -> Error {
    Error::Unexpected {
        peer: url.to_owned(),
        reason: "the response is not that of a member".to_owned(),
    }
}
