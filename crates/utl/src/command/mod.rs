//! The commands.

mod backup;
mod completion;
mod config_file;
mod convert;
mod defrag;
mod hash_kv;
mod init;
mod migrate;
mod passwd;
mod point_in_time;
mod prune;
mod request_snapshot;
pub(crate) mod restore;
mod restore_prefix;
mod revert;
pub(crate) mod split_brain;
mod status;

use crate::backup_cli::Backup;
use crate::cli::{Cli, Command, Snapshot};
use crate::ownership::Ownership;
use crate::{ETCD_VERSION, Result};
use ctl::Failure;
use ctl::print::{Format, Printer, Summary};
use serde_json::json;
use startup::data_dir::NextRevision;
use std::path::Path;
use storage_engines::Engines;
use support::Unsafe;

pub(crate) fn run(mut cli: Cli, engines: Engines) -> Result {
    let formats = match cli.command {
        Command::Setup(ref flags) if !flags.has_summary() => Format::OF_TEXT,
        Command::Completion(_) => Format::OF_TEXT,
        _ => Format::OF_SUMMARY,
    };
    let printer = Printer::new(Format::parse(&cli.global.write_out, formats)?);
    config_file::complete(&mut cli.command, engines)?;
    let owners = Ownership::before(&cli.command);
    let result = dispatch(&cli, &printer, engines).and_then(|summary| printer.summarize(&summary));
    // A command that fails may have created files too.
    result.and(owners.iter().try_for_each(Ownership::restore))
}

fn dispatch(cli: &Cli, printer: &Printer, engines: Engines) -> Result<Summary> {
    let timeout = cli.global.timeout;
    let next_revision = match cli.global.unsafe_allow.allows(Unsafe::KeepRevision) {
        true => NextRevision::Settled,
        false => NextRevision::ByLeader,
    };
    match &cli.command {
        Command::Setup(flags) => crate::setup::run(flags, printer),
        Command::Defrag(flags) => defrag::run(flags, timeout, engines),
        Command::Hashkv(flags) => hash_kv::run(flags, timeout, engines),
        Command::Snapshot(Snapshot::Restore(flags)) => restore::run(flags, timeout, next_revision),
        Command::Snapshot(Snapshot::Status(flags)) => status::run(flags, timeout),
        Command::Restore(flags) => point_in_time::run(flags, engines, next_revision),
        Command::Backup(Backup::List(source)) => backup::list(source),
        Command::Backup(Backup::Verify(flags)) => backup::verify(flags, engines),
        Command::Backup(Backup::RestorePrefix(flags)) => restore_prefix::run(flags, printer, engines),
        Command::Backup(Backup::Init(flags)) => init::run(flags),
        Command::Backup(Backup::Prune(flags)) => prune::run(flags, printer),
        Command::Backup(Backup::Snapshot(flags)) => request_snapshot::run(flags),
        Command::Backup(Backup::Choose(flags)) => backup::choose(flags),
        Command::Member(command) => crate::member::run(command, timeout, engines),
        Command::Migrate(flags) => migrate::run(flags, timeout, engines),
        Command::Revert(flags) => revert::run(flags, timeout, engines),
        Command::Convert(flags) => convert::run(flags, timeout, engines),
        Command::Passwd(flags) => passwd::run(flags, printer, engines),
        Command::SplitBrain(command) => split_brain::run(command, printer),
        Command::Version => {
            let (major_minor, _) = ETCD_VERSION.rsplit_once('.').unwrap_or((ETCD_VERSION, ""));
            let own = env!("CARGO_PKG_VERSION");
            // etcdutl's lines come first, as etcdctl's do in quoratectl.
            let mut text = format!(
                "etcdutl version: {ETCD_VERSION}\nAPI version: {major_minor}\nQuorate version: {own}\n"
            );
            if crate::cli::program_name() == "quorateutl" {
                text += &format!("quorateutl version: {own}\n");
            }
            Ok(Summary::new(
                text,
                json!({"etcdutl": ETCD_VERSION, "api": major_minor, "quorateutl": own}),
            ))
        }
        Command::Completion(flags) => completion::run(flags, engines),
    }
}

/// Fails with Go's message if the file does not exist.
fn must_exist(path: &Path) -> Result {
    match std::fs::metadata(path) {
        Ok(_) => Ok(()),
        Err(error) => {
            let reason = match error.kind() {
                std::io::ErrorKind::NotFound => "no such file or directory".to_owned(),
                std::io::ErrorKind::PermissionDenied => "permission denied".to_owned(),
                _ => error.to_string(),
            };
            Err(Failure::error(format!("stat {}: {reason}", path.display())))
        }
    }
}
