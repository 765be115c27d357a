//! Runs the scripts in tests/membership/scripts: blocks of commands, `---`, and the expected output. `UPDATE_GOLDENFILES=1`
//! records the output again; review it before committing.

use bytes::Bytes;
use model::MemberId;
use model::pb::membershippb as pb;
use state_machine::membership::{Change, Cluster, InitialCluster, Member, Row, RowFamily};
use std::collections::BTreeMap;
use std::fmt::Write;

/// A cluster and the rows that its caller would have stored.
#[derive(Default)]
struct Harness {
    cluster: Option<Cluster>,
    members: BTreeMap<Bytes, Bytes>,
    meta: BTreeMap<Bytes, Bytes>,
    learners_max: Option<usize>,
}

impl Harness {
    fn cluster(&mut self) -> &mut Cluster {
        self.cluster.as_mut().expect("a cluster")
    }

    /// Returns a member id from its text, or of the member whose URL has this host.
    fn id(&mut self, host: &str) -> MemberId {
        match u64::from_str_radix(host, 16) {
            Ok(id) if host.len() == 16 => MemberId(id),
            _ => new_member(host, false).id,
        }
    }

    fn store(&mut self, rows: Vec<Row>) -> String {
        for row in &rows {
            let family = match row.family {
                RowFamily::Members => &mut self.members,
                RowFamily::Meta => &mut self.meta,
            };
            match &row.value {
                Some(value) => family.insert(row.key.clone(), value.clone()),
                None => family.remove(&row.key),
            };
        }
        format!("{} rows", rows.len())
    }

    fn change(&mut self, change: Change) -> String {
        let learners_max = self.learners_max;
        let decoded = Change::decode(change.kind(), change.member(), &change.encode());
        assert_eq!(decoded.as_ref(), Ok(&change));
        match self.cluster().apply(&change, learners_max) {
            Ok(rows) => self.store(rows),
            Err(rejection) => rejection.to_string(),
        }
    }

    fn run(&mut self, line: &str) -> String {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            ["bootstrap", initial, token] => {
                let initial = InitialCluster::parse(initial).expect("an initial cluster");
                match Cluster::bootstrap(&initial, token) {
                    Ok(cluster) => {
                        let rows = cluster.rows();
                        let id = cluster.id();
                        *self = Harness {
                            cluster: Some(cluster),
                            ..Harness::default()
                        };
                        format!("cluster {id}, {}", self.store(rows))
                    }
                    Err(error) => error.to_string(),
                }
            }
            ["learners", max] => {
                self.learners_max = max.parse().ok();
                "ok".into()
            }
            ["add", host] => self.change(Change::Add(new_member(host, false))),
            ["add", "learner", host] => self.change(Change::Add(new_member(host, true))),
            ["promote", host] => {
                let id = self.id(host);
                self.change(Change::Promote(id))
            }
            ["remove", host] => {
                let id = self.id(host);
                self.change(Change::Remove(id))
            }
            ["update", host, ref urls @ ..] => {
                let id = self.id(host);
                self.change(Change::Update(
                    id,
                    urls.iter().map(|url| (*url).to_owned()).collect(),
                ))
            }
            ["publish", host, name, ref urls @ ..] => {
                let request = pb::ClusterMemberAttrSetRequest {
                    member_id: self.id(host).0,
                    member_attributes: Some(pb::Attributes {
                        name: name.to_owned(),
                        client_urls: urls.iter().map(|url| (*url).to_owned()).collect(),
                    }),
                };
                let rows = self.cluster().apply_attributes(&request);
                self.store(rows)
            }
            ["version", version] => {
                let request = pb::ClusterVersionSetRequest {
                    ver: version.to_owned(),
                };
                let rows = self.cluster().apply_version(&request);
                format!(
                    "{}: {:?}",
                    self.store(rows),
                    self.cluster().version().map(|version| version.to_string())
                )
            }
            ["downgrade", target] => {
                let enabled = target != "off";
                let ver = if enabled { target.to_owned() } else { String::new() };
                let rows = self
                    .cluster()
                    .apply_downgrade(&pb::DowngradeInfoSetRequest { enabled, ver });
                self.store(rows)
            }
            ["list"] => {
                let mut out = String::new();
                for member in self.cluster().members() {
                    let learner = if member.is_learner { " learner" } else { "" };
                    let urls = (member.peer_urls.join(","), member.client_urls.join(","));
                    let _ = write!(
                        out,
                        "\n  {} {:?}{learner} {} {}",
                        member.id, member.name, urls.0, urls.1
                    );
                }
                out
            }
            ["rows"] => {
                let mut out = String::new();
                for (key, value) in self.members.iter().chain(&self.meta) {
                    let _ = write!(out, "\n  {} = {}", key.escape_ascii(), value.escape_ascii());
                }
                out
            }
            ["restart"] => {
                let (members, meta) = (self.members.clone(), self.meta.clone());
                let loaded = Cluster::load(self.cluster().id(), members, meta).expect("rows");
                format!("same: {}", loaded == *self.cluster())
            }
            _ => panic!("unknown command {line:?}"),
        }
    }
}

fn new_member(host: &str, is_learner: bool) -> Member {
    Member::new("", &[format!("http://{host}:2380")], "", Some(0), is_learner).expect("a member")
}

#[test]
fn scripts_produce_the_recorded_output() {
    test_support::golden::check_scripts(
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/membership/scripts"),
        |script| {
            let mut harness = Harness::default();
            test_support::golden::run_blocks(script, |line| harness.run(line))
        },
    );
}
