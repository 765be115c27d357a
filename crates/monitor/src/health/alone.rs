//! Finds a member that was started alone before it was configured as part of a cluster.
//!
//! The start refuses such a member if the mistake is certain. Otherwise it serves, because the operator may be about to add
//! the other members.

/// Returns the warning for a member whose `--initial-cluster` names these other members.
pub fn lone_member_warning(node: &node::Handle, listed: &[String]) -> Option<String> {
    let cluster = node.cluster();
    // A cluster that was forced or scaled down has had other members, and often keeps its old settings.
    let was_always_alone = cluster.members().all(|member| member.id == node.member_id())
        && cluster.members().len() == 1
        && cluster.removed().next().is_none();
    if listed.is_empty() || !was_always_alone {
        return None;
    }
    Some(format!(
        "it is a cluster of its own, and does not share its writes with {}, because its data directory was created \
         without this initial-cluster. To form one cluster, stop the members, run `quorateutl member set-aside` on each, \
         and start them empty. To keep this member's data, restore its snapshot on all of them instead. If it should run \
         alone, remove the others from initial-cluster. See docs/recover/troubleshooting.md#each-member-is-a-cluster-of-its-own",
        listed.join(", ")
    ))
}
