//! Random histories: those of a real register must pass, and on small arbitrary ones the checker must agree with an
//! exhaustive search.

use crate::linearizability::is_good;
use support::SplitMix64;
use test_support::linearizability::{Call, Operation, Response};

fn call(random: &mut SplitMix64, values: u64) -> Call {
    match random.below(4) {
        0 => Call::Get,
        1 => Call::Put(random.below(values)),
        2 => Call::Delete,
        _ => {
            let from = random.below(values + 1);
            Call::CompareAndSwap((from < values).then_some(from), random.below(values))
        }
    }
}

fn response_to(call: Call, state: Option<u64>) -> Response {
    match call {
        Call::Get => Response::Value(state),
        Call::Put(_) => Response::Previous(state),
        Call::CompareAndSwap(from, _) if from == state => Response::Swapped(true),
        Call::CompareAndSwap(..) => Response::Found(state),
        Call::Delete => Response::Deleted(state.is_some()),
    }
}

/// Returns a history of a register on which each operation takes effect at one time between call and response.
fn register_history(random: &mut SplitMix64, clients: u64, count: u64) -> Vec<Operation> {
    let mut effects: Vec<(u64, u64, u64, u64)> = Vec::new();
    for client in 0..clients {
        let mut time = random.below(20);
        for _ in 0..count / clients {
            let began = time;
            let effect = began + random.below(30);
            let ended = effect + random.below(30);
            time = ended + 1 + random.below(10);
            effects.push((effect, began, ended, client));
        }
    }
    effects.sort_unstable();
    let mut state = None;
    let mut history = Vec::new();
    for (_, began, ended, client) in effects {
        let call = call(random, 5);
        let response = response_to(call, state);
        let known = random.below(20) > 0;
        let happens = known || random.below(2) == 0;
        if happens {
            state = call.step(state, None).unwrap_or(state);
        }
        history.push(Operation {
            client,
            key: "k".to_owned(),
            call,
            began,
            ended: known.then_some((ended, response)),
        });
    }
    history
}

#[test]
fn register_histories_are_linearizable() {
    for seed in 0..200 {
        let history = register_history(&mut SplitMix64(seed), 5, 300);
        assert!(is_good(&history), "seed {seed}");
    }
}

/// Exhaustive search: tries every order of every subset that contains all operations with a response.
fn exhaustive_search(history: &[Operation], taken: u32, state: Option<u64>) -> bool {
    let open = |n: usize| taken & (1 << n) == 0;
    if (0..history.len()).all(|n| !open(n) || history[n].ended.is_none()) {
        return true;
    }
    let first_end = (0..history.len())
        .filter(|n| open(*n))
        .filter_map(|n| history[n].ended.map(|(ended, _)| ended))
        .min();
    (0..history.len()).any(|n| {
        let operation = &history[n];
        open(n)
            && first_end.is_none_or(|end| operation.began <= end)
            && operation
                .call
                .step(state, operation.ended.map(|(_, response)| response))
                .is_some_and(|next| exhaustive_search(history, taken | 1 << n, next))
    })
}

#[test]
fn checker_agrees_with_exhaustive_search() {
    let (mut good, mut bad) = (0, 0);
    for seed in 0..20_000 {
        let random = &mut SplitMix64(seed);
        let mut history = register_history(random, 3, 6);
        // Replaces one response, often by a wrong one.
        let changed = random.below(history.len() as u64) as usize;
        let state = [None, Some(0), Some(1), Some(2)][random.below(4) as usize];
        let call = history[changed].call;
        if let Some((_, response)) = &mut history[changed].ended {
            *response = response_to(call, state);
        }
        let expected = exhaustive_search(&history, 0, None);
        let text: Vec<String> = history.iter().map(ToString::to_string).collect();
        assert_eq!(is_good(&history), expected, "seed {seed}\n{}", text.join("\n"));
        match expected {
            true => good += 1,
            false => bad += 1,
        }
    }
    assert!(good > 2000 && bad > 2000, "{good} good, {bad} bad");
}
