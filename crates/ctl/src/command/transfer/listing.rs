//! The keys of a dry run in JSON.

use super::session::failure;
use crate::exit::Result;
use import::prefix::Plan;
use serde_json::{Value, json};

/// Adds the revision that was compared, and all keys that would be written. Values are left out, because they can be secret.
pub(super) fn add(report: &mut Value, plan: &Plan, revision: i64) -> Result {
    let mut keys = Vec::with_capacity(plan.writes());
    for kv in plan.versions() {
        let kv = kv.map_err(failure)?;
        let action = match (kv.version, kv.modified) {
            (0, _) => "delete",
            (_, 0) => "create",
            _ => "change",
        };
        keys.push(json!({"key": import::key_file::exported_text(&kv.key), "action": action}));
    }
    report["revision"] = revision.into();
    report["keys"] = keys.into();
    Ok(())
}
