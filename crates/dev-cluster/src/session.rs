//! Execution of commands: built-in ones here, the others by `quoratectl`.

use crate::action::{self, Action};
use crate::child;
use crate::cluster::Cluster;
use crate::control;
use crate::directory::Directory;
use crate::line;
use crate::load::{self, Load};
use crate::output::{print_error, print_line};
use crate::sample;
use rpc_client::Client;
use std::io::{IsTerminal, Read, Seek, SeekFrom};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use tokio::runtime::{Handle, Runtime};

/// A built-in command of the prompt.
pub(crate) struct Builtin {
    /// Name of the command.
    pub(crate) name: &'static str,
    usage: &'static str,
    about: &'static str,
}

/// The built-in commands of the prompt.
pub(crate) const COMMANDS: &[Builtin] = &[
    builtin("status", "status", "Show the members and which of them leads"),
    builtin("kill", "kill N|leader", "Stop a member as a crash would"),
    builtin(
        "freeze",
        "freeze N|leader",
        "Make a member hang, with its connections open",
    ),
    builtin("resume", "resume N", "Let a frozen member continue"),
    builtin(
        "restart",
        "restart N|leader",
        "Start a member again, killing it first if necessary",
    ),
    builtin("load", "load [on|off]", "Show, start or stop generated traffic"),
    builtin("sample", "sample", "Write sample data below sample/"),
    builtin("logs", "logs [LINES]", "Show the end of the members' log"),
    builtin(
        "help",
        "help [COMMAND]",
        "Show this list, or the flags of a command",
    ),
    builtin("exit", "exit", "Stop the cluster (or press Ctrl-D)"),
];

const fn builtin(name: &'static str, usage: &'static str, about: &'static str) -> Builtin {
    Builtin { name, usage, about }
}

/// Names of the client that can begin a line, as in a shell.
pub(crate) const CTL_NAMES: &[&str] = &["quoratectl", "etcdctl"];

/// Number of lines that `logs` shows, and the largest part of the file that it reads for them.
const LOG_LINES: usize = 20;
const LOG_BYTES: u64 = 1 << 20;

const LOAD_IS_ON: &str = "Traffic: on, with keys below load/ (load shows its rates)";

/// Result of a line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Outcome {
    /// The command has ended with this exit code.
    Done(u8),
    /// The user wants to exit.
    Exit,
}

/// A running cluster that executes commands.
pub(crate) struct Session<'r> {
    runtime: &'r Runtime,
    cluster: Arc<Cluster>,
    log: PathBuf,
    load: Option<Load>,
}

impl<'r> Session<'r> {
    /// Creates a session for a running cluster.
    pub(crate) fn new(runtime: &'r Runtime, cluster: Arc<Cluster>, log: PathBuf) -> Session<'r> {
        Session {
            runtime,
            cluster,
            log,
            load: None,
        }
    }

    /// Returns the runtime of this session.
    pub(crate) fn runtime(&self) -> &Handle {
        self.runtime.handle()
    }

    /// Returns a client for all members.
    pub(crate) fn client(&self) -> Result<Client, String> {
        self.runtime.block_on(self.cluster.client())
    }

    /// Returns the cluster, for completions.
    pub(crate) fn cluster(&self) -> Arc<Cluster> {
        self.cluster.clone()
    }

    /// Prints an introduction for a user at a terminal. `sample` describes the sample data, if there is any.
    pub(crate) fn print_introduction(&self, directory: &Directory, sample: Option<&str>) {
        let data = match directory.is_kept() {
            true => "kept",
            false => "deleted at the end",
        };
        let members = self.cluster.members().len();
        let (path, program) = (std::env::var_os("PATH"), std::env::current_exe().ok());
        print_line!("{members} members are running. From other terminals:\n");
        print_line!("  export {}={}", child::ENDPOINTS, self.cluster.endpoints());
        match child::installed_client(&path.unwrap_or_default(), program.as_deref()) {
            Some(client) => print_line!("  {} get --prefix ''\n", line::quoted(&client)),
            None => print_line!(""),
        }
        if let Some(endpoint) = self.cluster.endpoints().split(',').next() {
            print_line!("Console: http://{endpoint}/console");
        }
        print_line!("Data: {} ({data})", directory.path().display());
        if self.load.is_some() {
            print_line!("{LOAD_IS_ON}");
        }
        print_line!("{}", sample.unwrap_or("For some keys to explore, type: sample"));
        print_line!("Try: put greeting hello, get greeting, kill leader, status. All commands: help\n");
    }

    /// Executes one line. `input` is the standard input of the command; if `None`, it reads from the terminal.
    pub(crate) fn execute(&mut self, line: &str, input: Option<String>) -> Outcome {
        let mut words = match line::words(line) {
            Ok(words) => words,
            Err(error) => return fail(error),
        };
        if let Some(first) = words.first_mut().filter(|first| !first.starts_with('-')) {
            first.make_ascii_lowercase();
        }
        if words
            .first()
            .is_some_and(|first| CTL_NAMES.contains(&first.as_str()))
        {
            words.remove(0);
            return self.run_client(&words, input);
        }
        let texts: Vec<&str> = words.iter().map(String::as_str).collect();
        let result = match texts[..] {
            [] => Ok(()),
            ["exit" | "quit"] => return Outcome::Exit,
            ["help"] => {
                help();
                Ok(())
            }
            ["help", name] if COMMANDS.iter().any(|builtin| builtin.name == name) => {
                help();
                Ok(())
            }
            ["help", ..] => {
                words.remove(0);
                words.push("--help".to_owned());
                return self.run_client(&words, input);
            }
            ["status"] => self.status(),
            [name, member] if let Some(action) = Action::named(name) => self.act(action, member),
            ["load"] => {
                match &self.load {
                    Some(load) => print_line!("{load}"),
                    None => print_line!("off; \"load on\" starts it"),
                }
                Ok(())
            }
            ["load", "on"] => self.start_load().map(|()| print_line!("{LOAD_IS_ON}")),
            ["load", "off"] => self.stop_load(),
            ["sample"] => self.write_sample().map(|text| print_line!("{text}")),
            ["logs"] => self.show_log(LOG_LINES),
            ["logs", lines] => match lines.parse() {
                Ok(lines) => self.show_log(lines),
                Err(_) => Err(format!("{lines:?} is not a number of lines")),
            },
            [name, ..] => match COMMANDS.iter().find(|builtin| builtin.name == name) {
                Some(builtin) => Err(format!("usage: {}", builtin.usage)),
                None => return self.run_client(&words, input),
            },
        };
        match result {
            Ok(()) => Outcome::Done(0),
            Err(error) => fail(error),
        }
    }

    /// Runs a program that can use and control the cluster. Returns its exit code.
    pub(crate) fn run_program(&self, program: &[String]) -> Result<u8, String> {
        let socket = self.runtime.block_on(async { control::serve(self.cluster()) });
        let socket = socket.map_err(|error| format!("cannot listen for the program's commands: {error}"))?;
        let status = child::program(program, &self.cluster.endpoints(), &socket).status();
        status
            .map(exit_code)
            .map_err(|error| format!("cannot start a process: {error}"))
    }

    fn run_client(&self, words: &[String], input: Option<String>) -> Outcome {
        // A snapshot is taken from one member.
        let is_snapshot = words
            .first()
            .is_some_and(|first| first.eq_ignore_ascii_case("snapshot"));
        let endpoints = match is_snapshot {
            true => self.cluster.endpoint().to_owned(),
            false => self.cluster.endpoints(),
        };
        match child::run_with(child::client(words, &endpoints), input) {
            Ok(status) => {
                // Ends the line with the ^C that the terminal shows.
                if status.signal() == Some(rustix::process::Signal::INT.as_raw())
                    && std::io::stdout().is_terminal()
                {
                    print_line!("");
                }
                Outcome::Done(exit_code(status))
            }
            Err(error) => fail(format!("cannot start the command: {error}")),
        }
    }

    /// Waits for the end of a built-in command, or for Ctrl-C.
    fn wait<T>(&self, work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
        self.runtime.block_on(async {
            tokio::select! {
                result = work => result,
                _ = tokio::signal::ctrl_c() => Err("interrupted".to_owned()),
            }
        })
    }

    fn status(&self) -> Result<(), String> {
        let table = self.wait(async { Ok(action::status(&self.cluster).await) })?;
        print_line!("{table}");
        Ok(())
    }

    fn act(&self, action: Action, member: &str) -> Result<(), String> {
        let report = self.wait(action.run(&self.cluster, member))?;
        print_line!("{}", report.text);
        Ok(())
    }

    /// Writes the sample data, and returns a description of it.
    pub(crate) fn write_sample(&self) -> Result<String, String> {
        let client = self.client()?;
        let written = self.runtime.block_on(sample::write(&client));
        written.map_err(|error| format!("cannot write the sample data: {error}"))
    }

    /// Starts generated traffic.
    pub(crate) fn start_load(&mut self) -> Result<(), String> {
        if self.load.is_none() {
            let client = self.client()?;
            let _runtime = self.runtime.enter();
            self.load = Some(Load::start(client));
        }
        Ok(())
    }

    fn stop_load(&mut self) -> Result<(), String> {
        if let Some(load) = self.load.take() {
            self.runtime
                .block_on(load.stop())
                .map_err(|error| format!("cannot delete the keys below {}: {error}", load::PREFIX))?;
        }
        print_line!("Traffic is off.");
        Ok(())
    }

    fn show_log(&self, lines: usize) -> Result<(), String> {
        let end = || -> std::io::Result<Vec<u8>> {
            let mut file = std::fs::File::open(&self.log)?;
            let length = file.metadata()?.len();
            file.seek(SeekFrom::Start(length.saturating_sub(LOG_BYTES)))?;
            let mut end = Vec::new();
            file.read_to_end(&mut end)?;
            Ok(end)
        };
        let end = end().map_err(|error| format!("cannot read {}: {error}", self.log.display()))?;
        let text = String::from_utf8_lossy(&end);
        let all: Vec<&str> = text.lines().collect();
        for line in &all[all.len().saturating_sub(lines)..] {
            print_line!("{line}");
        }
        print_line!("(all of it: {})", self.log.display());
        Ok(())
    }
}

fn fail(error: String) -> Outcome {
    print_error!("Error: {error}");
    Outcome::Done(1)
}

/// Returns the exit code that a shell reports.
fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| Some(128 + status.signal()?));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1)
}

fn help() {
    print_line!("Cluster:");
    for builtin in COMMANDS {
        print_line!("  {:<16} {}", builtin.usage, builtin.about);
    }
    print_line!("\nData, as in quoratectl and etcdctl (\"help get\" shows the flags of get):");
    for command in ctl::command_line().get_subcommands() {
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        print_line!("  {:<16} {about}", command.get_name());
    }
}
