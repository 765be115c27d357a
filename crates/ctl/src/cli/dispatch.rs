//! Runs the command of a parsed command line.

use super::Invocation;
use super::action::Action;
use super::help::documented;
use crate::advice;
use crate::context::Context;
use crate::exit::Result;
use crate::print::{Format, Printer};

/// Runs a command.
pub(crate) async fn run(invocation: Invocation) -> Result {
    let Invocation { global, command, .. } = invocation;
    let (formats, is_write) = (command.formats(), command.is_write());
    match command.action() {
        Action::Local(run) => {
            let summary = run(documented())?;
            let format = Format::parse(&global.write_out, formats)?;
            Ok(Printer::new(format).summarize(&summary)?)
        }
        Action::Connected(run) => {
            let context = Context::new(&global, formats).await?;
            let Err(failure) = run(&context).await else {
                return Ok(());
            };
            let outcome = advice::outcome(&context, &failure).filter(|_| is_write);
            Err(advice::explain(&context, failure).await.with_line(outcome))
        }
    }
}
