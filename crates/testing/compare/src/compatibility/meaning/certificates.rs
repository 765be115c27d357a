//! Every connection that a release accepts with some certificates is still accepted.

use super::Finding;
use crate::compatibility::Build;
use crate::start_diff::{Case, Product, observe};

/// Variations with which a release admitted clients that the operator does not trust.
const CORRECTIONS: &[(&str, &str)] = &[
    ("root: expired", "the CA has expired"),
    ("root: not yet valid", "the CA is not valid yet"),
    ("root: CA:FALSE", "the trusted certificate is marked as a leaf"),
];

pub(super) fn compare(case: &Case, old: &Build, new: &Build) -> Finding {
    let with = |build: &Build| {
        let (server, tool) = (build.server.clone(), build.ctl.clone());
        observe(&Product { server, tool }, case)
    };
    let before = with(old);
    if !before.contains(&"start") {
        return Finding::Invalid;
    }
    let after = with(new);
    let lost: Vec<_> = before.iter().filter(|step| !after.contains(step)).collect();
    match CORRECTIONS.iter().find(|(name, _)| case.name.contains(name)) {
        _ if lost.is_empty() => Finding::Kept,
        Some((_, reason)) if after.contains(&"start") => Finding::Changed(reason, case.name.clone()),
        _ => Finding::Broken(format!("{}: lost {lost:?}", case.name)),
    }
}
