//! Runs one input with both products.

use super::view::{self, Ports, View};
use super::{Expect, Input, Medium};
use crate::start_diff::member::spawn;
use std::path::Path;
use tempfile::TempDir;
use test_support::process::{ReservedPort, Signal, reserve_port_on_all_addresses};

/// The whole view of a member that ends by itself right after it was healthy.
const ENDED: &str = "ends after it was healthy";

/// Compares the effects of an input, and the verdict of `quorate check`. Returns a description of the difference.
pub fn compare(input: &Input, (etcd, etcd_minor): (&Path, u32), quorate: &Path) -> Result<(), String> {
    // The same ports for both, because the IDs of the members depend on them.
    let reserved = [(); 3].map(|()| reserve_port_on_all_addresses());
    let [client, peer, other] = reserved.each_ref().map(ReservedPort::port);
    let ports = Ports { client, peer, other };
    let start = Start::new(input, ports);
    let mut verdict = None;
    let (theirs, their_log) = start.observe(etcd, ports, |pid| {
        verdict = Some(start.check(quorate, vec![format!("--pid={pid}")], &[]));
    });
    // etcd serves clients before it opens the metrics port, so even a start that fails there can be healthy for a moment.
    let theirs = theirs.filter(|view| *view != [ENDED]);
    // A failed start of etcd may have left files.
    let start = Start::new(input, ports);
    let (passes, report) =
        verdict.unwrap_or_else(|| start.check(quorate, start.args.clone(), &start.variables));
    let (ours, our_log) = start.observe(quorate, ports, |_| ());
    let is_right = match input.expect {
        _ if ours.as_ref().is_some_and(|view| *view == [ENDED]) => false,
        Expect::WorksIn(minors) if !minors.contains(&etcd_minor) => ours.is_some(),
        Expect::Works | Expect::WorksIn(_) => ours.is_some() && ours == theirs,
        Expect::Invalid => ours.is_none() && theirs.is_none(),
        Expect::Same => ours == theirs,
        Expect::Lenient(_) => ours.is_some() && theirs.is_none(),
        Expect::Refused(minors, _) => ours.is_none() && theirs.is_some() == minors.contains(&etcd_minor),
    };
    let describe = |view: &Option<View>, log: &str| match view {
        Some(view) => format!("{view:?}"),
        None => format!("no start: {:.400}", log.lines().last().unwrap_or_default()),
    };
    match (is_right, passes == ours.is_some()) {
        (true, true) => Ok(()),
        _ => Err(format!(
            "{}: expected {:?}\n  etcd: {}\n  Quorate: {}\n  check: {report:?}",
            input.name,
            input.expect,
            describe(&theirs, &their_log),
            describe(&ours, &our_log),
        )),
    }
}

/// Starts `old`, and then `new` in the same directory. Returns what each shows, or the log of a failed start.
pub fn observe_upgrade(input: &Input, old: &Path, new: &Path) -> [Result<Vec<String>, String>; 2] {
    let reserved = [(); 3].map(|()| reserve_port_on_all_addresses());
    let [client, peer, other] = reserved.each_ref().map(ReservedPort::port);
    let ports = Ports { client, peer, other };
    let start = Start::new(input, ports);
    [old, new].map(|program| {
        let (view, log) = start.observe(program, ports, |_| ());
        view.ok_or(log)
    })
}

/// An input in a directory of its own.
struct Start {
    dir: TempDir,
    args: Vec<String>,
    variables: Vec<(String, String)>,
}

impl Start {
    fn new(input: &Input, ports: Ports) -> Start {
        let fill = |text: &str| {
            let ports = [
                ("{client}", ports.client),
                ("{peer}", ports.peer),
                ("{other}", ports.other),
            ];
            (ports.iter()).fold(text.to_owned(), |text, (name, port)| {
                text.replace(name, &port.to_string())
            })
        };
        let dir = tempfile::tempdir().expect("a directory");
        let (mut args, mut variables, mut yaml) = (Vec::new(), Vec::new(), String::new());
        for (name, value) in input.settings.iter().map(|(name, value)| (name, fill(value))) {
            match input.medium {
                Medium::Flags => args.push(format!("--{name}={value}")),
                Medium::Variables => {
                    variables.push((format!("ETCD_{}", name.to_uppercase().replace('-', "_")), value))
                }
                Medium::File if value == "true" || value.parse::<u64>().is_ok() => {
                    yaml += &format!("{name}: {value}\n")
                }
                Medium::File => yaml += &format!("{name}: '{value}'\n"),
            }
        }
        if input.medium == Medium::File {
            std::fs::write(
                dir.path().join("member.yaml"),
                (input.form)(&(yaml + &input.yaml)),
            )
            .expect("a file");
            args.push("--config-file=member.yaml".to_owned());
        }
        args.extend(input.arguments.iter().map(|arg| fill(arg)));
        variables.extend(
            input
                .variables
                .iter()
                .map(|(name, value)| (name.to_string(), fill(value))),
        );
        Start { dir, args, variables }
    }

    /// Returns the view of a member, or `None` if it does not start, and its output. Calls `meanwhile` with its ID.
    fn observe(&self, program: &Path, ports: Ports, meanwhile: impl FnOnce(u32)) -> (Option<View>, String) {
        let args = self.args.iter().cloned();
        let mut member = spawn(program, self.dir.path(), "output", args, &self.variables);
        let view = member
            .wait_for(|| view::is_healthy(ports).then_some(()))
            .map(|()| {
                let Some(mut view) = view::of_clients(ports, self.dir.path()) else {
                    // Panics with the log if the member keeps running without metrics.
                    member.wait_for(|| None::<()>);
                    return vec![ENDED.to_owned()];
                };
                meanwhile(member.id());
                // Unlike a kill, this lets the member write its whole log.
                member.signal(Signal::TERM).expect("a running member");
                member.wait_for(|| None::<()>);
                view.extend(view::of_files(self.dir.path()));
                view
            });
        (view, member.log())
    }

    /// Returns whether `quorate check` passes, and its output.
    fn check(&self, quorate: &Path, args: Vec<String>, variables: &[(String, String)]) -> (bool, String) {
        let mut command = std::process::Command::new(quorate);
        command.env_clear().envs(variables.iter().cloned());
        // With --pid, the check must find the working directory by itself.
        if args == self.args {
            command.current_dir(&self.dir);
        }
        let output = command.arg("check").args(args).output().expect("quorate");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (output.status.success(), text)
    }
}
