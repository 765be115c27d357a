//! `completion`

use crate::Result;
use crate::cli::{Completion, documented};
use storage_engines::Engines;

pub fn run(flags: &Completion, engines: Engines) -> Result {
    ctl::print_script(&flags.args, documented(engines))
}
