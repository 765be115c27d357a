//! Parts of the commands that use the console service.

use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::print::{Format, Summary, console};
use prost::Message;
use rpc_client::Client;

/// Returns the failure of a request to the service.
pub(crate) fn failure(error: rpc_client::Error) -> Failure {
    let message = match error.is_unimplemented() {
        true => "the server does not have this service. It needs Quorate with --enable-console, and no proxy with a \
                 namespace in between. etcd does not have it, nor does a build without the feature `console`. \
                 `quoratectl console` works with all of them".to_owned(),
        false => crate::advice::without_code(&error),
    };
    Failure::error(message).because(error)
}

/// Connects for a query that can take long. It has a timeout only if one was given.
pub(crate) async fn client(context: &Context) -> Result<Client> {
    match context.timeout_given {
        true => context.client().await,
        false => context.client_within(context.timeout).await,
    }
}

/// Prints a response as JSON, or else what `text` returns.
pub(crate) fn print(
    context: &Context,
    name: &str,
    response: &impl Message,
    text: impl FnOnce() -> Result<String>,
) -> Result {
    match context.printer.format {
        Format::Simple => Ok(context.printer.write_text(&text()?)?),
        _ => context.summarize(Summary::data(console::json(name, response)?)),
    }
}

/// Tells on standard error that the response is incomplete.
pub(crate) fn note(restricted: bool, more: bool) {
    if restricted {
        print_error!("Some keys are not shown, because you may not read them.");
    }
    if more {
        print_error!("There are more results. Use --limit to get them.");
    }
}
