//! State of the cluster, from the status of each member.

use super::Result;
use bytes::Bytes;
use rpc_client::pb::etcdserverpb::{
    AlarmRequest, LeaseLeasesRequest, Member, MemberListRequest, RangeRequest, StatusRequest, StatusResponse,
};
use rpc_client::pb::quorate::console::v1::{MemberOverview, MemberStatus, OverviewResponse};
use rpc_client::{Client, Options};
use std::collections::HashMap;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// Time limit for the status of a member.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for which the numbers of keys and leases are kept: etcd counts by reading its whole index.
const COUNTS_AGE: Duration = Duration::from_secs(30);

/// Connections and results that are kept between two overviews.
pub(crate) struct Observer {
    options: Options,
    /// By client URLs. A new connection would need a new login.
    clients: Mutex<HashMap<Vec<String>, Client>>,
    counts: Mutex<Option<(Instant, [i64; 2])>>,
}

impl Observer {
    pub(crate) fn new(options: Options) -> Observer {
        Observer {
            options,
            clients: Mutex::default(),
            counts: Mutex::default(),
        }
    }

    pub(crate) async fn overview(&self, client: &Client) -> Result<OverviewResponse> {
        let own = client.status(StatusRequest {}).await?;
        let members = client
            .member_list(MemberListRequest { linearizable: false })
            .await?
            .members;
        let members = futures::future::join_all(members.into_iter().map(|member| self.member(member, &own)));
        let [keys, leases] = self.counts(client).await;
        let mut overview = OverviewResponse {
            header: own.header,
            cluster_version: own.version.rsplit_once('.').unwrap_or_default().0.to_owned(),
            leader: own.leader,
            members: members.await,
            keys,
            leases,
            ..Default::default()
        };
        // The list of alarms needs a quorum, and goes through the log. The status names them too.
        if own.leader != 0 && !own.errors.is_empty() {
            overview.alarms = client.alarm(AlarmRequest::default()).await?.alarms;
        }
        overview.problems = console::problems(&overview);
        Ok(overview)
    }

    async fn member(&self, member: Member, own: &StatusResponse) -> MemberOverview {
        let status = match member.id == own.header.unwrap_or_default().member_id {
            true => Ok(Ok(own.clone())),
            false => tokio::time::timeout(STATUS_TIMEOUT, self.status(&member.client_urls)).await,
        };
        let status = status.unwrap_or(Err(rpc_client::Error::Timeout));
        MemberOverview {
            id: member.id,
            name: member.name,
            peer_urls: member.peer_urls,
            client_urls: member.client_urls,
            is_learner: member.is_learner,
            error: status
                .as_ref()
                .err()
                .map(|error| format!("from this machine, {error}"))
                .unwrap_or_default(),
            status: status.ok().map(|status| MemberStatus {
                lag: own.raft_index.saturating_sub(status.raft_applied_index),
                version: status.version,
                db_bytes: status.db_size,
                db_in_use_bytes: status.db_size_in_use,
                db_quota_bytes: status.db_size_quota,
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    async fn status(&self, urls: &[String]) -> rpc_client::Result<StatusResponse> {
        let known = self.clients.lock().await.remove(urls);
        let options = Options {
            endpoints: urls.to_vec(),
            ..self.options.clone()
        };
        let client = match known {
            Some(client) => client,
            None => Client::connect(options).await?,
        };
        let status = client.status(StatusRequest {}).await?;
        self.clients.lock().await.insert(urls.to_vec(), client);
        Ok(status)
    }

    /// Returns the numbers of keys and leases; -1 for one that this user may not read.
    async fn counts(&self, client: &Client) -> [i64; 2] {
        let mut kept = self.counts.lock().await;
        if let Some((_, counts)) = kept.filter(|(at, _)| at.elapsed() < COUNTS_AGE) {
            return counts;
        }
        let all = RangeRequest {
            count_only: true,
            serializable: true,
            // From the first key on.
            key: Bytes::from_static(&[0]),
            range_end: Bytes::from_static(&[0]),
            ..Default::default()
        };
        let client = client.with_timeout(Some(STATUS_TIMEOUT));
        let (keys, leases) = tokio::join!(client.range(all), client.lease_leases(LeaseLeasesRequest {}));
        let counts = [
            keys.map_or(-1, |keys| keys.count),
            leases.map_or(-1, |found| found.leases.len() as i64),
        ];
        kept.insert((Instant::now(), counts)).1
    }
}
