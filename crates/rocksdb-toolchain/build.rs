//! Looks for libclang in the same way as bindgen, which reads RocksDB's C header with it.

use std::process::ExitCode;

const MISSING: &str = "\
RocksDB needs libclang and a C++ compiler, but libclang was not found. Install them:
  Debian, Ubuntu: sudo apt-get install clang g++ libclang-dev make
  Fedora:         sudo dnf install clang clang-devel gcc-c++ make
  Arch:           sudo pacman -S clang gcc make
  macOS:          xcode-select --install
To build without RocksDB, add: --no-default-features --features fjall";

fn main() -> ExitCode {
    println!("cargo::rerun-if-changed=build.rs");
    if let Err(cause) = clang_sys::load() {
        eprintln!("{MISSING}\n\n{cause}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
