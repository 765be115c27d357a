//! `options`

use crate::exit::report::Result;
use crate::manual::{self, Page};
use crate::print::Summary;
use clap::Args;

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "options",
    args: &[],
    examples: &[(
        "Set a flag for the rest of the shell session",
        "export ETCDCTL_ENDPOINTS=10.0.0.1:2379,10.0.0.2:2379",
    )],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {}

/// Lists the flags of all commands under cobra's title.
pub(crate) fn run(_: Flags, grammar: clap::Command) -> Result<Summary> {
    let flags = manual::flags(&grammar, None);
    let text = format!(
        "The following options can be passed to any command:\n\n{flags}\n\n\
         Each can also be set by an environment variable: ETCDCTL_ENDPOINTS is --endpoints.\n"
    );
    Ok(Summary::new(text, ()))
}
