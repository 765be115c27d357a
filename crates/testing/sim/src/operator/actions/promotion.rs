//! The promotion of the standby site, and the rules for the history that it begins.

use super::standby::STANDBY;
use crate::host::VOTERS;
use crate::operator::steps::Operator;
use crate::oracle::Violation;
use crate::world::time::SECOND;
use model::pb::etcdserverpb as pb;
use model::pb::mvccpb::KeyValue;
use model::pb::quorate::sites::v1::PromoteRequest;
use mvcc::Read;
use node::Handle;
use prost::Message;
use std::collections::BTreeMap;

/// The hosts of the standby, as bits.
const STANDBY_BITS: u32 = 0b11000;

/// The key that each revision has written. Each write has a key of its own.
type Revisions = BTreeMap<i64, Vec<u8>>;

fn revisions(node: &Handle) -> Revisions {
    let found = node
        .view()
        .range(&crate::host::writes::range())
        .unwrap_or_default()
        .kvs;
    let kvs = found.into_iter().filter_map(|kv| KeyValue::decode(kv).ok());
    kvs.map(|kv| (kv.mod_revision, kv.key.to_vec())).collect()
}

/// Returns the first response after the creation of a watch that has seen `revision`.
async fn resume_watch(node: Handle, revision: i64) -> node::Result<Option<pb::WatchResponse>> {
    let (control, mut responses) = node.watch_hub().open(watch::StreamOptions::default());
    let pb::RangeRequest { key, range_end, .. } = crate::host::writes::range();
    control.create(&pb::WatchCreateRequest {
        key,
        range_end,
        start_revision: revision + 1,
        ..Default::default()
    });
    std::future::poll_fn(|cx| responses.poll_next(cx)).await;
    Ok(std::future::poll_fn(|cx| responses.poll_next(cx)).await)
}

impl Operator<'_> {
    /// Runs `site promote` for the replica with the longest log. Returns that one, unless it has refused.
    fn promote(&mut self, force: bool, may_crash: bool) -> Result<Option<usize>, Violation> {
        let state = |host: usize| {
            let node = self.sim.hosts[host].serving()?;
            let state = node.members().site_state(&node.root()).ok()?;
            Some((state.last_term, state.last_index, host, node.member_id().0))
        };
        let mut states: Vec<_> = STANDBY.filter_map(state).collect();
        states.sort_unstable();
        let Some((.., newest, _)) = states.pop() else {
            return Ok(None);
        };
        let mut request = PromoteRequest::default();
        (request.replicas, request.force) = (states.iter().map(|it| it.3).collect(), force);
        let before = self.sim.hosts[newest].node().and_then(Handle::founding);
        self.sim.record(&format!("h{newest} is promoted"));
        match self.sim.config.crash {
            Some(crash) => STANDBY.for_each(|host| self.sim.hosts[host].crashes.plan(Some(crash))),
            None => STANDBY
                .filter(|_| may_crash)
                .for_each(|host| self.plan_crash(host)),
        }
        // The member can end before it responds.
        self.call(newest, async move |node| {
            Ok(node.members().promote_site(&request, &node.root()).await)
        })?;
        let is_promoted = |run: &Operator| {
            run.sim.hosts[newest]
                .serving()
                .is_some_and(|it| it.founding() != before && it.is_leader())
        };
        Ok(self.run_until(6 * SECOND, is_promoted)?.then_some(newest))
    }

    /// Returns the newest history of the first site.
    fn old_history(&self) -> Revisions {
        let histories = (0..VOTERS).filter_map(|host| self.sim.hosts[host].node().map(revisions));
        histories.max_by_key(BTreeMap::len).unwrap_or_default()
    }

    /// Checks the history of a promoted member against the old one, and against the watchers of that.
    fn check_new_history(&mut self, host: usize, old: &Revisions) -> Result<(), Violation> {
        let Some(node) = self.sim.hosts[host].serving() else {
            return Ok(());
        };
        let (new, end) = (revisions(node), old.keys().next_back().copied().unwrap_or(0));
        if let Some((revision, _)) = new
            .iter()
            .find(|(at, key)| old.get(at).is_some_and(|it| it != *key))
        {
            return Err(format!(
                "the revision {revision} has another meaning at h{host} than in the old site"
            ));
        }
        // Writes after the end of the old history were not answered there.
        let kept = new.range(..=end).next_back().map_or(0, |(at, _)| *at);
        if let Some((revision, _)) = old.range(..=kept).find(|(at, _)| !new.contains_key(at)) {
            return Err(format!(
                "the history of h{host} has a hole at the revision {revision}"
            ));
        }
        for seen in [kept, end] {
            let response = self.call(host, async move |node| resume_watch(node, seen).await)?;
            if self.sim.hosts[host].serving().is_some()
                && response.flatten().is_none_or(|it| it.compact_revision == 0)
            {
                return Err(format!(
                    "a watcher that has seen the revision {seen} of the old site does not list again"
                ));
            }
        }
        Ok(())
    }

    fn expect_old_site_to_stop(&mut self, what: &str) -> Result<(), Violation> {
        self.expect(what, 15 * SECOND, |run| {
            (0..VOTERS).all(|it| run.sim.hosts[it].serving().is_none())
        })
    }

    /// The first site is cut off, and continues or fails. The operator promotes the standby, and later the old site returns.
    pub(super) fn lose_first_site(&mut self, host: usize) -> Result<(), Violation> {
        let is_undisturbed = self.is_undisturbed();
        if !self.add_replicas()? {
            return Ok(());
        }
        if !is_undisturbed {
            self.cut_off(STANDBY_BITS);
            self.run_for(SECOND)?;
            return self.promote(false, true).map(drop);
        }
        if self.sim.config.crash.is_none() && self.sim.rng.percent(30) && self.promote(false, true)?.is_some()
        {
            return Err("the standby was promoted beside a quorum".to_owned());
        }
        // One replica can be behind the other.
        self.cut_off(1 << (STANDBY.start + host % STANDBY.len()));
        self.run_for(SECOND / 2)?;
        self.cut_off(STANDBY_BITS);
        self.run_for(2 * SECOND)?;
        let (old, is_down) = (self.old_history(), self.sim.rng.percent(50));
        (0..VOTERS).filter(|_| is_down).for_each(|it| self.stop(it));
        // The event that has hit the first site may have restarted the replicas too.
        for replica in STANDBY {
            if self.sim.config.crash.is_none() && self.sim.rng.percent(30) {
                self.stop(replica);
                self.start(replica);
            }
        }
        self.expect("the restart of the replicas", 10 * SECOND, |run| {
            STANDBY
                .into_iter()
                .all(|it| run.sim.hosts[it].serving().is_some())
        })?;
        let Some(promoted) = self.promote(false, true)? else {
            return match STANDBY
                .into_iter()
                .any(|it| self.sim.hosts[it].started_at + 9 * SECOND > self.sim.now)
            {
                false => Err("the promotion does not finish".to_owned()),
                true => Ok(()),
            };
        };
        self.sim.count("promotions of the standby");
        // Before time passes, in which the promoted member can crash.
        let founding = self.sim.hosts[promoted].node().and_then(Handle::founding);
        if !is_down
            && self.sim.hosts[promoted]
                .flags
                .backup
                .as_ref()
                .is_some_and(|it| it.read(|reader| reader.listing()).is_ok())
        {
            self.expect_old_site_to_stop("the stop of the old site through the backup")?;
        }
        let follows = |run: &Operator, host: usize| {
            let node = run.sim.hosts[host].serving();
            node.is_some_and(|node| node.founding() == founding && node.leader().is_some())
        };
        // The other replica stops if the old site reaches it first, and sends it further entries.
        let is_healed = self.sim.rng.percent(50);
        if is_healed {
            self.heal();
        }
        let has_stopped = |run: &Operator, host: usize| {
            is_healed && !is_down && run.sim.hosts[host].volume.yielded_at.is_some()
        };
        self.expect("the start of the other replica", 15 * SECOND, |run| {
            STANDBY
                .into_iter()
                .all(|it| follows(run, it) || has_stopped(run, it))
        })?;
        if STANDBY.into_iter().all(|it| follows(self, it)) && !self.switch_to(STANDBY, 20)? {
            return Err("the promoted site does not grow".to_owned());
        }
        for host in STANDBY {
            if follows(self, host) {
                self.check_new_history(host, &old)?;
            }
        }
        self.heal();
        (0..VOTERS).for_each(|it| self.start(it));
        self.run_for(SECOND)?;
        self.expect_old_site_to_stop("the stop of the old site")?;
        self.start_replica(
            0,
            if STANDBY.into_iter().all(|it| follows(self, it)) {
                STANDBY
            } else {
                promoted..promoted + 1
            },
        )?;
        self.expect("the return of the old site as a standby", 15 * SECOND, |run| {
            run.serves_as_replica(0)
        })
    }

    /// The operator forces a promotion beside a healthy first site, from which the other replica keeps getting entries.
    pub(super) fn force_promotion(&mut self, _: usize) -> Result<(), Violation> {
        let is_undisturbed = self.is_undisturbed();
        if !self.add_replicas()? {
            return Ok(());
        }
        self.sim.quiet_until = self.sim.now + SECOND * self.sim.rng.below(2) * 4;
        self.run_for(SECOND / 2)?;
        // Without the hold, it is like one that has restarted since.
        let is_held = self.sim.config.crash.is_none() && self.sim.rng.percent(50);
        for host in STANDBY.filter(|_| is_held) {
            self.sim.hosts[host].crashes.plan(None);
            let mut request = PromoteRequest::default();
            request.hold = true;
            self.call(host, async move |node| {
                Ok(node.members().promote_site(&request, &node.root()).await)
            })?;
        }
        let Some(promoted) = self.promote(true, !is_held)?.filter(|_| is_undisturbed) else {
            return Ok(());
        };
        self.expect_old_site_to_stop("the stop of the old site")?;
        self.run_for(3 * SECOND)?;
        let has_yielded = |it: usize| self.sim.hosts[it].volume.yielded_at.is_some();
        if is_held && STANDBY.into_iter().any(has_yielded) {
            return Err("a replica that has held its log does not follow".to_owned());
        }
        // The other replica follows if its log allows that, and otherwise keeps its data.
        let has_outcome = |it: usize| {
            self.sim.hosts[it].serving().is_some() || self.sim.hosts[it].volume.yielded_at.is_some()
        };
        let is_calm = STANDBY.into_iter().all(|it| {
            self.sim.hosts[it].volume.yielded_at.is_some()
                || self.sim.hosts[it].started_at + 2 * SECOND < self.sim.now
        });
        match is_calm
            && (self.sim.hosts[promoted].serving().is_none() || !STANDBY.into_iter().all(has_outcome))
        {
            true => Err("the standby does not serve after a forced promotion".to_owned()),
            false => Ok(()),
        }
    }
}
