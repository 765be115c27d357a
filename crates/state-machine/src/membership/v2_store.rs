//! The store of etcd's v2 API. etcd 3.5 and 3.6 read the members of a snapshot from it, and panic if one is missing.

use model::MemberId;
use model::pb::etcdserverpb as pb;
use serde_json::{Map, Value as Json, json};

/// Returns the store of the v2 API with the cluster's members and nothing else.
pub fn v2_store(members: &[pb::Member], removed: &[MemberId], version: &str, index: u64) -> Vec<u8> {
    let members = members.iter().map(|member| {
        let id = MemberId(member.id).to_string();
        let path = format!("/0/members/{id}");
        let mut raft = json!({"peerURLs": member.peer_urls});
        if member.is_learner {
            raft["isLearner"] = true.into();
        }
        let mut children = vec![file(format!("{path}/raftAttributes"), raft.to_string())];
        if !member.name.is_empty() {
            let attributes = json!({"name": member.name, "clientURLs": member.client_urls});
            children.push(file(format!("{path}/attributes"), attributes.to_string()));
        }
        directory(path, children)
    });
    let removed = removed
        .iter()
        .map(|id| file(format!("/0/removed_members/{id}"), "removed".to_owned()));
    let mut cluster = vec![
        directory("/0/members".to_owned(), members.collect()),
        directory("/0/removed_members".to_owned(), removed.collect()),
    ];
    if !version.is_empty() {
        cluster.push(file("/0/version".to_owned(), version.to_owned()));
    }
    let root = vec![
        directory("/0".to_owned(), cluster),
        directory("/1".to_owned(), Vec::new()),
    ];
    let root = directory("/".to_owned(), root);
    json!({"Root": root, "CurrentIndex": index, "CurrentVersion": 2})
        .to_string()
        .into_bytes()
}

fn file(path: String, value: String) -> Json {
    json!({"Path": path, "Value": value})
}

fn directory(path: String, children: Vec<Json>) -> Json {
    let name = |child: &Json| {
        let path = child["Path"].as_str().unwrap_or_default();
        path.rsplit('/').next().unwrap_or_default().to_owned()
    };
    let children: Map<String, Json> = children.into_iter().map(|child| (name(&child), child)).collect();
    json!({"Path": path, "Children": children})
}
