//! The request mix: which operation is due when, regardless of the responses.

use super::objects::{Object, Population, Resource, namespace};
use crate::clock::Nanos;
use crate::load::pace::Schedule;
use crate::stats::mix;
use bytes::Bytes;

const RENEWAL_SECONDS: f64 = 10.0;
const STATUS_SECONDS: f64 = 300.0;
/// Each node replaces a pod this often, which makes 500 pods a second at 100,000 nodes.
const POD_SECONDS: u64 = 200;
/// A replacement marks the old pod, deletes it, creates the new pod, and updates that three times.
const POD_STEPS: u64 = 6;
const DELETE_STEP: u64 = 1;
const EVENTS_PER_POD: f64 = 5.0;

#[derive(Clone, PartialEq, Debug)]
pub(super) enum Action {
    /// Updates an object, or creates it if it was deleted.
    Put(Object),
    Delete(Object),
    Get(Object),
    CreateEvent(Object),
    GrantLease,
    /// Reads one page. The first page has revision 0.
    List {
        prefix: String,
        from: Bytes,
        revision: i64,
    },
    /// The transaction by which API servers agree on who compacts.
    ClaimCompaction,
    Compact(i64),
}

impl Action {
    /// Returns the row of the report.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Put(object) if object.resource == Resource::NodeLease => "node lease",
            Self::Put(object) if object.resource == Resource::Node => "node status",
            Self::Put(_) => "pod write",
            Self::Delete(_) => "pod delete",
            Self::Get(_) => "pod get",
            Self::CreateEvent(_) => "event",
            Self::GrantLease => "lease grant",
            Self::List { .. } => "list",
            Self::ClaimCompaction | Self::Compact(_) => "compaction",
        }
    }

    /// Returns the resource whose connections carry the request.
    pub(super) fn resource(&self) -> Resource {
        match self {
            Self::Put(object) | Self::Delete(object) | Self::Get(object) => object.resource,
            Self::CreateEvent(_) | Self::GrantLease => Resource::Event,
            Self::List { .. } => Resource::Pod,
            Self::ClaimCompaction | Self::Compact(_) => Resource::Node,
        }
    }
}

/// An action with the time from which its latency counts.
#[derive(Clone, Debug)]
pub(super) struct Operation {
    pub(super) action: Action,
    pub(super) due: Nanos,
    pub(super) was_refused: bool,
}

impl Operation {
    pub(super) fn new(action: Action, due: Nanos) -> Operation {
        Operation {
            action,
            due,
            was_refused: false,
        }
    }
}

/// Returns the action with a given number in a series.
type Series = fn(Population, u64) -> Action;

pub(super) struct Mix {
    population: Population,
    series: [(Schedule, Series); 7],
}

impl Mix {
    pub(super) fn new(population: Population, list_every: f64, compact_every: f64, start: Nanos) -> Mix {
        let nodes = population.nodes as f64;
        let pods = nodes / POD_SECONDS as f64;
        let at = |rate, series: Series| (Schedule::new(rate, start), series);
        let series = [
            at(nodes / RENEWAL_SECONDS, |all, number| {
                Action::Put(nth(all, Resource::NodeLease, number))
            }),
            at(nodes / STATUS_SECONDS, |all, number| {
                Action::Put(nth(all, Resource::Node, number))
            }),
            at(pods * POD_STEPS as f64, pod_step),
            at(pods, |all, number| Action::Get(nth(all, Resource::Pod, number))),
            at(pods * EVENTS_PER_POD, |all, number| {
                Action::CreateEvent(Object {
                    resource: Resource::Event,
                    index: all.events + number,
                })
            }),
            at(1.0 / list_every, first_page),
            at(1.0 / compact_every, |_, _| Action::ClaimCompaction),
        ];
        Mix { population, series }
    }

    /// Takes the earliest operation that is due.
    pub(super) fn take(&mut self, now: Nanos) -> Option<Operation> {
        let (schedule, series) = self
            .series
            .iter_mut()
            .min_by_key(|(schedule, _)| schedule.next())?;
        let number = schedule.taken();
        let due = schedule.take(now)?;
        Some(Operation::new(series(self.population, number), due))
    }
}

fn nth(population: Population, resource: Resource, number: u64) -> Object {
    Object {
        resource,
        index: number % population.count(resource),
    }
}

/// Interleaves the replacements, so that the steps of each are about a second apart.
fn pod_step(population: Population, number: u64) -> Action {
    let step = number % POD_STEPS;
    let ahead = (POD_STEPS - step) * population.nodes.div_ceil(POD_SECONDS);
    let pod = nth(population, Resource::Pod, number / POD_STEPS + ahead);
    if step == DELETE_STEP {
        Action::Delete(pod)
    } else {
        Action::Put(pod)
    }
}

fn first_page(population: Population, number: u64) -> Action {
    let prefix = namespace(Resource::Pod, mix(number) % population.namespaces());
    Action::List {
        from: prefix.clone().into(),
        prefix,
        revision: 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::SECOND;

    fn operations(nodes: u64, seconds: u64) -> Vec<Operation> {
        let mut mix = Mix::new(Population::new(nodes, 0), 10.0, 20.0, 0);
        std::iter::from_fn(|| mix.take(seconds * SECOND - 1)).collect()
    }

    #[test]
    fn a_second_of_100_000_nodes_has_the_documented_requests() {
        let all = operations(100_000, 1);
        assert!(all.is_sorted_by_key(|operation| operation.due));
        let counts = [
            "node lease",
            "node status",
            "pod write",
            "pod delete",
            "pod get",
            "event",
        ]
        .map(|name| {
            all.iter()
                .filter(|operation| operation.action.name() == name)
                .count()
        });
        assert_eq!(counts, [10_000, 334, 2500, 500, 500, 2500]);
    }

    #[test]
    fn a_deleted_pod_is_replaced() {
        let pod = Object {
            resource: Resource::Pod,
            index: 50,
        };
        let steps: String = operations(1000, 30)
            .iter()
            .filter_map(|operation| match operation.action {
                Action::Put(object) if object == pod => Some('p'),
                Action::Delete(object) if object == pod => Some('d'),
                _ => None,
            })
            .collect();
        assert_eq!(steps, "pdpppp");
    }
}
