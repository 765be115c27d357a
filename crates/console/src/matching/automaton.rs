//! Runs a pattern over a long text in steps. The library's own search cannot pause, and can take a minute for one value.

use crate::execution::budget::{Budget, CHECK_STEPS};
use regex_automata::Input;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{NFA, State};
use regex_automata::util::primitives::StateID;
use std::ops::Range;

/// Memory for the states of the lazy DFA.
const CACHE_BYTES: usize = 1 << 20;

/// A lazy DFA, which is fast but only tells whether there is a match, and the NFA, which finds it.
pub(crate) struct Automaton {
    nfa: NFA,
    dfa: Option<(DFA, Cache)>,
}

impl Automaton {
    /// Returns the most memory that the automaton of a pattern uses.
    pub(crate) fn bytes_max(nfa: &NFA) -> usize {
        2 * CACHE_BYTES + 128 * nfa.states().len()
    }

    pub(crate) fn new(nfa: &NFA) -> Automaton {
        let config = DFA::config()
            .cache_capacity(CACHE_BYTES)
            .unicode_word_boundary(true);
        let dfa = DFA::builder().configure(config).build_from_nfa(nfa.clone()).ok();
        Automaton {
            nfa: nfa.clone(),
            dfa: dfa.map(|dfa| {
                let cache = dfa.create_cache();
                (dfa, cache)
            }),
        }
    }

    /// Returns the same match as the library.
    pub(crate) async fn find(&mut self, text: &[u8], budget: &Budget) -> Option<Range<usize>> {
        match self.is_match(text, budget).await {
            Some(false) => None,
            _ => self.simulate(text, budget).await,
        }
    }

    /// Returns `None` if the DFA cannot tell, as for a word boundary in a text that is not ASCII.
    async fn is_match(&mut self, text: &[u8], budget: &Budget) -> Option<bool> {
        let (dfa, cache) = self.dfa.as_mut()?;
        let mut state = dfa.start_state_forward(cache, &Input::new(text)).ok()?;
        // A byte that needs a new state of the DFA can visit all states of the NFA.
        for chunk in text.chunks(CHECK_STEPS.div_ceil(self.nfa.states().len())) {
            budget.pause(CHECK_STEPS).await;
            for byte in chunk {
                state = dfa.next_state(cache, state, *byte).ok()?;
                if state.is_tagged() && (state.is_match() || state.is_dead() || state.is_quit()) {
                    return (!state.is_quit()).then_some(state.is_match());
                }
            }
        }
        Some(dfa.next_eoi_state(cache, state).ok()?.is_match())
    }

    /// Follows all paths through the NFA at once, in order of their priority (Pike's algorithm).
    async fn simulate(&self, text: &[u8], budget: &Budget) -> Option<Range<usize>> {
        let mut paths = Paths {
            nfa: &self.nfa,
            text,
            next: Vec::new(),
            reached_at: vec![usize::MAX; self.nfa.states().len()],
            stack: Vec::new(),
            steps: 0,
        };
        let (mut current, mut found) = (Vec::new(), None);
        for at in 0..=text.len() {
            if paths.steps >= CHECK_STEPS {
                budget.pause(std::mem::take(&mut paths.steps)).await;
            }
            match found {
                None => paths.add(self.nfa.start_anchored(), at, at),
                Some(_) if paths.next.is_empty() => break,
                Some(_) => {}
            }
            std::mem::swap(&mut current, &mut paths.next);
            for (state, start) in current.drain(..) {
                let next = match (self.nfa.state(state), text.get(at)) {
                    // Paths with a lower priority end here.
                    (State::Match { .. }, _) => {
                        found = Some(start..at);
                        break;
                    }
                    (State::ByteRange { trans }, Some(byte)) => {
                        trans.matches_byte(*byte).then_some(trans.next)
                    }
                    (State::Sparse(all), Some(byte)) => all.matches_byte(*byte),
                    (State::Dense(all), Some(byte)) => all.matches_byte(*byte),
                    _ => None,
                };
                if let Some(next) = next {
                    paths.add(next, start, at + 1);
                }
            }
        }
        found
    }
}

/// Paths that have reached one position of the text.
struct Paths<'a> {
    nfa: &'a NFA,
    text: &'a [u8],
    /// States that read a byte or match, with the start of their path.
    next: Vec<(StateID, usize)>,
    /// Position at which each state was last reached.
    reached_at: Vec<usize>,
    stack: Vec<StateID>,
    steps: usize,
}

impl Paths<'_> {
    /// Adds the states that follow from `state` without reading a byte.
    fn add(&mut self, state: StateID, start: usize, at: usize) {
        self.stack.push(state);
        while let Some(state) = self.stack.pop() {
            self.steps += 4;
            if std::mem::replace(&mut self.reached_at[state.as_usize()], at) == at {
                continue;
            }
            match self.nfa.state(state) {
                State::Union { alternates } => self.stack.extend(alternates.iter().rev()),
                State::BinaryUnion { alt1, alt2 } => self.stack.extend([alt2, alt1]),
                State::Capture { next, .. } => self.stack.push(*next),
                State::Look { look, next } => {
                    let holds = self.nfa.look_matcher().matches(*look, self.text, at);
                    self.stack.extend(holds.then_some(next));
                }
                _ => self.next.push((state, start)),
            }
        }
    }
}
