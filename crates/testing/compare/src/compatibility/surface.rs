//! The names by which programs and operators use a release.
//!
//! A surface is a set of items, each a line of text that begins with its kind. Recording takes candidates from the sources
//! and from `--help`, and keeps those that the programs accept. Checking asks the programs in the same way.

mod command_line;
mod http;
mod proto;

use crate::compatibility::Build;
use anyhow::{Result, bail};
use regex::Regex;
use std::collections::BTreeSet;
use std::path::Path;

/// Name of the file in a recorded release.
pub const FILE: &str = "surface.txt";

/// Items such as `flag quoratectl member add --learner`.
pub type Surface = BTreeSet<String>;

/// Returns the surface of a build, whose sources are in `source`.
pub async fn record(build: &Build, source: &Path) -> Result<Surface> {
    let flags = literals_of(source, &["server", "config", "proxy"])?;
    let mut items = command_line::candidates(build, &flags)?;
    let paths = literals_of(source, &["gateway", "peer", "api"])?;
    items.extend(http::route_candidates(&paths));
    let rejected = missing(build, source, &items).await?;
    items.retain(|item| !rejected.contains(item));
    items.extend(http::Server::start(build).await?.metrics().await?);
    items.extend(proto::items(&source.join("proto"))?);
    Ok(items)
}

/// Returns the items that a build, whose sources are in `source`, does not have.
pub async fn missing(build: &Build, source: &Path, items: &Surface) -> Result<Surface> {
    let declared = proto::items(&source.join("proto"))?;
    let server = http::Server::start(build).await?;
    let metrics = server.metrics_with(items).await?;
    let mut missing = Surface::new();
    for item in items {
        let words: Vec<&str> = item.split(' ').collect();
        let exists = match words[..] {
            ["command", program, ref path @ ..] => command_line::has_command(build, program, path)?,
            ["flag", program, ref path @ .., flag] => command_line::has_flag(build, program, path, flag)?,
            ["key", key] => command_line::has_key(build, key)?,
            ["route", listener, method, path] => server.has_route(listener, method, path).await?,
            ["metric" | "label", ..] => metrics.contains(item),
            ["call" | "field" | "value", ..] => declared.contains(item),
            _ => bail!("cannot parse the item {item:?}"),
        };
        if !exists {
            missing.insert(item.clone());
        }
    }
    Ok(missing)
}

/// Returns the string literals that can be a name or a path, from all Rust files below a directory.
fn literals(dir: &Path) -> Result<BTreeSet<String>> {
    let literal = Regex::new(r#""([a-z/][a-z0-9/._-]*)""#)?;
    let (mut found, mut paths) = (BTreeSet::new(), vec![dir.to_owned()]);
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            for entry in std::fs::read_dir(&path)? {
                paths.push(entry?.path());
            }
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path)?;
            found.extend(literal.captures_iter(&text).map(|found| found[1].to_owned()));
        }
    }
    Ok(found)
}

/// Returns the literals of those of the crates that exist: their places differ between releases.
fn literals_of(source: &Path, crates: &[&str]) -> Result<BTreeSet<String>> {
    let mut all = BTreeSet::new();
    for name in crates {
        let directory = source.join("crates").join(name).join("src");
        if directory.is_dir() {
            all.extend(literals(&directory)?);
        }
    }
    Ok(all)
}
