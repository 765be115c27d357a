//! `elect`

use super::lock::interrupted;
use super::lock_loss::Loss;
use super::turn::{self, SESSION_TTL, hold, wait_for_turn};
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::grammar::parse_ttl;
use crate::manual::Page;
use crate::print::Report;
use clap::Args;
use prost::Message;
use rpc_client::pb::etcdserverpb::RangeResponse;
use rpc_client::{Election, Observer};
use std::time::Duration;

const LOST: &str = "elect: session expired: the leadership is lost";
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "elect",
    args: &[
        ("ELECTION", "Election name"),
        (
            "[PROPOSAL]",
            "Value to announce as the leader, such as an address",
        ),
    ],
    examples: &[
        (
            "Wait to become the leader, and lead until interrupted",
            "quoratectl elect scheduler $(hostname)",
        ),
        (
            "Print the current leader and every new one",
            "quoratectl elect --listen scheduler",
        ),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<String>,
    /// Observe the election: print each new leader
    #[arg(short, long)]
    listen: bool,
    /// Time before the next candidate leads if this client disappears, in seconds or with a unit
    #[arg(value_name = "TTL", long, default_value_t = SESSION_TTL, value_parser = parse_ttl)]
    ttl: i64,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    if let Some(name) = flags.args.first() {
        crate::command::args::not_empty(name, "the name of the election")?;
    }
    match (&flags.args[..], flags.listen) {
        ([name], true) => observe(context, name).await,
        ([_], false) => Err(Failure::arguments("no proposal argument but -l not set")),
        ([name, proposal], false) => campaign(context, name, proposal, flags.ttl).await,
        ([_, _], true) => Err(Failure::arguments("proposal given but -l is set")),
        _ => Err(Failure::arguments(
            "elect takes one election name argument and an optional proposal argument",
        )),
    }
}

async fn observe(context: &Context, name: &str) -> Result {
    let client = context.client_without_timeout().await?;
    let mut observer = Observer::new(&client, name);
    loop {
        let (header, kv) = tokio::select! {
            next = observer.next() => next.map_err(|error| Failure::error(format!("elect: observer lost ({error})")).because(error))?,
            signal = interrupted() => return signal,
        };
        let response = RangeResponse {
            header: Some(header),
            kvs: vec![kv.encode_to_vec().into()],
            ..Default::default()
        };
        context.print(Report::Get(&response))?;
    }
}

async fn campaign(context: &Context, name: &str, proposal: &str, ttl: i64) -> Result {
    let (session, mut signals) = turn::begin(
        &context.client_without_timeout().await?,
        if ttl > 0 { ttl } else { SESSION_TTL },
    )
    .await?;
    let proposal = proposal.to_owned().into();
    let election = tokio::select! {
        election = wait_for_turn(&session, name, Election::campaign(&session, name, proposal)) => election?,
        _ = signals.next() => return turn::cancel(context, session, &mut signals).await,
    };
    tokio::select! {
        held = hold(context, &session, election.key(), &mut signals) => held?,
        () = election.lost() => return Err(Loss::note(&session, Duration::ZERO).explain(LOST).await),
    }
    Ok(election.resign().await?)
}
