//! Generates the list of a command's flags and a struct with their values from one table.

use crate::value;
use std::time::Duration;

pub use pastey::paste;

/// Defines `FLAGS` and `Values`, which has one typed field for each flag. The first line declares that struct with its
/// visibility. A row has this form:
///
/// ```text
/// "name" KIND, "PLACEHOLDER", "default" at "key.in.a.file" => SUPPORT, "Description";
/// ```
///
/// Without `at`, the key is the name. A number with the placeholder `BYTES` or `MB` also takes a size such as `8GiB`.
#[macro_export]
macro_rules! flags {
    ($vis:vis struct Values; $($group:literal {
        $($name:literal $kind:ident $(($words:expr))?, $value:literal, $default:tt $(at $key:literal)?
            => $support:ident, $help:literal;)*
    })*) => {
        /// All flags, group by group, in the order in which help prints them.
        pub(crate) const FLAGS: &[$crate::flag::Flag] = &[
            $($($crate::flag::Flag {
                name: $name,
                group: $group,
                kind: $crate::flag::Kind::$kind $(($words))?,
                value: $value,
                default: $default,
                key: $crate::flags!(@key $name $($key)?),
                support: $crate::flag::Support::$support,
                help: $help,
            },)*)*
        ];

        $crate::flag::define::paste! {
            /// The value of every flag.
            #[derive(Clone, PartialEq, Debug)]
            #[allow(missing_docs, dead_code, reason = "the table describes the flags, and some have no effect")]
            $vis struct Values {
                $($(pub [<$name>]: $crate::flags!(@type $kind),)*)*
            }

            impl Values {
                /// Converts normalized texts, which `given` returns by name. The other flags get their defaults.
                pub(crate) fn new<'a>(given: impl Fn(&str) -> Option<&'a str>) -> Values {
                    use $crate::flag::define::Field;
                    Values {
                        $($([<$name>]: Field::from_text(given($name).unwrap_or($default)),)*)*
                    }
                }
            }
        }
    };
    (@key $name:literal) => { $name };
    (@key $name:literal $key:literal) => { $key };
    (@type Bool) => { bool };
    (@type Text) => { String };
    (@type Word) => { String };
    (@type List) => { Vec<String> };
    (@type Unsigned) => { u64 };
    (@type Signed) => { i64 };
    (@type Duration) => { std::time::Duration };
}

/// The type of a field of `Values`.
pub trait Field {
    /// Converts a result of `value::normalize`.
    fn from_text(text: &str) -> Self;
}

impl Field for bool {
    fn from_text(text: &str) -> bool {
        value::boolean(text).unwrap_or_default()
    }
}

impl Field for String {
    fn from_text(text: &str) -> String {
        text.to_owned()
    }
}

impl Field for Vec<String> {
    fn from_text(text: &str) -> Vec<String> {
        value::list(text)
    }
}

impl Field for u64 {
    fn from_text(text: &str) -> u64 {
        text.parse().unwrap_or_default()
    }
}

impl Field for i64 {
    fn from_text(text: &str) -> i64 {
        text.parse().unwrap_or_default()
    }
}

impl Field for Duration {
    fn from_text(text: &str) -> Duration {
        value::duration(text).unwrap_or_default()
    }
}
