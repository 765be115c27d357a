//! A protection that was asked for is in force, or the member doesn't start.
//!
//! Every setting may ask for a protection, whether the member uses it or ignores it because it is misspelled, misplaced
//! or overridden by a file. [`asked`] says for which one, and [`effect`] whether the settings in use provide it. Both are
//! pure. How a request is spelled never matters if its protection is in force anyway.

mod asked;
mod effect;
#[cfg(test)]
mod tests;

use crate::flag::{self, Flag};
use crate::ignored::{Ignored, Source, check};
use crate::settings::{Settings, SettingsError};
use asked::{Port, Protection};
use effect::{Effect, Gap};
use std::path::Path;
use support::{Unsafe, UnsafeAllow};

/// Fails if the member would be less protected than its settings ask. `has_file` selects the names in the message.
pub(crate) fn run(settings: &Settings, allowed: &UnsafeAllow, has_file: bool) -> Result<(), SettingsError> {
    let values = settings.values();
    let effect = Effect::new(&values, allowed.allows(Unsafe::PlainListener), is_same_file)?;
    let name = |flag: &Flag| match has_file {
        true => flag.key.to_owned(),
        false => format!("--{}", flag.name),
    };
    let mut errors = Vec::new();
    for ignored in settings.ignored_values.iter().chain(&settings.emptied) {
        let Some(flag) = ignored.flag.and_then(flag::find) else {
            continue;
        };
        let mut lacking = asked::by(flag, &ignored.value).into_iter();
        if is_meant(ignored, flag, settings) && lacking.any(|protection| effect.gap(&protection).is_some()) {
            let cause = check::describe(ignored, Some(flag));
            errors.push(format!("a security setting would be lost: {cause}"));
        }
    }
    // The gaps among the settings in use are often a consequence of the lost ones.
    if errors.is_empty() {
        let mut gaps: Vec<(Gap, Vec<String>)> = Vec::new();
        for (flag, value) in (settings.iter()).filter_map(|(name, value)| Some((flag::find(name)?, value))) {
            let protections = asked::by(flag, value);
            // A setting in use has its own value, or a mistake that `Config` explains, such as a key without a certificate.
            let found = protections.iter().find_map(|protection| effect.gap(protection));
            let Some(gap) = found.filter(|gap| *gap != Gap::OtherValue) else {
                continue;
            };
            match gaps.iter_mut().find(|(known, _)| *known == gap) {
                Some((_, names)) => names.push(name(flag)),
                None => gaps.push((gap, vec![name(flag)])),
            }
        }
        let name = |flag: &str| flag::find(flag).map(name).unwrap_or_default();
        errors.extend((gaps.iter()).map(|(gap, names)| explain(gap, &names.join(", "), name)));
    }
    if errors.is_empty() {
        return Ok(());
    }
    Err(SettingsError(errors.join("\n")))
}

/// Returns whether the operator still wants an ignored value.
fn is_meant(ignored: &Ignored, flag: &Flag, settings: &Settings) -> bool {
    match ignored.source {
        // Scripts append their values to a template.
        Source::Repeated(_) => !settings.is_set(flag.name),
        // Bitnami's chart selects JWTs by itself, and the simple tokens of a file are no easier to forge.
        Source::Variable(_) => !asked::by(flag, &ignored.value)
            .iter()
            .any(|protection| matches!(protection, Protection::Tokens(_))),
        Source::Flag | Source::Unknown(_) => true,
    }
}

/// Says why `settings` are not in force, and how to correct that. `name` spells a flag for the operator.
fn explain(gap: &Gap, settings: &str, name: impl Fn(&str) -> String) -> String {
    let of = |port: &Port, client: &str, peer: &str| name(if *port == Port::Peer { peer } else { client });
    let plain = Unsafe::PlainListener;
    match gap {
        Gap::NoTls(port) => format!(
            "{settings} would have no effect, because no {port} URL uses TLS; use https in {}, or remove these settings. \
             While you move a running cluster to TLS, start with {plain}",
            of(port, "listen-client-urls", "listen-peer-urls")
        ),
        Gap::PlainUrl(port, url) => format!(
            "{settings} would have no effect at {url}, where other machines can connect to the {port} port without TLS; \
             change that URL to https or to a loopback address. To leave it open, start with {plain}"
        ),
        Gap::NoCa(port) => format!(
            "{settings} cannot keep strangers out without a CA; set {} to the CA of your {port} certificates, or remove \
             these settings. To accept every CA of the system, name the system's bundle there",
            of(port, "trusted-ca-file", "peer-trusted-ca-file")
        ),
        Gap::SelfSignedPeers => format!(
            "{settings} would have no effect, because no CA has signed the certificates of {}; set {} and {}, or remove \
             these settings",
            name("peer-auto-tls"),
            name("peer-cert-file"),
            name("peer-key-file")
        ),
        Gap::OtherValue => format!("{settings} would have no effect"),
    }
}

/// The only look at the disk: a relative path, a link or a copy can lead to the same CA.
fn is_same_file(one: &Path, other: &Path) -> bool {
    let content = |path: &Path| path.is_file().then(|| std::fs::read(path).ok()).flatten();
    one == other || content(one).is_some_and(|one| Some(one) == content(other))
}
