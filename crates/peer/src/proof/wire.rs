//! The requests for keys, and the header with the proof.

use super::trust::{Greeting, Introduction};
use crate::http::{call, is_not_found};
use crate::{ClusterMembers, Connector, Error, members_of};
use model::ClusterId;
use std::sync::Arc;

pub(crate) const PATH: &str = "/quorate/key";
pub(crate) const PROOF: &str = "quorate-proof";

/// Error for a request without a valid proof. Members repeat such a request.
pub(crate) const UNPROVEN: &str = "the sender has not proved that it is a member: the receiver must list it, and reach its peer URL \
                        (docs/about/security.md#the-peer-port)";

/// The sender of a request, as far as it is known.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Standing {
    /// It has a proof, or the port is open.
    Member,
    Stranger,
}

/// The response to a request for a key.
pub(super) enum Answer {
    Greeting(Greeting),
    /// From a member of this cluster that runs etcd or Quorate 0.6.
    NoKey(ClusterId),
}

/// Sends the requests for keys.
#[tonic::async_trait]
pub(super) trait Network: Send + Sync {
    async fn ask(&self, url: &str, own: Option<Introduction>) -> Result<Answer, Error>;

    async fn members(&self, url: &str) -> Result<ClusterMembers, Error>;
}

#[tonic::async_trait]
impl Network for Arc<dyn Connector> {
    async fn ask(&self, url: &str, own: Option<Introduction>) -> Result<Answer, Error> {
        // Fails only for maps whose keys are not strings.
        let body = own.map(|own| serde_json::to_vec(&own).unwrap_or_default().into());
        match call(&**self, url, PATH, body).await {
            Ok((_, greeting)) => Ok(Answer::Greeting(greeting)),
            // Any web server lacks the path, so only the member list says what runs there.
            Err(error) if is_not_found(&error) => Ok(Answer::NoKey(members_of(&**self, url).await?.cluster)),
            Err(error) => Err(error),
        }
    }

    async fn members(&self, url: &str) -> Result<ClusterMembers, Error> {
        members_of(&**self, url).await
    }
}
