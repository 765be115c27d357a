//! Bugs that a crate declares itself, for a model of its own instead of the cluster simulator.

#[cfg(feature = "seeded-bugs")]
thread_local! {
    /// Path of the active bug. One per thread, because each test runs in its own thread.
    static ACTIVE: std::cell::Cell<Option<&'static str>> = const { std::cell::Cell::new(None) };
}

/// Returns whether the bug with this path is active in this thread.
#[cfg(feature = "seeded-bugs")]
pub fn is_active(path: &'static str) -> bool {
    ACTIVE.get() == Some(path)
}

/// Returns false: seeded bugs are not compiled into this build.
#[cfg(not(feature = "seeded-bugs"))]
#[inline(always)]
pub const fn is_active(_path: &'static str) -> bool {
    false
}

/// Returns `task` for another thread, where it runs with the bug that is active in this one.
pub fn inherit<T>(task: impl FnOnce() -> T + Send) -> impl FnOnce() -> T + Send {
    #[cfg(feature = "seeded-bugs")]
    let active = ACTIVE.get();
    move || {
        #[cfg(feature = "seeded-bugs")]
        ACTIVE.set(active);
        task()
    }
}

/// Runs `detects` once with each bug active, and returns the bugs for which it returned false.
#[cfg(feature = "seeded-bugs")]
pub fn undetected(
    paths: impl Iterator<Item = &'static str>,
    mut detects: impl FnMut() -> bool,
) -> Vec<&'static str> {
    let missed = paths.filter(|path| {
        ACTIVE.set(Some(path));
        let detected = detects();
        ACTIVE.set(None);
        !detected
    });
    missed.collect()
}

/// Panics: seeded bugs are not compiled into this build.
#[cfg(not(feature = "seeded-bugs"))]
pub fn undetected(_: impl Iterator<Item = &'static str>, _: impl FnMut() -> bool) -> Vec<&'static str> {
    panic!("seeded bugs need the feature support/seeded-bugs")
}

/// Declares an enum of seeded bugs. Product code names a variant in the attribute `seeded_bug`.
#[doc(hidden)]
#[macro_export]
macro_rules! declare {
    ($(#[$doc:meta])* $vis:vis enum $bugs:ident { $($(#[$what:meta])* $name:ident,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        $vis enum $bugs {
            $($(#[$what])* $name,)*
        }

        impl $bugs {
            /// All of these bugs.
            #[allow(dead_code, reason = "only tests list them")]
            $vis const ALL: &[$bugs] = &[$($bugs::$name,)*];

            /// Returns the names of the enum and the variant.
            $vis const fn path(self) -> &'static str {
                match self { $($bugs::$name => concat!(stringify!($bugs), "::", stringify!($name)),)* }
            }

            /// Returns whether the bug is active in this thread.
            #[inline(always)]
            $vis fn is_on(self) -> bool {
                $crate::seeded_bugs::local::is_active(self.path())
            }
        }
    };
}

/// Declares the test `$test`, in which the closure `$detects` must return true with each of `$bugs` active.
///
/// In a build without seeded bugs, the test runner lists the test as ignored.
#[doc(hidden)]
#[macro_export]
macro_rules! test_detection {
    ($test:ident, $bugs:ty, $detects:expr) => {
        $crate::ignored_unless_on! {
            #[test]
            fn $test() {
                let missed = $crate::seeded_bugs::local::undetected(<$bugs>::ALL.iter().map(|bug| bug.path()), $detects);
                assert!(missed.is_empty(), "seeded bugs were not detected: {missed:?}");
            }
        }
    };
}

#[cfg(feature = "seeded-bugs")]
#[doc(hidden)]
#[macro_export]
macro_rules! ignored_unless_on {
    ($test:item) => {
        $test
    };
}

#[cfg(not(feature = "seeded-bugs"))]
#[doc(hidden)]
#[macro_export]
macro_rules! ignored_unless_on {
    ($test:item) => {
        #[ignore = "needs the feature support/seeded-bugs"]
        $test
    };
}
