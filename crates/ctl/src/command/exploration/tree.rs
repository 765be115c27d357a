//! `tree`

use crate::command::args::optional_prefix;
use crate::command::console;
use crate::context::Context;
use crate::exit::Result;
use crate::grammar::parse_int;
use crate::manual::Page;
use crate::print::console::tree;
use clap::Args;
use rpc_client::Client;
use rpc_client::pb::quorate::console::v1::{TreeRequest, TreeResponse};
use std::ffi::OsString;

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "tree",
    args: &[("[PREFIX]", "Prefix to list, including its trailing slash")],
    examples: &[
        ("List the top-level prefixes", "quoratectl tree"),
        (
            "Count Kubernetes objects by resource type",
            "quoratectl tree /registry/",
        ),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<OsString>,
    /// Separator between the levels of a key
    #[arg(long, default_value = "/", value_name = "TEXT")]
    separator: String,
    /// Maximum number of lines
    #[arg(long, default_value_t = 1000, value_parser = parse_int)]
    limit: i64,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let prefix = optional_prefix(&flags.args, "tree")?;
    let request = TreeRequest {
        prefix,
        separator: flags.separator.into(),
        limit: flags.limit.max(1),
        with_bytes: true,
        ..Default::default()
    };
    let response = read(&console::client(context).await?, request).await;
    let response = response.map_err(console::failure)?;
    console::print(context, "TreeResponse", &response, || Ok(tree(&response)))?;
    if response.nodes.iter().any(|node| node.estimated) {
        print_error!(
            "Sizes with ~ are estimates from a sample of the keys. A longer prefix gives exact ones."
        );
    }
    if crate::output::is_terminal() {
        print_error!("These sizes leave out old revisions. `quoratectl du` includes them.");
    }
    console::note(response.restricted, !response.cursor.is_empty());
    Ok(())
}

/// Reads all nodes up to the limit. A level with only one node is skipped, as in `/registry/` below `/`.
async fn read(client: &Client, mut request: TreeRequest) -> rpc_client::Result<TreeResponse> {
    loop {
        let response = read_level(client, request.clone()).await?;
        match &response.nodes[..] {
            [node] if node.is_prefix && response.cursor.is_empty() => request.prefix = node.name.clone(),
            _ => return Ok(response),
        }
    }
}

/// Reads the nodes of one level up to the limit. A large level arrives in parts.
pub(crate) async fn read_level(client: &Client, request: TreeRequest) -> rpc_client::Result<TreeResponse> {
    let mut response = client.tree(request.clone()).await?;
    while !response.cursor.is_empty() && (response.nodes.len() as i64) < request.limit {
        let next = TreeRequest {
            cursor: response.cursor,
            limit: request.limit - response.nodes.len() as i64,
            ..request.clone()
        };
        let next = client.tree(next).await?;
        response.cursor = next.cursor;
        response.nodes.extend(next.nodes);
    }
    Ok(response)
}
