//! Keys, values and numbers of the Kubernetes objects.

use crate::pods::pod;
use crate::stats::mix;
use bytes::Bytes;

pub(super) const REGISTRY: &str = "/registry/";
pub(super) const PODS_PER_NAMESPACE: u64 = 1500;
/// An hour of events, relative to about ten pods on each node.
const STORED_EVENTS_PER_POD: u64 = 10;
/// Bytes of distinct values for each resource. Far more than a store compresses together.
const DISTINCT_BYTES: usize = 4 << 20;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Resource {
    NodeLease,
    Node,
    Pod,
    Event,
}

impl Resource {
    pub(super) const ALL: [Resource; 4] = [Self::NodeLease, Self::Node, Self::Pod, Self::Event];
    /// The API server has no watch cache for events.
    pub(super) const WATCHED: [Resource; 3] = [Self::NodeLease, Self::Node, Self::Pod];

    pub(super) fn prefix(self) -> &'static str {
        match self {
            Self::NodeLease => "/registry/leases/",
            Self::Node => "/registry/minions/",
            Self::Pod => "/registry/pods/",
            Self::Event => "/registry/events/",
        }
    }

    pub(super) fn value_size(self) -> usize {
        match self {
            Self::NodeLease => 500,
            Self::Node | Self::Pod => 10_000,
            Self::Event => 700,
        }
    }
}

/// An object, and the objects that replace it after each deletion.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Object {
    pub(super) resource: Resource,
    pub(super) index: u64,
}

/// Numbers of objects at the start of a run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Population {
    pub(super) nodes: u64,
    pub(super) pods: u64,
    pub(super) events: u64,
}

impl Population {
    /// Returns one pod for each node, plus the pods and events that bring the values to `bytes`.
    pub(super) fn new(nodes: u64, bytes: u64) -> Population {
        let least = Population {
            nodes,
            pods: nodes,
            events: 0,
        };
        let step = Population {
            nodes: 0,
            pods: 1,
            events: STORED_EVENTS_PER_POD,
        };
        let steps = bytes.saturating_sub(least.bytes()).div_ceil(step.bytes());
        Population {
            nodes,
            pods: nodes + steps,
            events: steps * step.events,
        }
    }

    pub(super) fn count(self, resource: Resource) -> u64 {
        match resource {
            Resource::NodeLease | Resource::Node => self.nodes,
            Resource::Pod => self.pods,
            Resource::Event => self.events,
        }
    }

    pub(super) fn bytes(self) -> u64 {
        Resource::ALL
            .iter()
            .map(|&resource| self.count(resource) * resource.value_size() as u64)
            .sum()
    }

    pub(super) fn namespaces(self) -> u64 {
        self.pods.div_ceil(PODS_PER_NAMESPACE)
    }

    /// Returns the key of an object after `generation` replacements. Names are hashed, so writes are not in key order.
    pub(super) fn key(self, Object { resource, index }: Object, generation: u32) -> Bytes {
        let prefix = resource.prefix();
        let name = mix(index | (u64::from(generation) << 40));
        let key = match resource {
            Resource::NodeLease => format!("{prefix}kube-node-lease/node-{name:016x}"),
            Resource::Node => format!("{prefix}node-{name:016x}"),
            Resource::Pod | Resource::Event => format!(
                "{}worker-{name:016x}",
                namespace(resource, index % self.namespaces())
            ),
        };
        key.into()
    }
}

/// Returns the prefix of a resource's keys in a namespace.
pub(super) fn namespace(resource: Resource, number: u64) -> String {
    format!("{}team-{number:05}/", resource.prefix())
}

/// Values that are generated once, because generating one costs more than storing it.
pub(super) struct Values([Vec<Bytes>; 4]);

impl Values {
    pub(super) fn new() -> Values {
        Values(Resource::ALL.map(|resource| {
            let size = resource.value_size();
            let seeds = (0..(DISTINCT_BYTES / size) as u64).map(|number| mix(mix(resource as u64) ^ number));
            seeds.map(|seed| pod(seed, size).into()).collect()
        }))
    }

    pub(super) fn get(&self, resource: Resource, number: u64) -> Bytes {
        let values = &self.0[resource as usize];
        values[mix(number) as usize % values.len()].clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_population_grows_to_the_store_size_but_never_shrinks() {
        assert_eq!(Population::new(25_000, 8_000_000_000).bytes() / 1_000_000, 8000);
        assert_eq!(Population::new(1000, 1).bytes(), 20_500_000);
    }
}
