//! The names and addresses of members and clients. Names become file names, common names and words of shell commands.

use crate::Result;
use ctl::Failure;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The administrator.
pub(super) const ROOT: &str = "root";
/// The longest common name that X.509 allows.
const NAME_BYTES_MAX: usize = 64;
const HOSTNAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

/// A member and its machine.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Machine {
    pub(crate) name: String,
    /// IP addresses and hostnames for the certificates. Never empty.
    pub(crate) hosts: Vec<String>,
}

impl Machine {
    /// Returns the host that the member advertises.
    pub(super) fn address(&self) -> &str {
        &self.hosts[0]
    }
}

/// Parses `NAME=HOST,HOST…`. As in `--initial-cluster`, commas may also separate the members.
pub(super) fn machines(args: &[String]) -> Result<Vec<Machine>> {
    let usage =
        |found: &str| Failure::arguments(format!("expected NAME=ADDRESS, such as node1=10.0.0.1{found}"));
    let mut machines: Vec<Machine> = Vec::new();
    for arg in args {
        let items = arg.split(',').map(str::trim).filter(|item| !item.is_empty());
        for (position, item) in items.enumerate() {
            match (item.split_once('='), machines.last_mut()) {
                (Some((name, address)), _) => machines.push(Machine {
                    name: name.trim().to_owned(),
                    hosts: vec![host(address.trim())?],
                }),
                (None, Some(machine)) if position > 0 => machine.hosts.push(host(item)?),
                (None, _) => return Err(usage(&format!(", but found {item:?}"))),
            }
        }
    }
    if machines.is_empty() {
        return Err(usage(""));
    }
    distinct(machines)
}

/// Parses the names of members, each with its hosts between commas.
pub(super) fn described<'a>(entries: impl Iterator<Item = (&'a str, &'a str)>) -> Result<Vec<Machine>> {
    let machine = |(name, hosts): (&str, &str)| {
        Ok(Machine {
            name: name.to_owned(),
            hosts: hosts
                .split(',')
                .map(|one| host(one.trim()))
                .collect::<Result<_>>()?,
        })
    };
    distinct(entries.map(machine).collect::<Result<_>>()?)
}

fn distinct(machines: Vec<Machine>) -> Result<Vec<Machine>> {
    check(machines.iter().map(|machine| &*machine.name))?;
    let mut seen = BTreeSet::new();
    match machines.iter().find(|machine| !seen.insert(machine.address())) {
        Some(machine) => Err(Failure::arguments(format!(
            "two members have the address {}; each needs a machine of its own",
            machine.address()
        ))),
        None => Ok(machines),
    }
}

/// Checks the names of clients, and returns each once.
pub(super) fn clients<'a>(names: impl IntoIterator<Item = &'a str>) -> Result<Vec<String>> {
    let names: BTreeSet<&str> = names.into_iter().collect();
    check(names.iter().copied())?;
    if names.iter().any(|name| name.eq_ignore_ascii_case("ca")) {
        return Err(Failure::arguments(
            "a client cannot be named ca, because ca.pem is the certificate of the CA",
        ));
    }
    Ok(names.into_iter().map(str::to_owned).collect())
}

pub(super) fn check<'a>(names: impl IntoIterator<Item = &'a str>) -> Result {
    let mut seen = BTreeSet::new();
    for name in names {
        let is_valid = name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name.len() <= NAME_BYTES_MAX
            && name
                .chars()
                .all(|letter| letter.is_ascii_alphanumeric() || "._-@".contains(letter));
        if !is_valid {
            return Err(Failure::arguments(format!(
                "invalid name {name:?}: use up to {NAME_BYTES_MAX} ASCII letters, digits and . _ - @, and begin with a \
                 letter or digit"
            )));
        }
        // The workstation's file system may ignore case.
        if !seen.insert(name.to_ascii_lowercase()) {
            return Err(Failure::arguments(format!("the name {name} is given twice")));
        }
    }
    Ok(())
}

/// Returns the usual spelling of an IP address or a hostname.
pub(super) fn host(text: &str) -> Result<String> {
    let invalid = |reason: &str| Err(Failure::arguments(format!("invalid address {text:?}: {reason}")));
    let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    if let Ok(address) = bare.unwrap_or(text).parse::<IpAddr>() {
        if address.is_unspecified() || address.is_multicast() {
            return invalid("give the address at which the other machines reach this one");
        }
        return Ok(address.to_canonical().to_string());
    }
    if text.contains([':', '/']) {
        return invalid("leave out the scheme, port and netmask; members use the ports 2379, 2380 and 2381");
    }
    let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
    let is_label = |label: &str| {
        (1..=LABEL_BYTES_MAX).contains(&label.len())
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label
                .chars()
                .all(|letter| letter.is_ascii_alphanumeric() || letter == '-')
    };
    // A mistyped IP address must not pass for a hostname.
    let ends_with_number = name
        .rsplit('.')
        .next()
        .is_some_and(|last| last.parse::<u64>().is_ok());
    if name.len() > HOSTNAME_BYTES_MAX || !name.split('.').all(is_label) || ends_with_number {
        return invalid("it is neither an IP address nor a hostname");
    }
    Ok(name)
}
