//! Clients that stay within all limits, but are hard on a member.

use super::connect;
use super::ledger::revision;
use e2e::wire::{RawHttp2Client, field, number};
use etcd_client::{Client, GetOptions, Txn, TxnOp};
use futures::future::join_all;
use std::net::SocketAddr;
use std::time::Duration;
use support::SplitMix64;
use tokio::time::{Instant, sleep_until};

fn incompressible(random: &mut SplitMix64, bytes: usize) -> Vec<u8> {
    let mut value = vec![0; bytes / 8 * 8];
    value
        .chunks_mut(8)
        .for_each(|word| word.copy_from_slice(&random.next().to_le_bytes()));
    value
}

/// Writes the keys that these clients read: about 10,000, with 2 MB.
pub(crate) async fn write_bulk(mut client: Client) -> anyhow::Result<()> {
    let mut random = SplitMix64(0);
    for block in 0..80 {
        let put = |key| {
            TxnOp::put(
                format!("bulk/{block}/{key}"),
                incompressible(&mut random, 200),
                None,
            )
        };
        client
            .txn(Txn::new().and_then((0..128).map(put).collect::<Vec<_>>()))
            .await?;
    }
    Ok(())
}

/// Makes calls with large responses, and reads none of them. Returns the open connection.
pub(crate) async fn stall(
    address: SocketAddr,
    methods: &[&str],
    window: u32,
) -> anyhow::Result<RawHttp2Client> {
    let mut wire = RawHttp2Client::over(tokio::net::TcpStream::connect(address).await?, window).await?;
    let range = [field(1, b"bulk/"), field(2, b"bulk0")].concat();
    let watch = field(1, &[field(1, b"\0"), field(2, b"\0"), number(6, 1)].concat());
    for (stream, method) in (1..).step_by(2).zip(methods) {
        let is_watch = *method == "Watch/Watch";
        let request = if is_watch { &watch } else { &range };
        wire.request(stream, &format!("/etcdserverpb.{method}"), request, !is_watch)
            .await?;
    }
    Ok(wire)
}

/// Overwrites one key at up to 20 MB/s, and compacts often enough to stay far below the quota.
pub(crate) async fn write_large(
    mut client: Client,
    duration: Duration,
    random: &mut SplitMix64,
) -> anyhow::Result<()> {
    let value = incompressible(random, 500_000);
    let end = Instant::now() + duration;
    while Instant::now() < end {
        let mut newest = 0;
        for _ in 0..5 {
            let next = Instant::now() + Duration::from_millis(25);
            newest = revision(client.put("large", value.clone(), None).await?.header());
            sleep_until(next).await;
        }
        client.compact(newest, None).await?;
    }
    Ok(())
}

/// Makes all members flush, by compacting more than a 32nd of the quota. Before that, a short log gets the chance to release
/// the segments that these writes have filled, which it must not take.
pub(crate) async fn cause_flush(mut client: Client, random: &mut SplitMix64) -> anyhow::Result<()> {
    let value = incompressible(random, 500_000);
    let mut newest = 0;
    for _ in 0..5 {
        newest = revision(client.put("large", value.clone(), None).await?.header());
    }
    fill_log(&client).await;
    client.compact(newest, None).await?;
    Ok(())
}

/// Writes more entries than a short log keeps.
pub(crate) async fn fill_log(client: &Client) {
    for _ in 0..3 {
        join_all((0..10).map(|_| async { client.clone().put("filler", "", None).await })).await;
    }
}

/// Sends so many transactions with long scans at once that applying them takes about `duration`.
pub(crate) async fn write_slowly(address: SocketAddr, duration: Duration) -> anyhow::Result<()> {
    let scan = GetOptions::new().with_prefix().with_min_mod_revision(i64::MAX);
    let mut operations = vec![TxnOp::get("bulk/", Some(scan)); 60];
    operations.push(TxnOp::put("slow", "", None));
    let txn = Txn::new().and_then(operations);
    let client = connect(address).await;
    let began = Instant::now();
    client.clone().txn(txn.clone()).await?;
    let count = duration.div_duration_f64(began.elapsed()).min(300.0) as usize;
    join_all((0..count).map(|_| async { client.clone().txn(txn.clone()).await })).await;
    Ok(())
}

/// Makes up to a thousand linearizable reads per second, one after the other.
pub(crate) async fn read_often(mut client: Client, duration: Duration) -> anyhow::Result<()> {
    let end = Instant::now() + duration;
    while Instant::now() < end {
        let next = Instant::now() + Duration::from_millis(10);
        for _ in 0..10 {
            client.get("0", None).await?;
        }
        sleep_until(next).await;
    }
    Ok(())
}
