//! Random changes to the steps of any procedure: mistakes and stalls.

use super::draft::Draft;
use super::step::{Action, Stall, Step};

/// Returns the position of a random step that passes a test.
fn position(draft: &mut Draft, test: impl Fn(&Action) -> bool) -> Option<usize> {
    let found: Vec<usize> = (0..draft.steps.len())
        .filter(|at| test(&draft.steps[*at].action))
        .collect();
    (!found.is_empty()).then(|| draft.random.pick(&found))
}

/// Returns a random one of the machines, and `machine` only if it is alone.
fn another(draft: &mut Draft, machines: &[usize], machine: usize) -> usize {
    let others: Vec<usize> = machines
        .iter()
        .copied()
        .filter(|other| *other != machine)
        .collect();
    draft
        .random
        .pick(if others.is_empty() { machines } else { &others })
}

/// Gets one step wrong. `machines` are those that the operator can confuse.
pub(super) fn make_mistake(draft: &mut Draft, machines: &[usize]) {
    let kind = draft.random.below(5);
    let fits = |action: &Action| match kind {
        4 => matches!(action, Action::Start | Action::Restore { .. }),
        _ => action.is_manual(),
    };
    let Some(at) = position(draft, fits) else { return };
    let step = draft.steps[at].clone();
    let later = at + 1 + draft.random.below((draft.steps.len() - at) as u64) as usize;
    let what = match kind {
        0 => {
            draft.steps.remove(at);
            "skipped".to_owned()
        }
        1 => {
            draft.steps.insert(later, step.clone());
            "repeated".to_owned()
        }
        2 => {
            let pause = Step {
                machine: step.machine,
                action: Action::Pause { seconds: 3 },
            };
            draft.steps.splice(later..later, [pause, step.clone()]);
            draft.steps.remove(at);
            "late".to_owned()
        }
        3 => {
            draft.steps[at].machine = another(draft, machines, step.machine);
            format!("on m{}", draft.steps[at].machine)
        }
        _ => {
            draft.steps[at].action = match step.action {
                Action::Start => Action::StartWithDefaults,
                _ => Action::RestoreWithDefaults,
            };
            "with default flags".to_owned()
        }
    };
    draft.story.push(format!("({what}: {step})"));
}

/// Switches on some of the machines that were used and are free now.
pub(super) fn boot_old_machines(draft: &mut Draft, used: &[usize]) {
    for machine in used {
        if draft.spares.contains(machine) && draft.random.percent(60) {
            draft.story.push(format!("(m{machine} is switched on)"));
            draft.on(*machine, &[Action::Start]);
        }
    }
}

/// Stalls the disk or the links of a machine, at any time or when it starts.
pub(super) fn stall(draft: &mut Draft, machines: &[usize], is_disk: bool) {
    let start =
        position(draft, Action::is_start).filter(|_| draft.random.percent(if is_disk { 25 } else { 60 }));
    let at = start.unwrap_or_else(|| 1 + draft.random.below(draft.steps.len() as u64) as usize);
    let machine = start.map_or_else(|| draft.random.pick(machines), |at| draft.steps[at].machine);
    let link = Stall::LinkTo(another(draft, machines, machine));
    let what = match is_disk {
        true => Stall::Disk,
        false => draft.random.pick(&[Stall::AllLinks, Stall::PeerPort, link]),
    };
    let seconds = draft.random.pick(&[2, 4, 4, 4, 12]);
    draft
        .story
        .push(format!("({what:?} of m{machine} stalls for {seconds} s)"));
    draft.steps.insert(
        at,
        Step {
            machine,
            action: Action::Stall { what, seconds },
        },
    );
}

/// Slows a machine down for 1 to 30 seconds after the last step, when clients of all kinds have settled.
pub(super) fn delay(draft: &mut Draft) {
    let (machine, members) = (draft.any_member(), draft.members.clone());
    let kinds = [
        Stall::Disk,
        Stall::Disk,
        Stall::AllLinks,
        Stall::LinkTo(another(draft, &members, machine)),
        Stall::Distance(draft.random.pick(&[60, 300, 600, 1000])),
        Stall::Bandwidth(draft.random.pick(&[10, 100])),
    ];
    let (what, seconds) = (draft.random.pick(&kinds), 1 + draft.random.below(30));
    draft
        .story
        .push(format!("({what:?} of m{machine} for {seconds} s)"));
    draft.on(machine, &[Action::AwaitStalls, Action::Stall { what, seconds }]);
    if let Stall::Bandwidth(rate) = what {
        draft.on(
            machine,
            &[Action::Write {
                megabytes: (rate * seconds / 16).clamp(1, 40),
            }],
        );
    }
}
