//! `events`

use crate::command::args::none;
use crate::command::console;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::go;
use crate::manual::Page;
use crate::print::console::event;
use clap::Args;
use rpc_client::pb::quorate::console::v1::{OverviewRequest, OverviewResponse};
use std::time::Duration;

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "events",
    args: &[],
    examples: &[
        ("See what happened in the cluster", "quoratectl events"),
        (
            "See what went wrong in the last ten minutes",
            "quoratectl events --warnings --since 10m",
        ),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    #[arg(hide = true)]
    args: Vec<String>,
    /// Show only events newer than this, such as 10m
    #[arg(long, value_parser = go::parse_duration, value_name = "DURATION")]
    since: Option<Duration>,
    /// Show only warnings
    #[arg(long)]
    warnings: bool,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    none(&flags.args, "events command accepts no arguments")?;
    let request = OverviewRequest {
        with_timeline: true,
        samples_after_ms: i64::MAX,
        ..Default::default()
    };
    let overview = context.status_client().await?.overview(request).await;
    let overview = overview.map_err(console::failure)?;
    if overview.time_ms == 0 {
        return Err(Failure::error(
            "this member does not record events. It needs a newer version of Quorate",
        ));
    }
    if overview.leader == 0 {
        print_error!(
            "Warning: this member has no leader, and may have missed events. 'quoratectl top' shows what to do."
        );
    }
    let since = flags.since.map_or(i64::MAX, |since| since.as_millis() as i64);
    let mut shown = OverviewResponse {
        header: overview.header,
        events: overview.events,
        ..Default::default()
    };
    let oldest = overview.time_ms.saturating_sub(since);
    shown
        .events
        .retain(|event| event.time_ms >= oldest && (event.is_warning || !flags.warnings));
    console::print(context, "OverviewResponse", &shown, || {
        Ok(shown
            .events
            .iter()
            .map(|found| event(found, &overview.members))
            .collect())
    })
}
