//! Identification of the sender and the recipient of each request, in gRPC metadata.

use crate::connection::outbox::sender_of;
use bytes::Bytes;
use model::{ClusterId, MemberId};
use tonic::Status;
use tonic::metadata::{MetadataMap, MetadataValue};

pub(crate) const CLUSTER: &str = "quorate-cluster-id";
pub(crate) const MEMBER: &str = "quorate-member-id";
pub(crate) const TO: &str = "quorate-to";
const VERSION: &str = "quorate-version";
pub(crate) const URLS: &str = "quorate-peer-urls";

/// Peer URLs accepted from one member: more than any member has.
pub(crate) const URLS_MAX: usize = 16;

/// Error for a request from a member of another cluster.
pub(crate) const CLUSTER_MISMATCH: &str = "request cluster ID mismatch";
/// Error for a request addressed to another member, e.g. because an IP address was reassigned.
pub(crate) const MEMBER_MISMATCH: &str = "request member ID mismatch";
/// Error for a request from a member that was removed.
pub(crate) const REMOVED: &str = "the member has been permanently removed from the cluster";

/// Identity that this member presents to its peers.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The cluster; requests from members of other clusters are rejected.
    pub cluster: ClusterId,
    /// This member.
    pub member: MemberId,
    /// Version of the server, `major.minor.patch`.
    pub version: String,
    /// Peer URLs of this member. Sent with each connection, because the peer may not yet have applied the entry that
    /// adds this member.
    pub peer_urls: Vec<String>,
}

/// Sender of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Sender {
    pub(crate) member: MemberId,
    pub(crate) version: String,
    pub(crate) peer_urls: Vec<String>,
}

impl Identity {
    /// Adds the metadata that identifies this member and the recipient.
    pub(crate) fn add_sender_headers(&self, metadata: &mut MetadataMap, to: MemberId) {
        let mut put = |name, value: String| {
            // A value that is not valid in a header is left out. The recipient then rejects the request and names the
            // header.
            if let Ok(value) = MetadataValue::try_from(value) {
                metadata.insert(name, value);
            }
        };
        put(CLUSTER, self.cluster.to_string());
        put(MEMBER, self.member.to_string());
        put(TO, to.to_string());
        put(VERSION, self.version.clone());
        put(URLS, self.peer_urls.join(","));
    }

    /// Returns the sender of a request, or an error if the request is not addressed to this member.
    pub(crate) fn check(&self, metadata: &MetadataMap) -> Result<Sender, Status> {
        let text = |name| {
            metadata
                .get(name)
                .and_then(|value| value.to_str().ok())
                .unwrap_or_default()
        };
        let id = |name| {
            u64::from_str_radix(text(name), 16).map_err(|_| {
                Status::invalid_argument(format!("{name} is missing or not a hexadecimal number"))
            })
        };
        let (cluster, member, to) = (ClusterId(id(CLUSTER)?), MemberId(id(MEMBER)?), MemberId(id(TO)?));
        if cluster != self.cluster {
            tracing::warn!(
                local_cluster = %self.cluster, remote_cluster = %cluster, remote_member = %member,
                "{CLUSTER_MISMATCH}"
            );
            return Err(Status::failed_precondition(CLUSTER_MISMATCH));
        }
        if to != self.member || member == self.member {
            tracing::warn!(local_member = %self.member, remote_member = %member, meant = %to, "{MEMBER_MISMATCH}");
            return Err(Status::failed_precondition(MEMBER_MISMATCH));
        }
        let urls = text(URLS).split(',').filter(|url| !url.is_empty()).take(URLS_MAX);
        let peer_urls = urls.map(str::to_owned).collect();
        Ok(Sender {
            member,
            version: text(VERSION).to_owned(),
            peer_urls,
        })
    }
}

impl Sender {
    /// Returns whether the raft message names this sender as its origin.
    pub(crate) fn check_sender(&self, message: &Bytes) -> bool {
        sender_of(message) == Some(self.member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members of all versions compare these messages.
    #[test]
    fn the_format_of_refusals_is_the_released_one() {
        assert_eq!(CLUSTER_MISMATCH, "request cluster ID mismatch");
        assert_eq!(
            REMOVED,
            "the member has been permanently removed from the cluster"
        );
    }

    fn identity(cluster: u64, member: u64) -> Identity {
        Identity {
            cluster: ClusterId(cluster),
            member: MemberId(member),
            version: "3.7.1".to_owned(),
            peer_urls: vec!["http://a:1".to_owned(), "http://b:2".to_owned()],
        }
    }

    #[test]
    fn sender_headers_round_trip() {
        let mut metadata = MetadataMap::new();
        identity(0xabc, 1).add_sender_headers(&mut metadata, MemberId(2));
        let sender = identity(0xabc, 2).check(&metadata).expect("accepted");
        assert_eq!((sender.member, sender.peer_urls.len()), (MemberId(1), 2));
    }

    #[test]
    fn requests_with_wrong_ids_are_rejected() {
        let mut metadata = MetadataMap::new();
        identity(0xabc, 1).add_sender_headers(&mut metadata, MemberId(2));
        let rejection = |by: Identity| by.check(&metadata).expect_err("rejected").message().to_owned();
        assert_eq!(rejection(identity(0xdef, 2)), CLUSTER_MISMATCH);
        assert_eq!(rejection(identity(0xabc, 3)), MEMBER_MISMATCH);
        assert_eq!(rejection(identity(0xabc, 1)), MEMBER_MISMATCH);
        let unidentified = identity(0xabc, 2)
            .check(&MetadataMap::new())
            .expect_err("rejected");
        assert_eq!(unidentified.code(), tonic::Code::InvalidArgument);
    }
}
