//! Draws a schedule from a seed, without I/O. It does not depend on what a server does.

mod draft;
pub(super) mod guests;
mod mistakes;
mod procedures;
pub(super) mod step;

use clap::ValueEnum;
use draft::Draft;
pub(super) use procedures::Procedure;
use std::collections::BTreeSet;
use step::{Action, Step};

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum Ingredient {
    /// Restores, changes of members and addresses, restarts and copies
    Procedures,
    /// Wrong steps, old machines that return, and an unrelated cluster nearby
    Mistakes,
    /// Syncs that hang
    Disks,
    /// Links between members that stall
    Links,
    /// Other users, file systems without links, file backups and signals
    Hosts,
    /// A stall of up to 30 seconds, a long round trip or a narrow link
    Delays,
}

/// Properties of all machines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Platform {
    /// The user of the service. The operator is root.
    pub user: u32,
    pub has_links: bool,
    pub uses_fjall: bool,
}

#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Schedule {
    pub story: String,
    pub platform: Platform,
    /// Present if only one guest runs the server of the twin.
    pub visit: Option<guests::Visit>,
    /// Steps that set up the clusters, without mistakes.
    pub setup: Vec<Step>,
    pub steps: Vec<Step>,
}

impl Schedule {
    /// Draws the procedures from `only`, unless that is empty.
    pub(crate) fn draw(seed: u64, ingredients: &[Ingredient], only: &[Procedure]) -> Schedule {
        let has = |ingredient| ingredients.contains(&ingredient);
        let mut draft = Draft::new(seed);
        draft.makes_mistakes = has(Ingredient::Mistakes) && draft.random.percent(80);
        let platform = Platform {
            user: if has(Ingredient::Hosts) && draft.random.one_in(3) {
                4321
            } else {
                0
            },
            has_links: !(has(Ingredient::Hosts) && draft.random.one_in(30)),
            uses_fjall: draft.random.one_in(4),
        };
        let setup = set_up(&mut draft);
        let is_selected = |procedure: &Procedure| match only {
            [] if procedure.concerns_hosts() => has(Ingredient::Hosts),
            [] => has(Ingredient::Procedures),
            _ => only.contains(procedure),
        };
        for _ in 0..draft.random.pick(&[1, 2, 2]) {
            let leader = draft.any_member();
            draft.on(leader, &[Action::Lead]);
            let mut choices = Procedure::value_variants().to_vec();
            choices.retain(|procedure| is_selected(procedure) && procedure.is_possible(&draft));
            if !choices.is_empty() {
                let procedure = draft.random.pick(&choices);
                draft.story.push(format!("{procedure:?}"));
                procedure.write(&mut draft, has(Ingredient::Hosts));
            }
            draft.pause(&[1]);
        }
        draft.steps.retain(|step| match step.action {
            Action::Chown => platform.user != 0,
            Action::Pause { seconds: 0 } | Action::Write { megabytes: 0 } => false,
            _ => true,
        });
        let starts = setup
            .iter()
            .chain(&draft.steps)
            .filter(|step| step.action.is_start());
        let used = Vec::from_iter(starts.map(|step| step.machine).collect::<BTreeSet<_>>());
        if draft.makes_mistakes {
            for _ in 0..draft.random.pick(&[0, 1, 1, 2]) {
                mistakes::make_mistake(&mut draft, &used);
            }
            mistakes::boot_old_machines(&mut draft, &used);
        }
        let is_idle = !draft.steps.iter().any(|step| step.action.is_manual());
        for ingredient in [Ingredient::Disks, Ingredient::Links] {
            if has(ingredient) && (is_idle || draft.random.one_in(3)) {
                mistakes::stall(&mut draft, &used, ingredient == Ingredient::Disks);
            }
        }
        if has(Ingredient::Delays) && (is_idle || draft.random.one_in(4)) {
            mistakes::delay(&mut draft);
        }
        draft
            .story
            .extend((platform.user != 0).then(|| "[other user]".to_owned()));
        draft
            .story
            .extend((!platform.has_links).then(|| "[no links]".to_owned()));
        draft
            .story
            .extend(platform.uses_fjall.then(|| "[fjall]".to_owned()));
        Schedule {
            story: draft.story.join(" "),
            platform,
            visit: None,
            setup,
            steps: draft.steps,
        }
    }
}

/// Returns the steps that set up the cluster, and perhaps its neighbour.
fn set_up(draft: &mut Draft) -> Vec<Step> {
    let size = draft.random.pick(&[1, 3, 3, 3, 3, 3]);
    let mut machines = draft.take_spares(size);
    // kubeadm and Talos begin with one member, whose settings never list the others.
    let founders = if draft.random.one_in(5) { 1 } else { size };
    let joiners = machines.split_off(founders);
    draft.story.push(format!(
        "{}{size}:",
        if joiners.is_empty() { "" } else { "grown to " }
    ));
    draft.members = machines.clone();
    draft.configure(draft.cluster, &machines);
    if draft.makes_mistakes && draft.random.one_in(3) {
        let (size, cluster) = (draft.random.pick(&[1, 1, 3]), draft.new_cluster_name());
        let neighbours = draft.take_spares(size);
        draft.configure(cluster, &neighbours);
        machines.extend(neighbours);
    }
    draft.on_all(&machines, &[Action::Start, Action::Await]);
    joiners.into_iter().for_each(|machine| draft.join(machine));
    draft
        .steps
        .retain(|step| !matches!(step.action, Action::Pause { .. }));
    std::mem::take(&mut draft.steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each twin draws the schedule in a process of its own.
    #[test]
    fn seeds_give_repeatable_schedules_with_every_procedure() {
        let draw = |seed| Schedule::draw(seed, Ingredient::value_variants(), &[]);
        let mut stories = String::new();
        for seed in 0..3000 {
            assert_eq!(draw(seed), draw(seed));
            stories += &draw(seed).story;
        }
        for procedure in Procedure::value_variants() {
            assert!(stories.contains(&format!(" {procedure:?} ")), "{procedure:?}");
        }
    }

    #[test]
    fn unselected_ingredients_are_absent() {
        for seed in 0..300 {
            let stalls = Schedule::draw(seed, &[Ingredient::Disks], &[]);
            assert!(!stalls.steps.iter().any(|step| step.action.is_manual()));
            let procedures = Schedule::draw(seed, &[Ingredient::Procedures], &[]);
            assert!(!procedures.story.contains('('), "{}", procedures.story);
            assert!(procedures.platform.has_links && procedures.platform.user == 0);
        }
    }
}
