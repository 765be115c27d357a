//! Shell scripts stand in for a parser that misbehaves. The end-to-end tests run the real one.

use super::parent::{ParserLimits, parse_with};
use super::{GREETING, program};
use crate::key_file::{PreviewError, Upload, upload};
use crate::prefix::{TempFiles, new_kv};
use flate2::{Compression, write::GzEncoder};
use model::pb::quorate::attribution::v1::PreviewImportRequest;
use std::cell::RefCell;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

const MEMORY_LIMIT: usize = 64 << 20;

fn request(text: &str) -> PreviewImportRequest {
    let mut file = GzEncoder::new(Vec::new(), Compression::fast());
    file.write_all(text.as_bytes()).unwrap();
    PreviewImportRequest {
        file: file.finish().unwrap().into(),
        name: "a.env".into(),
        prefix: "p/".into(),
        ..Default::default()
    }
}

/// Creates a program that notes its process ID, greets, and runs the commands in its directory.
fn script(dir: &Path, name: &str, greeting: &str, commands: &str) -> PathBuf {
    let text = format!(
        "#!/bin/sh\ncd {}\necho $$ >pid\nprintf '{greeting}'\n{commands}\n",
        dir.display()
    );
    // Written by another process. The children of other tests could inherit a file of this one, and keep it from running.
    let write = ["-c", "printf %s \"$1\" >\"$0\" && chmod +x \"$0\"", name, &text];
    assert!(
        Command::new("sh")
            .args(write)
            .current_dir(dir)
            .status()
            .unwrap()
            .success()
    );
    dir.join(name)
}

/// Runs programs until the file `stop` exists, and checks that the last one is gone.
fn run(dir: &Path, programs: &[PathBuf]) -> Result<Upload, String> {
    let limits = ParserLimits {
        memory_limit: MEMORY_LIMIT,
        reserve: &|_| Ok(()),
        is_stopped: &|| dir.join("stop").exists(),
        temp_dir: dir,
    };
    let result = parse_with(programs, &request("A=1"), &limits);
    let pid = std::fs::read_to_string(dir.join("pid")).unwrap();
    assert!(
        !Path::new("/proc").join(pid.trim()).exists(),
        "the process is left"
    );
    result.map_err(|error| error.to_string())
}

fn write_result(dir: &Path, text: &str) -> Vec<u8> {
    let mut result = Vec::new();
    upload::parse(&request(text), TempFiles::new(dir), &mut result).unwrap();
    std::fs::write(dir.join("result"), &result).unwrap();
    result
}

/// The console splits a file after this refusal, and released pages recognize it by these words.
const TOO_LARGE_FORMAT: &str = "too large for the console";

#[test]
fn every_end_of_the_parser_is_explained() {
    for (commands, expected) in [
        ("ulimit -c 0; kill -ABRT $$", "MiB of memory"),
        ("ulimit -c 0; kill -XCPU $$", "more than 20 seconds"),
        ("ulimit -c 0; kill -SEGV $$", "SIGSEGV"),
        ("head -c 20 result; kill -KILL $$", "SIGKILL"),
        ("exit 101", "exit status: 101"),
        ("exit 0", "incomplete"),
        ("head -c 20 result", "incomplete"),
        ("ulimit -c 0; kill -ABRT $$", TOO_LARGE_FORMAT),
        ("ulimit -c 0; kill -XCPU $$", TOO_LARGE_FORMAT),
        ("exec cat /dev/zero", TOO_LARGE_FORMAT),
        ("touch stop; exec sleep 600", "too long"),
        ("exec sleep 600 >&-", "SIGKILL"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        write_result(dir.path(), "A=1");
        let program = script(dir.path(), "parser", GREETING, commands);
        let error = run(dir.path(), &[program]).err().expect(commands);
        assert!(error.contains(expected), "{commands}: {error}");
    }
}

#[test]
fn only_a_program_of_this_version_gets_the_file_and_no_variables() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    write_result(dir, "A=1");
    let other = script(dir, "other", "quorate parser 0.0.0\n", "exec cat >leaked");
    let error = run(dir, std::slice::from_ref(&other)).err().unwrap();
    assert!(error.contains("enable_import_previews"), "{error}");
    let parser = script(dir, "parser", GREETING, "env >variables; exec cat result");
    let upload = run(dir, &[other, dir.join("missing"), parser]).unwrap();
    assert_eq!(Vec::from_iter(upload.keys().map(|kv| kv.unwrap().key)), ["p/A"]);
    assert_eq!(std::fs::read(dir.join("leaked")).unwrap_or_default(), b"");
    assert!(std::env::var_os("PATH").is_some());
    let variables = std::fs::read_to_string(dir.join("variables")).unwrap();
    assert!(
        !variables.lines().any(|line| line.starts_with("PATH=")),
        "{variables}"
    );
}

#[test]
fn a_result_is_not_trusted() {
    let frames = |frames: &[&[u8]]| -> Vec<u8> {
        let frame = |bytes: &&[u8]| [&(bytes.len() as u32).to_be_bytes(), *bytes].concat();
        frames.iter().flat_map(frame).collect()
    };
    let [a, b, outside] = ["p/a", "p/b", "q"].map(|key| new_kv(key.as_bytes(), b"", 0).encoded);
    let dir = tempfile::tempdir().unwrap();
    let program = [script(dir.path(), "parser", GREETING, "exec cat result")];
    for (result, is_valid) in [
        (frames(&[b"", b"p/", b"", &a, &b, b""]), true),
        (frames(&[b"", b"p/", b"", &a, &b]), false),
        (frames(&[b"", b"p/", b"", &b, &a, b""]), false),
        (frames(&[b"", b"p/", b"", &a, &a, b""]), false),
        (frames(&[b"", b"p/", b"", &outside, b""]), false),
        (frames(&[b"", b"p/", b"", b"\xff", b""]), false),
        (frames(&[&vec![b'e'; 1 << 20]]), false),
        (vec![0xff; 8], false),
    ] {
        std::fs::write(dir.path().join("result"), result).unwrap();
        let result = run(dir.path(), &program);
        assert_eq!(result.is_ok(), is_valid);
        assert!(result.err().unwrap_or_default().len() <= 4096);
    }
}

#[test]
fn no_parser_starts_without_its_memory() {
    let dir = tempfile::tempdir().unwrap();
    let program = script(dir.path(), "parser", GREETING, "");
    let asked = RefCell::new(Vec::new());
    let limits = ParserLimits {
        memory_limit: MEMORY_LIMIT,
        reserve: &|bytes| {
            asked.borrow_mut().push(bytes >> 20);
            Err(PreviewError::NoMemory)
        },
        is_stopped: &|| false,
        temp_dir: dir.path(),
    };
    let result = parse_with(&[program], &request(&"#".repeat(1 << 20)), &limits);
    assert!(matches!(result, Err(PreviewError::NoMemory)));
    assert_eq!(*asked.borrow(), [29, 17]);
    assert!(!dir.path().join("pid").exists());
}

#[test]
fn a_program_that_embeds_a_member_is_not_run_again() {
    let [host, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    std::os::unix::fs::symlink(std::env::current_exe().unwrap(), host.path().join("quorate")).unwrap();
    let installed = script(other.path(), "quorate", "", "");
    let directories = [host.path(), other.path(), Path::new("/nonexistent")].map(Path::to_owned);
    assert_eq!(
        Vec::from_iter(program::installed(directories.into_iter())),
        [installed]
    );
    assert!(!program::candidates().contains(&"/proc/self/exe".into()));
}

#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
#[test]
fn the_filter_leaves_only_open_files() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("data");
    let mut open = std::fs::File::create(&path).unwrap();
    let confined = move || {
        super::seccomp::install().unwrap();
        open.write_all(&vec![1; 1 << 20]).unwrap();
        [
            std::fs::read(&path).map(drop),
            std::fs::remove_file(&path),
            std::os::unix::net::UnixDatagram::unbound().map(drop),
            rustix::process::test_kill_process(rustix::process::getpid()).map_err(Into::into),
        ]
    };
    for result in std::thread::spawn(confined).join().unwrap() {
        assert_eq!(result.unwrap_err().raw_os_error(), Some(libc::EPERM));
    }
}
