//! Settings of automatic member replacement.

use crate::flag::Values;
use crate::settings::SettingsError;
use state_machine::membership::{HEALTH_INTERVAL, ReplacementPolicy};

/// Reads the settings. Returns `None` if automatic replacement is off.
pub(crate) fn policy(values: &Values) -> Result<Option<ReplacementPolicy>, SettingsError> {
    let policy = ReplacementPolicy {
        target_voters: values.target_voters as usize,
        replace_after: values.replace_after,
        learners_max: values.max_learners.max(0) as usize,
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
    use crate::settings::Settings;

    #[test]
    fn settings_that_cannot_work_are_rejected() {
        let parse = |line: &str| {
            policy(
                &Settings::from_args(line.split_whitespace().map(str::to_owned), Default::default())
                    .unwrap()
                    .0
                    .values(),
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
