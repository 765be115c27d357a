//! Writes rejections to the log, and passes them on to the timeline.

use crate::rejections::client::{Client, Kind, Port, Rejected, User};
use crate::rejections::dead_tokens::DeadTokens;
use crate::rejections::log_limit::{Detail, LogLimit};
use crate::rejections::recent::RecentClients;
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::sync::OnceLock;
use std::{fmt, io};
use support::fair_table::Sender;
use tokio::time::Instant;
use tracing::{debug, info, warn};

/// A reason can quote a certificate.
const REASON_BYTES_MAX: usize = 512;

/// A warning that was written to the log.
pub struct Logged<'a> {
    pub sender: Sender<'a>,
    /// A sentence that only administrators may see.
    pub description: String,
}

type Observer = Box<dyn Fn(Logged<'_>) + Send + Sync>;

/// The rejections of one member or proxy, on all its ports.
#[derive(Default)]
pub struct Rejections {
    /// One for each [`Kind`].
    tables: [Mutex<Table>; 5],
    dead_tokens: DeadTokens,
    observer: OnceLock<Observer>,
}

#[derive(Default)]
struct Table {
    recent: RecentClients,
    log: LogLimit,
}

impl Rejections {
    /// Passes all later warnings to `observer`. Only the first call counts.
    pub fn observe(&self, observer: impl Fn(Logged<'_>) + Send + Sync + 'static) {
        self.observer.get_or_init(|| Box::new(observer));
    }

    /// Records a failed handshake with `address`, which includes the port number.
    pub fn record_handshake(&self, port: Port, address: &str, error: &io::Error) {
        // Port scans and TCP health checks leave by themselves.
        if error.kind() == io::ErrorKind::UnexpectedEof {
            return debug!("remote-addr" = address, ?port, %error, "connection ended before its handshake");
        }
        self.record_connection(port, address, &error.to_string());
    }

    /// Records that the other side of a connection may not use the port.
    pub fn record_connection(&self, port: Port, address: &str, reason: &str) {
        self.record(Rejected {
            kind: Kind::Connection(port),
            request: match port {
                Port::Client => "connection to the client port",
                Port::Peer => "connection to the peer port",
            },
            keys: None,
            user: User::Unknown { lease_owner: None },
            address,
            reason,
        });
    }

    /// Counts a rejection, and logs it unless the log already has it, or is flooded.
    pub fn record(&self, rejected: Rejected<'_>) {
        let Rejected { kind, request, .. } = rejected;
        let (keys, reason) = (
            rejected.keys.as_deref(),
            &*support::quoting::shorten(rejected.reason, REASON_BYTES_MAX),
        );
        let address = rejected.address.parse::<SocketAddr>().ok();
        let client = Client {
            request: request.to_owned(),
            user: rejected.user,
            address: address.map(|address| address.ip().to_canonical()),
        };
        let Some(failures) = self.count(kind, &client, Detail::new(keys, reason)) else {
            return;
        };
        let (user, address, from) = (&client.user, client.address(), rejected.address);
        match kind {
            // These two have the messages and fields of etcd.
            Kind::Connection(Port::Client) => {
                warn!(
                    "remote-addr" = from,
                    error = reason,
                    failures,
                    "rejected connection on client endpoint"
                );
            }
            Kind::Connection(Port::Peer) => {
                warn!(
                    "remote-addr" = from,
                    error = reason,
                    failures,
                    "rejected connection on peer endpoint"
                );
            }
            Kind::Credentials => {
                warn!(request, %user, address, reason, failures, "rejected a client's credentials")
            }
            Kind::Permission => {
                warn!(request, keys, %user, address, reason, failures, "rejected a client's request")
            }
            Kind::Token => {
                return info!(request, keys, %user, address, reason, failures, "rejected a client's token");
            }
        }
        let keys = keys.map(|keys| format!(" for {keys}")).unwrap_or_default();
        let user = match kind {
            Kind::Connection(_) => String::new(),
            _ => format!(" by user {user}"),
        };
        // The console would show text in backticks as a command to run.
        let reason = support::quoting::escape(reason).replace('`', "'");
        let description = format!("Rejected a {request}{keys}{user} from {address}: {reason}.");
        self.notify(client.sender(), description);
    }

    /// Logs the number of rejections that the log has left out. Call every few seconds.
    pub fn log_unnamed(&self) {
        let unnamed = |table: &Mutex<Table>| table.lock().log.take_unnamed(Instant::now());
        let failures: u64 = self.tables.iter().filter_map(unnamed).sum();
        if failures > 0 {
            warn!(failures, "rejected further requests that are too many to name");
            let description = format!("Rejected a further {failures} requests that are too many to name.");
            self.notify(Sender::default(), description);
        }
    }

    /// Lists the clients whose [credentials](Kind::Credentials) keep being rejected.
    pub fn failing_clients(&self) -> Option<String> {
        self.table(Kind::Credentials)
            .lock()
            .recent
            .describe(Instant::now())
    }

    /// Returns the user of a rejected token, or an empty name. `known` is the user for whom it has worked before, if any.
    pub fn user_of_dead_token(&self, token: &str, known: &str) -> String {
        self.dead_tokens.user(token, known)
    }

    /// Returns the client's number of failures if it is time to log them.
    fn count(&self, kind: Kind, client: &Client, detail: Detail) -> Option<u64> {
        let table = &mut *self.table(kind).lock();
        let now = Instant::now();
        let failures = table.recent.add(client, now);
        table.log.admit(client, detail, now).then_some(failures)
    }

    fn table(&self, kind: Kind) -> &Mutex<Table> {
        &self.tables[match kind {
            Kind::Connection(Port::Client) => 0,
            Kind::Connection(Port::Peer) => 1,
            Kind::Credentials => 2,
            Kind::Token => 3,
            Kind::Permission => 4,
        }]
    }

    fn notify(&self, sender: Sender<'_>, description: String) {
        if let Some(observer) = self.observer.get() {
            observer(Logged { sender, description });
        }
    }
}

impl fmt::Debug for Rejections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rejections").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rejections::log_limit::{LOG_INTERVAL, LOGGED_MAX, SIMILAR_MAX};
    use crate::rejections::recent::{FAILURES_MIN, FORGOTTEN_AFTER};
    use std::sync::Arc;
    use support::quoting::Name;

    impl Rejections {
        fn count_login(&self, client: &Client) -> Option<u64> {
            self.count(Kind::Credentials, client, Detail::new(None, ""))
        }
    }

    /// Fault: a flood hides another kind, another reason or another user, or has no limit.
    #[tokio::test(start_paused = true)]
    async fn floods_of_keys_and_handshakes_get_few_lines_and_hide_nothing_else() {
        let (rejections, lines) = (Rejections::default(), Arc::new(Mutex::new(Vec::new())));
        let logged = Arc::clone(&lines);
        rejections.observe(move |line| logged.lock().push(line.description));
        let deny = |user: &str, key: usize| {
            rejections.record(Rejected {
                kind: Kind::Permission,
                request: "read",
                keys: Some(format!("the key {key}")),
                user: User::Existing(Name::new(user)),
                address: "10.0.0.7:1",
                reason: "denied",
            });
        };
        for n in 0..1000 {
            deny("busy", n);
            rejections.record_connection(
                Port::Client,
                &format!("10.0.0.7:{n}"),
                &format!("expired {n} s ago"),
            );
            rejections.record_connection(Port::Peer, &format!("[2001:db8::{n}]:1"), "unknown");
        }
        assert_eq!(lines.lock().drain(..).count(), 2 * SIMILAR_MAX + LOGGED_MAX);
        for _ in 0..2 {
            deny("ada", 1);
            rejections.record_connection(Port::Client, "10.0.0.7:1", "`revoked`");
            rejections.record_connection(Port::Peer, "10.0.0.7:1", "unknown");
            rejections.log_unnamed();
        }
        let expected = [
            "Rejected a read for the key 1 by user ada from 10.0.0.7: denied.",
            "Rejected a connection to the client port from 10.0.0.7: 'revoked'.",
            "Rejected a connection to the peer port from 10.0.0.7: unknown.",
            "Rejected a further 2952 requests that are too many to name.",
        ];
        assert_eq!(*lines.lock(), expected);
        assert_eq!(rejections.failing_clients(), None);
    }

    fn login(kind: fn(Name) -> User, name: impl ToString, address: &str) -> Client {
        Client {
            request: "login".into(),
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
            let failures = Rejections::default();
            let mut lines = (0..500).filter_map(|n| failures.count_login(&flood(n))).count() as u64;
            assert_eq!(
                failures.count_login(&login(User::Existing, "billing", "10.0.0.7")),
                Some(1),
                "{number}"
            );
            lines += (500..1000)
                .filter_map(|n| failures.count_login(&flood(n)))
                .count() as u64;
            let detail = failures.failing_clients().unwrap();
            assert!(
                detail.contains("logins by user billing from 10.0.0.7 (1)"),
                "{detail}"
            );
            assert_eq!(listed_failures(&detail), 1001, "{detail}");
            assert!(lines <= 2 * LOGGED_MAX as u64, "{number}: {lines}");
            assert_eq!(
                failures
                    .table(Kind::Credentials)
                    .lock()
                    .log
                    .take_unnamed(Instant::now()),
                Some(1000 - lines)
            );
            tokio::time::advance(FORGOTTEN_AFTER).await;
            assert!(failures.failing_clients().is_none());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn each_existing_user_behind_one_address_is_logged_once_in_an_interval() {
        let failures = Rejections::default();
        let lines = || {
            (0..200)
                .filter_map(|n| failures.count_login(&login(User::Existing, n, "10.0.0.7")))
                .count()
        };
        assert_eq!([lines(), lines()], [200, 0]);
        tokio::time::advance(LOG_INTERVAL).await;
        assert_eq!(lines(), 200);
    }

    #[tokio::test(start_paused = true)]
    async fn a_repeated_name_outlasts_a_flood_from_its_own_address() {
        let failures = Rejections::default();
        for number in 0..1000 {
            let name = if number % 10 == 9 {
                "deleted".to_owned()
            } else {
                number.to_string()
            };
            failures.count_login(&login(User::Missing, name, "10.0.0.7"));
            assert_eq!(failures.failing_clients().is_some(), number + 1 >= FAILURES_MIN);
        }
        let detail = failures.failing_clients().unwrap();
        assert!(
            detail.starts_with("logins by user deleted from 10.0.0.7 (100)"),
            "{detail}"
        );
    }
}
