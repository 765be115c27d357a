//! Starts the parser's process, and explains each way in which it can end.

use super::pipe::Pipe;
use super::{CPU_SECONDS, FLAG, GREETING, program};
use crate::key_file::preview::{PreviewError, Reserve, WORKING_BYTES};
use crate::key_file::upload::{Collector, FILE_BYTES_MAX, Upload};
use model::pb::quorate::attribution::v1::PreviewImportRequest;
use prost::Message;
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};

/// Memory that the parser gets beyond its need if there is enough. Its limit is on address space, which grows in steps.
const SPARE_BYTES: usize = 12 << 20;
/// The memory of the process before it begins to parse.
const PROCESS_BYTES: usize = 1 << 20;
/// Makes jemalloc give back address space at once, and run without a thread that the filter of system calls would miss.
const ALLOCATOR_SETTINGS: &str = "background_thread:false,retain:false,narenas:1,dirty_decay_ms:0";

/// The surroundings of a parser.
pub struct ParserLimits<'a> {
    /// The most memory that `reserve` can ever grant.
    pub memory_limit: usize,
    pub reserve: Reserve<'a>,
    /// Returns whether the client has left, or the time is up.
    pub is_stopped: &'a dyn Fn() -> bool,
    pub temp_dir: &'a Path,
}

/// Returns the memory that the parser of a request takes at most.
pub fn parser_bytes(request: &PreviewImportRequest, memory_limit: usize) -> usize {
    // The rest is for the request itself, and for other clients.
    (needed_bytes(request) + SPARE_BYTES).min(memory_limit / 8 * 7)
}

fn needed_bytes(request: &PreviewImportRequest) -> usize {
    // gzip ends with the size of the file. If that is wrong, only the parser suffers.
    let size = request
        .file
        .last_chunk()
        .map_or(0, |size| u32::from_le_bytes(*size));
    WORKING_BYTES + 5 * FILE_BYTES_MAX.min(size as usize)
}

impl Upload {
    /// Parses a file in a child process, which has ended when this returns. It gets the priority of the calling thread, and
    /// dies with it. Afterwards, the memory for the preview is reserved.
    pub fn parse_in_child(
        request: &PreviewImportRequest,
        limits: &ParserLimits<'_>,
    ) -> Result<Upload, PreviewError> {
        parse_with(&program::candidates(), request, limits)
    }
}

pub(super) fn parse_with(
    programs: &[PathBuf],
    request: &PreviewImportRequest,
    limits: &ParserLimits<'_>,
) -> Result<Upload, PreviewError> {
    let mut memory_bytes = parser_bytes(request, limits.memory_limit);
    if (limits.reserve)(memory_bytes).is_err() {
        memory_bytes = memory_bytes.min(needed_bytes(request));
        (limits.reserve)(memory_bytes)?;
    }
    let mut error = PreviewError::NoParser;
    for program in programs {
        let started = Parser::start(program, memory_bytes, limits);
        if (limits.is_stopped)() {
            return Err(PreviewError::Stopped);
        }
        match started {
            Ok(Some(parser)) => return parser.run(request, limits),
            Ok(None) => {}
            Err(cause) => error = PreviewError::Parser(format!("cannot run {}: {cause}", program.display())),
        }
    }
    Err(error)
}

/// A process that does not outlive this value, not even as a zombie.
struct Process(Child);

impl Process {
    fn end(&mut self) -> Option<ExitStatus> {
        // This does not change the status of a process that has closed its output by exiting.
        _ = self.0.kill();
        self.0.wait().ok()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.end();
    }
}

struct Parser<'a> {
    process: Process,
    output: Pipe<'a, ChildStdout>,
    memory_bytes: usize,
}

impl<'a> Parser<'a> {
    /// Runs a program, and returns it if it turns out to be the parser.
    fn start(
        program: &Path,
        memory_bytes: usize,
        limits: &ParserLimits<'a>,
    ) -> io::Result<Option<Parser<'a>>> {
        // Without `pre_exec`, this is `posix_spawn`, which does not copy the member's page tables.
        let mut command = Command::new(program);
        command
            .arg0("quorate-parser")
            .args([FLAG, &memory_bytes.saturating_sub(PROCESS_BYTES).to_string()])
            .arg(limits.temp_dir)
            .env_clear()
            .env("MALLOC_CONF", ALLOCATOR_SETTINGS)
            // Some installations cannot start without it.
            .envs(std::env::var_os("LD_LIBRARY_PATH").map(|path| ("LD_LIBRARY_PATH", path)))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let mut process = Process(command.spawn()?);
        let output = process.0.stdout.take().ok_or(ErrorKind::BrokenPipe)?;
        let mut output = Pipe::new(output, limits.is_stopped)?;
        let mut greeting = [0; GREETING.len()];
        let is_parser = output.read_exact(&mut greeting).is_ok() && greeting == GREETING.as_bytes();
        Ok(is_parser.then_some(Parser {
            process,
            output,
            memory_bytes,
        }))
    }

    fn run(
        mut self,
        request: &PreviewImportRequest,
        limits: &ParserLimits<'_>,
    ) -> Result<Upload, PreviewError> {
        if let Some(input) = self.process.0.stdin.take() {
            // If the parser does not take it, its status tells why.
            _ = Pipe::new(input, limits.is_stopped)?.write_all(&request.encode_to_vec());
        }
        let mut result = Collector::new(limits.temp_dir, limits.memory_limit);
        let copied = io::copy(&mut self.output, &mut result);
        let status = self.process.end();
        if (limits.is_stopped)() {
            return Err(PreviewError::Stopped);
        }
        copied?;
        // The status only explains an incomplete result. A program that ignores SIGCHLD never gets one.
        match (result.finish(limits.reserve), status) {
            (Err(PreviewError::Parser(_)), Some(status)) if !status.success() => {
                Err(explain(status, self.memory_bytes))
            }
            (upload, _) => upload,
        }
    }
}

fn explain(status: ExitStatus, memory_bytes: usize) -> PreviewError {
    match status.signal() {
        // Rust aborts if it cannot allocate memory, or has no stack left.
        Some(libc::SIGABRT) => PreviewError::File(format!(
            "the file is too large for the console: parsing it takes more than {} MiB of memory; use quoratectl import",
            memory_bytes >> 20
        )),
        Some(libc::SIGXCPU) => PreviewError::File(format!(
            "the file is too large for the console: parsing it takes more than {CPU_SECONDS} seconds; use quoratectl import"
        )),
        Some(libc::SIGXFSZ) => PreviewError::too_large(),
        _ => PreviewError::Parser(format!("it ended with {status}")),
    }
}
