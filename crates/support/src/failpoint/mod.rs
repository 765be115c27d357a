//! Failpoints: places where a test can make a running server sleep, fail or crash. They are set over HTTP in the syntax
//! of etcd's gofail.
//!
//! ```text
//! GOFAIL_HTTP=127.0.0.1:22381 quorate …       curl -X PUT -d 'sleep("200ms")' http://127.0.0.1:22381/raftBeforeSave
//! GOFAIL_FAILPOINTS='raftBeforeSave=panic'    set from the start
//! ```
//!
//! Exists only in builds with the feature `failpoints`. In others, [`point!`] expands to nothing. Names are etcd's where etcd has
//! the same step.

#[cfg(feature = "failpoints")]
mod http;
#[cfg(feature = "failpoints")]
mod points;
#[cfg(feature = "failpoints")]
mod term;

#[doc(inline)]
pub use crate::{if_set, point, point_async};
#[cfg(feature = "failpoints")]
pub use points::{evaluate, is_set, start, sync};

/// A failpoint: sleeps, panics or continues, depending on its setting. With `=> |text| …`, the setting `return("text")`
/// runs the block, which returns from the function. With `if`, a condition selects one of two names.
#[cfg(feature = "failpoints")]
#[doc(hidden)]
#[macro_export]
macro_rules! point {
    ($name:literal) => {{
        $crate::failpoint::sync($name);
    }};
    (if $condition:expr => $name:literal, $other:literal) => {{
        match $condition {
            true => $crate::failpoint::sync($name),
            false => $crate::failpoint::sync($other),
        };
    }};
    ($name:literal => |$text:ident| $block:expr) => {
        if let Some($text) = $crate::failpoint::sync($name) {
            $block
        }
    };
}

/// A failpoint, which expands to nothing in this build.
#[cfg(not(feature = "failpoints"))]
#[doc(hidden)]
#[macro_export]
macro_rules! point {
    ($name:literal) => {{}};
    (if $condition:expr => $name:literal, $other:literal) => {{}};
    ($name:literal => |$text:ident| $block:expr) => {{}};
}

/// Like [`point!`], for async functions: suspends only the task. The calling crate must depend on tokio.
#[cfg(feature = "failpoints")]
#[doc(hidden)]
#[macro_export]
macro_rules! point_async {
    ($name:literal) => {
        if let Some(pause) = $crate::failpoint::evaluate($name).pause {
            tokio::time::sleep(pause).await;
        }
    };
}

/// An async failpoint, which expands to nothing in this build.
#[cfg(not(feature = "failpoints"))]
#[doc(hidden)]
#[macro_export]
macro_rules! point_async {
    ($name:literal) => {{}};
}

/// Evaluates the expression if a test has set this failpoint.
#[cfg(feature = "failpoints")]
#[doc(hidden)]
#[macro_export]
macro_rules! if_set {
    ($name:literal => $then:expr) => {
        if $crate::failpoint::is_set($name) {
            $then
        }
    };
}

/// Expands to nothing in this build.
#[cfg(not(feature = "failpoints"))]
#[doc(hidden)]
#[macro_export]
macro_rules! if_set {
    ($name:literal => $then:expr) => {{}};
}
