//! Provides RocksDB's C++ library if `ROCKSDB_LIB_DIR` is `auto`, as `.cargo/config.toml` sets it.
//!
//! Only that variable keeps `librocksdb-sys` from compiling the library itself, which takes several times as long as
//! `scripts/rocksdb` and leaves out hardware checksums. Cargo cannot set a variable for some targets only, so this script
//! must also compile the library for the targets that `scripts/rocksdb` does not support.

// Only its build script matters.
use rocksdb_toolchain as _;
use std::env;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const SCRIPT: &str = "../../scripts/rocksdb";

fn main() -> ExitCode {
    if let Err(error) = provide_library() {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Reads one of the user's variables, which is empty if it is not set.
fn setting(name: &str) -> String {
    println!("cargo::rerun-if-env-changed={name}");
    env::var(name).unwrap_or_default()
}

fn provide_library() -> Result<()> {
    let is_compiled_upstream = matches!(&*setting("ROCKSDB_COMPILE").to_lowercase(), "1" | "true");
    if setting("ROCKSDB_LIB_DIR") != "auto" || is_compiled_upstream {
        return Ok(());
    }
    let sources = PathBuf::from(env::var("DEP_ROCKSDB_CARGO_MANIFEST_DIR")?);
    let lz4_headers = PathBuf::from(env::var("DEP_LZ4_INCLUDE")?);
    if can_run_script()? {
        link_cached(&sources, &lz4_headers)
    } else {
        compile_file_by_file(&sources, &lz4_headers)
    }
}

fn can_run_script() -> Result<bool> {
    let is_installed = |program: &str| Command::new(program).arg("--version").output().is_ok();
    Ok(
        cfg!(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))
        && env::var("TARGET")? == env::var("HOST")?
        // A vendored copy of this crate does not have it.
        && Path::new(SCRIPT).exists()
        && ["bash", "awk", "find", "flock"].into_iter().all(is_installed),
    )
}

fn link_cached(sources: &Path, lz4_headers: &Path) -> Result<()> {
    let mut script = Command::new("bash");
    script
        .args([SCRIPT, "--dir"])
        .env("ROCKSDB_SOURCES", sources)
        .env("LZ4_HEADERS", lz4_headers)
        .stderr(Stdio::inherit());
    if env::var("PROFILE")? == "debug" {
        script.env("ROCKSDB_QUICK", "1");
    }
    let output = script.output()?;
    if !output.status.success() {
        return Err("RocksDB could not be compiled, see above".into());
    }
    let directory = String::from_utf8(output.stdout)?;
    let directory = directory.trim_end();
    println!("cargo::rerun-if-env-changed=CXX");
    println!("cargo::rerun-if-env-changed=CXXFLAGS");
    println!("cargo::rerun-if-changed={SCRIPT}");
    println!("cargo::rerun-if-changed={directory}/librocksdb.a");
    println!("cargo::rustc-link-search=native={directory}");
    println!("cargo::rustc-link-lib=static=rocksdb");
    Ok(())
}

/// Returns the macros that tell RocksDB what the target offers.
fn target_macros() -> Result<Vec<(&'static str, &'static str)>> {
    let mut names = vec![
        "NDEBUG",
        "LZ4",
        "HAVE_ALIGNED_NEW",
        "ROCKSDB_PLATFORM_POSIX",
        "ROCKSDB_LIB_IO_POSIX",
    ];
    match &*env::var("CARGO_CFG_TARGET_OS")? {
        "linux" => names.extend([
            "OS_LINUX",
            "ROCKSDB_SCHED_GETCPU_PRESENT",
            "ROCKSDB_AUXV_GETAUXVAL_PRESENT",
            "ROCKSDB_FALLOCATE_PRESENT",
            "ROCKSDB_RANGESYNC_PRESENT",
        ]),
        "macos" => names.push("OS_MACOSX"),
        "freebsd" => names.push("OS_FREEBSD"),
        "netbsd" => names.push("OS_NETBSD"),
        "openbsd" => names.push("OS_OPENBSD"),
        other => return Err(format!("to compile RocksDB for {other}, set ROCKSDB_COMPILE=1").into()),
    }
    let mut macros: Vec<_> = names.into_iter().map(|name| (name, "1")).collect();
    if env::var("CARGO_CFG_TARGET_POINTER_WIDTH")? == "64" {
        macros.push(("HAVE_UINT128_EXTENSION", "1"));
    } else {
        macros.push(("_FILE_OFFSET_BITS", "64"));
    }
    Ok(macros)
}

fn compile_file_by_file(sources: &Path, lz4_headers: &Path) -> Result<()> {
    let root = sources.join("rocksdb");
    let list = std::fs::read_to_string(sources.join("rocksdb_lib_sources.txt"))?;
    let files = list.split_whitespace().map(|file| match file {
        // RocksDB's own build generates this file, and `librocksdb-sys` ships the result.
        "util/build_version.cc" => sources.join("build_version.cc"),
        _ => root.join(file),
    });
    let mut build = cc::Build::new();
    build
        .cpp(true)
        .std("c++20")
        .warnings(false)
        .flag("-includecstdint")
        .includes([&root.join("include"), &root, sources, lz4_headers])
        .files(files);
    // Higher levels make RocksDB slower to compile, but no faster to run.
    build.opt_level(if env::var("PROFILE")? == "debug" { 0 } else { 2 });
    for (name, value) in target_macros()? {
        build.define(name, value);
    }
    // Hardware checksums, if every processor of the target has them.
    for feature in env::var("CARGO_CFG_TARGET_FEATURE")
        .unwrap_or_default()
        .split(',')
    {
        match feature {
            "sse4.2" => build.flag_if_supported("-msse4.2"),
            "pclmulqdq" => build.flag_if_supported("-mpclmul"),
            "crc" => build.flag_if_supported("-march=armv8-a+crc+crypto"),
            _ => continue,
        };
    }
    if env::var("CARGO_CFG_TARGET_ARCH")? == "riscv64" {
        println!("cargo::rustc-link-lib=atomic");
    }
    build.try_compile("rocksdb").map_err(|error| {
        let packages = "g++, or a cross compiler such as g++-aarch64-linux-gnu";
        format!("{error}\nRocksDB needs a C++20 compiler for the target. On Debian, install {packages}")
            .into()
    })
}
