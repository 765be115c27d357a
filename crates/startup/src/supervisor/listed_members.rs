//! Looks for the members that `--initial-cluster` lists, and applies the rules of `initial_members.rs` to what it finds.

use super::initial_members::{InitialMembersBug, has_always_been_alone};
use super::polls::POLL_TIMEOUT;
use super::{Supervisor, TICK};
use crate::founding::Stage;
use crate::{Answer, Error, Node, Refusal};
use futures::future::join_all;
use std::time::Duration;
use support::Unsafe;
use support::seeded_bugs::seeded_bug;
use tokio::time::{sleep, timeout};
use tracing::warn;

/// Time in which it is normal that initial members have not found each other yet.
const QUIET_TIME: Duration = Duration::from_secs(5);
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);

impl Supervisor {
    /// Lets the member serve, or stops it if it is a cluster of its own by mistake.
    #[seeded_bug(InitialMembersBug::LoneMemberNeedsRival, others.is_contradiction => false)]
    pub(super) async fn check_listed_others(&self, node: &dyn Node) -> Option<()> {
        let others = self.listed_others.as_ref()?;
        // The end of its log may add a member, and is applied only after the election.
        let is_alone = loop {
            let view = node.view()?;
            let is_alone = has_always_been_alone(&view.cluster);
            if view.is_ready || !is_alone {
                break is_alone;
            }
            sleep(TICK).await;
        };
        if is_alone && (others.is_contradiction || self.finds_lone_member(&others.urls).await) {
            return self.fail(Error::Refused(
                Refusal::Alone,
                format!(
                    "this member was bootstrapped alone, so it would not share its writes with {}, which --initial-cluster \
                     lists. To form one empty cluster, stop the members, run `quorateutl member set-aside` on each, and \
                     start them with --initial-cluster-state=new. To keep this member's data, remove the others from \
                     --initial-cluster, start it, and add them with `quoratectl member add`. See \
                     docs/recover/troubleshooting.md#each-member-is-a-cluster-of-its-own",
                    others.urls.join(", ")
                ),
            ));
        }
        self.fits_list.send_replace(true);
        Some(())
    }

    #[seeded_bug(InitialMembersBug::RivalsIgnored, own.is_foreign_to(..) => false)]
    async fn finds_lone_member(&self, urls: &[String]) -> bool {
        let own = &self.initial.profile;
        let probes = urls
            .iter()
            .map(|url| timeout(POLL_TIMEOUT, self.network.probe(url, None)));
        join_all(probes).await.into_iter().any(|answer| match answer {
            Ok(Answer::Running(other)) => other.members.len() == 1 && own.is_foreign_to(&other),
            _ => false,
        })
    }

    /// Logs the members for which the bootstrap waits, until it has happened.
    pub(super) async fn report_missing_members(&self) {
        let mut pause = QUIET_TIME;
        while *self.stage().borrow() == Stage::New {
            sleep(pause).await;
            let state = self.state.lock().await;
            let missing = state.as_ref().map(|state| state.guard.missing_founders());
            let Some(missing) = missing.filter(|missing| !missing.is_empty()) else {
                continue;
            };
            let reason = format!(
                "a new cluster needs all initial members, because one that is down may have data: start {}, or check the \
                 firewall and the certificates. If --initial-cluster is wrong, correct it and empty this data directory. To \
                 begin with a majority anyway, use {}",
                missing.join(", "),
                Unsafe::PartialBootstrap
            );
            warn!(reason, "waiting to start");
            pause = REMINDER_INTERVAL;
        }
    }
}
