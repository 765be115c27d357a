//! The two ways in which a command runs.

use crate::context::Context;
use crate::exit::{Result, report};
use crate::print::Summary;
use futures::future::LocalBoxFuture;

type Run = Box<dyn for<'a> FnOnce(&'a Context) -> LocalBoxFuture<'a, Result>>;

pub(super) enum Action {
    Local(Box<dyn FnOnce(clap::Command) -> report::Result<Summary>>),
    Connected(Run),
}

/// For a command that needs no cluster, and gets the documented grammar instead. It works even if the flags of the connection are invalid.
pub(super) fn local<A: 'static>(run: fn(A, clap::Command) -> report::Result<Summary>, args: A) -> Action {
    Action::Local(Box::new(move |grammar| run(args, grammar)))
}

/// For a command that calls a cluster.
pub(super) fn connected<A: 'static>(
    run: impl AsyncFnOnce(&Context, A) -> Result + 'static,
    args: A,
) -> Action {
    Action::Connected(Box::new(|context| {
        Box::pin(async move { run(context, args).await })
    }))
}
