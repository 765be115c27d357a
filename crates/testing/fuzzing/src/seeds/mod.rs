//! Seeds for mutations: valid inputs from the product's own encoders.

mod continuous_backup;
mod files;
mod key_files;
mod network;
mod requests;
mod texts;

/// Returns the seeds of a target with their names. Each call generates new certificates.
pub fn seeds(target: &str) -> Vec<(&'static str, Vec<u8>)> {
    match target {
        "answers" => network::answers(),
        "apply" => requests::apply(),
        "backup" => files::backup(),
        "certificates" => files::certificates(),
        "dns" => network::dns(),
        "flags" => texts::flags(),
        "gateway" => network::gateway(),
        "http2" => network::http2(),
        "import_env" => key_files::env(),
        "import_json" => key_files::json(),
        "import_properties" => key_files::properties(),
        "import_toml" => key_files::toml(),
        "import_yaml" => key_files::yaml(),
        "json" => texts::json(),
        "link" => network::link(),
        "listing" => continuous_backup::listing(),
        "objects" => continuous_backup::objects(),
        "peer" => network::peer(),
        "raft" => network::raft(),
        "rafthttp" => network::rafthttp(),
        "requests" => requests::requests(),
        "rows" => files::rows(),
        "store" => files::store(),
        "tokens" => texts::tokens(),
        "uploader" => continuous_backup::uploader(),
        "values" => texts::values(),
        "wal" => files::wal(),
        "words" => texts::words(),
        "yaml" => texts::yaml(),
        other => panic!("there is no target {other}"),
    }
}
