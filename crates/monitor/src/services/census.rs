//! The series of services, in bounded memory. Has neither a clock nor I/O.

use console::pb::Finding;
use console::pb::finding::Kind;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::time::Duration;

/// Services under one listed prefix. Each prefix has its own limit, so that one application cannot displace another.
pub(super) const SERVICES_MAX: usize = 500;
/// Length of a service's prefix, beyond the listed one.
pub(super) const NAME_BYTES_MAX: usize = 200;
/// Time for which a service without instances keeps its series. Nothing takes its place earlier, which also bounds the
/// series that Prometheus collects over time.
pub(super) const REMEMBERED: Duration = Duration::from_secs(24 * 3600);
/// Services that a problem names.
const NAMED_MAX: usize = 3;

#[derive(Clone, Default)]
struct Service {
    label: String,
    instances: i64,
    expired: u64,
    empty_since: Option<Duration>,
}

/// The services under one listed prefix, except for those under a longer one.
#[derive(Clone, Default)]
struct Group {
    label: String,
    services: BTreeMap<Vec<u8>, Service>,
    omitted: i64,
}

/// A count of the instances, by listed prefix.
#[derive(Clone)]
pub(super) struct Census(BTreeMap<Vec<u8>, Group>);

impl Census {
    /// Returns the prefixes that cover each key once.
    pub(super) fn outermost_prefixes(&self) -> Vec<Vec<u8>> {
        let mut prefixes = Vec::from_iter(self.0.keys().cloned());
        prefixes.dedup_by(|inner, outer| inner.starts_with(outer));
        prefixes
    }

    /// Returns the group of a key, the length of its listed prefix, and the prefix of its service.
    fn locate<'a>(&mut self, key: &'a [u8]) -> Option<(&mut Group, usize, &'a [u8])> {
        let (listed, group) = self.0.iter_mut().rfind(|(listed, _)| key.starts_with(listed))?;
        let parent = model::service_prefix(key).unwrap_or_default();
        Some((group, listed.len(), &key[..parent.len().max(listed.len())]))
    }

    pub(super) fn add(&mut self, key: &[u8]) {
        let Some((group, listed_len, prefix)) = self.locate(key) else {
            return;
        };
        let has_room = group.services.len() < SERVICES_MAX && prefix.len() <= listed_len + NAME_BYTES_MAX;
        if has_room && !group.services.contains_key(prefix) {
            let service = Service {
                label: label(prefix),
                ..Service::default()
            };
            group.services.insert(prefix.to_vec(), service);
        }
        match group.services.get_mut(prefix) {
            Some(service) => service.instances += 1,
            None => group.omitted += 1,
        }
    }
}

/// The values of one service's metrics.
pub(crate) struct Series<'a> {
    pub(crate) label: &'a str,
    pub(crate) instances: i64,
    pub(crate) expired: u64,
    /// Whether it stands for a listed prefix, which can be a service or the parent of services.
    is_placeholder: bool,
}

/// The result of the last count.
pub(crate) struct Services {
    last: Census,
    /// Before the first count, zeros would be false.
    is_counted: bool,
}

impl Services {
    pub(crate) fn new(prefixes: &[String]) -> Services {
        let groups = prefixes.iter().map(|prefix| {
            let group = Group {
                label: label(prefix.as_bytes()),
                ..Group::default()
            };
            (prefix.clone().into_bytes(), group)
        });
        Services {
            last: Census(groups.collect()),
            is_counted: false,
        }
    }

    /// Begins a count, in which the known services keep their places.
    pub(super) fn census(&self) -> Census {
        let mut census = self.last.clone();
        for group in census.0.values_mut() {
            group.omitted = 0;
            group
                .services
                .values_mut()
                .for_each(|service| service.instances = 0);
        }
        census
    }

    /// Takes the result of a count. Nothing may have changed since [`Services::census`].
    pub(super) fn update(&mut self, mut census: Census, now: Duration) {
        for group in census.0.values_mut() {
            for service in group.services.values_mut() {
                service.empty_since = (service.instances == 0).then(|| service.empty_since.unwrap_or(now));
            }
        }
        (self.last, self.is_counted) = (census, true);
    }

    /// Counts a key whose lease has expired, if it belongs to a known service.
    pub(super) fn expired(&mut self, key: &[u8]) {
        let located = self.last.locate(key);
        if let Some(service) = located.and_then(|(group, _, prefix)| group.services.get_mut(prefix)) {
            service.expired += 1;
        }
    }

    pub(super) fn forget_retired(&mut self, now: Duration) {
        for group in self.last.0.values_mut() {
            group
                .services
                .retain(|_, service| service.empty_since.is_none_or(|since| now < since + REMEMBERED));
        }
    }

    fn groups(&self) -> impl Iterator<Item = (&Vec<u8>, &Group)> {
        self.last.0.iter().filter(|_| self.is_counted)
    }

    /// Returns all services. A listed prefix with nothing under it counts as one, so that its zero outlasts a restart.
    pub(crate) fn series(&self) -> Vec<Series<'_>> {
        let mut all = Vec::new();
        for (listed, group) in self.groups() {
            all.extend(group.services.values().map(|service| Series {
                label: &service.label,
                instances: service.instances,
                expired: service.expired,
                is_placeholder: false,
            }));
            let from_here = self.last.0.range::<Vec<u8>, _>(listed..);
            let mut nested = from_here.take_while(|(other, _)| other.starts_with(listed));
            if nested.all(|(_, group)| group.services.is_empty() && group.omitted == 0) {
                all.push(Series {
                    label: &group.label,
                    instances: 0,
                    expired: 0,
                    is_placeholder: true,
                });
            }
        }
        all
    }

    /// Returns the instances without a series for each listed prefix.
    pub(crate) fn omitted(&self) -> impl Iterator<Item = (&str, i64)> {
        self.groups().map(|(_, group)| (&*group.label, group.omitted))
    }

    pub(crate) fn finding(&self) -> Option<Finding> {
        let mut empty = self.series();
        empty.retain(|series| series.instances == 0);
        let (one, many) = match empty.iter().all(|series| series.is_placeholder) {
            true => ("monitored prefix", "monitored prefixes"),
            false => ("service", "services"),
        };
        let labels = BTreeSet::from_iter(empty.iter().map(|series| series.label));
        let named = Vec::from_iter(labels.iter().copied().take(NAMED_MAX)).join(", ");
        Some(Kind::ServiceDown.found(match labels.len() {
            0 => return None,
            1 => format!("{one} {named} has no instances"),
            2..=NAMED_MAX => format!("{many} {named} have no instances"),
            all => format!("{many} {named} and {} more have no instances", all - NAMED_MAX),
        }))
    }
}

/// Percent-encodes what is unusual in a name. Clients choose it, and it ends up in alerts and terminals.
fn label(prefix: &[u8]) -> String {
    let mut label = String::new();
    let encode = |label: &mut String, bytes: &[u8]| {
        for byte in bytes {
            let _ = write!(label, "%{byte:02X}");
        }
    };
    for chunk in prefix.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c.is_alphanumeric() || "/-_.:@".contains(c) {
                true => label.push(c),
                false => encode(&mut label, c.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        encode(&mut label, chunk.invalid());
    }
    label
}
