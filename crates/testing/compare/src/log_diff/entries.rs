//! Random log entries. All of them are valid: an etcd stops at an entry that it cannot apply.

use crate::differential::{ApiVersion, Step, generate};
use crate::log_diff::Replica;
use bytes::Bytes;
use model::pb::authpb::Permission;
use model::pb::etcdserverpb::request_op::Request as Op;
use model::pb::membershippb::{
    Attributes, ClusterMemberAttrSetRequest, ClusterVersionSetRequest, DowngradeInfoSetRequest,
};
use model::pb::{authpb, etcdserverpb as pb};
use model::{Command, MemberId, Request};
use prost::Message;
use state_machine::membership::{Change, ChangeKind, Member};
use state_machine::validate;
use support::SplitMix64;

/// Steps of one generated history.
const HISTORY_STEPS: usize = 300;
const USERS: &[&str] = &["root", "alice", "bob", "carol"];
const ROLES: &[&str] = &["readers", "writers", "owners"];
const KEYS: &[&[u8]] = &[b"a", b"b", b"c", b"d", b"d/1", b"e", b"f", b"zz"];
const ENDS: &[&[u8]] = &[b"", b"", b"\0", b"a", b"b", b"c", b"d", b"e", b"f", b"zzz"];
/// Key that a test of permissions writes, and the end of the range that only this key is in.
const PROBE: (&[u8], &[u8]) = (b"probe", b"probf");

/// `raftpb.ConfChange`.
#[derive(Clone, PartialEq, Message)]
struct ConfChange {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(int32, tag = "2")]
    kind: i32,
    #[prost(uint64, tag = "3")]
    node: u64,
    #[prost(bytes = "bytes", tag = "4")]
    context: Bytes,
}

/// Generates entries from a seed and the state before them.
pub struct Generator {
    random: SplitMix64,
    /// Rest of the current history of requests, last one first.
    steps: Vec<Step>,
    /// Permissions that were granted recently: role, key and range end.
    granted: Vec<(String, Bytes, Bytes)>,
    members: Vec<u64>,
    id: u64,
    /// Whether the cluster version changes. An etcd then looks for requests in the log that the older version does not
    /// know, and cannot read undefined enum values. So the log has none.
    changes_version: bool,
}

/// An entry: type and data, with a description.
pub(crate) struct Draft {
    pub kind: u8,
    pub data: Bytes,
    pub description: String,
}

impl Generator {
    /// Creates a generator. The same seed always generates the same entries.
    pub fn new(seed: u64) -> Generator {
        Generator {
            random: SplitMix64(seed),
            steps: Vec::new(),
            granted: Vec::new(),
            members: (2..12).collect(),
            id: 1,
            changes_version: seed.is_multiple_of(4),
        }
    }

    /// Returns the next entry.
    pub(crate) fn next(&mut self, replica: &Replica) -> Draft {
        match self.random.below(200) {
            0..=3 => {
                let change = self.change(replica);
                self.draft_change(&change)
            }
            4 => {
                let request = self.cluster(replica);
                self.draft(request, None, replica)
            }
            5 => {
                let request = self.checkpoint();
                self.draft(request, None, replica)
            }
            6..=60 if replica.machine().applied_state().auth().is_enabled() => {
                let (request, user) = self.permissions();
                self.draft(request, Some(user), replica)
            }
            _ => {
                let (request, user) = self.request(replica);
                self.draft(request, user, replica)
            }
        }
    }

    /// Returns entries after which the etcd can be started and inspected: no alarms, no authentication, one member.
    pub(crate) fn epilogue(&mut self, replica: &Replica) -> Vec<Draft> {
        let state = replica.machine().applied_state();
        let mut drafts = Vec::new();
        for alarm in state.alarms().list(0) {
            let request = Request::Alarm(pb::AlarmRequest {
                action: pb::alarm_request::AlarmAction::Deactivate.into(),
                member_id: alarm.member_id,
                alarm: alarm.alarm,
            });
            drafts.push(self.draft(request, None, replica));
        }
        let disable = Request::AuthDisable(pb::AuthDisableRequest {});
        drafts.push(self.draft(disable, Some("root".into()), replica));
        let off = Request::DowngradeInfoSet(DowngradeInfoSetRequest::default());
        drafts.push(self.draft(off, None, replica));
        // At a lower version, the etcd would convert its database when it starts.
        let version = Request::ClusterVersionSet(ClusterVersionSetRequest { ver: "3.7.0".into() });
        drafts.push(self.draft(version, None, replica));
        let own = own_id(replica);
        for member in state.cluster().members().filter(|member| member.id != own) {
            let removal = Change::Remove(member.id);
            drafts.push(self.draft_change(&removal));
        }
        drafts
    }

    fn draft(&mut self, request: Request, user: Option<String>, replica: &Replica) -> Draft {
        self.id += 1;
        let auth = replica.machine().applied_state().auth();
        let mut command = Command::new(self.id, request);
        if auth.is_enabled()
            && let Some(user) = user
        {
            // Users and roles can change between a proposal and its execution.
            command.auth_revision = match self.random.below(20) {
                0 => auth.revision() - 1,
                1 => auth.revision() + 1,
                _ => auth.revision(),
            };
            command.username = user;
        }
        Draft {
            kind: 0,
            data: command.encode(),
            description: format!("{command:?}"),
        }
    }

    fn draft_change(&mut self, change: &Change) -> Draft {
        self.id += 1;
        let kind = match change.kind() {
            ChangeKind::AddVoter => 0,
            ChangeKind::Remove => 1,
            ChangeKind::Update => 2,
            ChangeKind::AddLearner => 3,
        };
        let encoded = ConfChange {
            id: self.id,
            kind,
            node: change.member().0,
            context: change.encode(),
        };
        Draft {
            kind: 1,
            data: encoded.encode_to_vec().into(),
            description: format!("{change:?}"),
        }
    }

    /// Returns the next request of the API that is written to the log, and its user.
    fn request(&mut self, replica: &Replica) -> (Request, Option<String>) {
        loop {
            let Some(step) = self.steps.pop() else {
                self.steps = generate(self.random.next(), HISTORY_STEPS, ApiVersion::V37);
                self.steps.reverse();
                continue;
            };
            let revision = replica.revisions().0.0;
            if let Some(request) = self.convert(&step.with_revision(revision)) {
                // In a history without users, nearly all requests come from root if authentication is enabled.
                let anyone = || {
                    Some(
                        if self.random.0.is_multiple_of(9) {
                            ""
                        } else {
                            "root"
                        }
                        .to_owned(),
                    )
                };
                return (request, step.user.or_else(anyone));
            }
        }
    }

    fn convert(&mut self, step: &Step) -> Option<Request> {
        let encoded = &step.request.encode_to_vec()[..];
        macro_rules! decoded {
            ($message:ident) => {
                pb::$message::decode(encoded).ok()?
            };
        }
        let request = match step.name().as_str() {
            "KV/Put" => Request::Put(decoded!(PutRequest)),
            "KV/DeleteRange" => Request::DeleteRange(decoded!(DeleteRangeRequest)),
            "KV/Txn" => Request::Txn(decoded!(TxnRequest)),
            "KV/Compact" => Request::Compaction(decoded!(CompactionRequest)),
            "Lease/LeaseGrant" => Request::LeaseGrant(decoded!(LeaseGrantRequest)),
            "Lease/LeaseRevoke" => Request::LeaseRevoke(decoded!(LeaseRevokeRequest)),
            "Maintenance/Alarm" => Request::Alarm(decoded!(AlarmRequest)),
            "Auth/AuthEnable" => Request::AuthEnable(decoded!(AuthEnableRequest)),
            "Auth/AuthDisable" => Request::AuthDisable(decoded!(AuthDisableRequest)),
            "Auth/UserAdd" => Request::AuthUserAdd(pb::AuthUserAddRequest {
                password: String::new(),
                ..decoded!(AuthUserAddRequest)
            }),
            "Auth/UserDelete" => Request::AuthUserDelete(decoded!(AuthUserDeleteRequest)),
            "Auth/UserChangePassword" => Request::AuthUserChangePassword(pb::AuthUserChangePasswordRequest {
                password: String::new(),
                ..decoded!(AuthUserChangePasswordRequest)
            }),
            "Auth/UserGrantRole" => Request::AuthUserGrantRole(decoded!(AuthUserGrantRoleRequest)),
            "Auth/UserRevokeRole" => Request::AuthUserRevokeRole(decoded!(AuthUserRevokeRoleRequest)),
            "Auth/RoleAdd" => Request::AuthRoleAdd(decoded!(AuthRoleAddRequest)),
            "Auth/RoleDelete" => Request::AuthRoleDelete(decoded!(AuthRoleDeleteRequest)),
            "Auth/RoleGrantPermission" => {
                Request::AuthRoleGrantPermission(decoded!(AuthRoleGrantPermissionRequest))
            }
            "Auth/RoleRevokePermission" => {
                Request::AuthRoleRevokePermission(decoded!(AuthRoleRevokePermissionRequest))
            }
            "Auth/Authenticate" => Request::Authenticate(pb::InternalAuthenticateRequest {
                name: decoded!(AuthenticateRequest).name,
                password: String::new(),
                simple_token: "abcdefghijklmnop".into(),
            }),
            _ => return None,
        };
        let readable = !self.changes_version || has_no_undefined_values(&request);
        (is_valid(&request) && readable).then_some(request)
    }

    /// Returns a change of a role with many overlapping permissions, or a transaction that tests them.
    fn permissions(&mut self) -> (Request, String) {
        let role = self.random.pick(ROLES).to_owned();
        let key = Bytes::from_static(self.random.pick(KEYS));
        let range_end = Bytes::from_static(self.random.pick(ENDS));
        let request = match self.random.below(24) {
            0 => Request::AuthRoleAdd(pb::AuthRoleAddRequest { name: role }),
            1 => Request::AuthUserGrantRole(pb::AuthUserGrantRoleRequest {
                user: self.random.pick(USERS).to_owned(),
                role,
            }),
            2..=6 => {
                self.granted.push((role.clone(), key.clone(), range_end.clone()));
                grant(role, self.random.below(3) as i32, key, range_end)
            }
            7 => grant(
                role,
                authpb::permission::Type::Write.into(),
                Bytes::from_static(PROBE.0),
                Bytes::from_static(PROBE.1),
            ),
            8..=9 if !self.granted.is_empty() => {
                let any = self.random.below(self.granted.len() as u64) as usize;
                let (role, key, range_end) = self.granted.swap_remove(any);
                Request::AuthRoleRevokePermission(pb::AuthRoleRevokePermissionRequest {
                    role,
                    key,
                    range_end,
                })
            }
            _ => {
                let user = self.random.pick(&USERS[1..]).to_owned();
                return (self.probe(key, range_end), user);
            }
        };
        (request, "root".to_owned())
    }

    /// Returns a transaction that writes a key if the user has the permission for a range.
    fn probe(&mut self, key: Bytes, range_end: Bytes) -> Request {
        let range = match self.random.below(3) {
            0 => Op::RequestDeleteRange(pb::DeleteRangeRequest {
                key,
                range_end,
                prev_kv: false,
            }),
            _ => Op::RequestRange(pb::RangeRequest {
                key,
                range_end,
                ..Default::default()
            }),
        };
        let put = Op::RequestPut(pb::PutRequest {
            key: Bytes::from_static(PROBE.0),
            value: self.id.to_string().into(),
            ..Default::default()
        });
        let op = |request| pb::RequestOp {
            request: Some(request),
        };
        Request::Txn(pb::TxnRequest {
            success: vec![op(put), op(range)],
            ..Default::default()
        })
    }

    fn checkpoint(&mut self) -> Request {
        let checkpoint = pb::LeaseCheckpoint {
            id: self.random.pick(&[1, 2, 3, 4, 5, 77]),
            remaining_ttl: self.random.pick(&[0, 1000, 2000]),
        };
        Request::LeaseCheckpoint(pb::LeaseCheckpointRequest {
            checkpoints: vec![checkpoint],
        })
    }

    /// Returns a request about the cluster: attributes of a member, the cluster version, or a downgrade.
    fn cluster(&mut self, replica: &Replica) -> Request {
        let cluster = replica.machine().applied_state().cluster();
        let own = own_id(replica);
        let known = cluster.members().map(|member| member.id).chain(cluster.removed());
        let others: Vec<MemberId> = known.filter(|id| *id != own).collect();
        match self.random.below(8) {
            0 => Request::DowngradeVersionTest(pb::DowngradeVersionTestRequest { ver: "3.6.0".into() }),
            1 => Request::DowngradeInfoSet(DowngradeInfoSetRequest {
                enabled: self.random.one_in(2),
                ver: "3.6.0".into(),
            }),
            2..=3 if self.changes_version => Request::ClusterVersionSet(ClusterVersionSetRequest {
                ver: self.random.pick(&["3.5.0", "3.6.0", "3.7.0"]).into(),
            }),
            _ if !others.is_empty() => Request::ClusterMemberAttrSet(ClusterMemberAttrSetRequest {
                member_id: self.random.pick(&others).0,
                member_attributes: Some(Attributes {
                    name: self
                        .random
                        .pick(&["m", "<a & b>", "\u{2028}\u{7f}\u{8}\"", ""])
                        .into(),
                    client_urls: self
                        .random
                        .pick::<&[&str]>(&[&[], &["http://m:1"], &["http://z:1", "http://a:1"]])
                        .iter()
                        .map(|url| (*url).to_owned())
                        .collect(),
                }),
            }),
            _ => Request::AuthStatus(pb::AuthStatusRequest {}),
        }
    }

    /// Returns a change of the members, which may be refused. Never removes the member itself.
    fn change(&mut self, replica: &Replica) -> Change {
        let id = MemberId(self.random.pick(&self.members));
        let port = self.random.below(8);
        let peer_urls = vec![if port == 0 {
            // The URL of the member itself.
            "http://127.0.0.1:2380".to_owned()
        } else {
            format!("http://127.0.0.1:{port}")
        }];
        match self.random.below(8) {
            0..=1 => Change::Remove(id),
            2 => Change::Promote(id),
            3 => Change::Update(id, peer_urls),
            kind => {
                let voters = replica.machine().applied_state().cluster().voters().count();
                // A removed id is never used again.
                let id = if self.random.one_in(3) {
                    self.members.push(self.id + 100);
                    MemberId(self.id + 100)
                } else {
                    id
                };
                Change::Add(Member {
                    id,
                    peer_urls,
                    is_learner: kind < 7 || voters > 4,
                    name: String::new(),
                    client_urls: Vec::new(),
                })
            }
        }
    }
}

fn grant(name: String, perm_type: i32, key: Bytes, range_end: Bytes) -> Request {
    Request::AuthRoleGrantPermission(pb::AuthRoleGrantPermissionRequest {
        name,
        perm: Some(Permission {
            perm_type,
            key,
            range_end,
        }),
    })
}

/// Returns whether a generated request certainly has no undefined enum values.
fn has_no_undefined_values(request: &Request) -> bool {
    match request {
        Request::Txn(_) | Request::Alarm(_) => false,
        Request::AuthRoleGrantPermission(grant) => grant
            .perm
            .as_ref()
            .is_none_or(|perm| (0..3).contains(&perm.perm_type)),
        _ => true,
    }
}

/// Returns the member that owns the log: the first one that was added.
fn own_id(replica: &Replica) -> MemberId {
    let cluster = replica.machine().applied_state().cluster();
    cluster
        .member_by_name("member")
        .map_or(MemberId(0), |member| member.id)
}

/// Returns whether an etcd would propose the request.
fn is_valid(request: &Request) -> bool {
    match request {
        Request::Put(put) => validate::put(put).is_ok(),
        Request::DeleteRange(delete) => validate::delete_range(delete).is_ok(),
        Request::Txn(txn) => {
            validate::txn(txn, validate::TXN_OPS_MAX).is_ok() && !state_machine::txn::is_read_only(txn)
        }
        Request::LeaseGrant(grant) => grant.id != 0,
        _ => true,
    }
}
