//! Libraries for LD_PRELOAD that delay system calls of the server, make them fail, or change its wall clock.

use std::fs::{File, Metadata};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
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
    let file = dir.path().join("shim.c");
    std::fs::write(&file, source).expect("a file for the source");
    let compiled = Command::new("cc")
        .args(["-shared", "-fPIC", "-O1", "-w", "-o"])
        .args([library.as_os_str(), file.as_os_str()])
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
        let (dir, library) = compile(include_str!("../programs/c/clock.c"))?;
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

/// Faults of the disk of one process, which can change while it runs.
pub struct DiskFaults {
    library: PathBuf,
    dir: TempDir,
    /// Holds `struct faults` of programs/c/disk.c.
    file: File,
}

/// The sync before which a process kills itself. Syncs are selected by up to 31 bytes of their description, which is
/// `PATH by THREAD`.
#[derive(Clone, Copy, Default, Debug)]
pub struct FatalSync {
    /// The count begins with the first such sync.
    pub first: &'static str,
    /// Only such syncs are counted.
    pub counted: &'static str,
    /// Number of the sync, starting with 1.
    pub nth: u64,
}

/// Positions in `struct faults`, in units of eight bytes.
const SYNCS_LEFT_FIELD: u64 = 6;
const FATAL_FIELD: u64 = 16;
const FATAL_BYTES: usize = 256;

impl DiskFaults {
    /// Compiles the library. Returns `None` without a C compiler.
    pub fn build() -> Option<DiskFaults> {
        let (dir, library) = compile(include_str!("../programs/c/disk.c"))?;
        let file = File::create_new(dir.path().join("faults")).expect("a file for the faults");
        let disk = DiskFaults { library, dir, file };
        disk.set(0, &[0; 6]);
        disk.kill_at(None);
        Some(disk)
    }

    /// Returns the environment for a server that uses this disk.
    pub fn env(&self) -> Vec<(String, String)> {
        let file = self.dir.path().join("faults");
        vec![
            ("LD_PRELOAD".to_owned(), self.library.display().to_string()),
            ("DISK_FILE".to_owned(), file.display().to_string()),
        ]
    }

    /// Sets how long a sync of the log takes, and one of another file. Also applies to syncs that have begun.
    pub fn delay_syncs(&self, [log, other]: [Duration; 2]) {
        self.set(0, &[log.as_millis() as u64, other.as_millis() as u64]);
    }

    /// Makes the reads that include one byte of a file fail with an error number. 0 ends the fault.
    pub fn fail_reads(&self, file: &Metadata, offset: u64, errno: i32) {
        self.set(2, &[file.dev(), file.ino(), offset, errno as u64]);
    }

    /// Makes the process kill itself before a sync, and forgets the last such sync. `None` ends the fault.
    pub fn kill_at(&self, sync: Option<FatalSync>) {
        let FatalSync { first, counted, nth } = sync.unwrap_or_default();
        let fields = format!("{:\0<16}{first:\0<32}{counted:\0<32}{:\0<FATAL_BYTES$}", "", "");
        let written = self.file.write_all_at(fields.as_bytes(), 8 * SYNCS_LEFT_FIELD);
        written.expect("the faults can be set");
        // Last, because a running process acts on it at once.
        self.set(SYNCS_LEFT_FIELD, &[nth]);
    }

    /// Returns the description of the sync at which the process has killed itself.
    pub fn fatal_sync(&self) -> Option<String> {
        let mut text = [0; FATAL_BYTES];
        let read = self.file.read_exact_at(&mut text, 8 * FATAL_FIELD);
        read.expect("the faults can be read");
        (text[0] != 0).then(|| String::from_utf8_lossy(&text).trim_end_matches('\0').to_owned())
    }

    fn set(&self, first_field: u64, values: &[u64]) {
        let bytes: Vec<u8> = values.iter().flat_map(|value| value.to_ne_bytes()).collect();
        let written = self.file.write_all_at(&bytes, 8 * first_field);
        written.expect("the faults can be set");
    }
}

impl LdPreload {
    /// Compiles the library. Returns `None` without a C compiler.
    pub fn build() -> Option<LdPreload> {
        let (dir, library) = compile(include_str!("../programs/c/faults.c"))?;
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
