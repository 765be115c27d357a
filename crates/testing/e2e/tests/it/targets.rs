//! Tests that run twice: against a member, and against a gRPC proxy in front of it.

use e2e::{Member, eventually, get};
use std::time::Duration;

/// The server that the clients of a test connect to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Target {
    Member,
    Proxy,
}

impl Target {
    /// Starts the proxy in front of a member, if it is the target.
    pub(crate) async fn proxy(self, member: &Member, flags: &[&str]) -> Option<Member> {
        match self {
            Target::Member => None,
            Target::Proxy => Some(started(member.grpc_proxy(flags)).await),
        }
    }
}

/// Starts a proxy, and waits until it reaches the cluster.
pub(crate) async fn started(mut proxy: Member) -> Member {
    proxy.start();
    eventually(Duration::from_secs(60), async || {
        let (status, text) = get(proxy.client_port, "/health").await?;
        anyhow::ensure!(status == 200, "{text}");
        Ok(())
    })
    .await;
    proxy
}

/// Declares the tests `NAME::member` and `NAME::proxy` for each function `NAME(Target)`.
macro_rules! for_each_target {
    ($($name:ident,)*) => {$(
        mod $name {
            #[tokio::test(flavor = "multi_thread")]
            async fn member() {
                super::$name(crate::targets::Target::Member).await;
            }

            #[tokio::test(flavor = "multi_thread")]
            async fn proxy() {
                super::$name(crate::targets::Target::Proxy).await;
            }
        }
    )*};
}

pub(crate) use for_each_target;
