//! With `ROCKSDB_LIB_DIR=auto`, links the RocksDB of `scripts/rocksdb`, which compiles five times as fast as the build script
//! of `librocksdb-sys`. Only that variable can keep the latter from compiling, and `cargo install --git` runs no script
//! before it.

use std::process::{Command, Stdio};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    if std::env::var("ROCKSDB_LIB_DIR").as_deref() != Ok("auto") {
        return Ok(());
    }
    let target = std::env::var("TARGET")?;
    if !target.contains("linux") || target != std::env::var("HOST")? {
        return Err(
            "ROCKSDB_LIB_DIR=auto works only on Linux, and not for cross-compilation: unset it".into(),
        );
    }
    let mut script = Command::new("../../../scripts/rocksdb");
    let output = script.arg("--dir").stderr(Stdio::inherit()).output()?;
    if !output.status.success() {
        return Err("scripts/rocksdb has failed".into());
    }
    let directory = String::from_utf8(output.stdout)?;
    println!("cargo::rustc-link-search=native={}", directory.trim_end());
    println!("cargo::rustc-link-lib=static=rocksdb");
    Ok(())
}
