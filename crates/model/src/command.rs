//! Encoding of a raft entry: one request, in the wire format of etcd's `InternalRaftRequest`.
//!
//! The generated message has forty optional fields and takes two kilobytes, but an entry contains exactly one of them.
//! Therefore the outer message is encoded and decoded here, and only the inner request by generated code.

use crate::pb::{etcdserverpb as pb, membershippb};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;
use prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, encoded_len_varint,
    key_len, skip_field,
};
use thiserror::Error;

/// A request and its metadata.
#[derive(Clone, PartialEq, Debug)]
pub struct Command {
    /// Unique id in the cluster, to find the client that waits for the result; 0 if there is none.
    pub id: u64,
    /// User name of the client; empty without authentication.
    pub username: String,
    /// Auth revision of the caller's token.
    pub auth_revision: u64,
    /// The request.
    pub request: Request,
}

/// Error of an entry that is not a command: it is corrupt or was written by another program.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum DecodeError {
    /// The entry is not valid protobuf.
    #[error("raft entry is not a valid request: {0}")]
    Malformed(#[from] prost::DecodeError),
    /// The entry is valid, but contains no request known to this version.
    #[error("raft entry contains no known request (field {0})")]
    Unknown(u32),
}

const HEADER: u32 = 100;
const ID: u32 = 1;

macro_rules! requests {
    ($($tag:literal $name:ident($message:path);)*) => {
        /// Kind of a [`Request`]. Its number is the field of `InternalRaftRequest`.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        #[allow(missing_docs)]
        pub enum RequestKind {
            $($name = $tag,)*
        }

        /// Request in a raft entry. The numbers below are the fields of `InternalRaftRequest`.
        #[derive(Clone, PartialEq, Debug)]
        #[allow(missing_docs)]
        pub enum Request {
            $($name($message),)*
        }

        impl Request {
            /// Returns the kind of the request.
            pub fn kind(&self) -> RequestKind {
                match self { $(Request::$name(_) => RequestKind::$name,)* }
            }

            /// Returns the size of the encoded request, without the command around it.
            pub fn encoded_len(&self) -> usize {
                match self { $(Request::$name(message) => message.encoded_len(),)* }
            }

            fn encode(&self, out: &mut BytesMut) {
                // Cannot fail, because a BytesMut grows as needed.
                match self { $(Request::$name(message) => message.encode_raw(out),)* }
            }

            /// Decodes the request with the field number `tag`.
            fn decode(tag: u32, bytes: Bytes) -> Result<Request, DecodeError> {
                match tag {
                    $($tag => Ok(Request::$name(Message::decode(bytes)?)),)*
                    _ => Err(DecodeError::Unknown(tag)),
                }
            }
        }
    };
}

requests! {
    3 Range(pb::RangeRequest);
    4 Put(pb::PutRequest);
    5 DeleteRange(pb::DeleteRangeRequest);
    6 Txn(pb::TxnRequest);
    7 Compaction(pb::CompactionRequest);
    8 LeaseGrant(pb::LeaseGrantRequest);
    9 LeaseRevoke(pb::LeaseRevokeRequest);
    10 Alarm(pb::AlarmRequest);
    11 LeaseCheckpoint(pb::LeaseCheckpointRequest);
    1000 AuthEnable(pb::AuthEnableRequest);
    1011 AuthDisable(pb::AuthDisableRequest);
    1012 Authenticate(pb::InternalAuthenticateRequest);
    1013 AuthStatus(pb::AuthStatusRequest);
    1100 AuthUserAdd(pb::AuthUserAddRequest);
    1101 AuthUserDelete(pb::AuthUserDeleteRequest);
    1102 AuthUserGet(pb::AuthUserGetRequest);
    1103 AuthUserChangePassword(pb::AuthUserChangePasswordRequest);
    1104 AuthUserGrantRole(pb::AuthUserGrantRoleRequest);
    1105 AuthUserRevokeRole(pb::AuthUserRevokeRoleRequest);
    1106 AuthUserList(pb::AuthUserListRequest);
    1107 AuthRoleList(pb::AuthRoleListRequest);
    1200 AuthRoleAdd(pb::AuthRoleAddRequest);
    1201 AuthRoleDelete(pb::AuthRoleDeleteRequest);
    1202 AuthRoleGet(pb::AuthRoleGetRequest);
    1203 AuthRoleGrantPermission(pb::AuthRoleGrantPermissionRequest);
    1204 AuthRoleRevokePermission(pb::AuthRoleRevokePermissionRequest);
    1300 ClusterVersionSet(membershippb::ClusterVersionSetRequest);
    1301 ClusterMemberAttrSet(membershippb::ClusterMemberAttrSetRequest);
    1302 DowngradeInfoSet(membershippb::DowngradeInfoSetRequest);
    9900 DowngradeVersionTest(pb::DowngradeVersionTestRequest);
}

impl Request {
    /// Returns whether the request changes users, roles, or whether authentication is enabled. Later reads and writes
    /// are checked against other permissions than earlier ones.
    pub fn changes_permissions(&self) -> bool {
        matches!(
            self,
            Request::AuthEnable(_)
                | Request::AuthDisable(_)
                | Request::AuthUserAdd(_)
                | Request::AuthUserDelete(_)
                | Request::AuthUserChangePassword(_)
                | Request::AuthUserGrantRole(_)
                | Request::AuthUserRevokeRole(_)
                | Request::AuthRoleAdd(_)
                | Request::AuthRoleDelete(_)
                | Request::AuthRoleGrantPermission(_)
                | Request::AuthRoleRevokePermission(_)
        )
    }
}

impl Command {
    /// Creates a command without a user.
    pub fn new(id: u64, request: Request) -> Command {
        Command {
            id,
            username: String::new(),
            auth_revision: 0,
            request,
        }
    }

    fn header(&self) -> pb::RequestHeader {
        pb::RequestHeader {
            id: self.id,
            username: self.username.clone(),
            auth_revision: self.auth_revision,
        }
    }

    /// Encodes the command as a raft entry.
    pub fn encode(&self) -> Bytes {
        let request = &self.request;
        encode_entry(request.kind(), request.encoded_len(), &self.header(), |out| {
            request.encode(out);
        })
    }

    /// Creates a command from a request as its client has encoded it. Returns the command and its raft entry, which
    /// share their memory: the request is copied once and not encoded again.
    ///
    /// The entry contains only fields that this version knows. Otherwise a member of another version could apply more
    /// than this one.
    pub fn from_encoded_request(
        header: pb::RequestHeader,
        kind: RequestKind,
        encoded: &[u8],
    ) -> Result<(Command, Bytes), DecodeError> {
        let entry = encode_entry(kind, encoded.len(), &header, |out| out.put_slice(encoded));
        let start = key_len(kind as u32) + encoded_len_varint(encoded.len() as u64);
        let command = Command {
            id: header.id,
            username: header.username,
            auth_revision: header.auth_revision,
            request: Request::decode(kind as u32, entry.slice(start..start + encoded.len()))?,
        };
        // No encoding of the same fields is shorter than ours. If the lengths are equal, `encoded` therefore has no
        // unknown or repeated field.
        if command.request.encoded_len() == encoded.len() {
            return Ok((command, entry));
        }
        let entry = command.encode();
        Ok((command, entry))
    }

    /// Decodes a raft entry. Keys and values share the memory of the entry.
    pub fn decode(mut bytes: Bytes) -> Result<Command, DecodeError> {
        let mut header = pb::RequestHeader::default();
        let mut id = 0;
        let mut request = None;
        let mut unknown = 0;
        while bytes.has_remaining() {
            let (tag, wire_type) = decode_key(&mut bytes)?;
            match (tag, wire_type) {
                (ID, WireType::Varint) => id = decode_varint(&mut bytes)?,
                (_, WireType::LengthDelimited) => {
                    let len = decode_varint(&mut bytes)? as usize;
                    if len > bytes.remaining() {
                        // prost has no constructor for its error, so let it decode a truncated message.
                        let short = pb::RequestHeader::decode(&[0x12, 0x01][..]);
                        return Err(short.err().map_or(DecodeError::Unknown(tag), DecodeError::from));
                    }
                    let inner = bytes.split_to(len);
                    match tag {
                        HEADER => header = Message::decode(inner)?,
                        _ => match Request::decode(tag, inner) {
                            Ok(found) => request = Some(found),
                            Err(DecodeError::Unknown(tag)) => unknown = tag,
                            Err(error) => return Err(error),
                        },
                    }
                }
                _ => skip_field(wire_type, tag, &mut bytes, DecodeContext::default())?,
            }
        }
        let request = request.ok_or(DecodeError::Unknown(unknown))?;
        if header.id == 0 {
            header.id = id;
        }
        Ok(Command {
            id: header.id,
            username: header.username,
            auth_revision: header.auth_revision,
            request,
        })
    }
}

/// Encodes a raft entry whose request has `len` bytes, which `write` appends.
fn encode_entry(
    kind: RequestKind,
    len: usize,
    header: &pb::RequestHeader,
    write: impl FnOnce(&mut BytesMut),
) -> Bytes {
    let tag = kind as u32;
    let header_len = header.encoded_len();
    let mut out = BytesMut::with_capacity(
        key_len(tag) + encoded_len_varint(len as u64) + len + key_len(HEADER) + 5 + header_len,
    );
    encode_key(tag, WireType::LengthDelimited, &mut out);
    encode_varint(len as u64, &mut out);
    write(&mut out);
    encode_key(HEADER, WireType::LengthDelimited, &mut out);
    encode_varint(header_len as u64, &mut out);
    header.encode_raw(&mut out);
    out.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put() -> pb::PutRequest {
        pb::PutRequest {
            key: "key".into(),
            value: "value".into(),
            lease: -3,
            prev_kv: true,
            ..Default::default()
        }
    }

    #[test]
    fn an_entry_is_encoded_like_an_internal_raft_request() {
        let command = Command {
            id: 77,
            username: "ada".into(),
            auth_revision: 5,
            request: Request::Put(put()),
        };
        let message = pb::InternalRaftRequest {
            header: Some(pb::RequestHeader {
                id: 77,
                username: "ada".into(),
                auth_revision: 5,
            }),
            put: Some(put()),
            ..Default::default()
        };
        assert_eq!(
            pb::InternalRaftRequest::decode(command.encode()).unwrap(),
            message
        );
        assert_eq!(Command::decode(message.encode_to_vec().into()).unwrap(), command);
    }

    #[test]
    fn invalid_entries_are_errors_and_do_not_panic() {
        assert_eq!(Command::decode(Bytes::new()), Err(DecodeError::Unknown(0)));
        assert!(matches!(
            Command::decode(Bytes::from_static(b"\x22\xff\x01")),
            Err(DecodeError::Malformed(_))
        ));
        let entry = Command::new(1, Request::Put(put())).encode();
        for cut in 1..entry.len() {
            let _ = Command::decode(entry.slice(..cut));
        }
    }

    fn header() -> pb::RequestHeader {
        pb::RequestHeader {
            id: 77,
            username: "ada".into(),
            auth_revision: 5,
        }
    }

    #[test]
    fn an_encoded_request_is_copied_into_its_entry() {
        let encoded = put().encode_to_vec();
        let (command, entry) = Command::from_encoded_request(header(), RequestKind::Put, &encoded).unwrap();
        assert_eq!(command.request, Request::Put(put()));
        assert_eq!(command.encode(), entry);
        assert_eq!(Command::decode(entry.clone()).unwrap(), command);
        let Request::Put(put) = command.request else {
            panic!("not a put");
        };
        assert!(entry.as_ptr_range().contains(&put.value.as_ptr()));
    }

    /// Members of two versions would otherwise apply the same entry differently.
    #[test]
    fn unknown_fields_of_an_encoded_request_do_not_enter_the_log() {
        let known = put().encode_to_vec();
        let unknown_field = [0x78, 1];
        let repeated_key = [0x0a, 3, b'k', b'e', b'y'];
        let longer_number = [0x20, 0x81, 0];
        for extra in [&unknown_field[..], &repeated_key, &longer_number] {
            let encoded = [&known[..], extra].concat();
            let (command, entry) =
                Command::from_encoded_request(header(), RequestKind::Put, &encoded).unwrap();
            assert_eq!(command.request, Request::Put(put()), "{extra:?}");
            assert_eq!(entry, command.encode(), "{extra:?}");
        }
        let truncated = &known[..known.len() - 1];
        assert!(Command::from_encoded_request(header(), RequestKind::Put, truncated).is_err());
    }
}
