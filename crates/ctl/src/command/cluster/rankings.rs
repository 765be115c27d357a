//! The users and prefixes that `top` ranks.

use crate::advice;
use crate::command::attribution::REQUIREMENT;
use crate::print::attribution::{self, Figure};
use crate::print::console::printable;
use crate::print::top;
use clap::Args;
use rpc_client::Client;
use rpc_client::pb::quorate::attribution::v1::{LoadRequest, LoadResponse};
use rpc_client::pb::quorate::console::v1::OverviewResponse;
use std::time::Duration;

/// How long the overview waits for rankings that nobody asked for. In an outage, it matters more.
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Args, Debug)]
pub(super) struct Rankings {
    /// Rank users and prefixes by requests, bytes written, bytes read or watch events [default on a terminal: requests]
    #[arg(long, value_name = "FIGURE")]
    by: Option<Figure>,
    /// Rank by the totals since each member started, instead of current rates
    #[arg(long)]
    totals: bool,
    /// Number of users and prefixes to show, up to 100 [default: 5]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=100))]
    limit: Option<u8>,
}

impl Rankings {
    pub(super) fn are_requested(&self) -> bool {
        self.by.is_some() || self.totals || self.limit.is_some()
    }

    /// Returns the rankings, or a sentence that says why there are none.
    pub(super) async fn read(&self, client: &Client) -> Result<LoadResponse, String> {
        let limit = self.limit.unwrap_or(5);
        let call = client.load(LoadRequest {
            local: false,
            totals: self.totals,
            limit: limit.into(),
        });
        let response = if self.are_requested() {
            call.await
        } else {
            tokio::time::timeout(OPTIONAL_TIMEOUT, call)
                .await
                .unwrap_or(Err(rpc_client::Error::Timeout))
        };
        let mut load = response.map_err(|error| {
            if error.is_unimplemented() {
                return format!("Ranking users and prefixes needs {REQUIREMENT}.");
            }
            format!(
                "Cannot rank users and prefixes: {}.",
                printable(advice::plain(&error).as_bytes())
            )
        })?;
        let by = self.by.unwrap_or_default();
        for rows in [&mut load.users, &mut load.prefixes] {
            rows.sort_by(|one, other| by.of(other).total_cmp(&by.of(one)));
            rows.truncate(limit.into());
        }
        Ok(load)
    }

    /// Returns the section that follows the overview.
    pub(super) fn render(&self, load: &Result<LoadResponse, String>, overview: &OverviewResponse) -> String {
        let name = |id: u64| {
            let member = overview.members.iter().find(|member| member.id == id);
            member.map_or_else(|| format!("{id:x}"), top::name)
        };
        match load {
            Ok(load) => format!("\n{}", attribution::load(load, self.totals, &name)),
            Err(reason) => format!("\n{reason}\n"),
        }
    }
}
