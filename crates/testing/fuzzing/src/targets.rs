//! The list of all targets.

/// A decoder with the code around it.
#[derive(Clone, Copy)]
pub struct Target {
    /// Name of the program in `crates/testing/fuzz`, and of the directory of seeds.
    pub name: &'static str,
    /// Runs the decoder. Returns whether the input was accepted, at least in part.
    pub run: fn(&[u8]) -> bool,
}

/// All targets, sorted by name.
pub const TARGETS: &[Target] = &[
    of("answers", crate::network::responses::run),
    of("apply", crate::network::apply::run),
    of("backup", crate::files::backup::run),
    of("certificates", crate::files::certificates::run),
    of("dns", crate::network::dns::run),
    of("flags", crate::texts::flags::run),
    of("gateway", crate::network::http::gateway),
    of("http2", crate::network::http2::run),
    of("import_env", crate::files::key_files::env),
    of("import_json", crate::files::key_files::json),
    of("import_properties", crate::files::key_files::properties),
    of("import_toml", crate::files::key_files::toml),
    of("import_yaml", crate::files::key_files::yaml),
    of("json", crate::network::json::run),
    of("link", crate::network::http::link),
    of("listing", crate::continuous_backup::listing::run),
    of("objects", crate::continuous_backup::objects::run),
    of("peer", crate::network::peer::run),
    of("raft", crate::network::raft::run),
    of("rafthttp", crate::network::rafthttp::run),
    of("requests", crate::network::requests::run),
    of("rows", crate::files::rows::run),
    of("store", crate::files::store::run),
    of("tokens", crate::texts::tokens::run),
    of("uploader", crate::continuous_backup::uploader::run),
    of("values", crate::texts::values::run),
    of("wal", crate::files::wal::run),
    of("words", crate::texts::text_parsers::run),
    of("yaml", crate::texts::yaml::run),
];

const fn of(name: &'static str, run: fn(&[u8]) -> bool) -> Target {
    Target { name, run }
}

/// Returns the target with this name.
///
/// # Panics
///
/// Panics if there is no such target.
pub fn target(name: &str) -> &'static Target {
    let found = TARGETS.iter().find(|target| target.name == name);
    found.unwrap_or_else(|| panic!("there is no target {name}"))
}
