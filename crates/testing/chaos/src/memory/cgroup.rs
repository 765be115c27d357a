//! A real memory limit for one member.

use anyhow::Context;
use e2e::Member;
use std::fs;
use std::path::PathBuf;

/// A child of this process's control group, removed when it is dropped.
pub(super) struct Cgroup(PathBuf);

impl Cgroup {
    /// Makes the member start under the limit. With version 2 of control groups, systemd creates and removes the group.
    pub(super) fn limit(member: &mut Member, bytes: usize) -> anyhow::Result<Option<Cgroup>> {
        let groups = fs::read_to_string("/proc/self/cgroup")?;
        let Some((_, own)) = groups.lines().find_map(|line| line.split_once(":memory:")) else {
            let limit = format!("--property=MemoryMax={bytes}");
            member.set_prefix(&[
                "systemd-run",
                "--scope",
                "--quiet",
                "--property=MemorySwapMax=0",
                &limit,
            ]);
            return Ok(None);
        };
        let path = format!(
            "/sys/fs/cgroup/memory{own}/quorate-{}-{}",
            std::process::id(),
            member.client_port
        );
        fs::create_dir(&path).with_context(|| format!("cannot create {path}; this needs root"))?;
        let group = Cgroup(PathBuf::from(&path));
        fs::write(group.0.join("memory.limit_in_bytes"), bytes.to_string())?;
        fs::write(group.0.join("memory.swappiness"), "0")?;
        member.set_prefix(&["sh", "-c", r#"echo $$ >"$0/cgroup.procs" && exec "$@""#, &path]);
        Ok(Some(group))
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}

/// Returns the MiB of a process that the kernel cannot reclaim.
pub(super) fn anonymous_mib(pid: u32) -> Option<usize> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let kib: usize = status
        .split("RssAnon:")
        .nth(1)?
        .split_whitespace()
        .next()?
        .parse()
        .ok()?;
    Some(kib >> 10)
}
