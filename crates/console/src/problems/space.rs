//! The advice for a store near its quota, by what fills it.

use super::{USED_PERCENT, name_or_id, percent};
use crate::pb::{MemberHealth, MemberOverview, MemberStatus};

/// Returns whether a store would accept writes without its alarm, for example because its quota was raised.
pub(super) fn has_room(status: &MemberStatus, health: Option<&MemberHealth>) -> bool {
    // With `compact-when-full`, only the current keys count.
    let live = health.map(|health| health.live_bytes).filter(|live| *live > 0);
    let size = live.unwrap_or(status.db_bytes.max(status.db_in_use_bytes));
    percent(size, status.db_quota_bytes) < USED_PERCENT
}

/// Returns the advice for a member whose quota is smaller than another's, or nothing.
pub(super) fn smaller_quota(member: &MemberOverview, members: &[MemberOverview]) -> Option<String> {
    let quota =
        |member: &MemberOverview| Some(member.status.as_ref()?.db_quota_bytes).filter(|quota| *quota > 0);
    let (own, largest) = (quota(member)?, members.iter().filter_map(quota).max()?);
    (own < largest).then(|| {
        format!(
            "The quotas differ: member {} has {}, and another has {}. Give all the same `quota-backend-bytes`. ",
            name_or_id(member),
            size(own),
            size(largest)
        )
    })
}

fn size(bytes: i64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}

/// `then` follows the commands that free the space.
pub(super) fn advice(status: Option<&MemberStatus>, health: Option<&MemberHealth>, then: &str) -> String {
    let defrag = format!("`quoratectl defrag --cluster`{then}");
    let revision = status.map_or("REVISION".to_owned(), |status| status.revision.to_string());
    let compact = format!("`quoratectl compaction --physical {revision}`, then {defrag}");
    let (used, quota) = status.map_or((0, 0), |status| (status.db_in_use_bytes, status.db_quota_bytes));
    let warning = "Compacted changes can no longer be rolled back.";
    // Only members with `compact-when-full` report this size. They free the space and clear the alarm by themselves.
    if let Some(live) = health.map(|health| health.live_bytes).filter(|live| *live > 0) {
        let (has_room, live, quota) = (live < quota / 100 * USED_PERCENT, size(live), size(quota));
        return match has_room {
            true => format!(
                "Current keys take only {live} of the quota of {quota}, so nothing has to be deleted. The members remove \
                 old revisions by themselves. Run `quoratectl alarm disarm`."
            ),
            false => format!(
                "Current keys take {live} of the quota of {quota}. If that is most of it, delete those that are not needed: \
                 `quoratectl du` shows their sizes. The members then free the space and clear an alarm by themselves."
            ),
        };
    }
    match health.map(|health| health.history_bytes.min(used)) {
        _ if used < quota / 4 * 3 => format!(
            "Only {} of the quota of {} are in use. Run {defrag}.",
            size(used),
            size(quota)
        ),
        Some(history @ 0..) if history >= used / 4 => format!(
            "Old revisions take {} of {}. Remove them with {compact}. To keep them from filling the store again, set \
             `compact-when-full` on all members. `quoratectl du` shows which prefixes they belong to. {warning}",
            size(history),
            size(used)
        ),
        Some(history @ 0..) => format!(
            "Old revisions take only {} of {}. Delete keys that are not needed: `quoratectl du` shows their sizes. Run \
             `quoratectl compaction --physical` with the new revision, then {defrag}. {warning}",
            size(history),
            size(used)
        ),
        _ => {
            format!(
                "Remove old revisions with {compact}. If that is not enough, delete keys and repeat it. With \
                 `compact-when-full`, Quorate's members remove old revisions by themselves. {warning}"
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_begins_with_what_fills_the_store() {
        for (used, history, expected) in [
            (
                8,
                7,
                "Old revisions take 7.0 MiB of 8.0 MiB. Remove them with `quoratectl compaction --physical 9`",
            ),
            (8, 1, "Old revisions take only 1.0 MiB of 8.0 MiB. Delete keys"),
            (8, -1, "Remove old revisions"),
            (
                1,
                0,
                "Only 1.0 MiB of the quota of 8.0 MiB are in use. Run `quoratectl defrag",
            ),
        ] {
            let status = MemberStatus {
                revision: 9,
                db_in_use_bytes: used << 20,
                db_quota_bytes: 8 << 20,
                ..Default::default()
            };
            let health = MemberHealth {
                history_bytes: history << 20,
                ..Default::default()
            };
            let advice = advice(Some(&status), Some(&health), "");
            assert!(advice.starts_with(expected), "{advice}");
        }
    }

    #[test]
    fn a_member_with_a_smaller_quota_is_named() {
        let members = [("a", 8), ("b", 2), ("c", 0)].map(|(name, quota)| MemberOverview {
            name: name.to_owned(),
            status: Some(MemberStatus {
                db_quota_bytes: quota << 20,
                ..Default::default()
            }),
            ..Default::default()
        });
        let [a, b, c] = members.each_ref().map(|member| smaller_quota(member, &members));
        assert_eq!((a, c), (None, None));
        assert!(
            b.unwrap()
                .contains("member b has 2.0 MiB, and another has 8.0 MiB")
        );
    }

    #[test]
    fn nothing_has_to_be_deleted_once_the_current_keys_fit() {
        for (live, expected) in [(7, "delete those"), (2, "`quoratectl alarm disarm`")] {
            let status = MemberStatus {
                db_in_use_bytes: 8 << 20,
                db_quota_bytes: 8 << 20,
                ..Default::default()
            };
            let health = MemberHealth {
                live_bytes: live << 20,
                ..Default::default()
            };
            let advice = advice(Some(&status), Some(&health), "");
            assert!(advice.contains(expected), "{advice}");
        }
    }
}
