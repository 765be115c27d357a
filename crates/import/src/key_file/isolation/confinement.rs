//! What the parser's process gives up before it sees a file.
//!
//! It does this to itself. The member could only do it between `fork` and `exec`, and a fork copies all its page tables.

use super::{CPU_SECONDS, seccomp};
use crate::key_file::read::TEMP_FILES_MAX;
use crate::key_file::upload::RESULT_BYTES_MAX;
use crate::prefix::TempFiles;
use rustix::process::{
    DumpableBehavior, Resource, Rlimit, Signal, getrlimit, set_dumpable_behavior,
    set_parent_process_death_signal, setrlimit,
};
use std::io;
use std::os::fd::RawFd;
use std::path::Path;

/// Confines this process, which may then allocate `memory_bytes` more. Returns its only temporary files.
pub(super) fn enter(memory_bytes: u64, temp_dir: &Path) -> io::Result<TempFiles> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    close_inherited_descriptors()?;
    // If the machine runs out of memory all the same, the kernel should choose this process. Some sandboxes forbid it.
    _ = std::fs::write("/proc/self/oom_score_adj", "1000");
    _ = rustix::thread::set_name(c"quorate-parser");
    let files = TempFiles::opened(temp_dir, TEMP_FILES_MAX);
    // The libraries and the allocator have mapped much that they never touch.
    limit(Resource::As, mapped_bytes()?.saturating_add(memory_bytes), 0)?;
    // SIGXCPU at the first limit tells the parent the cause, and SIGKILL follows at the second.
    limit(Resource::Cpu, CPU_SECONDS, 1)?;
    limit(Resource::Fsize, RESULT_BYTES_MAX as u64, 0)?;
    limit(Resource::Nofile, 0, 0)?;
    limit(Resource::Nproc, 0, 0)?;
    limit(Resource::Core, 0, 0)?;
    // The kernel ignores that limit if it pipes core dumps to a program.
    set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    // Emulators and some kernels have no filters. The limits still keep this process from opening anything.
    _ = seccomp::install();
    Ok(files)
}

/// Closes what libraries or a service manager have opened without `O_CLOEXEC`.
fn close_inherited_descriptors() -> io::Result<()> {
    let mut descriptors: Vec<RawFd> = Vec::new();
    for entry in std::fs::read_dir("/proc/self/fd")? {
        descriptors.extend(
            entry?
                .file_name()
                .to_str()
                .and_then(|name| name.parse::<RawFd>().ok()),
        );
    }
    for descriptor in descriptors
        .into_iter()
        .filter(|number| *number > libc::STDERR_FILENO)
    {
        // SAFETY: `main` has only just begun, so nothing owns a descriptor. That of the listing is closed already, which
        // makes this call fail without an effect.
        unsafe { libc::close(descriptor) };
    }
    Ok(())
}

fn mapped_bytes() -> io::Result<u64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let size = status
        .split_once("VmSize:")
        .and_then(|(_, rest)| rest.split_whitespace().next());
    let kib: u64 = size
        .and_then(|size| size.parse().ok())
        .ok_or(io::ErrorKind::InvalidData)?;
    Ok(kib << 10)
}

/// Lowers a limit for good. The hard limit is `grace` higher.
fn limit(resource: Resource, value: u64, grace: u64) -> io::Result<()> {
    let allowed = getrlimit(resource).maximum.unwrap_or(u64::MAX);
    let lowered = Rlimit {
        current: Some(value.min(allowed)),
        maximum: Some(value.saturating_add(grace).min(allowed)),
    };
    Ok(setrlimit(resource, lowered)?)
}
