//! `backup init`

use crate::Result;
use crate::backup_cli::Init;
use backup::{Location, Reader};
use ctl::Failure;
use ctl::print::Summary;
use serde_json::json;

pub(crate) fn run(flags: &Init) -> Result<Summary> {
    let destination = &flags.destination;
    let init = || {
        let reader = Reader::new(Location::parse(destination)?.open()?, Vec::new())?;
        let has_backup = !reader.catalog()?.timelines.is_empty();
        if !has_backup {
            reader.mark_as_new()?;
        }
        Ok::<_, backup::Error>(has_backup)
    };
    let has_backup = init().map_err(Failure::error)?;
    let text = match has_backup {
        true => format!("{destination} has a backup, which empty members restore. Nothing was changed.\n"),
        false => format!("{destination} has no backup, and a cluster may start empty with it.\n"),
    };
    Ok(Summary::new(text, json!({"hasBackup": has_backup})))
}
