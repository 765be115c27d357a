//! The remedy for each kind of problem.

use crate::pb::finding::Kind;
use crate::pb::problem::Severity::{self, Critical, Warning};

pub(super) fn severity(kind: Kind) -> Severity {
    match kind {
        Kind::NoLeader
        | Kind::StoreFull
        | Kind::CorruptFiles
        | Kind::DataDiffers
        | Kind::SplitBrain
        | Kind::DivergedPeer
        | Kind::Settings => Critical,
        _ => Warning,
    }
}

/// Returns the next steps, and a line with the section of the manual.
pub(super) fn advice(kind: Kind) -> String {
    let (steps, section) = match kind {
        Kind::NoLeader => (
            "Its clients wait or fail, while the others serve. Repair the link between it and the leader. Or let a member \
             lead that reaches all: run `quoratectl move-leader NAME` at the leader.",
            "troubleshooting.md#no-leader-or-requests-time-out",
        ),
        Kind::LeaderChanges => (
            "`quoratectl events` gives the reasons. Check the disks and the network.",
            "monitoring.md#etcdhighnumberofleaderchanges",
        ),
        Kind::BrokenLink => (
            "Check the firewall, the routes and the peer certificates between the two. Their logs give the reason \
                 after `peer is not reachable`.",
            "monitoring.md#etcdmembersdown",
        ),
        Kind::SlowLink => (
            "Check the network, and the load of both machines.",
            "monitoring.md#etcdmembercommunicationslow",
        ),
        Kind::Lagging | Kind::StalledLog => (
            "Check its disk and its log. Writes stop if this affects a majority.",
            "monitoring.md#memberlags",
        ),
        Kind::SlowLog => (
            "See what else uses its disk, or give the log its own with `wal-dir`.",
            "monitoring.md#slowlogsync",
        ),
        Kind::SlowStore => (
            "Check its disk and its processors, and look for large transactions.",
            "monitoring.md#storewritesstalled",
        ),
        Kind::SlowRequests => (
            "The console's Slow requests page lists them.",
            "troubleshooting.md#slow-requests",
        ),
        Kind::FailedRequests => (
            "ResourceExhausted means that requests exceed a quota or a limit, which their error names. For other codes, look \
             in `quoratectl events` for elections and slow disks.",
            "monitoring.md#etcdhighnumberoffailedgrpcrequests",
        ),
        Kind::ClientsLimited => (
            "Slow the clients down, or raise the limit.",
            "limits.md#when-a-member-reaches-a-limit",
        ),
        Kind::AuthFailures => (
            "A service may have an outdated password or an expired token. It loses its leases unless it logs in again.",
            "monitoring.md#authfailures",
        ),
        Kind::QuotaNearLimit => (
            "Or raise `quota-prefixes` or `quota-users` on all members.",
            "limits.md#quotas-for-prefixes-and-users",
        ),
        Kind::StoreFillsUp | Kind::StoreFull => (
            "Or raise `quota-backend-bytes`.",
            "troubleshooting.md#database-space-exceeded",
        ),
        Kind::DiskFillsUp => (
            "A member stops when its disk is full. Remove other files, or use a larger disk. Never delete files \
                 of the member.",
            "troubleshooting.md#the-disk-is-full",
        ),
        Kind::MemoryNearLimit => (
            "Raise the limit, or lower `storage.memory-bytes` and `client-memory-bytes`.",
            "monitoring.md#memorynearlimit",
        ),
        Kind::CertificateExpires => (
            "Replace the file. The member reloads it without a restart.",
            "tls.md#renew-a-certificate",
        ),
        Kind::BackupBehind => (
            "Check that the members can reach the destination of the backup and write to it. `quorateutl backup \
                 list` shows what can be restored. With two timelines, a restore needs you to choose one.",
            "monitoring.md#backupbehind",
        ),
        Kind::CorruptFiles => (
            "With `auto-repair`, it stops and fetches the data of another member as soon as the cluster can spare \
                 it. Keep the others running, and check its disk.",
            "corruption.md#the-repair",
        ),
        Kind::DataDiffers => (
            "Compare the members with `quoratectl endpoint hashkv --cluster`, and replace the one that differs \
                 from the majority. Then run `quoratectl alarm disarm`.",
            "emergency.md#replace-one-member",
        ),
        Kind::SplitBrain | Kind::DivergedPeer => (
            "Keep all data directories. `quorateutl split-brain show --data-dir DIR` on its machine compares both sides.",
            "emergency.md#two-histories-have-met",
        ),
        Kind::Settings => (
            "Compare its settings with those of the other members.",
            "monitoring.md#settingsdonotfit",
        ),
        Kind::FailingWork => ("Its log names the cause.", "monitoring.md#workkeepsfailing"),
        _ => ("Check its log.", "troubleshooting.md"),
    };
    format!("{steps}\nSee docs/{section}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn read(path: &str) -> String {
        std::fs::read_to_string(format!("{}/../../../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
    }

    /// Fault: the console is silent about the cause of an alert, or a problem has no alert.
    #[test]
    fn problems_alerts_and_the_manual_agree() {
        let (rules, page) = (read("config/prometheus/alerts.yml"), read("docs/monitoring.md"));
        let mut covered = BTreeSet::new();
        for kind in Kind::all() {
            let name = kind.as_str_name().to_lowercase();
            let row = page
                .lines()
                .find(|line| line.starts_with(&format!("| `{name}` |")))
                .expect(&name);
            covered.extend(row.split('|').nth(3).unwrap().split(',').map(str::trim));
            let advice = advice(kind);
            let (file, anchor) = advice
                .rsplit_once("See ")
                .unwrap()
                .1
                .split_once('#')
                .expect(&name);
            let text = read(file);
            assert!(
                text.contains(&format!("<a id=\"{anchor}\"></a>"))
                    || text
                        .to_lowercase()
                        .replace(',', "")
                        .replace(' ', "-")
                        .contains(&format!("#-{anchor}\n")),
                "{advice}"
            );
        }
        assert_eq!(
            covered,
            rules
                .lines()
                .filter_map(|line| line.trim().strip_prefix("- alert: "))
                .collect()
        );
        for selector in rules.split("quorate_problem{kind=\"").skip(1) {
            let name = selector.split('"').next().unwrap();
            assert!(Kind::from_str_name(&name.to_uppercase()).is_some(), "{name}");
        }
    }
}
