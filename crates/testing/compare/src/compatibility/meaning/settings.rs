//! A member that a release has started keeps its directories, IDs, limits and addresses after the upgrade.

use super::Finding;
use crate::compatibility::Build;
use crate::start_diff::settings::{Input, observe_upgrade};

const WITHOUT_EFFECT: &str = "a security setting must have an effect";

/// Part of an input that the new version refuses on purpose, and the reason.
const REFUSED: &[(&str, &str)] = &[
    ("election-timeout=050", "a leading zero always means octal"),
    (
        "auto-compaction-retention: 1.0",
        "a text is taken as it is written",
    ),
    ("ETCD_wal_dir=", "variables must be in capitals"),
    (
        "cert-file=missing|trusted-ca-file=missing|client-cert-auth=true",
        WITHOUT_EFFECT,
    ),
    (
        "peer-cert-allowed-cn=a|peer-cert-allowed-hostname=b",
        WITHOUT_EFFECT,
    ),
    ("ETCD_CA_FILE=a", WITHOUT_EFFECT),
    ("{ca-file: a}", WITHOUT_EFFECT),
];

pub(super) fn compare(input: &Input, old: &Build, new: &Build) -> Finding {
    let (before, after) = match observe_upgrade(input, &old.server, &new.server) {
        [Err(_), _] => return Finding::Invalid,
        [_, Err(log)] => {
            if let Some((_, reason)) = REFUSED.iter().find(|(part, _)| input.name.contains(part)) {
                return Finding::Changed(reason, input.name.clone());
            }
            let reason = log.lines().last().unwrap_or_default();
            return Finding::Broken(format!("{}: no start: {reason}", input.name));
        }
        [Ok(before), Ok(after)] => (before, after),
    };
    let lost = before
        .iter()
        .filter(|line| !after.iter().any(|other| includes(other, line)));
    // A new directory is a new, empty store.
    let added = (after.iter()).filter(|line| line.contains("Raft log") && !before.contains(line));
    match lost.chain(added).next() {
        None => Finding::Kept,
        Some(line) => Finding::Broken(format!(
            "{}: {line}\n  before: {before:?}\n  after: {after:?}",
            input.name
        )),
    }
}

/// Returns whether a line of the new view has the subject and all words of an old one. A member may listen on more addresses
/// and advertise more, in any order.
fn includes(new: &str, old: &str) -> bool {
    let words = |line| str::split(line, [' ', '"', ',', '[', ']']).filter(|word| !word.is_empty());
    let is_list = old.starts_with("cluster") || old.contains(" port ");
    let has_all =
        words(old).next() == words(new).next() && words(old).all(|word| words(new).any(|own| own == word));
    new == old || (is_list && has_all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_may_be_added_but_not_removed() {
        let (one, both) = (r#"peer port ["127.0.0.1"]"#, r#"peer port ["127.0.0.1", "::1"]"#);
        assert!(includes(both, one) && !includes(one, both));
        assert!(!includes(&both.replace("peer", "client"), one));
        assert!(!includes("max-txn-ops 8", "max-txn-ops 10"));
    }
}
