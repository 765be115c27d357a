//! `version`

use crate::exit::report::Result;
use crate::manual::Page;
use crate::print::Summary;
use clap::Args;
use serde_json::json;

/// Version of etcd with the same command line.
pub(crate) const ETCD_VERSION: &str = "3.7.1";

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "version",
    args: &[],
    examples: &[("Print the version", "quoratectl version")],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {}

pub(crate) fn run(_: Flags, _: clap::Command) -> Result<Summary> {
    let (api, _) = ETCD_VERSION.rsplit_once('.').unwrap_or((ETCD_VERSION, ""));
    let own = env!("CARGO_PKG_VERSION");
    Ok(Summary::new(
        format!("etcdctl version: {ETCD_VERSION}\nAPI version: {api}\nquoratectl version: {own}\n"),
        json!({"etcdctl": ETCD_VERSION, "api": api, "quoratectl": own}),
    ))
}
