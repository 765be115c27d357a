//! Removes legitimate differences between responses. Everything else is compared, including the IDs of cluster and
//! member and the Raft term: both servers start with the same name, token and peer URL.

use crate::differential::step::Step;
use crate::differential::ties;
use prost_reflect::{DynamicMessage, Value};

/// Largest number of seconds between a lease's grant and the request for its time to live.
const LEASE_AGE_MAX: i64 = 120;

/// Normalizes a response to a step.
pub(crate) fn normalize(step: &Step, response: &mut DynamicMessage) {
    ties::for_each_range(step, response, ties::normalize_ties);
    match step.method.name() {
        // Tokens are random.
        "Authenticate" if response.has_field_by_name("token") => {
            response.set_field_by_name("token", Value::String("a token".into()));
        }
        // The time to live depends on the time of the request, and etcd returns the keys in no particular order.
        "LeaseTimeToLive" => {
            let granted = number(response, "grantedTTL");
            let left = number(response, "TTL");
            if (0..=LEASE_AGE_MAX).contains(&granted.saturating_sub(left)) {
                response.set_field_by_name("TTL", Value::I64(granted));
            }
            sort(response, "keys");
        }
        // The leases are sorted by expiry, which differs by nanoseconds.
        "LeaseLeases" => sort(response, "leases"),
        // Sizes of files differ, and so does the number of entries that a server proposes itself. etcd updates its
        // storage version some seconds after the start.
        "Status" => {
            for field in [
                "dbSize",
                "dbSizeInUse",
                "raftIndex",
                "raftAppliedIndex",
                "storageVersion",
            ] {
                response.clear_field_by_name(field);
            }
            // The other server can be any patch release.
            if let Some(Value::String(version)) = response.get_field_by_name_mut("version")
                && let Some(dot) = version.rfind('.')
            {
                version.truncate(dot);
            }
        }
        _ => {}
    }
}

/// Normalizes the creation or the end of a watcher, without its events, which are compared separately.
pub(crate) fn watch_response(response: &mut DynamicMessage) {
    response.clear_field_by_name("events");
    // The error for a compacted start revision is sent in the background, at an arbitrary later revision.
    if number(response, "compact_revision") != 0
        && let Some(Value::Message(header)) = response.get_field_by_name_mut("header")
    {
        header.clear_field_by_name("revision");
    }
}

/// Lowers the revision of a `created` response to the one before the watcher's start, as Quorate does if it is behind.
pub(crate) fn confirmation(response: &mut DynamicMessage, start: i64) {
    if start > 0
        && let Some(Value::Message(header)) = response.get_field_by_name_mut("header")
        && let Some(Value::I64(revision)) = header.get_field_by_name_mut("revision")
    {
        *revision = (start - 1).max(1).min(*revision);
    }
}

fn number(message: &DynamicMessage, field: &str) -> i64 {
    let value = message.get_field_by_name(field);
    value.and_then(|value| value.as_i64()).unwrap_or(0)
}

fn sort(message: &mut DynamicMessage, field: &str) {
    if let Some(Value::List(values)) = message.get_field_by_name_mut(field) {
        values.sort_by_cached_key(Value::to_string);
    }
}
