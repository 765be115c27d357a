//! `top`

use super::rankings::Rankings;
use super::sides;
use crate::command::args::none;
use crate::command::console;
use crate::context::Context;
use crate::exit::Result;
use crate::manual::Page;
use crate::print::console::json;
use crate::print::{Format, Summary, age, top};
use crate::{advice, go};
use clap::Args;
use futures::future::OptionFuture;
use rpc_client::pb::quorate::console::v1::{OverviewRequest, OverviewResponse};
use std::time::Duration;

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "top",
    args: &[],
    examples: &[
        ("Monitor a cluster's health and load", "quoratectl top"),
        (
            "Find the users and prefixes that have written the most",
            "quoratectl top --by=written --totals",
        ),
        (
            "Check for problems in a script",
            "quoratectl top -w json | jq '.problems'",
        ),
    ],
}];

/// Moves the cursor to the top left corner and clears the terminal.
const CLEAR: &str = "\x1b[H\x1b[2J";

#[derive(Args, Debug)]
pub(crate) struct Flags {
    #[arg(hide = true)]
    args: Vec<String>,
    /// Refresh interval
    #[arg(long, default_value = "2s", value_parser = go::parse_duration, value_name = "DURATION")]
    interval: Duration,
    /// Number of updates, 0 for no limit [default: 0 on a terminal, otherwise 1]
    #[arg(long, value_name = "N")]
    count: Option<u64>,
    #[command(flatten)]
    rankings: Rankings,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    /// Shorter intervals would only measure this command.
    const INTERVAL_MIN: Duration = Duration::from_millis(100);
    none(&flags.args, "top command accepts no arguments")?;
    let is_terminal = crate::output::is_terminal();
    let count = flags.count.unwrap_or(u64::from(!is_terminal));
    let interval = flags.interval.max(INTERVAL_MIN);
    let (printer, format) = (context.printer, context.printer.format);
    // Before the first response, or the rates would count these requests.
    let compare_sides = async {
        Ok(match format {
            Format::Simple => sides::warning_for_endpoints(context).await,
            _ => None,
        })
    };
    let (client, mut split_brain) = futures::future::try_join(context.status_client(), compare_sides).await?;
    // The last response, and when it arrived.
    let mut before: Option<(OverviewResponse, i64)> = None;
    let mut shown = 0;
    // Scripts get the rankings only on request, because they may parse the whole output.
    let has_rankings = flags.rankings.are_requested() || is_terminal && format == Format::Simple;
    loop {
        let load = OptionFuture::from(has_rankings.then(|| flags.rankings.read(&client)));
        let (overview, load) = tokio::join!(client.overview(OverviewRequest::default()), load);
        let overview = match (overview, &before) {
            (Ok(overview), _) => overview,
            // A person keeps watching until the cluster returns. A script gets the error.
            (Err(error), Some((old, loaded_ms))) if is_terminal && count == 0 && format == Format::Simple => {
                let notice = age::old_overview(*loaded_ms, age::now_ms(), &advice::plain(&error));
                printer.draw(CLEAR)?;
                printer.write_text(&(notice + &top::render(old, None)))?;
                tokio::time::sleep(interval).await;
                continue;
            }
            (Err(error), _) => return Err(console::failure(error)),
        };
        if format == Format::Json {
            let overview = json("OverviewResponse", &overview)?;
            if let Some(Err(reason)) = &load {
                print_error!("{reason}");
            }
            context.summarize(match &load {
                Some(Ok(load)) => Summary::data(overview.with_field("load", &json("LoadResponse", load)?)?),
                _ => Summary::data(overview),
            })?;
            shown += 1;
        } else if before.is_some() || is_terminal {
            // Without a terminal, the first output waits for the rates.
            let clear = if is_terminal { CLEAR } else { "" };
            let mut text = top::render(&overview, before.as_ref().map(|(before, _)| before));
            text.extend(load.map(|load| flags.rankings.render(&load, &overview)));
            printer.draw(clear)?;
            // First, because the advice below it knows only one side.
            if let Some(warning) = &split_brain {
                printer.say(format!("CRITICAL: {warning}\n"))?;
            }
            printer.write_text(&text)?;
            shown += 1;
        }
        if count > 0 && shown >= count {
            return Ok(());
        }
        before = Some((overview, age::now_ms()));
        tokio::time::sleep(interval).await;
        // Not at every update, because it logs in at each endpoint.
        if shown > 0 && split_brain.is_some() {
            split_brain = sides::warning_for_endpoints(context).await;
        }
    }
}
