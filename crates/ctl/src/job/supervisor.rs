//! The process between the program and its job.
//!
//! It has a session of its own, so that nothing that kills or pauses the program's process group affects it. In a
//! terminal, the command stays in that group, where it can read the terminal and gets Ctrl-C and Ctrl-Z. Otherwise it
//! follows the supervisor, so that a signal to the group reaches it once, when the program passes it on.

use super::messages::{self, Report, Request, now};
use super::processes;
use super::relay::Relay;
use super::schedule::{Schedule, Step};
use super::signals::{self, Received};
use rustix::process::{Pid, Signal, getppid, kill_process, setsid};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

/// Unlike the program's name, so that `pkill -9 quoratectl` leaves the supervisor to kill the job.
const NAME: &str = "job-supervisor";

enum Input {
    Request(Request),
    /// With the process ID of its sender.
    Signal(Received, i32),
    /// The program has ended.
    Closed,
}

/// Runs the command on each request, until the program ends.
pub(super) fn run(mut command: Command, socket: UnixStream) -> io::Result<()> {
    let program = getppid();
    let terminal_group = processes::group_of(None);
    processes::rename(NAME);
    processes::adopt_orphans();
    processes::bind_to_this_thread(&mut command);
    if processes::are_visible() && std::fs::File::open("/dev/tty").is_err() {
        _ = setsid();
    }

    let (sender, inputs) = mpsc::channel();
    let (of_signals, reader) = (sender.clone(), BufReader::new(socket.try_clone()?));
    let caught = signals::catch(move |received, from| _ = of_signals.send(Input::Signal(received, from)))?;
    caught.add_signal(Signal::CHILD.as_raw())?;
    caught.add_signal(Signal::CONT.as_raw())?;
    std::thread::Builder::new().spawn(move || {
        for request in reader.lines().map_while(|line| messages::decode(&line.ok()?)) {
            _ = sender.send(Input::Request(request));
        }
        _ = sender.send(Input::Closed);
    })?;

    let mut supervisor = Supervisor {
        program,
        terminal_group,
        socket,
        inputs,
        relay: Relay::default(),
        is_closed: false,
    };
    let mut schedule = Schedule::default();
    while !supervisor.is_closed {
        match supervisor.receive(None) {
            Some(Request::Deadline { at, grace }) => schedule.set_deadline(at, grace),
            Some(Request::Start(variables)) => match command.envs(variables).spawn() {
                Ok(child) => {
                    _ = setsid();
                    // Only now, so that the command inherits what `nohup` has set.
                    _ = signals::catch_others(&caught);
                    // Earlier signals cannot have reached this command.
                    supervisor.relay = Relay::default();
                    supervisor.report(Report::Started);
                    supervisor.supervise(Run::new(Pid::from_child(&child), std::mem::take(&mut schedule)));
                }
                Err(error) => {
                    supervisor.report(Report::NotStarted(error.raw_os_error().unwrap_or(libc::EINVAL)));
                }
            },
            // Meant for a job that is gone.
            Some(Request::Signal { .. } | Request::Stop { .. }) | None => {}
        }
    }
    Ok(())
}

struct Supervisor {
    program: Option<Pid>,
    /// The process group that gets the signals of the terminal.
    terminal_group: i32,
    socket: UnixStream,
    inputs: Receiver<Input>,
    relay: Relay,
    is_closed: bool,
}

/// One run of the job.
struct Run {
    /// `None` after it has ended, when its ID can be reused.
    command: Option<Pid>,
    schedule: Schedule,
    was_signaled: bool,
}

impl Supervisor {
    /// Returns a request, or `None` after any other input or at the time `until`.
    fn receive(&mut self, until: Option<Duration>) -> Option<Request> {
        let timeout = until.map_or(Duration::MAX, |until| until.saturating_sub(now()));
        match self.inputs.recv_timeout(timeout).ok()? {
            Input::Request(request) => return Some(request),
            Input::Closed => self.is_closed = true,
            Input::Signal(Received { signal, is_typed }, _) if is_typed || signal == Signal::CHILD => {}
            Input::Signal(Received { signal, .. }, sender) => {
                self.relay.observe(signal, sender, now());
                // Whoever signals the command's parent, as `kill $PPID` does, means the program.
                if signal != Signal::CONT && getppid() == self.program {
                    _ = self.program.map(|program| kill_process(program, signal));
                }
            }
        }
        None
    }

    /// A failure means that the program has ended, which [`Input::Closed`] tells.
    fn report(&mut self, report: Report) {
        _ = self.socket.write_all(&messages::encode(&report));
    }

    /// Returns when the job is gone, or when it cannot be killed and nobody waits for it.
    fn supervise(&mut self, mut run: Run) {
        let mut is_stuck = false;
        while !(is_stuck && self.is_closed) {
            let has_children = processes::reap(|pid, status| {
                if run.command.take_if(|command| *command == pid).is_some() {
                    run.schedule.on_exit(now());
                    self.report(Report::Exited(status));
                }
            });
            if !has_children {
                return self.report(Report::Gone);
            }
            match run.schedule.take(now()) {
                Some(Step::ReportOverdue) => self.report(Report::Overdue),
                // Many programs take a second one as the order to skip their cleanup. A command that has lost its lock gets it anyway.
                Some(Step::Terminate) if run.command.is_none() && self.relay.has_terminated_all() => {}
                Some(Step::Terminate) => {
                    if run.command.is_none() && !run.was_signaled {
                        self.report(Report::Leftovers);
                    }
                    run.terminate();
                }
                Some(Step::Kill) => run.kill(),
                Some(Step::ReportStuck) => {
                    is_stuck = true;
                    self.report(Report::Stuck);
                }
                None => self.serve(&mut run),
            }
        }
    }

    /// Waits for an input or for the next step.
    fn serve(&mut self, run: &mut Run) {
        let was_closed = self.is_closed;
        let times = [run.schedule.next_time(), self.relay.next_time()];
        match self.receive(times.into_iter().flatten().min()) {
            Some(Request::Signal { number, is_typed }) => {
                if let Some(signal) = Signal::from_named_raw(number) {
                    self.forward(run, Received { signal, is_typed });
                }
            }
            Some(Request::Stop { grace }) => run.stop(grace),
            Some(Request::Deadline { at, grace }) => run.schedule.set_deadline(at, grace),
            // Nobody renews the lease any more.
            None if self.is_closed && !was_closed => {
                run.kill();
                run.stop(Duration::ZERO);
            }
            Some(Request::Start(_)) | None => {}
        }
        while let Some(signal) = self.relay.take(now()) {
            run.deliver(signal);
        }
    }

    /// Passes a signal of the program on, unless the terminal has sent it to the command too.
    fn forward(&mut self, run: &mut Run, received: Received) {
        run.was_signaled |= received.is_stop();
        let is_in_terminal = |command| processes::group_of(Some(command)) == self.terminal_group;
        if !(received.is_typed && run.command.is_some_and(is_in_terminal)) {
            self.relay.hold(received.signal, now());
        }
    }
}

impl Run {
    fn new(command: Pid, schedule: Schedule) -> Run {
        Run {
            command: Some(command),
            schedule,
            was_signaled: false,
        }
    }

    /// Signals the command alone, so that a server can stop or reload its workers in its own way.
    fn deliver(&self, signal: Signal) {
        let Some(command) = self.command else { return };
        _ = kill_process(command, signal);
        if signals::is_stop(signal) {
            _ = kill_process(command, Signal::CONT);
        }
    }

    fn stop(&mut self, grace: Duration) {
        self.was_signaled = true;
        self.schedule.stop(now(), grace);
    }

    fn terminate(&self) {
        for pid in self.processes() {
            _ = kill_process(pid, Signal::TERM);
            // A process that Ctrl-Z has paused could not clean up.
            _ = kill_process(pid, Signal::CONT);
        }
    }

    fn kill(&self) {
        for pid in self.processes() {
            _ = kill_process(pid, Signal::KILL);
        }
    }

    /// Includes the command even on a system that shows no descendants.
    fn processes(&self) -> Vec<Pid> {
        let others = processes::descendants(&[]).into_iter().map(|process| process.pid);
        let others = others.filter(|pid| Some(*pid) != self.command);
        self.command.into_iter().chain(others).collect()
    }
}
