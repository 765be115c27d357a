//! Libraries for LD_PRELOAD that make system calls of the server fail, or change its wall clock.

use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// Compiled fault-injection library.
pub struct LdPreload {
    dir: TempDir,
    library: PathBuf,
}

/// Fault of a system call.
#[derive(Clone, Copy, Debug)]
pub struct Fault {
    /// Name of the call, as in programs/c/faults.c.
    pub call: &'static str,
    /// Number of the failing call, starting with 1.
    pub nth: u32,
    /// Error number; 0 writes half of the data.
    pub errno: i32,
    /// All later calls fail as well.
    pub lasts: bool,
}

/// Compiles a library. Returns `None` without a C compiler.
fn compile(source: &str) -> Option<(TempDir, PathBuf)> {
    let dir = TempDir::with_prefix("quorate-shim-").expect("a directory for the library");
    let library = dir.path().join("shim.so");
    let source = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("programs/c")
        .join(source);
    let compiled = Command::new("cc")
        .args(["-shared", "-fPIC", "-O1", "-w", "-o"])
        .args([library.as_os_str(), source.as_os_str()])
        .arg("-ldl")
        .output();
    match compiled {
        Ok(output) if output.status.success() => Some((dir, library)),
        Ok(output) => panic!("{}", String::from_utf8_lossy(&output.stderr)),
        Err(_) => None,
    }
}

/// Wall clock of one process.
pub struct Clock {
    library: PathBuf,
    dir: TempDir,
}

impl Clock {
    /// Compiles the library. Returns `None` without a C compiler.
    pub fn build() -> Option<Clock> {
        let (dir, library) = compile("clock.c")?;
        let clock = Clock { dir, library };
        clock.jump(0);
        Some(clock)
    }

    /// Returns the environment for a server that uses this clock.
    pub fn env(&self) -> Vec<(String, String)> {
        vec![
            ("LD_PRELOAD".to_owned(), self.library.display().to_string()),
            ("CLOCK_FILE".to_owned(), self.file().display().to_string()),
        ]
    }

    /// Sets the clock to true time plus `seconds`.
    pub fn jump(&self, seconds: i64) {
        use std::io::Write;
        // In place, because the server has mapped the file.
        let file = std::fs::OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(self.file());
        let written = file.and_then(|mut file| file.write_all(&seconds.to_ne_bytes()));
        written.expect("the clock can be set");
    }

    fn file(&self) -> PathBuf {
        self.dir.path().join("clock")
    }
}

impl LdPreload {
    /// Compiles the library. Returns `None` without a C compiler.
    pub fn build() -> Option<LdPreload> {
        let (dir, library) = compile("faults.c")?;
        Some(LdPreload { dir, library })
    }

    /// Returns the environment for a server with this fault on files below `data`.
    pub fn env(&self, data: &Path, fault: Fault) -> Vec<(String, String)> {
        let _ = std::fs::remove_file(self.report_path());
        let pair = |name: &str, value: String| (name.to_owned(), value);
        vec![
            pair("LD_PRELOAD", self.library.display().to_string()),
            pair("FAULT_DIR", data.display().to_string()),
            pair("FAULT_CALL", fault.call.to_owned()),
            pair("FAULT_NTH", fault.nth.to_string()),
            pair("FAULT_ERRNO", fault.errno.to_string()),
            pair("FAULT_LASTS", u8::from(fault.lasts).to_string()),
            pair("FAULT_NOTE", self.report_path().display().to_string()),
        ]
    }

    fn report_path(&self) -> PathBuf {
        self.dir.path().join("report")
    }

    /// Returns when the fault was injected, in nanoseconds of the kernel's monotonic clock, and the file concerned.
    pub fn triggered(&self) -> Option<(u64, String)> {
        let report = std::fs::read_to_string(self.report_path()).ok()?;
        let (time, file) = report.lines().next()?.split_once(' ')?;
        Some((time.parse().ok()?, file.to_owned()))
    }
}
