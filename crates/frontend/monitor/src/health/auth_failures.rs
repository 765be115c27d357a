//! Tells operators whose logins and lease renewals are being rejected.
//!
//! Anyone can cause these, so the log and the problem list name only a few clients. A flood gives way to other clients, and
//! whatever is left out is counted.

use crate::system::time_ms;
use console::pb::finding::Kind;
use console::pb::{Finding, MemberHealth};
use fair_table::{Sender, crowding};
use parking_lot::Mutex;
use quoting::Name;
use std::cmp::Reverse;
use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;
use timeline::Event;
use tokio::time::Instant;

/// Clients that the problem list names.
const LISTED_MAX: usize = 16;
/// A client is forgotten after this long without a failure.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(60);
/// Clients that the log names within an interval. Beyond that, each existing user still gets one line.
const LOGGED_MAX: usize = 32;
const LOG_INTERVAL: Duration = Duration::from_secs(300);
/// Fewer failures are logged, but are no problem: people mistype their passwords.
const FAILURES_MIN: u64 = 5;
const SUMMARY: &str = "it keeps rejecting the credentials of some clients";

/// The user of a rejected request.
#[derive(Clone, PartialEq, Eq)]
pub enum User {
    Existing(Name),
    /// A name that was tried in a login.
    Missing(Name),
    /// The request names nobody. The owner of its lease is only a hint, because several users can renew the same lease.
    Unknown {
        lease_owner: Option<Name>,
    },
}

impl User {
    /// Returns the name unless the client can have invented it.
    fn existing(&self) -> Option<&Name> {
        match self {
            User::Existing(name) => Some(name),
            User::Missing(_) => None,
            User::Unknown { lease_owner } => lease_owner.as_ref(),
        }
    }
}

impl fmt::Display for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            User::Existing(name) | User::Missing(name) => name.fmt(f),
            User::Unknown { lease_owner: None } => f.write_str("(unknown)"),
            User::Unknown {
                lease_owner: Some(owner),
            } => write!(f, "(unknown, for a lease of {owner})"),
        }
    }
}

#[derive(Clone, PartialEq, Eq)]
struct Client {
    request: &'static str,
    user: User,
    /// `None` for a Unix socket.
    address: Option<IpAddr>,
}

impl Client {
    fn sender(&self) -> Sender<'_> {
        Sender {
            user: self.user.existing().map(Name::as_str),
            address: self.address,
        }
    }

    fn address(&self) -> String {
        self.address
            .map_or("unix".to_owned(), |address| address.to_string())
    }
}

#[derive(Default)]
pub(crate) struct AuthFailures(Mutex<(ProblemList, LogLimit)>);

impl AuthFailures {
    /// Reports a failed login under any name.
    pub(crate) fn report_login(
        &self,
        auth: &auth::AuthSnapshot,
        name: &str,
        address: &str,
        reason: &str,
    ) -> Option<Event> {
        if matches!(auth.credentials(name), Err(model::Rejection::AuthFailed)) {
            let reason = format!("{reason} (no such user)");
            self.report("login", User::Missing(Name::new(name)), address, &reason)
        } else {
            self.report("login", User::Existing(Name::new(name)), address, reason)
        }
    }

    /// `request` is a noun, such as "login". Returns an event whenever it logs a line.
    pub(crate) fn report(
        &self,
        request: &'static str,
        user: User,
        address: &str,
        reason: &str,
    ) -> Option<Event> {
        let address = address.parse().ok();
        let client = Client {
            request,
            user,
            address,
        };
        let failures = self.count(&client)?;
        let (user, address) = (&client.user, client.address());
        tracing::warn!(request, %user, address, reason, failures, "rejected a client's credentials");
        let description = format!("Rejected a {request} by user {user} from {address}: {reason}.");
        Some(Event::rejected_client(time_ms(), client.sender(), description))
    }

    /// Returns the client's number of failures if it is time to log them.
    fn count(&self, client: &Client) -> Option<u64> {
        let now = Instant::now();
        let (list, log) = &mut *self.0.lock();
        let failures = list.add(client, now);
        log.admit(client, now).then_some(failures)
    }

    /// Logs the number of failures whose clients the log has not named. Call every few seconds.
    pub(crate) fn report_unnamed(&self) -> Option<Event> {
        let failures = self.0.lock().1.take_unnamed(Instant::now())?;
        tracing::warn!(failures, "rejected the credentials of further clients");
        let description =
            format!("Rejected a further {failures} requests from clients that are too many to name.");
        Some(Event::rejected_client(time_ms(), Sender::default(), description))
    }

    pub(super) fn finding(&self) -> Option<Finding> {
        let detail = self.0.lock().0.describe(Instant::now())?;
        Some(Kind::AuthFailures.found(detail))
    }
}

struct Listed {
    client: Client,
    failures: u64,
    last: Instant,
}

/// The clients that are failing at the moment.
#[derive(Default)]
struct ProblemList {
    clients: Vec<Listed>,
    /// Failures of the clients that have lost their place, summed for each second.
    omitted: VecDeque<(Instant, u64)>,
}

impl ProblemList {
    fn forget_old(&mut self, now: Instant) {
        self.clients.retain(|listed| now - listed.last < FORGOTTEN_AFTER);
        self.omitted.retain(|(time, _)| now - *time < FORGOTTEN_AFTER);
    }

    /// Counts a failure, and returns those of its client so far.
    fn add(&mut self, client: &Client, now: Instant) -> u64 {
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

    fn describe(&mut self, now: Instant) -> Option<String> {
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
        Some(format!("{SUMMARY}: {}", list.join(", ")))
    }
}

/// Decides which failures get a line in the log, and with it an event.
#[derive(Default)]
struct LogLimit {
    /// The times of the last lines.
    clients: Vec<(Client, Instant)>,
    /// The same for existing users, whose number only an administrator can raise.
    users: HashMap<Name, Instant>,
    unnamed: u64,
    unnamed_logged: Option<Instant>,
}

impl LogLimit {
    fn admit(&mut self, client: &Client, now: Instant) -> bool {
        let is_recent = |time: &Instant| now - *time < LOG_INTERVAL;
        self.clients.retain(|(_, time)| is_recent(time));
        if self.clients.iter().any(|(logged, _)| logged == client) {
            return false;
        }
        let user = client.user.existing();
        let is_new_user = user.is_some_and(|user| !self.users.get(user).is_some_and(is_recent));
        if !self.take_place(client, now) && !is_new_user {
            self.unnamed += 1;
            return false;
        }
        self.users.extend(user.map(|user| (user.clone(), now)));
        true
    }

    /// A newcomer loses a tie, so that a flood cannot get more lines by pushing out its own entries.
    fn take_place(&mut self, client: &Client, now: Instant) -> bool {
        self.clients.push((client.clone(), now));
        if self.clients.len() <= LOGGED_MAX {
            return true;
        }
        let crowding = crowding(self.clients.iter().map(|(client, _)| client.sender()));
        let position = (0..=LOGGED_MAX)
            .max_by_key(|at| (crowding[*at], *at))
            .unwrap_or(0);
        self.clients.remove(position);
        position != LOGGED_MAX
    }

    fn take_unnamed(&mut self, now: Instant) -> Option<u64> {
        let is_recent = |time: &Instant| now - *time < LOG_INTERVAL;
        self.users.retain(|_, time| is_recent(time));
        if self.unnamed == 0 || self.unnamed_logged.as_ref().is_some_and(is_recent) {
            return None;
        }
        self.unnamed_logged = Some(now);
        Some(std::mem::take(&mut self.unnamed))
    }
}

/// Removes the names and addresses, which only administrators may see.
pub fn redact(health: &mut MemberHealth) {
    for finding in health
        .findings
        .iter_mut()
        .filter(|finding| finding.kind() == Kind::AuthFailures)
    {
        finding.detail = SUMMARY.to_owned();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(kind: fn(Name) -> User, name: impl ToString, address: &str) -> Client {
        Client {
            request: "login",
            user: kind(Name::new(&name.to_string())),
            address: address.parse().ok(),
        }
    }

    fn listed_failures(detail: &str) -> u64 {
        let counts = detail.split(['(', ')']).skip(1).step_by(2);
        counts.map(|count| count.parse::<u64>().unwrap()).sum()
    }

    #[tokio::test(start_paused = true)]
    async fn no_flood_hides_another_client_and_all_failures_are_counted() {
        let floods: [fn(u64) -> Client; 6] = [
            |n| login(User::Missing, n, "192.0.2.1"),
            |n| login(User::Missing, n, "10.0.0.7"),
            |n| login(User::Missing, n, &format!("2001:{n:x}::1")),
            |n| login(User::Existing, n % 20, &format!("2001:db8:0:{n:x}::1")),
            |n| {
                login(
                    User::Existing,
                    "root",
                    &format!("{}.{}.0.1", 20 + n % 200, n / 200),
                )
            },
            |n| login(User::Existing, "billing", &format!("2001:db8::{n:x}")),
        ];
        for (number, flood) in floods.into_iter().enumerate() {
            let failures = AuthFailures::default();
            let mut lines = (0..500).filter_map(|n| failures.count(&flood(n))).count() as u64;
            assert_eq!(
                failures.count(&login(User::Existing, "billing", "10.0.0.7")),
                Some(1),
                "{number}"
            );
            lines += (500..1000).filter_map(|n| failures.count(&flood(n))).count() as u64;
            let detail = failures.finding().unwrap().detail;
            assert!(
                detail.contains("logins by user billing from 10.0.0.7 (1)"),
                "{detail}"
            );
            assert_eq!(listed_failures(&detail), 1001, "{detail}");
            assert!(lines <= 2 * LOGGED_MAX as u64, "{number}: {lines}");
            assert_eq!(
                failures.0.lock().1.take_unnamed(Instant::now()),
                Some(1000 - lines)
            );
            tokio::time::advance(FORGOTTEN_AFTER).await;
            assert!(failures.finding().is_none());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn each_existing_user_behind_one_address_is_logged_once_in_an_interval() {
        let failures = AuthFailures::default();
        let lines = || {
            (0..200)
                .filter_map(|n| failures.count(&login(User::Existing, n, "10.0.0.7")))
                .count()
        };
        assert_eq!([lines(), lines()], [200, 0]);
        tokio::time::advance(LOG_INTERVAL).await;
        assert_eq!(lines(), 200);
    }

    #[tokio::test(start_paused = true)]
    async fn a_repeated_name_outlasts_a_flood_from_its_own_address() {
        let failures = AuthFailures::default();
        for number in 0..1000 {
            let name = if number % 10 == 9 {
                "deleted".to_owned()
            } else {
                number.to_string()
            };
            failures.count(&login(User::Missing, name, "10.0.0.7"));
            assert_eq!(failures.finding().is_some(), number + 1 >= FAILURES_MIN);
        }
        let detail = failures.finding().unwrap().detail;
        assert!(
            detail.contains(": logins by user deleted from 10.0.0.7 (100)"),
            "{detail}"
        );
    }
}
