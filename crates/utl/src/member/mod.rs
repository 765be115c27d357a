//! `member`: the recovery of a stopped member, with the settings of its own configuration.
//!
//! | module | job |
//! | --- | --- |
//! | `plan` | makes sure that all machines restore the same; no I/O |
//! | `voters` | chooses the voters of the restored cluster |
//! | `evidence` | finds the highest revision that clients may have seen |
//! | `stopped` | reads the newest state of a data directory without changing it |
//! | `swap` | sets data aside and installs new data, in steps that survive a kill |

pub(crate) mod cli;
mod evidence;
mod export;
mod full_disk;
mod machine;
mod plan;
mod restore;
mod settings;
mod stopped;
mod swap;
mod voters;

pub(crate) use machine::at;
pub(crate) use restore::quote;
pub(crate) use settings::{packaged_file, read as read_settings};
pub(crate) use swap::aside_number;

use crate::Result;
use crate::directory::Directory;
use cli::Member;
use ctl::Failure;
use ctl::print::Summary;
use machine::Machine;
use serde_json::json;
use startup::data_dir::handoff;
use std::time::Duration;
use storage_engines::Engines;

pub(crate) fn run(command: &Member, timeout: Duration, engines: Engines) -> Result<Summary> {
    match command {
        Member::Restore(flags) => restore::run(flags, &Machine::load(&flags.settings, timeout, engines)?),
        Member::Export(flags) => export::run(flags, &Machine::load(&flags.settings, timeout, engines)?),
        Member::Force(flags) => force(flags, &Machine::load(&flags.settings, timeout, engines)?),
        Member::SetAside(settings) => set_aside(&Machine::load(settings, timeout, engines)?),
    }
}

fn set_aside(machine: &Machine) -> Result<Summary> {
    let aside = machine.lock()?.swap(swap::Old::Keep)?;
    let text = match &aside {
        Some(aside) => format!("The previous data is in {aside}.\n"),
        None => format!("{} has no data to set aside.\n", machine.dirs),
    };
    let previous = aside.map(|aside| aside.data.display().to_string());
    Ok(Summary::new(text, json!({"previousDataDir": previous})))
}

fn force(flags: &cli::Force, machine: &Machine) -> Result<Summary> {
    let dirs = &machine.dirs;
    handoff::check_no_swap(&dirs.data).map_err(Failure::error)?;
    if let Directory::Etcd { .. } = Directory::find(&dirs.data, machine.engines)? {
        return Err(Failure::error(format!(
            "{dirs} belongs to etcd; run `member export` and `member restore`, or start with --force-new-cluster"
        )));
    }
    let session = machine.lock()?;
    let evidence = evidence::collect(machine, machine.config.backup_destination.as_deref());
    let revision = evidence::choose_now(&evidence, 0, flags.floor.min_revision);
    let now_ms = jiff::Timestamp::now().as_millisecond().unsigned_abs();
    let request = startup::request_force(&dirs.data, &dirs.wal, model::Revision(revision), now_ms)
        .map_err(Failure::error)?;
    session.keep_owner(&dirs.member())?;
    let advice = format!(
        "At its next start, {} removes all other members and raises the revision to at least {revision}.\n\
         To cancel that, delete {}.\n\
         Next, start this member, and then add the other machines with empty data directories.\n",
        machine.config.name,
        request.display()
    );
    let data = json!({"name": machine.config.name, "minRevision": revision, "requestFile": request.to_string_lossy()});
    Ok(Summary::data(data).with_advice(advice))
}
