//! Transport between members on the peer URLs: raft messages, snapshots and forwarded requests.
//!
//! This crate does not interpret raft messages, keys or certificates. Messages are bytes with a sender, and snapshots
//! are directories of files. Connections come from a [`Connector`] and from an accept loop, both of which may add TLS.
//!
//! [`Peers`] sends to the other members, and [`Peers::serve`] handles their connections. Received messages go to an
//! [`Inbox`], and forwarded requests of clients go to the node of the [`LocalMember`].
//!
//! # The protocol
//!
//! A member works with peers that run 0.6 or later, and refuses older ones (`release.rs`). Whatever 0.6 uses must therefore
//! stay, and the caller of anything newer must cope with a peer that lacks a path (404), a method (`UNIMPLEMENTED`) or a field.
//!
//! A single listener serves gRPC, HTTP/1 and etcd's own protocol. The gRPC methods and their checksums are defined in
//! `proto/peer.proto`. Besides the `Peer` service, they include:
//!
//! - `LeaseHandover` passes the remaining lease TTLs to the next leader.
//! - `Diagnosis` reports a member's problems and peer connections to another member's console.
//! - `Observer` reports the lease owners, watchers, load and rejected clients that a member has seen.
//! - `Logins` lists the simple tokens that are in use, as explained in `state-machine/src/auth/simple/sharing.rs`.
//!
//! The `encoding` module of `raft-engine` describes the Raft messages themselves.
//!
//! ## Headers
//!
//! | Request header | Content | The receiver |
//! | --- | --- | --- |
//! | `quorate-cluster-id`, `quorate-member-id`, `quorate-to` | cluster, sender and receiver, in hexadecimal | rejects the request if the cluster or receiver is wrong, or if the sender has been removed |
//! | `quorate-version` | the etcd version of the sender | |
//! | `quorate-peer-urls` | up to 16 URLs of the sender | can reply before it has applied the entry that adds the sender |
//! | `quorate-founding`, `quorate-process` | the sender's founding ID, and a number for its process | rejects a sender until it has compared their histories |
//! | `quorate-proof` | a signature of the sender (`proof/mod.rs`) | rejects the request without one, if clients need credentials |
//!
//! The response to a probe includes the member's clock in `quorate-time-ms`. Every HTTP response includes
//! `x-etcd-cluster-id`.
//!
//! ## Paths
//!
//! | Path | Purpose | If the peer lacks it |
//! | --- | --- | --- |
//! | `GET /quorate/raft`, with `Upgrade: quorate-raft/1` | Raft messages without HTTP/2 (`connection/direct`). A sender can open several such streams | messages use the `Raft` gRPC method |
//! | `GET`, `POST /quorate/key` | the member's public key | the port is open to anyone |
//! | `GET /quorate/capabilities` | the names of the member's capabilities (`node/src/capabilities.rs`), as a JSON array | they are inferred from its store format |
//! | `GET /quorate/store-format` | the newest store format that the member accepts in a snapshot. Only 0.6 asks | 0.6 sends it format 2 |
//! | `GET /quorate/history-quota` | its quota if it has `compact-when-full`, or else `null` | it doesn't count toward the majority that discards history |
//! | `GET /quorate/store-engine` | name and key limit of its storage engine | it gets the files of the sender's engine |
//! | `GET`, `POST /quorate/founding` | exchange of the two members' founding IDs and lineages | Quorate can't tell whether it has diverged |
//! | `POST /quorate/store` | a verified copy of the store, for a repair. Headers: `quorate-index-min`, `quorate-new-entry`, `quorate-store-engine`. The response is a sequence of lengths and `SnapshotChunk`s | another member is asked |
//! | `POST /members/join`, `GET /members/empty`, `GET /members/heard` | replacement of members. The sender may have no ID yet | no automatic replacement |
//! | `GET /version`, `/members`, `/health`, `/downgrade/enabled` | as in etcd | |
//! | `/raft`, `/raft/stream/…`, `/raft/snapshot`, `/raft/probing`, `/leases`, `/leases/internal`, `/members/promote/…`, `/members/hashkv` | etcd's protocol, for mixed clusters; module `peer::rafthttp` | |
//!
//! ## Timeouts
//!
//! Timeouts for connections and requests, like those for leadership transfers and lagging members, are derived from the
//! election timeout. Fetching a peer's version or member list may take one election timeout, but at least 1 s and 2 s
//! respectively. A silent connection is always closed after 5 s, as in etcd, and every 256 KiB of a large batch counts as
//! activity.

mod calls;
mod checksum;
mod connection;
mod error;
mod handlers;
mod http;
mod identity;
mod local_member;
mod metrics;
mod net;
mod peers;
mod proof;
pub mod rafthttp;
mod release;
mod replacement;
mod server;
mod shared;
mod snapshot;

pub use connection::direct::socket::accepted_socket;
pub(crate) use connection::outbox::Outbox;
pub use error::Error;
pub(crate) use handlers::etcd::{EtcdProtocol, HttpBody};
pub use handlers::inbox::{Inbox, NodeInbox};
pub use http::foundings::Founding;
pub(crate) use http::join::nonce_of;
pub use http::join::{request_join, serve_during_startup};
pub use http::keys::serve_key;
pub use http::messages::{JoinRequest, JoinResponse, StoreEngine, StoreRequest, Versions};
pub use http::pool::Pool;
pub use http::probe::Prober;
pub use http::{ClusterMembers, members_of, version_of};
pub(crate) use http::{members_from_json, members_to_json};
pub use identity::Identity;
pub use local_member::{LocalMember, Reports};
pub use net::{BoxIo, Connector, IncomingConnection, Io, Plain, accept_tcp, connect_tcp, unix_path};
pub use peers::{Options, Peers};
pub(crate) use proof::Successors;
pub use proof::{Authenticator, Demand, Roster};
pub use release::Outdated;
pub use replacement::{JoinHandler, ask_leader};
pub(crate) use server::connection_handle::ConnectionHandle;
pub use snapshot::fetch::{FetchError, fetch_store};
