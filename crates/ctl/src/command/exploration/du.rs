//! `du`

use crate::command::args::optional_prefix;
use crate::command::attribution::{if_supported, unsupported};
use crate::command::console;
use crate::context::Context;
use crate::exit::Result;
use crate::manual::Page;
use crate::print::attribution::sizes;
use clap::Args;
use rpc_client::pb::quorate::attribution::v1::{SizeNode, SizesRequest, SizesResponse};
use std::ffi::OsString;

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "du",
    args: &[("[PREFIX]", "Prefix to break down, including its trailing slash")],
    examples: &[
        ("Find out what fills the store", "quoratectl du"),
        (
            "Find the largest resource types in Kubernetes",
            "quoratectl du /registry/",
        ),
    ],
}];

/// Levels with a single child that are skipped. Each of them reads the whole history again.
const SKIPPED_LEVELS_MAX: usize = 3;

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<OsString>,
    /// Separator between the levels of a key
    #[arg(long, default_value = "/", value_name = "TEXT")]
    separator: String,
    /// Maximum number of entries, up to 1000
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(i64).range(1..=1000))]
    limit: i64,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let mut request = SizesRequest {
        prefix: optional_prefix(&flags.args, "du")?,
        separator: flags.separator.into(),
        limit: flags.limit,
        ..Default::default()
    };
    let client = console::client(context).await?;
    let mut skipped = 0;
    let mut restricted = false;
    let mut response = loop {
        let Some(response) = if_supported(client.sizes(request.clone()).await)? else {
            return Err(unsupported(
                "`quoratectl get --prefix --keys-only` lists the keys of a prefix",
            ));
        };
        restricted |= response.restricted;
        match &response.nodes[..] {
            [node] if node.is_prefix && !has_more(&response) && skipped < SKIPPED_LEVELS_MAX => {
                request.prefix = node.name.clone();
                skipped += 1;
            }
            _ => break response,
        }
    };
    response.restricted = restricted;
    console::print(context, "SizesResponse", &response, || Ok(sizes(&response)))?;
    if response.nodes.iter().any(|node| node.estimated) {
        print_error!("Sizes marked with ~ are estimates.");
    }
    console::note(restricted, has_more(&response));
    Ok(())
}

fn has_more(response: &SizesResponse) -> bool {
    let versions = |node: &SizeNode| i128::from(node.keys) + i128::from(node.history_versions);
    response.nodes.iter().map(versions).sum::<i128>() < response.total.as_ref().map_or(0, versions)
}
