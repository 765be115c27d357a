//! A watcher that has seen a write, and returns after a recovery has lost it, and again after a compaction.

use crate::host::VOTERS;
use crate::host::writes::writes_of;
use crate::operator::steps::Operator;
use crate::oracle::Violation;
use crate::world::time::SECOND;
use model::pb::etcdserverpb as pb;
use mvcc::Read;
use node::Handle;

/// Returns the first response after the creation of a watch that has seen `revision`.
async fn resume(node: Handle, key: Vec<u8>, revision: i64) -> node::Result<Option<pb::WatchResponse>> {
    let (control, mut responses) = node.watch_hub().open(watch::StreamOptions::default());
    control.create(&pb::WatchCreateRequest {
        key: key.into(),
        start_revision: revision + 1,
        ..Default::default()
    });
    std::future::poll_fn(|cx| responses.poll_next(cx)).await;
    Ok(std::future::poll_fn(|cx| responses.poll_next(cx)).await)
}

impl Operator<'_> {
    /// Forces or restores one host without its latest writes. The watcher of a lost key must list again.
    pub(super) fn lose_watched_write(&mut self, host: usize) -> Result<(), Violation> {
        (0..VOTERS).for_each(|voter| self.sim.hosts[voter].crashes.plan(None));
        if !self.run_until(15 * SECOND, |run| run.is_undisturbed())? {
            return Ok(());
        }
        self.save_snapshot(host)?;
        self.cut_off(1 << host);
        let other = (host + 1) % VOTERS;
        let lost = |run: &Operator| {
            let (own, newer) = (
                run.sim.hosts[host].node()?.view(),
                run.sim.hosts[other].node()?.view(),
            );
            let write = writes_of(&*newer).difference(&writes_of(&*own)).last().copied()?;
            Some((write.to_be_bytes().to_vec(), newer.revision().0))
        };
        self.run_for(SECOND)?;
        self.run_until(15 * SECOND, |run| lost(run).is_some())?;
        let Some((key, seen)) = lost(self) else {
            return Ok(());
        };
        (0..VOTERS).for_each(|voter| self.stop(voter));
        self.heal();
        let keeps_revision = self.sim.rng.percent(50);
        self.sim.hosts[host].flags.keeps_revision = keeps_revision;
        match self
            .snapshots
            .last()
            .cloned()
            .filter(|_| self.sim.rng.percent(60))
        {
            Some(snapshot) => {
                let bump = *self.sim.rng.pick(&[0, 1000]);
                self.restore_on(host, &[host], (&snapshot, "second", bump))?;
                self.start(host);
            }
            None => self.begin_force(host),
        }
        let revision = |run: &Operator| {
            run.sim.hosts[host]
                .serving()
                .map_or(0, |node| node.view().revision().0)
        };
        let has_passed = self.run_until(90 * SECOND, |run| revision(run) > seen + 1)?;
        self.sim.hosts[host].flags.force = false;
        if has_passed && !keeps_revision {
            self.expect_reload(host, key.clone(), seen)?;
        }
        let request = pb::CompactionRequest {
            revision: revision(self),
            physical: false,
        };
        self.call(host, async move |node| {
            node.keys().compact(request, &node.root()).await
        })?;
        let is_compacted = |node: &Handle| node.view().compacted().0 > seen + 1;
        if !has_passed || !self.sim.hosts[host].serving().is_some_and(is_compacted) {
            return Ok(());
        }
        self.sim.count("watchers of lost writes");
        self.expect_reload(host, key, seen)
    }

    fn expect_reload(&mut self, host: usize, key: Vec<u8>, seen: i64) -> Result<(), Violation> {
        match self.call(host, async move |node| resume(node, key, seen).await)? {
            Some(Some(response)) if response.compact_revision > 0 => Ok(()),
            _ => Err(format!(
                "a watcher that has seen the lost revision {seen} does not list again"
            )),
        }
    }
}
