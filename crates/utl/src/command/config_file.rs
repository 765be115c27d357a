//! `--config-file` of the commands that read a continuous backup.

use crate::Result;
use crate::backup_cli::Backup;
use crate::cli::Command;
use ctl::Failure;
use storage_engines::Engines;

/// Fills in the location and the key of the backup, where the flags leave them open.
pub(super) fn complete(command: &mut Command, engines: Engines) -> Result {
    let source = match command {
        Command::Restore(flags) => &mut flags.source,
        Command::Backup(Backup::List(source)) => source,
        Command::Backup(Backup::Verify(flags)) => &mut flags.source,
        Command::Backup(Backup::RestorePrefix(flags)) => &mut flags.source,
        Command::Backup(Backup::Prune(flags)) => &mut flags.source,
        Command::Backup(Backup::Snapshot(flags)) => &mut flags.source,
        _ => return Ok(()),
    };
    let packaged = crate::member::packaged_file().filter(|_| source.from.is_empty());
    if let Some(file) = source.config_file.as_deref().or(packaged) {
        let settings = crate::member::read_settings(Some(file), engines)?;
        if source.from.is_empty() {
            let missing = || Failure::error(format!("{file} has no backup destination; give --from"));
            source.from = settings.backup_destination.ok_or_else(missing)?;
        }
        if source.encryption_key_files.is_empty() {
            source.encryption_key_files.extend(settings.backup_key_file);
        }
    }
    if source.from.is_empty() {
        return Err(Failure::error(
            "required flag(s) \"from\" not set; give --from or --config-file",
        ));
    }
    Ok(())
}
