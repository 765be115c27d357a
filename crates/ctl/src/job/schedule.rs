//! When the processes of a job get which signal. Times are those of [`super::now`].

use std::time::Duration;

/// Time for the other processes to end by themselves after the command, as a `tee` for its output does.
const LEFTOVER_DELAY: Duration = Duration::from_secs(1);
/// Time between SIGTERM and SIGKILL for them. It is that of `docker stop`.
const LEFTOVER_GRACE: Duration = Duration::from_secs(10);
/// Interval of SIGKILL, which is repeated because a process can start another just before it is hit.
pub(super) const KILL_INTERVAL: Duration = Duration::from_millis(20);
/// Time after which processes that survive SIGKILL are reported.
pub(super) const KILL_TIMEOUT: Duration = Duration::from_secs(2);

/// Something that the supervisor does at a certain time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Step {
    ReportOverdue,
    /// Sends SIGTERM to all processes.
    Terminate,
    /// Sends SIGKILL to all processes.
    Kill,
    ReportStuck,
}

/// The pending steps of one run of a job.
#[derive(Default)]
pub(super) struct Schedule {
    steps: Vec<(Duration, Step)>,
    /// Time between the report that the job is overdue and its deadline.
    deadline_grace: Duration,
    has_terminated: bool,
    is_stuck: bool,
}

impl Schedule {
    pub(super) fn on_exit(&mut self, now: Duration) {
        self.stop(now + LEFTOVER_DELAY, LEFTOVER_GRACE);
    }

    /// Stops the job from `begin` on, unless that is planned for an earlier time.
    pub(super) fn stop(&mut self, begin: Duration, grace: Duration) {
        if !self.has_terminated {
            self.add(begin, Step::Terminate);
        }
        self.add(begin + grace, Step::Kill);
    }

    pub(super) fn set_deadline(&mut self, at: Duration, grace: Duration) {
        self.steps.retain(|(_, step)| *step != Step::ReportOverdue);
        self.add(at.saturating_sub(grace), Step::ReportOverdue);
        self.deadline_grace = grace;
    }

    /// Returns the time of the next step.
    pub(super) fn next_time(&self) -> Option<Duration> {
        self.steps.first().map(|(at, _)| *at)
    }

    /// Removes a step that is due.
    pub(super) fn take(&mut self, now: Duration) -> Option<Step> {
        let (at, step) = (self.next_time()? <= now).then(|| self.steps.remove(0))?;
        match step {
            Step::ReportOverdue => self.stop(at, self.deadline_grace),
            Step::Terminate => self.has_terminated = true,
            // A process that cannot be killed may run for days.
            Step::Kill if self.is_stuck => self.add(now + KILL_TIMEOUT, Step::Kill),
            Step::Kill => {
                self.add(now + KILL_INTERVAL, Step::Kill);
                self.add(now + KILL_TIMEOUT, Step::ReportStuck);
            }
            Step::ReportStuck => self.is_stuck = true,
        }
        Some(step)
    }

    /// Plans a step. Of two times for the same step, the earlier counts.
    fn add(&mut self, at: Duration, step: Step) {
        match self.steps.iter_mut().find(|(_, planned)| *planned == step) {
            Some((time, _)) => *time = at.min(*time),
            None => self.steps.push((at, step)),
        }
        self.steps.sort_unstable();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    /// Returns the steps up to a time with their seconds, without the repetitions of SIGKILL.
    fn steps_until(schedule: &mut Schedule, end: u64) -> Vec<(u64, Step)> {
        let mut steps = Vec::new();
        while let Some(now) = schedule.next_time().filter(|at| *at <= seconds(end)) {
            let step = schedule.take(now).unwrap();
            if step != Step::Kill || steps.iter().all(|(_, earlier)| *earlier != step) {
                steps.push((now.as_secs(), step));
            }
        }
        steps
    }

    #[test]
    fn a_command_may_take_any_time_to_stop_but_its_leftovers_may_not() {
        let mut schedule = Schedule::default();
        assert_eq!(steps_until(&mut schedule, 1000), []);
        schedule.on_exit(seconds(1000));
        assert_eq!(schedule.take(seconds(1000)), None);
        assert_eq!(
            steps_until(&mut schedule, 1100),
            [
                (1001, Step::Terminate),
                (1011, Step::Kill),
                (1013, Step::ReportStuck)
            ]
        );
    }

    #[test]
    fn only_the_latest_deadline_counts_and_nothing_outlasts_it() {
        let mut schedule = Schedule::default();
        schedule.set_deadline(seconds(10), seconds(1));
        schedule.set_deadline(seconds(20), seconds(1));
        schedule.on_exit(seconds(15));
        assert_eq!(
            steps_until(&mut schedule, 21),
            [(16, Step::Terminate), (19, Step::ReportOverdue), (20, Step::Kill)]
        );
    }

    #[test]
    fn the_end_of_the_command_does_not_delay_a_stop() {
        let mut schedule = Schedule::default();
        schedule.stop(seconds(0), seconds(2));
        assert_eq!(steps_until(&mut schedule, 0), [(0, Step::Terminate)]);
        schedule.on_exit(seconds(0));
        assert_eq!(steps_until(&mut schedule, 3), [(2, Step::Kill)]);
    }
}
