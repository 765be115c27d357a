//! `member export`

use super::cli::{Export, Previous};
use super::machine::{Machine, at};
use super::stopped::{Stopped, has_data, read_log};
use super::swap::{Dirs, create_dir};
use crate::{Result, progress};
use ctl::Failure;
use ctl::print::Summary;
use serde_json::json;
use state_machine::membership::Version;
use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use storage_engines::Engines;

pub(super) fn run(flags: &Export, machine: &Machine) -> Result<Summary> {
    let [output] = &flags.args[..] else {
        return Err(Failure::arguments("member export requires exactly one argument"));
    };
    if output.exists() {
        return Err(Failure::error(format!("{} exists already", output.display())));
    }
    startup::data_dir::handoff::check_no_swap(&machine.dirs.data).map_err(Failure::error)?;
    let dirs = select(&machine.dirs, flags.previous.as_ref())?;
    let _locks = machine.lock_out_servers(&dirs)?;
    // The name is fixed, so that the next run removes what a killed one has left.
    let mut work = output.clone().into_os_string();
    work.push(".quorate-export");
    let work = PathBuf::from(work);
    let _ = fs::remove_dir_all(&work);
    create_dir(&work).map_err(at(&work))?;
    let summary = export(&dirs, &work, output, machine.engines);
    let removed = fs::remove_dir_all(&work).map_err(at(&work));
    summary.and_then(|summary| removed.map(|()| summary))
}

fn select(present: &Dirs, previous: Option<&Previous>) -> Result<Dirs> {
    let Some(previous) = previous else {
        return Ok(present.clone());
    };
    let mut all = present.previous().map_err(at(&present.data))?;
    all.retain(has_data);
    let found = match previous {
        Previous::Age(age) => all.get(age - 1),
        Previous::Directory(path) => {
            let resolved = path.canonicalize().ok();
            all.iter()
                .find(|dirs| dirs.data.ends_with(path) || Some(&dirs.data) == resolved.as_ref())
        }
    };
    found.cloned().ok_or_else(|| {
        let names = all.iter().filter_map(|dirs| dirs.data.file_name()?.to_str());
        Failure::error(match all.len() {
            0 => format!("no data was set aside in {present}"),
            count => format!(
                "--previous can be at most {count} in {present}, or one of {}",
                Vec::from_iter(names).join(", ")
            ),
        })
    })
}

/// Writes the snapshot, and returns a summary.
fn export(dirs: &Dirs, work: &Path, output: &Path, engines: Engines) -> Result<Summary> {
    let mut stopped = Stopped::open(dirs, work, engines)?;
    stopped.catch_up(&read_log(dirs)?)?;
    let (state, applied) = (&stopped.state, stopped.state.applied());
    // etcd 3.5 has no storage version.
    let version = state
        .cluster()
        .version()
        .filter(|version| *version >= Version::new(3, 6));
    let source = snapshot::Source {
        view: &state.applied_state().store.view(),
        applied: (applied.index, applied.term),
        configuration: &applied.configuration,
        version: &version.map(|version| version.to_string()).unwrap_or_default(),
    };
    let unfinished = work.join("snapshot.db");
    write(&source, &unfinished).map_err(|error| Failure::error(format!("{}: {error}", output.display())))?;
    fs::rename(&unfinished, output).map_err(at(output))?;
    support::fs::sync_parent(output).map_err(at(output))?;
    let (term, index, revision) = (applied.term.0, applied.index.0, state.revision().0);
    let path = output.to_string_lossy();
    Ok(Summary::new(
        format!("Saved {dirs} as {path}.\nTerm {term}, index {index}, revision {revision}.\n"),
        json!({"path": path, "term": term, "index": index, "revision": revision}),
    ))
}

fn write(source: &snapshot::Source<'_>, path: &Path) -> snapshot::Result<()> {
    let mut file = File::options()
        .read(true)
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    let measuring = progress::bar("measuring");
    let layout = snapshot::compute_layout(source)?;
    drop(measuring);
    snapshot::write_with_progress(source, layout, &mut file, &progress::bar("writing"))?;
    snapshot::append_hash(&mut file, &progress::bar("hashing"))?;
    Ok(file.sync_all()?)
}
