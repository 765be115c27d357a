//! Violated invariants. One that would silently lose or corrupt entries is asserted where it would arise, in all builds.

/// A violated invariant. The member must stop, because its state is no longer reliable.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvariantViolation(pub String);

/// Returns an [`InvariantViolation`] from the function unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        if !$condition {
            return Err(InvariantViolation(format!($($message)+)));
        }
    };
}
pub(super) use ensure;
