//! Settings of automatic member replacement.

use crate::settings::{Settings, SettingsError};
use crate::value;
use membership::{HEALTH_INTERVAL, ReplacementPolicy};

/// Reads the settings. Returns `None` if automatic replacement is off.
pub fn policy(settings: &Settings) -> Result<Option<ReplacementPolicy>, SettingsError> {
    let number = |name: &str| settings.get(name).parse().unwrap_or_default();
    let policy = ReplacementPolicy {
        target_voters: number("target-voters"),
        replace_after: value::duration(settings.get("replace-after")).unwrap_or_default(),
        learners_max: number("max-learners"),
    };
    let invalid = |reason: &str| Err(SettingsError(reason.to_owned()));
    match policy.target_voters {
        0 => Ok(None),
        1 | 2 => invalid(
            "--target-voters must be at least 3: a smaller cluster has no quorum after the loss of a member",
        ),
        _ if policy.learners_max == 0 => invalid("--target-voters needs --max-learners of at least 1"),
        _ if policy.replace_after < HEALTH_INTERVAL => {
            invalid("--replace-after must be at least 5s, and should be longer than the restart of a machine")
        }
        _ => Ok(Some(policy)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_cannot_work_are_rejected() {
        let parse = |line: &str| {
            policy(
                &Settings::from_args(line.split_whitespace().map(str::to_owned))
                    .unwrap()
                    .0,
            )
        };
        assert_eq!(parse(""), Ok(None));
        assert!(parse("--target-voters 3").unwrap().is_some());
        for line in [
            "--target-voters 2",
            "--target-voters 3 --max-learners 0",
            "--target-voters 3 --replace-after 1s",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
