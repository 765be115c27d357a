//! Requests whose memory could grow with the product of two counts.

use super::{Action, Load, PREFIXES, STALL, connect, key};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use etcd_client::{
    DeleteOptions, Error, LeaseTimeToLiveOptions, Permission, PutOptions, Txn, TxnOp, UserAddOptions,
    WatchOptions, WatchStream,
};
use futures::StreamExt;
use futures::future::join_all;
use support::SplitMix64;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// Writes keys with empty values under `name`.
async fn put_small_keys(endpoint: &str, name: &str, count: usize, lease: i64) -> Result<(), Error> {
    let mut client = connect(endpoint).await;
    for first in (0..count).step_by(1000) {
        let put = |number| {
            TxnOp::put(
                format!("{name}{number}"),
                "",
                Some(PutOptions::new().with_lease(lease)),
            )
        };
        let puts = Vec::from_iter((first..count.min(first + 1000)).map(put));
        client.txn(Txn::new().and_then(puts)).await?;
    }
    Ok(())
}

/// Opens a stream with up to `count` watchers, and stops at the first that is rejected.
async fn watch_prefixes(
    endpoint: &str,
    count: usize,
    options: &WatchOptions,
    name: impl Fn(usize) -> String,
) -> Result<WatchStream, Error> {
    let options = || Some(options.clone().with_prefix());
    let mut stream = connect(endpoint).await.watch(name(0), options()).await?;
    for first in (1..count).step_by(50) {
        let numbers = first..count.min(first + 50);
        for number in numbers.clone() {
            stream.watch(name(number), options()).await?;
        }
        for _ in numbers {
            if stream.message().await?.is_none_or(|response| response.canceled()) {
                return Ok(stream);
            }
        }
    }
    Ok(stream)
}

impl Load {
    /// Users and permissions, and then users and connections. What an earlier run has created is rejected.
    pub(super) async fn shared_role(&self, endpoint: &str, random: &mut SplitMix64) {
        let client = connect(endpoint).await;
        let _ = client.auth_client().role_add("shared").await;
        let grant = async |number: u64| {
            let permission = Permission::read_write(format!("app/{number:05}/")).with_prefix();
            client
                .auth_client()
                .role_grant_permission("shared", permission)
                .await
                .map(drop)
        };
        let add_user = async |number: u64| {
            let (name, mut auth) = (format!("user-{number:0100}"), client.auth_client());
            let _ = auth
                .user_add(&*name, "", Some(UserAddOptions::new().with_no_pwd()))
                .await;
            auth.user_grant_role(name, "shared").await.map(drop)
        };
        let grants = futures::stream::iter(0..400).map(&grant).buffer_unordered(64);
        let users = futures::stream::iter(0..1000).map(add_user).buffer_unordered(64);
        self.note(Action::SharedRole, grants.chain(users).collect::<Vec<_>>().await);
        self.note(Action::SharedRole, [grant(400 + random.below(100)).await]);
        let list = async |_| connect(endpoint).await.user_list().await.map(drop);
        self.note(Action::SharedRole, join_all((0..500).map(list)).await);
    }

    /// Keys and watchers: a transaction, and then a delete or the end of a lease, with 12,000 watchers that do not read.
    pub(super) async fn crowded_change(&self, endpoint: &str, random: &mut SplitMix64) -> Result<(), Error> {
        let mut client = connect(endpoint).await;
        let lease = client.lease_grant(3600, None).await?.id();
        let name = format!("crowded/{lease}/");
        put_small_keys(endpoint, &name, random.pick(&[2800, 20_000]), lease).await?;
        let options = random.pick(&[
            WatchOptions::with_prev_key,
            WatchOptions::with_fragment,
            WatchOptions::with_progress_notify,
        ])(WatchOptions::new());
        let (mut streams, count) = (Vec::new(), random.pick(&[4, 120]));
        for _ in 0..count {
            streams.push(watch_prefixes(endpoint, 12_000 / count, &options, |_| name.clone()).await);
        }
        match random.below(3) {
            0 => put_small_keys(endpoint, &name, 1000, lease).await?,
            1 => drop(
                client
                    .delete(name, Some(DeleteOptions::new().with_prefix()))
                    .await?,
            ),
            _ => {}
        }
        self.note(Action::CrowdedChange, [client.lease_revoke(lease).await]);
        sleep(STALL).await;
        self.note(Action::CrowdedChange, streams);
        Ok(())
    }

    /// Watchers and the length of their keys: as many as the member accepts.
    pub(super) async fn many_watchers(&self, endpoint: &str, random: &mut SplitMix64) {
        let (padding, options) = ("k".repeat(random.pick(&[0, 1000, 100_000])), WatchOptions::new());
        let watch = watch_prefixes(endpoint, 2_000_000, &options, |number| {
            format!("idle/{number}/{padding}/")
        });
        let stream = timeout(4 * STALL, watch).await;
        sleep(STALL).await;
        self.note(Action::ManyWatchers, stream);
    }

    /// Leased keys and connections.
    pub(super) async fn lease_lists(&self, endpoint: &str) -> Result<(), Error> {
        let mut client = connect(endpoint).await;
        let lease = client.lease_grant(3600, None).await?.id();
        put_small_keys(endpoint, &format!("listed/{lease}/"), 20_000, lease).await?;
        let list = async |_| {
            let options = LeaseTimeToLiveOptions::new().with_keys();
            connect(endpoint)
                .await
                .lease_time_to_live(lease, Some(options))
                .await
                .map(drop)
        };
        self.note(Action::LeaseLists, join_all((0..300).map(list)).await);
        client.lease_revoke(lease).await.map(drop)
    }

    /// Connections and the size of events: JSON watches that never read their socket, so that the kernel queues for them.
    pub(super) async fn unread_sockets(&self, endpoint: &str, prefix: usize) -> Result<(), Error> {
        let name = key(prefix, 0);
        let body = format!(
            r#"{{"create_request":{{"key":"{}"}}}}"#,
            BASE64_STANDARD.encode(&name)
        );
        let request = format!(
            "POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut sockets = Vec::new();
        for _ in 0..300 {
            let mut socket = TcpStream::connect(endpoint.trim_start_matches("http://")).await?;
            socket.write_all(request.as_bytes()).await?;
            sockets.push(socket);
        }
        let mut client = connect(endpoint).await;
        for round in 0..((4 << 20) / PREFIXES[prefix].0).min(500) {
            self.note(
                Action::UnreadSockets,
                [client.put(&*name, self.value(prefix, round), None).await],
            );
        }
        sleep(STALL).await;
        Ok(())
    }
}
