//! `migrate check`: conditions for replacing the members of an etcd cluster one by one.

use super::ClusterState;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::print::Summary;
use serde_json::json;
use std::ops::RangeInclusive;

/// Versions whose members can be in one cluster with ours.
const SUPPORTED: RangeInclusive<(u32, u32)> = (3, 5)..=(3, 8);
/// The version whose behaviour our members have. They raise a lower cluster version to it, and keep a higher one.
const OURS: (u32, u32) = (3, 7);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Outcome {
    Ready,
    /// The migration is possible, but needs care.
    Risky,
    Blocked,
}

/// What is left to the operator, because the API does not show a member's flags and files.
const NEXT: [&str; 3] = [
    "on each member's machine, check its flags, files and certificates: quorate check --pid \"$(pidof etcd)\"",
    "change backup jobs that copy member/snap/db to `snapshot save`: Quorate has no such file",
    "do not use Talos' recovery from that file, or Gardener's etcd-backup-restore: both would delete the data",
];

impl Outcome {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Outcome::Ready => "ok",
            Outcome::Risky => "warning",
            Outcome::Blocked => "FAIL",
        }
    }
}

/// Prints the result of each check.
pub(crate) fn report(context: &Context, cluster: &ClusterState) -> Result {
    let findings = check(cluster);
    let lines = findings.iter().map(|(outcome, text)| (outcome.word(), &text[..]));
    let lines = lines.chain(NEXT.map(|text| ("next", text)));
    let text = String::from_iter(lines.clone().map(|(word, text)| format!("{word:<8} {text}\n")));
    let data = Vec::from_iter(lines.map(|(word, text)| json!({"status": word, "text": text})));
    context.summarize(Summary::new(text, data))?;
    match findings.iter().any(|(outcome, _)| *outcome == Outcome::Blocked) {
        true => Err(Failure::error("the cluster is not ready for a migration")),
        false => context.say("The cluster is ready for a migration."),
    }
}

/// Returns the result of each check, with what to do.
fn check(cluster: &ClusterState) -> Vec<(Outcome, String)> {
    use Outcome::{Blocked, Ready, Risky};
    let mut findings = Vec::new();
    let mut add = |outcome, text: String| findings.push((outcome, text));

    let voters = cluster.members.iter().filter(|member| !member.is_learner).count();
    match voters {
        0..3 => add(
            Risky,
            format!(
                "{voters} voting members: requests wait while one is replaced; add members until there are three"
            ),
        ),
        _ => add(Ready, format!("{voters} voting members")),
    }
    let mut all_answer = true;
    for (member, status) in cluster.members.iter().zip(&cluster.status) {
        match status {
            Err(reason) => {
                all_answer = false;
                add(
                    Blocked,
                    format!(
                        "member {} does not answer ({reason}); repair it first",
                        super::name(member)
                    ),
                );
            }
            Ok(status) if !is_supported(&status.version) => add(
                Blocked,
                format!(
                    "member {} has etcd {}; a migration needs version 3.5 to 3.8",
                    super::name(member),
                    status.version
                ),
            ),
            Ok(status) if status.downgrade_info.as_ref().is_some_and(|job| job.enabled) => add(
                Blocked,
                format!(
                    "member {} reports a downgrade; cancel it with downgrade cancel",
                    super::name(member)
                ),
            ),
            Ok(status) => add(
                Ready,
                format!("member {} has version {}", super::name(member), status.version),
            ),
        }
    }
    let mut versions = cluster.status.iter().flatten().map(|status| &status.version);
    if versions.any(|version| is_supported(version) && major_minor(version) < Some(OURS)) {
        let text = "the cluster version becomes 3.7 after the last member; to keep the way back open, start quorate with \
                    --keep-cluster-version";
        add(Risky, text.to_owned());
        let text = "before 3.7, a writing transaction with a rejected read or an inverted range can make members diverge; compare their data \
                    after each step with migrate status";
        add(Risky, text.to_owned());
    }
    match cluster.alarms.len() {
        0 => add(Ready, "no alarm".to_owned()),
        alarms => add(Blocked, format!("{alarms} active alarms; see alarm list")),
    }
    if all_answer {
        let (outcome, text) = compare(cluster);
        add(outcome, text);
    }
    findings
}

/// Compares the hashes of members that have compacted to the same revision.
pub(crate) fn compare(cluster: &ClusterState) -> (Outcome, String) {
    let hashes = &cluster.hashes;
    let advice = match &cluster.hash_error {
        Some(error) if error.is(model::Rejection::PermissionDenied) => {
            "log in as a user with the role root".to_owned()
        }
        Some(error) => format!("try again ({})", crate::advice::reason(error)),
        None => "try again".to_owned(),
    };
    let Some(first) = hashes.first() else {
        return (
            Outcome::Blocked,
            format!("no member has a hash of its data; {advice}"),
        );
    };
    let comparable = || {
        hashes
            .iter()
            .filter(|hash| hash.compact_revision == first.compact_revision)
    };
    if comparable().any(|hash| hash.hash != first.hash) {
        let text =
            "members have different data; see endpoint hashkv --cluster, and replace the member that differs";
        return (Outcome::Blocked, text.to_owned());
    }
    match comparable().count() {
        _ if cluster.hash_error.is_some() => (
            Outcome::Risky,
            format!("the data of some members was not compared; {advice}"),
        ),
        count if count == hashes.len() => (Outcome::Ready, "all members have the same data".to_owned()),
        _ => (
            Outcome::Risky,
            "members have compacted different revisions, so their data cannot be compared; try again"
                .to_owned(),
        ),
    }
}

fn is_supported(version: &str) -> bool {
    major_minor(version).is_some_and(|version| SUPPORTED.contains(&version))
}

fn major_minor(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.split('.').map(|number| number.parse().ok());
    Some((numbers.next()??, numbers.next()??))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rpc_client::pb::etcdserverpb::{AlarmMember, DowngradeInfo, HashKvResponse, Member, StatusResponse};

    fn cluster(versions: &[&str]) -> ClusterState {
        let status = |version: &&str| {
            let status = StatusResponse {
                version: (*version).to_owned(),
                ..Default::default()
            };
            Ok(status)
        };
        ClusterState {
            members: versions.iter().map(|_| Member::default()).collect(),
            status: versions.iter().map(status).collect(),
            hashes: versions.iter().map(|_| HashKvResponse::default()).collect(),
            ..Default::default()
        }
    }

    fn worst(cluster: &ClusterState) -> &'static str {
        let findings = check(cluster);
        let has = |wanted| findings.iter().any(|(outcome, _)| *outcome == wanted);
        match (has(Outcome::Blocked), has(Outcome::Risky)) {
            (true, _) => "blocked",
            (false, true) => "risky",
            (false, false) => "ready",
        }
    }

    #[test]
    fn a_missing_hash_is_reported_with_its_cause() {
        let mut cluster = cluster(&["3.7.1"; 3]);
        cluster.hashes.pop();
        cluster.hash_error = Some(rpc_client::Error::Timeout);
        assert_eq!(worst(&cluster), "risky");
        assert!(compare(&cluster).1.contains("deadline exceeded"));
        cluster.hashes.clear();
        cluster.hash_error = Some(rpc_client::Error::Rejected {
            code: 7.into(),
            message: "etcdserver: permission denied".into(),
        });
        assert_eq!(worst(&cluster), "blocked");
        assert!(compare(&cluster).1.contains("role root"));
    }

    #[test]
    fn each_obstacle_is_reported() {
        let healthy = cluster(&["3.7.1", "3.7.0", "3.7.1"]);
        assert_eq!(worst(&healthy), "ready");
        assert_eq!(worst(&cluster(&["3.7.1"])), "risky");
        assert_eq!(worst(&cluster(&["3.8.1", "3.7.1", "3.8.1"])), "ready");
        for (version, expected) in [
            ("3.4.23", "blocked"),
            ("3.5.33", "risky"),
            ("3.6.14", "risky"),
            ("3.8.0-alpha.0", "ready"),
            ("3.9.0", "blocked"),
        ] {
            assert_eq!(worst(&cluster(&[version; 3])), expected, "{version}");
        }
        type Change = fn(&mut ClusterState);
        let changes: &[(Change, &str)] = &[
            (|cluster| cluster.status[1] = Err("refused".into()), "blocked"),
            (|cluster| cluster.alarms.push(AlarmMember::default()), "blocked"),
            (|cluster| cluster.hashes[2].hash = 7, "blocked"),
            (|cluster| cluster.hashes[2].compact_revision = 7, "risky"),
            (
                |cluster| {
                    cluster.status[0].as_mut().unwrap().downgrade_info = Some(DowngradeInfo {
                        enabled: true,
                        target_version: "3.6.0".into(),
                    });
                },
                "blocked",
            ),
        ];
        for (number, (change, expected)) in changes.iter().enumerate() {
            let mut cluster = healthy.clone();
            change(&mut cluster);
            assert_eq!(worst(&cluster), *expected, "change {number}");
        }
    }
}
