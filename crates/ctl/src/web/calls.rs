//! The methods of the JSON API that the pages use.

use super::json::{CallError, Codec, UNIMPLEMENTED};
use futures::StreamExt;
use futures::stream::BoxStream;
use rpc_client::Client;

/// Response to a call.
pub(crate) enum Reply {
    /// One JSON document.
    Whole(String),
    /// Lines with one JSON document each.
    Lines(BoxStream<'static, String>),
}

/// Sends the request in `body` to the method at `path`, which follows `/v3/`.
pub(crate) async fn call(
    client: &Client,
    codec: &Codec,
    path: &str,
    body: &[u8],
) -> Result<Reply, CallError> {
    macro_rules! unary {
        ($method:ident) => {{
            let response = client.$method(codec.parse(body)?).await?;
            Reply::Whole(codec.print(&response)?.to_string())
        }};
    }
    macro_rules! stream {
        ($method:ident) => {{
            // A search takes as long as the page waits for it.
            let responses = client.with_timeout(None).$method(codec.parse(body)?).await?;
            let codec = codec.clone();
            let lines = responses.map(move |response| {
                let response = response.map_err(|status| rpc_client::Error::from(status).into());
                codec.print_result(response) + "\n"
            });
            Reply::Lines(lines.boxed())
        }};
    }
    Ok(match path {
        "auth/enable" => unary!(auth_enable),
        "auth/role/add" => unary!(role_add),
        "auth/role/delete" => unary!(role_delete),
        "auth/role/get" => unary!(role_get),
        "auth/role/grant" => unary!(role_grant_permission),
        "auth/role/list" => unary!(role_list),
        "auth/role/revoke" => unary!(role_revoke_permission),
        "auth/user/add" => unary!(user_add),
        "auth/user/changepw" => unary!(user_change_password),
        "auth/user/delete" => unary!(user_delete),
        "auth/user/get" => {
            let (user, has_no_password) = client.user_get_with_login(codec.parse(body)?).await?;
            let mut user = codec.print(&user)?;
            user["no_password"] = has_no_password.into();
            Reply::Whole(user.to_string())
        }
        "auth/user/grant" => unary!(user_grant_role),
        "auth/user/list" => unary!(user_list),
        "auth/user/revoke" => unary!(user_revoke_role),
        "cluster/member/add" => unary!(member_add),
        "cluster/member/promote" => unary!(member_promote),
        "cluster/member/remove" => unary!(member_remove),
        "console/authors" => unary!(authors),
        "console/diff" => stream!(diff),
        "console/history" => stream!(history),
        "console/leased-keys" => unary!(leased_keys),
        "console/load" => unary!(load),
        "console/locks" => unary!(locks),
        "console/overview" => unary!(overview),
        "console/owners" => unary!(owners),
        "console/search" => stream!(search),
        "console/sizes" => {
            // Reading a long history takes as long as the page waits for it.
            let response = client.with_timeout(None).sizes(codec.parse(body)?).await?;
            Reply::Whole(codec.print(&response)?.to_string())
        }
        "console/slow-requests" => unary!(slow_requests),
        "console/tree" => unary!(tree),
        "console/value" => unary!(value),
        "console/watchers" => unary!(watchers),
        "kv/range" => unary!(range),
        "kv/txn" => unary!(txn),
        "lease/leases" => unary!(lease_leases),
        "lease/timetolive" => unary!(lease_time_to_live),
        "maintenance/transfer-leadership" => unary!(move_leader),
        _ => {
            return Err(CallError::new(
                UNIMPLEMENTED,
                "the console does not use this method",
            ));
        }
    })
}
