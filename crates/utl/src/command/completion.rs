//! `completion`

use crate::Result;
use crate::cli::{Completion, documented};
use ctl::print::Summary;
use storage_engines::Engines;

pub(crate) fn run(flags: &Completion, engines: Engines) -> Result<Summary> {
    ctl::completion_script(&flags.args, documented(engines))
}
