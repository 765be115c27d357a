//! The rules as a model for `stateright`, and its breadth-first search.

use crate::configuration::Id;
use crate::properties::{self, Invariant};
use crate::state::State;
use crate::world::World;
use crate::{grants, raft, reads};
use stateright::{Checker, HasDiscoveries, Model, Path, Property};

/// Step of one member, by the rules of one module.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Action {
    Raft(Id, raft::Step),
    Grants(Id, grants::Step),
    Reads(Id, reads::Step),
}

impl Model for World {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::new(self)]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let mut state = *state;
        reads::discard_harmless(&mut state);
        for id in state.ids() {
            raft::steps(self, &state, id, &mut |step| actions.push(Action::Raft(id, step)));
            grants::steps(self, &state, id, &mut |step| {
                actions.push(Action::Grants(id, step))
            });
            if self.reads {
                reads::steps(self, &state, id, &mut |step| {
                    actions.push(Action::Reads(id, step))
                });
            }
        }
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = *before;
        reads::discard_harmless(&mut state);
        match action {
            Action::Raft(id, step) => raft::take(self, &mut state, id, step),
            Action::Grants(id, step) => grants::take(self, &mut state, id, step),
            Action::Reads(id, step) => reads::take(self, &mut state, id, step),
        }
        raft::discard_obsolete(&mut state);
        grants::discard_obsolete(self, &mut state);
        reads::discard_obsolete(self, &mut state);
        Some(state)
    }

    fn properties(&self) -> Vec<Property<World>> {
        let goals = self.goals.iter().map(|goal| properties::reaches(*goal));
        Invariant::ALL
            .map(Invariant::property)
            .into_iter()
            .chain(goals)
            .collect()
    }
}

impl World {
    /// Visits every state, and returns their number.
    ///
    /// # Errors
    ///
    /// Describes a counterexample, or names a goal that was not reached.
    pub fn verify(self) -> Result<usize, String> {
        let search = self
            .checker()
            .finish_when(HasDiscoveries::AnyFailures)
            .spawn_bfs()
            .join();
        let mut discoveries = search.discoveries();
        for invariant in Invariant::ALL {
            if let Some(path) = discoveries.remove(invariant.property().name) {
                let trace = self.trace(invariant, path);
                return Err(format!("world {} violates {invariant:?}:\n{trace}", self.name));
            }
        }
        let mut goals = self.goals.iter().map(|goal| properties::reaches(*goal).name);
        match goals.find(|name| !discoveries.contains_key(name)) {
            Some(name) => Err(format!("world {} does not reach: {name}", self.name)),
            None => Ok(search.unique_state_count()),
        }
    }

    /// Returns the steps to a violation of `invariant`, one in each line.
    pub fn counterexample(self, invariant: Invariant) -> Option<String> {
        let name = invariant.property().name;
        let search = self.checker().finish_when(HasDiscoveries::AnyOf([name].into()));
        let path = search.spawn_bfs().join().discovery(name)?;
        Some(self.trace(invariant, path))
    }

    /// Returns the steps up to the first violation. The checker reports the last one that it has met before it stopped.
    fn trace(&self, invariant: Invariant, path: Path<State, Action>) -> String {
        let holds = invariant.property().condition;
        let steps = path
            .into_vec()
            .into_iter()
            .take_while(|(state, _)| holds(self, state));
        steps.filter_map(|(_, action)| action).map(describe).collect()
    }
}

fn describe(action: Action) -> String {
    let (id, step): (Id, &dyn std::fmt::Debug) = match &action {
        Action::Raft(id, step) => (*id, step),
        Action::Grants(id, step) => (*id, step),
        Action::Reads(id, step) => (*id, step),
    };
    format!("{}: {step:?}\n", char::from(b'a' + id as u8))
}
