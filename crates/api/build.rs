//! Generates tonic services from proto/. Their messages are those of the model crate.

use prost::Message;
use std::fmt::Write;
use std::path::PathBuf;

const FILES: &[&str] = &[
    "rpc.proto",
    "v3lock.proto",
    "v3election.proto",
    "console.proto",
    "sites.proto",
    "attribution.proto",
    "peer.proto",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let proto = "../../proto";
    println!("cargo:rerun-if-changed={proto}");
    let set = protox::compile(FILES.iter().map(|file| format!("{proto}/{file}")), [proto])?;

    // Store the unmodified descriptors for reflection and the JSON gateway.
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("descriptors.bin"), set.encode_to_vec())?;

    // A method that clients can call must have a row in the table of methods. Otherwise this crate does not compile.
    let mut declared = String::new();
    for file in set.file.iter().filter(|file| file.name() != "peer.proto") {
        for service in &file.service {
            let service_name = format!("{}.{}", file.package(), service.name());
            for method in &service.method {
                let (name, streams) = (
                    method.name(),
                    (method.client_streaming(), method.server_streaming()),
                );
                writeln!(
                    declared,
                    "const _: () = assert!(is_declared({service_name:?}, {name:?}, {streams:?}), \
                     \"{service_name}/{name} needs a row in the table of methods, with its streaming type\");"
                )?;
            }
        }
    }
    std::fs::write(out.join("declared.rs"), declared)?;

    let mut generator = tonic_prost_build::configure()
        .bytes(".")
        .include_file("services.rs");
    for package in [
        "mvccpb",
        "authpb",
        "etcdserverpb",
        "membershippb",
        "leasepb",
        "v3lockpb",
        "v3electionpb",
    ] {
        generator = generator.extern_path(format!(".{package}"), format!("::model::pb::{package}"));
    }
    generator = generator.extern_path(".quorate.console.v1", "::model::pb::quorate::console::v1");
    generator = generator.extern_path(".quorate.sites.v1", "::model::pb::quorate::sites::v1");
    generator = generator.extern_path(".quorate.attribution.v1", "::model::pb::quorate::attribution::v1");
    generator = generator.server_mod_attribute("quorate.attribution.v1", "#[doc(hidden)]");
    generator = generator.client_mod_attribute("quorate.attribution.v1", "#[doc(hidden)]");
    generator = generator.extern_path(".quorate.tokens", "::model::pb::quorate::tokens");
    generator.compile_fds(set)?;
    Ok(())
}
