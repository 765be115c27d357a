//! Decides who gives way when the memory account runs short. A pure function, so that tests can state every case.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

/// A connection that has held the same bytes for less time counts as active. A busy client can take seconds to get round
/// to one of its connections, and loses more by a disconnect than another client does by a rejection.
pub(super) const STALLED_AFTER: Duration = Duration::from_secs(3);

/// Memory of one connection, as the account sees it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Holding {
    pub(crate) id: u64,
    /// Connections from one address share their fate. `None` for Unix sockets.
    pub(crate) client: Option<IpAddr>,
    pub(crate) bytes: usize,
    /// Time for which the connection has held data without reading any.
    pub(crate) stalled: Duration,
}

/// Chooses connections to close so that `needed` bytes become free for the connection `requester`. Returns `None` if the
/// request must be rejected instead.
///
/// - The client that holds most gives way, including the requester with what it asks for.
/// - Its connections are closed in the order of their oldest bytes, and only if they have stalled.
/// - A client that reads is never disconnected. If it holds more than half of `limit`, others can exceed that by an eighth.
pub(super) fn choose(
    holdings: &[Holding],
    requester: u64,
    needed: usize,
    free: usize,
    limit: usize,
) -> Option<Vec<u64>> {
    let client = holdings.iter().find(|holding| holding.id == requester)?.client;
    let mut victims = Vec::new();
    let mut missing = needed.saturating_sub(free);
    let mut left: Vec<Holding> = holdings.to_vec();
    while missing > 0 {
        let mut totals: HashMap<Option<IpAddr>, usize> = HashMap::from([(client, needed)]);
        for holding in &left {
            *totals.entry(holding.client).or_default() += holding.bytes;
        }
        let (largest, total) = totals
            .into_iter()
            .max_by_key(|(client, bytes)| (*bytes, *client))?;
        let victim = left
            .iter()
            .enumerate()
            .filter(|(_, holding)| holding.client == largest)
            .filter(|(_, holding)| holding.bytes > 0 && holding.id != requester)
            .filter(|(_, holding)| holding.stalled >= STALLED_AFTER)
            .max_by_key(|(_, holding)| (holding.stalled, holding.bytes));
        let Some(victim) = victim else {
            let wanted = needed + left.iter().map(|holding| holding.bytes).sum::<usize>();
            let is_crowded_out = largest != client && total > limit / 2;
            return (is_crowded_out && wanted <= limit.saturating_add(limit / 8)).then_some(victims);
        };
        let victim = left.swap_remove(victim.0);
        missing = missing.saturating_sub(victim.bytes);
        victims.push(victim.id);
    }
    Some(victims)
}

/// Like [`choose`], for a request that can wait: closes only stalled connections, those with the oldest bytes first.
pub(super) fn choose_stalled(
    mut holdings: Vec<Holding>,
    requester: u64,
    mut missing: usize,
) -> Option<Vec<u64>> {
    holdings.retain(|holding| holding.stalled >= STALLED_AFTER && holding.id != requester);
    holdings.sort_by_key(|holding| holding.stalled);
    let mut victims = Vec::new();
    while missing > 0 {
        let victim = holdings.pop()?;
        missing = missing.saturating_sub(victim.bytes);
        victims.push(victim.id);
    }
    Some(victims)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ATTACKER: u8 = 66;

    fn holding(id: u64, host: u8, bytes: usize, stalled: u64) -> Holding {
        Holding {
            id,
            client: Some(IpAddr::from([10, 0, 0, host])),
            bytes,
            stalled: Duration::from_secs(stalled),
        }
    }

    #[test]
    fn a_client_that_does_not_read_gives_way() {
        let holdings = [
            holding(1, 1, 10, 0),
            holding(2, ATTACKER, 90, 30),
            holding(3, 2, 0, 0),
        ];
        assert_eq!(choose(&holdings, 3, 20, 0, 100), Some(vec![2]));
    }

    /// Fault: a client that fetches thousands of large values at once is disconnected between two reads.
    #[test]
    fn a_client_that_pauses_for_two_seconds_stays() {
        let holdings = [holding(1, 1, 100, 2), holding(2, 1, 0, 0)];
        assert_eq!(choose(&holdings, 2, 20, 0, 100), None);
        assert_eq!(choose_stalled(holdings.to_vec(), 2, 20), None);
    }

    #[test]
    fn the_longest_stalled_connections_close_first_and_no_more_than_needed() {
        let holdings = [
            holding(1, ATTACKER, 30, 5),
            holding(2, ATTACKER, 30, 50),
            holding(3, ATTACKER, 30, 20),
            holding(4, 1, 10, 0),
        ];
        assert_eq!(choose(&holdings, 4, 40, 0, 100), Some(vec![2, 3]));
        assert_eq!(choose(&holdings, 4, 40, 15, 100), Some(vec![2]));
    }

    #[test]
    fn clients_behind_one_address_lose_only_stalled_connections() {
        let holdings = [holding(1, 1, 90, 30), holding(2, 1, 10, 0), holding(3, 1, 0, 0)];
        assert_eq!(choose(&holdings, 3, 20, 0, 100), Some(vec![1]));
        let all_active = [holding(1, 1, 90, 0), holding(2, 1, 10, 0), holding(3, 1, 0, 0)];
        assert_eq!(choose(&all_active, 3, 20, 0, 100), None);
    }

    #[test]
    fn the_largest_client_cannot_push_others_out() {
        let holdings = [holding(1, ATTACKER, 60, 0), holding(2, 1, 40, 30)];
        assert_eq!(choose(&holdings, 1, 20, 0, 100), None);
    }

    #[test]
    fn an_active_client_with_more_than_half_stays_and_others_are_served() {
        let greedy = [holding(1, ATTACKER, 90, 0), holding(2, 1, 10, 0)];
        assert_eq!(choose(&greedy, 2, 10, 0, 100), Some(vec![]));
        assert_eq!(choose(&greedy, 2, 20, 0, 100), None);
        assert_eq!(choose(&greedy, 1, 10, 0, 100), None);
        let even = [holding(1, 2, 50, 0), holding(2, 1, 20, 0), holding(3, 3, 30, 0)];
        assert_eq!(choose(&even, 2, 10, 0, 100), None);
    }

    #[test]
    fn a_slow_reader_of_another_client_is_left_alone() {
        let holdings = [
            holding(1, ATTACKER, 80, 9),
            holding(2, 2, 10, 300),
            holding(3, 1, 10, 0),
        ];
        assert_eq!(choose(&holdings, 3, 10, 0, 100), Some(vec![1]));
    }
}
