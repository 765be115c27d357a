//! Counts the failures of each client.

use crate::rejections::client::Client;
use std::cmp::Reverse;
use std::collections::VecDeque;
use std::time::Duration;
use support::fair_table::crowding;
use tokio::time::Instant;

/// Clients that the list names.
const LISTED_MAX: usize = 16;
/// A client is forgotten after this long without a failure.
pub(crate) const FORGOTTEN_AFTER: Duration = Duration::from_secs(60);
/// Fewer failures are logged, but are no problem: people mistype their passwords.
pub(crate) const FAILURES_MIN: u64 = 5;

struct Listed {
    client: Client,
    failures: u64,
    last: Instant,
}

/// The clients that are failing at the moment.
#[derive(Default)]
pub(crate) struct RecentClients {
    clients: Vec<Listed>,
    /// Failures of the clients that have lost their place, summed for each second.
    omitted: VecDeque<(Instant, u64)>,
}

impl RecentClients {
    fn forget_old(&mut self, now: Instant) {
        self.clients.retain(|listed| now - listed.last < FORGOTTEN_AFTER);
        self.omitted.retain(|(time, _)| now - *time < FORGOTTEN_AFTER);
    }

    /// Counts a failure, and returns those of its client so far.
    pub(crate) fn add(&mut self, client: &Client, now: Instant) -> u64 {
        self.forget_old(now);
        if let Some(listed) = self.clients.iter_mut().find(|listed| listed.client == *client) {
            listed.failures += 1;
            listed.last = now;
            return listed.failures;
        }
        self.clients.push(Listed {
            client: client.clone(),
            failures: 1,
            last: now,
        });
        if self.clients.len() > LISTED_MAX {
            self.omit_one(now);
        }
        1
    }

    fn omit_one(&mut self, now: Instant) {
        let crowding = crowding(self.clients.iter().map(|listed| listed.client.sender()));
        // Among equals, a client that keeps failing outlasts those that try once.
        let rank = |at: &usize| (crowding[*at], Reverse((self.clients[*at].failures, *at)));
        let position = (0..self.clients.len()).max_by_key(rank).unwrap_or(0);
        let failures = self.clients.remove(position).failures;
        match self.omitted.back_mut() {
            Some((time, sum)) if now - *time < Duration::from_secs(1) => *sum += failures,
            _ => self.omitted.push_back((now, failures)),
        }
    }

    /// Lists the clients, unless their failures are few.
    pub(crate) fn describe(&mut self, now: Instant) -> Option<String> {
        self.forget_old(now);
        let omitted: u64 = self.omitted.iter().map(|(_, failures)| failures).sum();
        let mut clients = Vec::from_iter(&self.clients);
        if omitted + clients.iter().map(|listed| listed.failures).sum::<u64>() < FAILURES_MIN {
            return None;
        }
        clients.sort_by_key(|listed| (listed.client.user.existing().is_none(), Reverse(listed.failures)));
        let describe = |Listed { client, failures, .. }: &Listed| {
            format!(
                "{}s by user {} from {} ({failures})",
                client.request,
                client.user,
                client.address()
            )
        };
        let mut list = Vec::from_iter(clients.into_iter().map(describe));
        if omitted > 0 {
            list.push(format!("requests of further clients ({omitted})"));
        }
        Some(list.join(", "))
    }
}
