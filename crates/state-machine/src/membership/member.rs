//! A member of the cluster.

use crate::membership::Error;
use crate::membership::id::member_id;
use crate::membership::urls::check_urls;
use model::MemberId;
use model::pb::etcdserverpb as pb;
use serde::{Deserialize, Deserializer, Serialize};

/// A member of the cluster. Its JSON form is that of etcd, and is used in the store, in conf changes and between peers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Member {
    /// Member id.
    #[serde(with = "member_id_number")]
    pub id: MemberId,
    /// Peer URLs, sorted.
    #[serde(rename = "peerURLs", default, deserialize_with = "null_is_empty")]
    pub peer_urls: Vec<String>,
    /// Whether the member is a learner, which does not vote.
    #[serde(rename = "isLearner", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_learner: bool,
    /// Name; empty until the member has published it after its first start.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Client URLs; empty until the member has published them.
    #[serde(
        rename = "clientURLs",
        default,
        deserialize_with = "null_is_empty",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub client_urls: Vec<String>,
}

impl Member {
    /// Creates a member with the id computed from its URLs, see [`member_id`]. Checks and sorts the URLs.
    pub fn new(
        name: &str,
        peer_urls: &[String],
        token: &str,
        unix_seconds: Option<i64>,
        is_learner: bool,
    ) -> Result<Member, Error> {
        let peer_urls = check_urls(peer_urls)?;
        Ok(Member {
            id: member_id(&peer_urls, token, unix_seconds),
            peer_urls,
            is_learner,
            name: name.to_owned(),
            client_urls: Vec::new(),
        })
    }

    /// Creates a member with only an id and peer URLs.
    pub(crate) fn unnamed(id: MemberId, peer_urls: Vec<String>) -> Member {
        Member {
            id,
            peer_urls,
            is_learner: false,
            name: String::new(),
            client_urls: Vec::new(),
        }
    }

    /// Returns whether the member has ever started, and therefore published its name.
    pub fn is_started(&self) -> bool {
        !self.name.is_empty()
    }

    /// Returns whether one of `urls` is a peer URL of this member.
    pub fn has_any_url(&self, urls: &[String]) -> bool {
        self.peer_urls.iter().any(|url| urls.contains(url))
    }

    /// Converts the member to its protobuf message.
    pub fn to_pb(&self) -> pb::Member {
        pb::Member {
            id: self.id.0,
            name: self.name.clone(),
            peer_urls: self.peer_urls.clone(),
            client_urls: self.client_urls.clone(),
            is_learner: self.is_learner,
        }
    }
}

/// Accepts `null`, which Go writes for an empty list.
fn null_is_empty<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<String>, D::Error> {
    Ok(Option::<Vec<String>>::deserialize(input)?.unwrap_or_default())
}

mod member_id_number {
    use model::MemberId;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(id: &MemberId, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_u64(id.0)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<MemberId, D::Error> {
        u64::deserialize(input).map(MemberId)
    }
}
