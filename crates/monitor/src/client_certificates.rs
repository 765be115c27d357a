//! Warns before the certificate of a client expires. Its open connections would keep working, so it would only fail at the
//! next restart of a member.
//!
//! Only certificates that have passed a handshake count. Anyone can read the metric, and all users can read the problem, so
//! only the log names the client.

use crate::system::time_ms;
use console::pb::Finding;
use console::pb::finding::Kind;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use support::quoting::Name;

/// Time for which a certificate counts after its last connection, so that an alert can fire for a short job.
const REMEMBERED_MS: i64 = 3_600_000;
/// Certificates without a connection that are remembered.
const DISCONNECTED_MAX: usize = 1024;
const LOG_INTERVAL_MS: i64 = 86_400_000;
/// Warnings that one review logs. The others follow with the next ones.
const LOGGED_MAX: usize = 10;

/// A certificate on one machine. The first to expire sorts first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Presented {
    not_after_ms: i64,
    not_before_ms: i64,
    name: String,
    address: Option<IpAddr>,
}

#[derive(Default)]
struct Usage {
    connections: usize,
    disconnected_ms: i64,
    logged_ms: Option<i64>,
}

#[derive(Default)]
struct Table {
    /// The limits on connections and their calls bound it.
    connected: BTreeMap<Arc<Presented>, Usage>,
    disconnected: BTreeMap<Arc<Presented>, Usage>,
    /// As of the last review, the time that is left for the first certificate that expires soon.
    remaining_ms: Option<i64>,
}

impl Table {
    fn connect(&mut self, certificate: &Arc<Presented>) {
        let earlier = self.disconnected.remove(certificate);
        let usage = self.connected.entry(Arc::clone(certificate));
        usage.or_insert_with(|| earlier.unwrap_or_default()).connections += 1;
        // A renewal on one machine says nothing about the others with that name.
        self.disconnected.retain(|old, _| {
            old.not_after_ms >= certificate.not_after_ms
                || old.address != certificate.address
                || old.name != certificate.name
        });
    }

    fn disconnect(&mut self, certificate: &Arc<Presented>, time_ms: i64) {
        let Some(usage) = self.connected.get_mut(certificate) else {
            return;
        };
        usage.connections -= 1;
        usage.disconnected_ms = time_ms;
        if usage.connections == 0 {
            self.disconnected.extend(self.connected.remove_entry(certificate));
        }
        if self.disconnected.len() > DISCONNECTED_MAX {
            self.disconnected.pop_last();
        }
    }

    /// Forgets the clients that are gone, and returns the certificates to log.
    fn review(&mut self, time_ms: i64) -> Vec<Arc<Presented>> {
        // Jobs that get a short-lived certificate for each run leave expired ones behind.
        self.disconnected.retain(|certificate, usage| {
            time_ms
                < certificate
                    .not_after_ms
                    .min(usage.disconnected_ms + REMEMBERED_MS)
        });
        let (mut first_ms, mut due) = (None::<i64>, Vec::new());
        for (certificate, usage) in self.connected.iter_mut().chain(&mut self.disconnected) {
            let end_ms = certificate.not_after_ms;
            if !console::expires_soon(certificate.not_before_ms, end_ms, time_ms) {
                continue;
            }
            first_ms = Some(first_ms.map_or(end_ms, |first_ms| first_ms.min(end_ms)));
            if due.len() < LOGGED_MAX && usage.logged_ms.is_none_or(|ms| time_ms >= ms + LOG_INTERVAL_MS) {
                usage.logged_ms = Some(time_ms);
                due.push(Arc::clone(certificate));
            }
        }
        self.remaining_ms = first_ms.map(|first_ms| first_ms - time_ms);
        due
    }

    fn first_expiry_ms(&self) -> Option<i64> {
        let firsts = [&self.connected, &self.disconnected].map(|table| table.keys().next());
        firsts.into_iter().flatten().map(|first| first.not_after_ms).min()
    }
}

/// The certificates of a member's current and recent clients.
#[derive(Default)]
pub struct ClientCertificates(Mutex<Table>);

/// Counts a certificate as connected until it is dropped.
pub struct CertificateUse(Arc<ClientCertificates>, Arc<Presented>);

impl Drop for CertificateUse {
    fn drop(&mut self) {
        self.0.0.lock().disconnect(&self.1, time_ms());
    }
}

impl ClientCertificates {
    /// Notes a connection with a verified certificate, whose validity is in seconds since 1970.
    pub fn connect(
        self: &Arc<Self>,
        name: Option<&str>,
        address: Option<IpAddr>,
        validity: &RangeInclusive<i64>,
    ) -> CertificateUse {
        let certificate = Arc::new(Presented {
            not_after_ms: validity.end().saturating_mul(1000),
            not_before_ms: validity.start().saturating_mul(1000),
            name: Name::new(name.unwrap_or_default()).to_string(),
            address,
        });
        self.0.lock().connect(&certificate);
        CertificateUse(Arc::clone(self), certificate)
    }

    /// Updates the problem, and logs each certificate that expires soon once a day.
    pub fn review(&self, time_ms: i64) {
        let due = self.0.lock().review(time_ms);
        for certificate in due {
            tracing::warn!(
                "common-name" = certificate.name,
                address = certificate.address.map(tracing::field::display),
                expiry = console::describe_expiry(certificate.not_after_ms - time_ms),
                "a client's certificate needs renewal"
            );
        }
    }

    pub(crate) fn finding(&self) -> Option<Finding> {
        let when = console::describe_expiry(self.0.lock().remaining_ms?);
        Some(Kind::ClientCertificateExpires.found(format!("the certificate of a client {when}")))
    }

    /// Returns when the first certificate expires, in seconds since 1970.
    pub(crate) fn first_expiry(&self) -> Option<i64> {
        Some(self.0.lock().first_expiry_ms()? / 1000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400_000;

    fn valid_until(day: i64, name: &str, host: u8) -> Arc<Presented> {
        Arc::new(Presented {
            not_after_ms: day * DAY,
            not_before_ms: 0,
            name: name.to_owned(),
            address: Some([10, 0, 0, host].into()),
        })
    }

    /// Fault: a connection outlives its certificate unnoticed, or a short-lived certificate hides it.
    #[test]
    fn a_connected_client_is_logged_daily_from_three_weeks_before_its_expiry() {
        let (mut table, year) = (Table::default(), valid_until(365, "shop", 1));
        table.connect(&year);
        table.connect(&year);
        table.disconnect(&year, 0);
        assert_eq!((table.review(343 * DAY).len(), table.remaining_ms), (0, None));

        let mut fresh = valid_until(346, "job", 1);
        Arc::make_mut(&mut fresh).not_before_ms = 345 * DAY;
        table.connect(&fresh);
        assert_eq!(table.review(345 * DAY), [Arc::clone(&year)]);
        assert_eq!(
            (table.review(345 * DAY + 1).len(), table.remaining_ms),
            (0, Some(20 * DAY - 1))
        );
        table.disconnect(&fresh, 345 * DAY);
        assert_eq!(
            (table.review(366 * DAY), table.remaining_ms),
            (vec![year], Some(-DAY))
        );
    }

    /// Fault: a short job is missed, or the warning outlasts the renewal, or another client's renewal ends it.
    #[test]
    fn a_disconnected_client_counts_for_an_hour_or_until_its_renewal() {
        let (mut table, old, now) = (Table::default(), valid_until(365, "shop", 1), 360 * DAY);
        for expected_lines in [1, 0] {
            table.connect(&old);
            table.disconnect(&old, now);
            assert_eq!(table.review(now).len(), expected_lines);
        }
        table.connect(&valid_until(700, "shop", 2));
        table.connect(&valid_until(700, "other", 1));
        assert_eq!(table.first_expiry_ms(), Some(365 * DAY));
        table.connect(&valid_until(700, "shop", 1));
        assert_eq!(table.first_expiry_ms(), Some(700 * DAY));

        table.connect(&old);
        table.disconnect(&old, now);
        table.review(now + REMEMBERED_MS - 1);
        assert!(table.remaining_ms.is_some());
        table.review(now + REMEMBERED_MS);
        assert_eq!(
            (table.remaining_ms, table.first_expiry_ms()),
            (None, Some(700 * DAY))
        );
    }

    #[test]
    fn many_clients_fill_neither_the_memory_nor_the_log() {
        let mut table = Table::default();
        for number in 0..2 * DISCONNECTED_MAX {
            let day = if number == 1500 { 364 } else { 365 };
            let certificate = valid_until(day, &number.to_string(), 1);
            table.connect(&certificate);
            table.disconnect(&certificate, 360 * DAY);
        }
        assert_eq!(
            (table.connected.len(), table.disconnected.len()),
            (0, DISCONNECTED_MAX)
        );
        assert_eq!(table.review(360 * DAY).len(), LOGGED_MAX);
        assert_eq!(table.remaining_ms, Some(4 * DAY));
    }
}
