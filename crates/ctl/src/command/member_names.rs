//! Names of members, which people know better than their IDs.

use client::Client;
use client::pb::etcdserverpb::{Member, MemberListRequest};

#[derive(Default)]
pub(crate) struct MemberNames(Vec<Member>);

impl MemberNames {
    /// Needs no quorum. If the list cannot be read, members are shown by their IDs.
    pub(crate) async fn fetch(client: &Client) -> MemberNames {
        let list = client
            .member_list(MemberListRequest { linearizable: false })
            .await;
        MemberNames(list.unwrap_or_default().members)
    }

    pub(crate) fn of(&self, id: u64) -> String {
        let member = self
            .0
            .iter()
            .find(|member| member.id == id && !member.name.is_empty());
        member.map_or_else(
            || format!("{id:x}"),
            |member| crate::print::console::printable(member.name.as_bytes()),
        )
    }

    pub(crate) fn list(&self, ids: &[u64]) -> String {
        ids.iter().map(|id| self.of(*id)).collect::<Vec<_>>().join(", ")
    }
}
