//! The three programs of one version.

use anyhow::{Context, Result, ensure};
use e2e::{Cluster, Setup, binary, server_binary};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Lets a restore keep the recorded revision, so that the whole content can be compared. 0.6 and earlier ignore the variable.
pub(crate) const KEEP_REVISION: (&str, &str) = ("QUORATE_UNSAFE_ALLOW", "keep-revision");

/// Paths of `quorate`, `quoratectl` and `quorateutl`.
#[derive(Clone, Debug)]
pub struct Build {
    /// The server.
    pub server: PathBuf,
    pub(crate) ctl: PathBuf,
    utl: PathBuf,
}

impl Build {
    /// Returns the programs under test, which `QUORATE_BIN`, `QUORATECTL_BIN` and `QUORATEUTL_BIN` can select.
    pub fn current() -> Build {
        Build {
            server: server_binary(),
            ctl: binary("QUORATECTL_BIN", "quoratectl"),
            utl: binary("QUORATEUTL_BIN", "quorateutl"),
        }
    }

    /// Returns the programs in a directory. Fails if it has no server.
    pub fn in_dir(dir: &Path) -> Result<Build> {
        let dir = std::path::absolute(dir)?;
        let server = dir.join("quorate");
        ensure!(
            server.is_file(),
            "{} is missing: name a directory with Quorate's programs",
            server.display()
        );
        Ok(Build {
            server,
            ctl: dir.join("quoratectl"),
            utl: dir.join("quorateutl"),
        })
    }

    /// Prepares a cluster of this build without starting it.
    pub(crate) fn prepare(&self, setup: Setup, size: usize) -> Cluster {
        let mut cluster = setup.prepare(size);
        for member in &mut cluster.members {
            member.set_binary(&self.server);
        }
        cluster
    }

    /// Runs one of the programs. Returns whether it succeeded, and both of its outputs.
    pub(crate) fn run(&self, program: &str, args: &[impl AsRef<OsStr>]) -> Result<(bool, String)> {
        let path = match program {
            "quorate" => &self.server,
            "quoratectl" => &self.ctl,
            "quorateutl" => &self.utl,
            _ => anyhow::bail!("unknown program {program}"),
        };
        let output = Command::new(path)
            .args(args)
            .env_clear()
            .envs([KEEP_REVISION])
            .stdin(Stdio::null())
            .output();
        let output = output.with_context(|| format!("cannot run {}", path.display()))?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        Ok((output.status.success(), text))
    }

    /// Runs `quoratectl`, which must succeed. Returns its output.
    pub(crate) fn ctl(&self, args: &[&str]) -> Result<String> {
        let (success, output) = self.run("quoratectl", args)?;
        ensure!(success, "quoratectl failed: {output}");
        Ok(output)
    }

    /// Runs `quorateutl`, which must succeed. Returns its output.
    pub(crate) fn utl(&self, args: &[impl AsRef<OsStr>]) -> Result<String> {
        let (success, output) = self.run("quorateutl", args)?;
        ensure!(success, "quorateutl failed: {output}");
        Ok(output)
    }
}
