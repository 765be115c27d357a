//! Every scenario runs against Quorate and two versions of etcd. It judges by what a program is told, and by what a third-party
//! client finds in the cluster.

/// Declares a test with each store for each `async fn(Store)`.
macro_rules! on_each_store {
    ($($scenario:ident),*) => {$(
        mod $scenario {
            #[tokio::test]
            async fn quorate() {
                super::$scenario(crate::world::Store::Quorate).await;
            }

            #[prerequisites::needs(etcd)]
            #[tokio::test]
            async fn etcd() {
                super::$scenario(crate::world::Store::Etcd).await;
            }

            #[prerequisites::needs(etcd_3_4)]
            #[tokio::test]
            async fn etcd_3_4() {
                super::$scenario(crate::world::Store::Etcd34).await;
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

use client::ClientBug;
use world::Store::Quorate;

seeded_bugs::test_detection!(the_scenarios_find_each_seeded_bug, ClientBug, || {
    let scenario = async {
        match ClientBug::ALL.iter().find(|bug| bug.is_on()).unwrap() {
            ClientBug::CanceledWaitStays | ClientBug::CleanupReleasesHolder => {
                cancellation::calls_that_share_a_session_leave_only_granted_keys(Quorate).await
            }
            ClientBug::ResumesAfterRestore | ClientBug::KeepsDeletedKeys => {
                faults::a_restore_leaves_nobody_waiting(Quorate).await
            }
            ClientBug::DeposedHolderNotTold => {
                sharing::a_deposed_leader_knows_in_any_style_of_use(Quorate).await
            }
            ClientBug::CacheSkipsComparison => {
                sharing::a_cache_notices_a_restore_that_it_slept_through(Quorate).await
            }
            ClientBug::FightsOverKey => recipes::a_registration_returns_but_does_not_fight(Quorate).await,
            ClientBug::UnfencedWrite => recipes::a_lost_lock_stops_its_work_and_its_writes(Quorate).await,
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| runtime.block_on(scenario))).is_err()
});

#[expect(dead_code, reason = "`main` reads its endpoints from the environment")]
mod balance {
    include!("../../../../quorate-client/examples/balance.rs");

    #[tokio::test]
    async fn the_example_reaches_exactly_the_registered_servers() {
        let (_cluster, client) = crate::Quorate.start().await;
        crate::world::soon(run(&client)).await.unwrap();
    }
}
