//! The names of `--unsafe-allow`, each of which brings back one behavior of etcd that Quorate refuses by default.
//!
//! The server and both tools read one variable, so each of them accepts every name, and uses those that concern it. A name
//! exists only if a real installer, a client or etcd's test suites need it.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// A behavior of etcd that can lose data or give a wrong result.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Unsafe {
    /// A restore or a forced recovery continues at the revision of its data.
    KeepRevision,
    /// A majority of the listed members creates a new cluster.
    PartialBootstrap,
    /// A listener that other machines can reach has no TLS, although certificates are required.
    PlainListener,
    /// Peers need no proof, although clients need one.
    OpenPeers,
    /// A member without a quorum gives a snapshot to an anonymous client.
    SnapshotWithoutQuorum,
}

impl Unsafe {
    /// All behaviors, in the order of the manual's table.
    pub(crate) const ALL: &[Unsafe] = &[
        Unsafe::KeepRevision,
        Unsafe::PartialBootstrap,
        Unsafe::PlainListener,
        Unsafe::OpenPeers,
        Unsafe::SnapshotWithoutQuorum,
    ];

    /// Returns the name in the setting.
    pub fn name(self) -> &'static str {
        match self {
            Unsafe::KeepRevision => "keep-revision",
            Unsafe::PartialBootstrap => "partial-bootstrap",
            Unsafe::PlainListener => "plain-listener",
            Unsafe::OpenPeers => "open-peers",
            Unsafe::SnapshotWithoutQuorum => "snapshot-without-quorum",
        }
    }
}

/// The flag that allows the behavior, for the end of a refusal.
impl fmt::Display for Unsafe {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "--unsafe-allow={}", self.name())
    }
}

/// The behaviors that the operator has allowed. Its text is a list of names with commas.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct UnsafeAllow(BTreeSet<Unsafe>);

impl UnsafeAllow {
    /// The environment variable with further names.
    pub const VARIABLE: &str = "QUORATE_UNSAFE_ALLOW";

    /// Returns whether a behavior is allowed.
    pub fn allows(&self, behavior: Unsafe) -> bool {
        self.0.contains(&behavior)
    }

    /// Returns the allowed behaviors.
    pub fn iter(&self) -> impl Iterator<Item = Unsafe> {
        self.0.iter().copied()
    }

    /// Adds the names in the value of [`UnsafeAllow::VARIABLE`].
    pub fn add_variable(&mut self, value: &str) -> Result<(), String> {
        let named = value.parse::<UnsafeAllow>();
        let named = named.map_err(|reason| format!("environment variable {}: {reason}", Self::VARIABLE))?;
        self.0.extend(named.0);
        Ok(())
    }
}

impl FromIterator<Unsafe> for UnsafeAllow {
    fn from_iter<I: IntoIterator<Item = Unsafe>>(behaviors: I) -> UnsafeAllow {
        UnsafeAllow(behaviors.into_iter().collect())
    }
}

impl FromStr for UnsafeAllow {
    type Err = String;

    fn from_str(text: &str) -> Result<UnsafeAllow, String> {
        let find = |name: &str| {
            let found = Unsafe::ALL.iter().find(|behavior| behavior.name() == name);
            found.copied().ok_or_else(|| {
                let known: Vec<&str> = Unsafe::ALL.iter().map(|behavior| behavior.name()).collect();
                format!("unknown name {name:?}; the names are {}", known.join(", "))
            })
        };
        let names = text.split(',').map(str::trim);
        names.filter(|name| !name.is_empty()).map(find).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_allows_only_its_own_behavior() {
        for behavior in Unsafe::ALL {
            let allowed: UnsafeAllow = format!(" {} ,", behavior.name()).parse().unwrap();
            assert_eq!(Vec::from_iter(allowed.iter()), [*behavior]);
        }
        assert_eq!("".parse(), Ok(UnsafeAllow::default()));
    }

    /// Fault: a misspelled name is dropped, and the operator believes that it is in force.
    #[test]
    fn an_unknown_name_is_an_error_that_lists_the_names() {
        let error = UnsafeAllow::default()
            .add_variable("keep-revision,all")
            .unwrap_err();
        let start =
            r#"environment variable QUORATE_UNSAFE_ALLOW: unknown name "all"; the names are keep-revision, "#;
        assert!(error.starts_with(start), "{error}");
    }
}
