//! `elect`

use super::lock::{cancel, hold, interrupted, wait_for_turn};
use super::lock_loss::Loss;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::manual::Page;
use crate::print::Report;
use clap::Args;
use client::pb::etcdserverpb::RangeResponse;
use client::{Election, Observer, Session};
use prost::Message;
use std::time::Duration;

/// TTL of etcdctl's sessions, in seconds.
const SESSION_TTL: i64 = 60;
const LOST: &str = "elect: session expired: the leadership is lost";
/// Documentation of the command.
pub const PAGES: &[Page] = &[Page {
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
pub struct Flags {
    args: Vec<String>,
    /// Observe the election: print each new leader
    #[arg(short, long)]
    listen: bool,
}

pub async fn run(context: &Context, flags: Flags) -> Result {
    match (&flags.args[..], flags.listen) {
        ([name], true) => observe(context, name).await,
        ([_], false) => Err(Failure::arguments("no proposal argument but -l not set")),
        ([name, proposal], false) => campaign(context, name, proposal).await,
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
            next = observer.next() => next.map_err(|error| Failure::error(format!("elect: observer lost ({error})")))?,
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

async fn campaign(context: &Context, name: &str, proposal: &str) -> Result {
    let client = context.client_without_timeout().await?;
    let session = Session::begin(&client, SESSION_TTL).await?;
    let proposal = proposal.to_owned().into();
    let election = tokio::select! {
        election = wait_for_turn(&session, Election::campaign(&session, name, proposal)) => election?,
        signal = interrupted() => return signal.and(cancel(context, session).await),
    };
    tokio::select! {
        held = hold(context, &session, election.key()) => held?,
        () = election.lost() => return Err(Loss::note(&session, Duration::ZERO).explain(LOST).await),
    }
    Ok(election.resign().await?)
}
