//! Errors that end a run as a violation.

use crate::oracle::Violation;

pub fn text(error: impl ToString) -> Violation {
    error.to_string()
}
