//! Turns all copies of a signal into one for the command. Times are those of [`super::now`].
//!
//! systemd stops a unit by signaling each of its processes, so the command already has what the program would pass on.
//! The supervisor can tell, because it is signaled too. But so it is by `kill $(pidof quoratectl)`, which misses the
//! command. The difference is the SIGCONT that systemd sends right after the signal (systemd.kill(5)). Without that
//! evidence, the signal is passed on, because a second one does less harm than none.

use rustix::process::Signal;
use std::time::Duration;

/// Time within which one sender reaches all processes. A signal is held back for that long.
const WINDOW: Duration = Duration::from_millis(250);

/// The signals of one run of a job.
#[derive(Default)]
pub(super) struct Relay {
    /// Signals that the program has passed on, with the time when each is due. The earliest is first.
    held: Vec<(Duration, Signal)>,
    /// The supervisor's own signals within the window.
    recent: Vec<Sighting>,
    /// Signals that the command has had from their sender, and that the program has yet to pass on.
    broadcast: Vec<Signal>,
    has_terminated_all: bool,
}

#[derive(Clone, Copy)]
struct Sighting {
    signal: Signal,
    sender: i32,
    at: Duration,
}

impl Relay {
    /// Takes a signal that the supervisor has received. Those that arrive together can come in any order.
    pub(super) fn observe(&mut self, signal: Signal, sender: i32, now: Duration) {
        self.recent
            .retain(|seen| now < seen.at + WINDOW && (seen.signal, seen.sender) != (signal, sender));
        for seen in self.recent.iter().filter(|seen| seen.sender == sender) {
            let ((Signal::CONT, sent) | (sent, Signal::CONT)) = (seen.signal, signal) else {
                continue;
            };
            self.has_terminated_all |= sent == Signal::TERM;
            self.broadcast.push(sent);
        }
        self.recent.push(Sighting {
            signal,
            sender,
            at: now,
        });
    }

    /// Takes a signal that the program has passed on.
    pub(super) fn hold(&mut self, signal: Signal, now: Duration) {
        if self.held.iter().all(|(_, held)| *held != signal) {
            self.held.push((now + WINDOW, signal));
        }
    }

    /// Returns when the next signal is due.
    pub(super) fn next_time(&self) -> Option<Duration> {
        self.held.first().map(|(at, _)| *at)
    }

    /// Removes a signal that must now be sent to the command.
    pub(super) fn take(&mut self, now: Duration) -> Option<Signal> {
        while self.next_time()? <= now {
            let (_, signal) = self.held.remove(0);
            if !self.broadcast.contains(&signal) {
                return Some(signal);
            }
            self.broadcast.retain(|other| *other != signal);
        }
        None
    }

    /// Returns whether every process of the job has had SIGTERM from outside.
    pub(super) fn has_terminated_all(&self) -> bool {
        self.has_terminated_all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Copy)]
    enum Input {
        /// From the program.
        Passed(Signal),
        /// With the sender.
        Own(Signal, i32),
    }
    use Input::{Own, Passed};

    const TERM: Signal = Signal::TERM;
    const CONT: Signal = Signal::CONT;

    /// Takes inputs with their milliseconds, and returns the signals that the command is sent.
    fn sent(inputs: &[(u64, Input)]) -> Vec<Signal> {
        let (mut relay, mut sent) = (Relay::default(), Vec::new());
        for (millis, input) in inputs {
            let now = Duration::from_millis(*millis);
            sent.extend(std::iter::from_fn(|| relay.take(now)));
            match *input {
                Passed(signal) => relay.hold(signal, now),
                Own(signal, sender) => relay.observe(signal, sender, now),
            }
        }
        sent.extend(std::iter::from_fn(|| relay.take(Duration::MAX)));
        sent
    }

    #[test]
    fn the_stop_of_a_unit_is_not_repeated_but_a_later_signal_is_passed_on() {
        let (term, cont, passed) = (Own(TERM, 1), Own(CONT, 1), Passed(TERM));
        for stop in [
            &[(0, passed), (5, term), (6, cont), (7, passed)][..],
            &[(0, cont), (0, term), (1, passed), (2, passed)],
            // `register` first removes its key.
            &[(0, term), (0, cont), (1000, passed)],
        ] {
            assert_eq!(sent(stop), []);
            assert_eq!(sent(&[stop, &[(2000, passed)]].concat()), [TERM]);
        }
    }

    #[test]
    fn a_signal_that_has_missed_the_command_is_passed_on_once() {
        let (term, passed) = (Own(TERM, 7), Passed(TERM));
        for inputs in [
            &[(0, passed)][..],
            &[(0, passed), (1, term), (2, passed)],
            &[(0, Own(CONT, 8)), (1, term), (2, passed)],
            &[(0, Own(CONT, 7)), (1000, term), (1001, passed)],
            &[(0, Own(Signal::HUP, 7)), (1, Own(CONT, 7)), (2, passed)],
        ] {
            assert_eq!(sent(inputs), [TERM]);
        }
    }

    #[test]
    fn different_signals_keep_their_order() {
        let inputs = [(0, Passed(TERM)), (1, Passed(Signal::HUP)), (500, Passed(TERM))];
        assert_eq!(sent(&inputs), [TERM, Signal::HUP, TERM]);
    }
}
