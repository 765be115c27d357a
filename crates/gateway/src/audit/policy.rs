//! Rules that decide which requests are recorded. The first rule that matches decides, as in Kubernetes' audit policy.

use super::bugs::AuditBug;
use super::key_span::KeySpan;
use api::methods::RequestType;
use support::seeded_bugs::seeded_bug;

/// How much of a request is recorded.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Level {
    /// Nothing.
    None,
    /// User, client, keys and result, but no values.
    Metadata,
    /// Also the values that the request writes or compares.
    Values,
}

/// One rule. It matches a request that fulfills all of its conditions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rule {
    /// How much of a matching request is recorded.
    pub level: Level,
    /// User names; empty for all. An empty name stands for requests without a user.
    pub users: Vec<String>,
    /// Prefixes of keys; empty for all requests, also those without keys.
    pub prefixes: Vec<Vec<u8>>,
    /// Types of requests; empty for all.
    pub requests: Vec<RequestType>,
}

/// Rules in order. Requests that no rule matches are not recorded.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Policy(pub Vec<Rule>);

/// Keys that a request visits.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Keys<'a> {
    /// All of them.
    Known(&'a [KeySpan<'a>]),
    /// Possibly any: the request ended before it was decoded, or does not name its keys.
    Unknown,
}

impl Policy {
    /// Returns whether a request of this type can be recorded at all.
    pub(crate) fn can_record(&self, request: RequestType) -> bool {
        let mut rules = self.0.iter();
        rules.any(|rule| rule.level > Level::None && rule.has_type(request))
    }

    /// Returns how much of a request is recorded.
    pub(crate) fn level(&self, user: &str, request: RequestType, keys: Keys<'_>) -> Level {
        let matches = |rule: &&Rule| {
            rule.applies_to(user, request) && (rule.prefixes.is_empty() || rule.has_keys(keys))
        };
        self.0.iter().find(matches).map_or(Level::None, |rule| rule.level)
    }

    /// Returns whether a value in a request is recorded. The rule for its own keys decides, whatever other keys the
    /// request has. `span` is `None` for a value without a key.
    #[seeded_bug(
        AuditBug::PartOfRangeSuffices,
        has_prefix(rule, |span, prefix| span.is_within(prefix)) => true
    )]
    #[seeded_bug(AuditBug::EarlierRuleIgnored, return false => continue)]
    pub(crate) fn records_value(&self, user: &str, request: RequestType, span: Option<KeySpan<'_>>) -> bool {
        let has_prefix = |rule: &Rule, test: fn(&KeySpan<'_>, &[u8]) -> bool| {
            let mut prefixes = rule.prefixes.iter();
            rule.prefixes.is_empty() || span.is_some_and(|span| prefixes.any(|prefix| test(&span, prefix)))
        };
        let rules = self.0.iter().filter(|rule| rule.applies_to(user, request));
        for rule in rules.filter(|rule| has_prefix(rule, |span, prefix| span.touches(prefix))) {
            match rule.level {
                Level::Values if has_prefix(rule, |span, prefix| span.is_within(prefix)) => return true,
                // Later rules decide about the rest of the range.
                Level::Values => {}
                Level::None | Level::Metadata => return false,
            }
        }
        false
    }
}

impl Rule {
    fn applies_to(&self, user: &str, request: RequestType) -> bool {
        self.has_type(request) && (self.users.is_empty() || self.users.iter().any(|name| name == user))
    }

    fn has_type(&self, request: RequestType) -> bool {
        self.requests.is_empty() || self.requests.contains(&request)
    }

    /// Returns whether the keys match. One key is enough to record a request, but an exception must cover all of them.
    /// Otherwise, an uninteresting key in a transaction would hide the others.
    fn has_keys(&self, keys: Keys<'_>) -> bool {
        match (keys, self.level) {
            (Keys::Unknown, level) => level > Level::None,
            (Keys::Known(spans), Level::None) => {
                let is_within =
                    |span: &KeySpan<'_>| self.prefixes.iter().any(|prefix| span.is_within(prefix));
                !spans.is_empty() && spans.iter().all(is_within)
            }
            (Keys::Known(spans), _) => spans
                .iter()
                .any(|span| self.prefixes.iter().any(|prefix| span.touches(prefix))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(level: Level, users: &[&str], prefixes: &[&str], requests: &[RequestType]) -> Rule {
        Rule {
            level,
            users: users.iter().map(|user| (*user).to_owned()).collect(),
            prefixes: prefixes.iter().map(|prefix| prefix.as_bytes().to_vec()).collect(),
            requests: requests.to_vec(),
        }
    }

    fn key(key: &'static str) -> KeySpan<'static> {
        KeySpan::Range(key.as_bytes(), b"")
    }

    #[test]
    fn the_first_matching_rule_decides() {
        use RequestType::{Login, Read, Write};
        let policy = Policy(vec![
            rule(Level::None, &["monitor", ""], &[], &[Read]),
            rule(Level::Values, &[], &["/config/"], &[Write]),
            rule(Level::Metadata, &[], &["/config/", "/secrets/"], &[]),
            rule(Level::Metadata, &[], &[], &[Login]),
        ]);
        let level = |user, request, keys: &[KeySpan<'_>]| policy.level(user, request, Keys::Known(keys));
        assert_eq!(level("monitor", Read, &[key("/secrets/a")]), Level::None);
        assert_eq!(level("", Read, &[key("/secrets/a")]), Level::None);
        assert_eq!(level("ada", Read, &[key("/secrets/a")]), Level::Metadata);
        assert_eq!(level("monitor", Write, &[key("/config/a")]), Level::Values);
        assert_eq!(level("ada", Write, &[key("/other")]), Level::None);
        assert_eq!(level("ada", Login, &[]), Level::Metadata);
        assert!(policy.can_record(Read) && policy.can_record(Login));
        assert!(!Policy(vec![rule(Level::Metadata, &[], &[], &[Login])]).can_record(Read));
    }

    /// Fault: an uninteresting key, or a request that is cancelled before it was decoded, hides an access.
    #[test]
    fn exceptions_must_cover_all_keys() {
        let policy = Policy(vec![
            rule(Level::None, &[], &["/events/"], &[]),
            rule(Level::Metadata, &[], &["/secrets/"], &[]),
        ]);
        let level = |keys: Keys<'_>| policy.level("ada", RequestType::Write, keys);
        assert_eq!(level(Keys::Known(&[key("/events/1")])), Level::None);
        assert_eq!(
            level(Keys::Known(&[key("/events/1"), key("/secrets/1")])),
            Level::Metadata
        );
        assert_eq!(
            level(Keys::Known(&[KeySpan::Range(b"\0", b"\0")])),
            Level::Metadata
        );
        assert_eq!(level(Keys::Unknown), Level::Metadata);
        assert_eq!(level(Keys::Known(&[])), Level::None);
    }
}
