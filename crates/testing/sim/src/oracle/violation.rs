//! The result of all checks.

/// Description of a violation.
pub type Violation = String;

/// Result of a check.
pub type Check = Result<(), Violation>;
