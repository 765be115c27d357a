//! Finds the tests in the programs that cargo has built.

use serde::Deserialize;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

pub(crate) struct Test {
    /// The crate's folder, then the path of the test.
    pub(crate) name: String,
    pub(crate) command: Command,
    /// A benchmark runs as a whole, and reports only by its exit status.
    pub(crate) is_benchmark: bool,
}

/// Cargo's message `compiler-artifact`, for a program.
#[derive(Deserialize)]
struct Artifact {
    manifest_path: PathBuf,
    target: Target,
    profile: Profile,
    executable: PathBuf,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

/// Returns the tests of a build, sorted by name.
pub(crate) fn list(build: &Path) -> io::Result<Vec<Test>> {
    let mut tests = Vec::new();
    for line in std::fs::read_to_string(build)?.lines() {
        let message: serde_json::Value = serde_json::from_str(line)?;
        if message["executable"].is_string() {
            tests.extend(Artifact::deserialize(message)?.tests()?);
        }
    }
    tests.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(tests)
}

impl Artifact {
    fn tests(&self) -> io::Result<Vec<Test>> {
        let directory = self.manifest_path.parent().unwrap_or(Path::new("."));
        let package = directory.file_name().unwrap_or_default().display();
        if self.target.kind == ["bench"] {
            return Ok(vec![Test {
                name: format!("{package}::benches::{}", self.target.name),
                command: self.command(directory)?,
                is_benchmark: true,
            }]);
        }
        if !self.profile.test {
            return Ok(Vec::new());
        }
        let listed = output(self.command(directory)?.args(["--list", "--format", "terse"]))?;
        let mut tests = Vec::new();
        for path in listed.lines().filter_map(|line| line.strip_suffix(": test")) {
            let mut command = self.command(directory)?;
            // Captured output would be lost with a test that is killed.
            command.args([path, "--exact", "--nocapture"]);
            tests.push(Test {
                name: format!("{package}::{path}"),
                command,
                is_benchmark: false,
            });
        }
        Ok(tests)
    }

    /// Prepares the program as `cargo test` does.
    fn command(&self, directory: &Path) -> io::Result<Command> {
        let mut command = Command::new(&self.executable);
        command
            .current_dir(directory)
            .env("CARGO_MANIFEST_DIR", directory);
        // These link the standard library dynamically.
        if self.target.kind == ["proc-macro"] {
            let libraries = output(Command::new("rustc").args(["--print", "target-libdir"]))?;
            command.env("LD_LIBRARY_PATH", libraries.trim_end());
        }
        Ok(command)
    }
}

fn output(command: &mut Command) -> io::Result<String> {
    match command.stderr(Stdio::inherit()).output() {
        Ok(output) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        Ok(output) => Err(io::Error::other(format!("{command:?}: {}", output.status))),
        Err(error) => Err(io::Error::other(format!("{command:?}: {error}"))),
    }
}
