//! Variations of a request, and their expected results.

use super::link::{Link, Route};

/// The content of a successful response, or the reason why there is none.
pub(super) type Outcome = Result<String, String>;

/// Expected result of a variation. The texts are those with which the manual describes a difference.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Expect {
    /// Both succeed with the same content, also in combination with other variations.
    Works,
    /// The same, but the variation replaces the request or depends on its details.
    WorksAlone,
    /// The same, but the variation takes seconds.
    WorksSlowly,
    /// Both reject the request.
    Fails,
    /// Only Quorate succeeds.
    Lenient,
    /// Only etcd succeeds.
    Refused(&'static str),
    /// Both succeed, with different contents.
    Differs(&'static str),
}

/// Name, expected result, and change of the plain request.
pub(super) type Variation<R> = (&'static str, Expect, fn(&mut R));

/// A request of one protocol.
pub(super) trait Request: Default + Send + Sync + 'static {
    const NAME: &str;
    const VARIATIONS: &[Variation<Self>];
    const ROUTES: &[Route];

    /// Sends the request over a new connection.
    fn send(&self, link: &mut Link) -> Outcome;
}

/// Lets time pass on an idle connection.
#[expect(clippy::disallowed_methods, reason = "the pause is the input")]
pub(super) fn pause(seconds: u64) {
    std::thread::sleep(std::time::Duration::from_secs(seconds));
}
