//! Two members get the same random requests. One is killed and the other stopped, and clients must not be able to tell
//! which was which.

use crate::applications::{enable_auth, log_in};
use e2e::{Setup, eventually};
use etcd_client::{
    AlarmAction, AlarmOptions, AlarmType, Client, CompactionOptions, DeleteOptions, LeaseGrantOptions,
    PutOptions,
};
use std::time::Duration;
use support::SplitMix64;

async fn request(client: &mut Client, random: &mut SplitMix64) {
    let (key, lease) = (format!("k{}", random.below(4)), random.below(3) as i64);
    let status = client.status().await.unwrap();
    let header = status.header().unwrap();
    // Rejections are results too.
    match random.below(20) {
        0 | 1 => drop(
            client
                .lease_grant(600, Some(LeaseGrantOptions::new().with_id(lease + 1)))
                .await,
        ),
        2 => drop(client.lease_revoke(lease).await),
        3 => drop(
            client
                .delete(key, Some(DeleteOptions::new().with_from_key()))
                .await,
        ),
        4 | 5 => drop(
            client
                .compact(header.revision(), Some(CompactionOptions::new().with_physical()))
                .await,
        ),
        6 | 7 => drop(client.defragment().await),
        8 => drop(client.user_add(key, "password", None).await),
        number @ 9..12 => {
            let action = if number == 9 {
                AlarmAction::Activate
            } else {
                AlarmAction::Deactivate
            };
            let mut options = AlarmOptions::new();
            options.with_member(header.member_id());
            drop(client.alarm(action, AlarmType::Nospace, Some(options)).await);
        }
        _ => drop(
            client
                .put(key, vec![0; 100_000], Some(PutOptions::new().with_lease(lease)))
                .await,
        ),
    }
}

async fn observations(seed: u64, crashes: bool) -> String {
    let setup = Setup::default()
        .flag("--bcrypt-cost=4")
        .flag("--quota-alarm-clear-delay=0s");
    let mut cluster = setup.start(1).await;
    enable_auth(&cluster).await;
    let (mut client, mut random) = (log_in(&cluster, 0, "first").await.unwrap(), SplitMix64(seed));
    for _ in 0..40 {
        request(&mut client, &mut random).await;
    }
    // A member saves its tokens for the first time just after authentication is enabled.
    let tokens = cluster.members[0].data_dir().join("member/tokens");
    eventually(Duration::from_secs(60), async || Ok(std::fs::metadata(&tokens)?)).await;
    // Otherwise the size may differ by a 32nd of the quota, because a replay outruns its compactions.
    let is_defragmented = random.one_in(2) && client.defragment().await.is_ok();
    let mut earlier = log_in(&cluster, 0, "first").await.unwrap();
    let revision = client.status().await.unwrap().header().unwrap().revision();
    match crashes {
        true => cluster.members[0].kill(),
        false => drop(cluster.members[0].stop().await),
    }
    cluster.members[0].start();
    let mut client = eventually(Duration::from_secs(60), || log_in(&cluster, 0, "first")).await;
    let (hash, status) = (
        client.hash_kv(revision).await.ok(),
        client.status().await.unwrap(),
    );
    let mut leases = Vec::from_iter(
        client
            .leases()
            .await
            .unwrap()
            .leases()
            .iter()
            .map(|lease| lease.id()),
    );
    leases.sort_unstable();
    // The first call may only find that its connection is gone.
    let _ = earlier.get("k0", None).await;
    format!(
        "revision {}, hash {:?}, size {:?}, {} alarms, leases {leases:?}, users {:?}, old token works: {}",
        status.header().unwrap().revision(),
        hash.map(|hash| (hash.hash(), hash.compact_version())),
        is_defragmented.then(|| status.db_size()),
        status.errors().len(),
        client.user_list().await.unwrap().users(),
        earlier.get("k0", None).await.is_ok(),
    )
}

/// Catches state that a replay of the log creates again, such as tokens, and state that has no entry in the log.
#[tokio::test(flavor = "multi_thread")]
async fn a_crash_looks_like_a_clean_restart() {
    for seed in support::seeds(0..8) {
        let (crashed, stopped) = tokio::join!(observations(seed, true), observations(seed, false));
        assert_eq!(crashed, stopped, "seed {seed}");
    }
}
