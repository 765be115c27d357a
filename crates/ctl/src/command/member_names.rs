//! Names of members, which people know better than their IDs.

use super::args::member_id;
use crate::context::Context;
use crate::exit::{Failure, Result};
use rpc_client::Client;
use rpc_client::pb::etcdserverpb::{Member, MemberListRequest};

/// Returns the ID of the member that an argument names. An ID comes first, as in etcdctl.
pub(crate) async fn resolve(context: &Context, text: &str) -> Result<u64> {
    /// IDs have up to 16 digits, and hardly ever fewer than this. Names such as `db1` are hexadecimal too.
    const ID_DIGITS_MIN: usize = 12;
    let id = member_id(text);
    if id.is_ok() && text.len() >= ID_DIGITS_MIN {
        return id;
    }
    // An outdated list could give the name to a member that has been replaced.
    let request = MemberListRequest { linearizable: true };
    match context.client().await?.member_list(request).await {
        Ok(list) => MemberNames(list.members).find(text),
        Err(error) => id.map_err(|_| error.into()),
    }
}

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

    fn find(&self, text: &str) -> Result<u64> {
        let id = member_id(text);
        if self
            .0
            .iter()
            .any(|member| id.as_ref().is_ok_and(|id| *id == member.id))
        {
            return id;
        }
        let named = self
            .0
            .iter()
            .filter(|member| member.name == text && !text.is_empty());
        match Vec::from_iter(named.map(|member| member.id))[..] {
            [only] => Ok(only),
            [] => id.map_err(|_| {
                let all = Vec::from_iter(self.0.iter().map(|member| member.id));
                Failure::settings(format!(
                    "no member has the name or ID {text:?}. The members are {}. A new member is listed by its ID until it \
                     has joined",
                    self.list(&all)
                ))
            }),
            _ => Err(Failure::arguments(format!(
                "several members are named {text}; use an ID from `member list`"
            ))),
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: `member remove` takes another member than the operator means.
    #[test]
    fn an_id_precedes_a_name_and_a_name_must_be_unique() {
        let members = [(0xa1, "db1"), (2, "a1"), (3, "twin"), (4, "twin"), (5, "")];
        let names = MemberNames(Vec::from(members.map(|(id, name)| Member {
            id,
            name: name.to_owned(),
            ..Default::default()
        })));
        let found = ["db1", "a1", "ff", "twin", "nobody", ""].map(|text| names.find(text).ok());
        assert_eq!(found, [Some(0xa1), Some(0xa1), Some(0xff), None, None, None]);
    }
}
