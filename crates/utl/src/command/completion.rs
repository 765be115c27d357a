//! `completion`

use crate::Result;
use crate::cli::{Completion, documented};

pub fn run(flags: &Completion) -> Result {
    ctl::print_script(&flags.args, documented())
}
