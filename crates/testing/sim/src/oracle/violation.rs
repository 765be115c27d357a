//! The result of all checks.

/// Description of a violation.
pub type Violation = String;

/// Result of a check.
pub(crate) type Check = Result<(), Violation>;

pub(crate) fn text(error: impl ToString) -> Violation {
    error.to_string()
}
