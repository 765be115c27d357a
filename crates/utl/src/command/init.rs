//! `backup init`

use crate::Result;
use crate::backup_cli::Init;
use archive::{Location, Reader};
use ctl::{Failure, write_out};

pub fn run(flags: &Init) -> Result {
    let destination = &flags.destination;
    let init = || {
        let reader = Reader::new(Location::parse(destination)?.open()?, Vec::new())?;
        if !reader.catalog()?.timelines.is_empty() {
            return Ok(format!(
                "{destination} has a backup, which empty members restore. Nothing was changed.\n"
            ));
        }
        reader.mark_as_new()?;
        Ok::<_, archive::Error>(format!(
            "{destination} has no backup, and a cluster may start empty with it.\n"
        ))
    };
    write_out(init().map_err(Failure::error)?.as_bytes())
}
