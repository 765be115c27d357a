//! `passwd`: a new password for `root`, without the old one.

use crate::Result;
use crate::cli::Passwd;
use crate::directory::Directory;
use ctl::Failure;
use ctl::print::{Printer, Summary};
use serde_json::json;
use std::io::IsTerminal;
use storage_engines::Engines;

pub(crate) fn run(flags: &Passwd, printer: &Printer, engines: Engines) -> Result<Summary> {
    if let Directory::Etcd { .. } = Directory::find(&flags.data_dir, engines)? {
        let shown = flags.data_dir.display();
        return Err(Failure::error(format!(
            "{shown} is a data directory of etcd: start Quorate on it first"
        )));
    }
    let password = ctl::new_password(printer, "root", std::io::stdin().is_terminal())?;
    let hash = state_machine::auth::password::hash(&password, state_machine::auth::password::COST_DEFAULT)
        .map_err(Failure::error)?;
    startup::data_dir::request_root_password(&flags.data_dir, hash, crate::source::now_ms())
        .map_err(Failure::error)?;
    let advice = "Start or restart this member within an hour. It sets the password for the whole cluster, and logs the result.\n";
    Ok(Summary::data(json!({"user": "root"})).with_advice(advice))
}
