//! `quorate check`: tries a member's settings, files and certificates without a start.
//!
//! The check can run beside the etcd that the member will replace. So it writes no file, takes no lock, and listens on no
//! port. It connects to members only for a new replica.

mod certificates;
mod cluster;
mod directories;
mod etcd_version;
mod process;

use crate::cluster::discover;
use crate::data::store;
use crate::options;
use crate::sockets::listeners;
use anyhow::{Context, bail};
use config::Config;
use config::command_line::{self, CommandLineError};
use config::settings::{Settings, UsageError};
use std::process::ExitCode;
use storage_engines::Engines;

const HELP: &str = "\
Check a member's settings, files and certificates without starting it. This changes nothing, so it is
safe to run while etcd or Quorate is using the same directory and ports. For a new replica, it also
compares the settings with the cluster's.

Usage:
  quorate check FLAGS
  quorate check --pid PID

Arguments:
  FLAGS        Server flags to check, along with any ETCD_* environment variables
  --pid PID    Check a running etcd or Quorate process instead, even one in a container

Examples:
  quorate check --config-file /etc/quorate/quorate.yaml
  sudo quorate check --pid \"$(pidof etcd)\"

The exit status is 1 if a check fails. With --strict-config, a warning counts as a failure.
";

/// The results of the checks, in their order.
#[derive(Default)]
struct Report {
    text: String,
    has_warning: bool,
    has_failure: bool,
}

impl Report {
    fn line(&mut self, word: &str, text: &str) {
        self.text += &format!("{word:<8} {text}\n");
    }

    fn ok(&mut self, text: impl AsRef<str>) {
        self.line("ok", text.as_ref());
    }

    fn warn(&mut self, text: impl AsRef<str>) {
        self.has_warning = true;
        self.line("warning", text.as_ref());
    }

    /// Adds a failure if there is one. Returns the value otherwise.
    fn require<T>(&mut self, result: anyhow::Result<T>) -> Option<T> {
        let failed = |error: &anyhow::Error| {
            self.has_failure = true;
            self.line("FAIL", &format!("{error:#}"));
        };
        result.inspect_err(failed).ok()
    }
}

/// Runs the command; `args` are the arguments after `check`.
pub fn run(args: &[String], engines: Engines) -> ExitCode {
    let mut report = Report::default();
    let mut is_strict = false;
    match load(args, engines, &mut report) {
        Err(error)
            if matches!(
                error.downcast_ref(),
                Some(UsageError::Help | UsageError::ShortHelp)
            ) =>
        {
            return command_line::print(HELP);
        }
        loaded => {
            if let Some((config, shares_network, wants_strict)) = report.require(loaded) {
                is_strict = config.strict || wants_strict;
                check(&config, shares_network, &mut report);
            }
        }
    }
    let has_failed = report.has_failure || (is_strict && report.has_warning);
    report.text += match has_failed {
        true => "The check failed. Correct the settings before you start Quorate with them.\n",
        false => "Quorate can start with these settings.\n",
    };
    let printed = command_line::print(&report.text);
    if has_failed { ExitCode::FAILURE } else { printed }
}

/// Returns the configuration, whether the member has the network of this process, and whether `--pid` is strict.
fn load(args: &[String], engines: Engines, report: &mut Report) -> anyhow::Result<(Config, bool, bool)> {
    let (args, environment, shares_network, is_strict) = match process::requested(args)? {
        Some((pid, is_strict)) => {
            let process = process::enter(pid, report)?;
            (
                process.args,
                process.environment,
                process.shares_network,
                is_strict,
            )
        }
        None => (args.to_vec(), std::env::vars_os().collect(), true, false),
    };
    let environment = match command_line::environment(environment) {
        Ok(environment) => environment,
        Err(CommandLineError::Settings(error)) => bail!(error),
        Err(CommandLineError::Usage(error)) => return Err(error.into()),
    };
    let (flags, words) = Settings::from_args(args, engines)?;
    if let Some(word) = words.first() {
        bail!("{word:?} is not a flag of a member");
    }
    Ok((
        config::sources::load(flags, environment)?,
        shares_network,
        is_strict,
    ))
}

fn check(config: &Config, shares_network: bool, report: &mut Report) {
    report.ok(format!("settings of member {:?}", config.name));
    config.warnings.iter().for_each(|warning| report.warn(warning));
    config
        .notices
        .iter()
        .for_each(|notice| report.line("note", notice));
    let volumes = report.require(config.check_volumes().map_err(Into::into));
    for notice in volumes.into_iter().flatten() {
        report.line("note", &notice);
    }
    report.require(store::check_engine(config));
    report.require(store::opener(config, 1));
    if report.require(listeners::check(config, shares_network)).is_some() {
        report.ok(match shares_network {
            true => "URLs to listen on",
            false => "URLs to listen on, except whether the network of the process has their addresses",
        });
    }
    let has_member = directories::check(config, report);
    // A member with data ignores the list, and one that adds itself need not be in it.
    let adds_itself = config.node.is_replica || config.replacement.is_some();
    if !has_member && config.discovery == discover::Source::Flag && !adds_itself {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let members = runtime.map_err(anyhow::Error::from).and_then(|runtime| {
            runtime
                .block_on(discover::first_members(config))?
                .cluster(&config.name)
        });
        if let Some((cluster, _)) = report.require(members) {
            report.ok(format!(
                "--initial-cluster has this member, of {}",
                cluster.members().len()
            ));
        }
    }
    if !has_member && config.discovery == discover::Source::Flag && config.node.is_replica {
        let compared = cluster::check(config, report);
        report.require(compared);
    }
    report.line("note", crate::data::data_dir::NO_BACKUP);
    certificates::check(config, report);
    let tokens = state_machine::auth::Tokens::open(&config.auth_token, config.auth_token_ttl);
    if report.require(tokens.context("--auth-token")).is_some() && config.auth_token.starts_with("jwt") {
        report.ok("keys of --auth-token");
    }
    report.require(options::gateway_resources(config));
    #[cfg(feature = "continuous-backup")]
    if let Some(backup::Location::Directory(dir)) = config.backup.as_ref().map(|backup| &backup.location)
        && !dir.is_dir()
    {
        report.warn(format!(
            "the backup destination {} is not a directory",
            dir.display()
        ));
    }
    #[cfg(feature = "continuous-backup")]
    if let Some(file) = config
        .backup
        .as_ref()
        .and_then(|backup| backup.key_file.as_deref())
    {
        report.require(backup::Key::read(file).context("--backup-encryption-key-file"));
    }
}
