//! Every scenario runs against Quorate and two versions of etcd. It judges by what a program is told, and by what a third-party
//! client finds in the cluster.

/// Declares a test with each store for each `async fn(Store)`.
macro_rules! on_each_store {
    ($($scenario:ident),*) => {$(
        mod $scenario {
            #[tokio::test]
            async fn quorate() {
                super::$scenario(crate::rust_client::world::Store::Quorate).await;
            }

            #[prerequisites::needs(etcd)]
            #[tokio::test]
            async fn etcd() {
                super::$scenario(crate::rust_client::world::Store::Etcd).await;
            }

            #[prerequisites::needs(etcd_3_4)]
            #[tokio::test]
            async fn etcd_3_4() {
                super::$scenario(crate::rust_client::world::Store::Etcd34).await;
            }
        }
    )*};
}

mod cancellation;
mod command;
mod faults;
mod jobs;
mod neighbors;
mod recipes;
mod relay;
mod sharing;
mod world;

#[expect(dead_code, reason = "`main` reads its endpoints from the environment")]
mod balance {
    include!("../../../../../quorate-client/examples/balance.rs");

    #[tokio::test]
    async fn the_example_reaches_exactly_the_registered_servers() {
        let (_cluster, client) = crate::rust_client::world::Store::Quorate.start().await;
        crate::rust_client::world::soon(run(&client)).await.unwrap();
    }
}
