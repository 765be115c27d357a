//! A small fleet. Each instance renews its lease on a long-lived stream, and moves to the next member if that fails.

use super::clients::{Acknowledged, Application, PAUSE};
use super::protocol::{Connection, within};
use crate::twin::outcome::Session;
use std::cell::Cell;
use tokio::time::sleep;

const SIZE: usize = 12;

/// Runs until an instance has lost its lease.
pub(super) async fn run(application: &Application, acknowledged: &Acknowledged) {
    let confirmed = [(); SIZE].map(|()| Cell::new(false));
    let instance = async |number: usize| {
        let note = |is_confirmed: bool| {
            confirmed[number].set(is_confirmed);
            application.outcome.borrow_mut().fleet = match confirmed.iter().all(Cell::get) {
                true => Session::Alive,
                false => Session::Unknown,
            };
        };
        let mut turn = number;
        let lease = application.grant(&mut turn, acknowledged).await;
        while renew(application.connection(turn).await, lease, note)
            .await
            .is_err()
        {
            note(false);
            turn += 1;
            sleep(PAUSE / 2).await;
        }
    };
    futures::future::select_all((0..SIZE).map(|number| Box::pin(instance(number)))).await;
    application.outcome.borrow_mut().fleet =
        Session::Ended("an instance of its fleet has lost its lease".into());
}

/// Returns when the lease is gone, and fails when the stream does.
async fn renew(connection: Connection, lease: i64, note: impl Fn(bool)) -> anyhow::Result<()> {
    let Connection::Grpc(mut client) = connection else {
        unreachable!("only gRPC applications have a fleet");
    };
    let (mut keeper, mut responses) = match within(2, client.lease_keep_alive(lease)).await {
        Err(error) if error.to_string().contains("lease not found") => return Ok(()),
        stream => stream?,
    };
    loop {
        note(true);
        sleep(3 * PAUSE).await;
        keeper.keep_alive().await?;
        match within(2, responses.message()).await? {
            Some(response) if response.ttl() > 0 => {}
            Some(_) => return Ok(()),
            None => anyhow::bail!("end of the stream"),
        }
    }
}
