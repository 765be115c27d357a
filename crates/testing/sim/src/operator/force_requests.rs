//! Requests of `quorateutl member force` that stay behind while the cluster goes on.

use super::steps::Operator;
use crate::host::VOTERS;
use crate::oracle::Violation;
use crate::world::time::{BEGIN_UNIX, SECOND};

const HOUR_MS: u64 = 3_600_000;

impl Operator<'_> {
    /// Either an old server ignores the request, or the member stays down for long. All three voters must work afterwards.
    pub(super) fn forget_force_request(&mut self, host: usize) -> Result<(), Violation> {
        let all_work = |run: &Operator| (0..VOTERS).all(|other| run.is_working_voter(host, other));
        self.sim.hosts[host].crashes.plan(None);
        if !self.run_until(15 * SECOND, all_work)? {
            return Ok(());
        }
        self.stop(host);
        let is_ignored = self.sim.rng.percent(50);
        let at_ms = BEGIN_UNIX.as_millis() as u64 - if is_ignored { 0 } else { HOUR_MS };
        let volume = &self.sim.hosts[host].volume;
        let request = startup::request_force(&volume.dir, &volume.wal, model::Revision(1 << 40), at_ms);
        let request = request.map_err(|error| error.to_string())?;
        if is_ignored {
            let paths = [request.with_file_name("force-state"), request];
            let files = paths.map(|path| {
                (
                    std::fs::read(&path).and_then(|text| std::fs::remove_file(&path).map(|()| text)),
                    path,
                )
            });
            self.start(host);
            self.expect("the start of an old server", 15 * SECOND, all_work)?;
            self.run_for(SECOND)?;
            self.stop(host);
            for (text, path) in files {
                text.and_then(|text| std::fs::write(path, text))
                    .map_err(|error| error.to_string())?;
            }
        }
        self.run_for(5 * SECOND)?;
        self.start(host);
        self.sim.count("forgotten requests");
        self.expect(
            "the return of a member with a forgotten request",
            15 * SECOND,
            all_work,
        )
    }
}
