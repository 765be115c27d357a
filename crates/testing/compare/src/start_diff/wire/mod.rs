//! Sends the same bytes to etcd and to Quorate, and to their gRPC proxies, and compares what a client gets out of the
//! responses.
//!
//! Each protocol has a plain request, and a table of variations. They follow what Go's `net/http` and `crypto/tls`, grpc-go,
//! grpc-gateway and protojson tolerate. A case is one variation, or a random combination, over one kind of connection.

mod grpc;
mod hello;
mod http1;
mod json;
mod link;
mod servers;
mod variation;
mod websocket;

pub use servers::Servers;

use link::{Link, Route};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use variation::{Expect, Outcome, Request, Variation};

/// One request over one kind of connection.
pub struct Case {
    /// Description for reports.
    pub name: String,
    expect: Expect,
    route: Route,
    /// Maximum number of bytes in one write.
    piece: usize,
    send: Box<dyn Fn(&mut Link) -> Outcome + Send + Sync>,
}

/// Returns each variation on each of its routes, and for each seed one combination in each protocol.
pub fn cases(seeds: Range<u64>) -> Vec<Case> {
    let mut cases = cases_of::<hello::Hello>(seeds.clone());
    cases.extend(cases_of::<http1::Page>(seeds.clone()));
    cases.extend(cases_of::<http1::Post>(seeds.clone()));
    cases.extend(cases_of::<json::Json>(seeds.clone()));
    cases.extend(cases_of::<grpc::Call>(seeds.clone()));
    cases.extend(cases_of::<websocket::Upgrade>(seeds));
    cases
}

fn cases_of<R: Request>(seeds: Range<u64>) -> Vec<Case> {
    let case = |variations: &[&Variation<R>], route: Route, piece| {
        let mut request = R::default();
        variations.iter().for_each(|(.., change)| change(&mut request));
        let names: Vec<_> = variations.iter().map(|(name, ..)| *name).collect();
        Case {
            name: format!("{} to {route:?}: {}", R::NAME, names.join(", ")),
            expect: variations[0].1,
            route,
            piece,
            send: Box::new(move |link| request.send(link)),
        }
    };
    let mut cases = Vec::new();
    for variation in R::VARIATIONS {
        cases.extend(
            R::ROUTES
                .iter()
                .map(|route| case(&[variation], *route, usize::MAX)),
        );
    }
    let combinable: Vec<_> = R::VARIATIONS
        .iter()
        .filter(|found| found.1 == Expect::Works)
        .collect();
    for seed in seeds {
        let mut random = StdRng::seed_from_u64(seed);
        let count = random.random_range(2..6);
        let variations: Vec<_> = combinable.sample(&mut random, count).copied().collect();
        let route = *R::ROUTES.choose(&mut random).expect("a route");
        let piece = *[1, 7, 100, usize::MAX].choose(&mut random).expect("a size");
        let mut combined = case(&variations, route, piece);
        combined.name += &format!(" (seed {seed})");
        cases.push(combined);
    }
    cases
}

impl Case {
    /// Returns whether the case waits for seconds.
    pub fn is_slow(&self) -> bool {
        self.expect == Expect::WorksSlowly
    }

    /// Returns the words with which the manual must describe the difference of this case, if it has one.
    pub fn documented_as(&self) -> Option<&'static str> {
        match self.expect {
            Expect::Refused(words) | Expect::Differs(words) => Some(words),
            Expect::Lenient => Some("accepts some requests that etcd rejects"),
            _ => None,
        }
    }

    /// Runs the case against both products. The tables describe etcd 3.7: unless `is_current`, etcd may accept other requests,
    /// and only the contents of its successful responses count.
    pub fn compare(&self, etcd: &Servers, is_current: bool, quorate: &Servers) -> Result<(), String> {
        let run = |product: &str, servers: &Servers| {
            let send = || (self.send)(&mut Link::open(servers, self.route, self.piece));
            // The panic of a link that times out knows neither its case nor its server.
            catch_unwind(AssertUnwindSafe(send))
                .map_err(|_| format!("{}: no result from {product}", self.name))
        };
        // The gRPC proxy of etcd 3.5 sometimes leaves a keep-alive unanswered. Quorate gets no second attempt.
        let theirs = (1..3).fold(run("etcd", etcd), |found, _| found.or_else(|_| run("etcd", etcd)))?;
        let ours = run("Quorate", quorate)?;
        let expected = match self.expect {
            Expect::Fails => (false, false),
            Expect::Lenient => (false, true),
            // On this port, etcd serves gRPC through a stricter implementation of HTTP/2.
            Expect::Refused("malformed") if self.route == Route::MemberTls => (false, false),
            Expect::Refused(_) => (true, false),
            _ => (true, true),
        };
        let is_content_right = match self.expect {
            _ if theirs.is_err() => true,
            Expect::Works | Expect::WorksAlone | Expect::WorksSlowly => theirs == ours,
            Expect::Differs(_) => theirs != ours,
            _ => true,
        };
        if ours.is_ok() == expected.1 && (theirs.is_ok() == expected.0 || !is_current) && is_content_right {
            return Ok(());
        }
        let [theirs, ours] = [theirs, ours].map(|outcome| format!("{outcome:?}"));
        let (name, expect) = (&self.name, self.expect);
        Err(format!(
            "{name}: expected {expect:?}, etcd {theirs:.300}, Quorate {ours:.300}"
        ))
    }
}
