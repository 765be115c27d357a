//! Isolation of a run. The kernel removes its processes, mounts and network when it ends.

use crate::testbed::run;
use std::path::Path;
use std::process::Command;

/// Returns a command that runs this program with the same arguments, in namespaces of its own.
pub(crate) fn this_program(temporary: &Path) -> std::io::Result<Command> {
    let mut command = Command::new("unshare");
    command
        .args(["--net", "--mount", "--pid", "--mount-proc", "--kill-child"])
        .arg(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .env("TMPDIR", temporary);
    Ok(command)
}

/// Prepares the namespaces from inside.
pub(crate) fn prepare() -> anyhow::Result<()> {
    // Outside its own namespaces, a run would change the mounts and the network of the machine.
    anyhow::ensure!(
        std::process::id() == 1,
        "the variables QUORATE_CHAOS_* are internal: use --seeds"
    );
    run(Command::new("ip").args(["link", "set", "lo", "up"]))?;
    // Each member gets a copy of the mounts, from which a disk must disappear when it is unmounted here. `unshare` has made
    // them private first, so nothing is shared with the machine.
    run(Command::new("mount").args(["--make-rshared", "/"]))?;
    // Keeps the names of the members' namespaces apart from those of other runs.
    run(Command::new("mount").args(["-t", "tmpfs", "names", "/run"]))
}
