//! Single actions of an operator.

use sim::{Loss, Plot, crash_after_each_step, run_seed};

#[test]
fn each_procedure_survives_a_crash_after_each_step() {
    const LOSSES: [Loss; 4] = [Loss::AllButLast, Loss::All, Loss::Nothing, Loss::Half];
    for (action, steps_min) in [
        ("interrupt a founding", 20),
        ("add a member", 4),
        ("force", 10),
        ("lose all disks", 40),
        ("damage a store", 30),
        ("damage a log", 40),
        ("go back to etcd and forth", 30),
        ("change the engine", 9),
        ("lose the first site", 10),
    ] {
        let steps = crash_after_each_step(0, Plot::Operator(Some(action)), |step| LOSSES[step as usize % 4]);
        let steps = steps.unwrap_or_else(|failure| panic!("{failure}"));
        assert!(steps >= steps_min, "{action} has only {steps} steps");
    }
}

/// As `docs/emergency.md` says, both sides take writes. A force of one member must end that, and keep all earlier writes.
#[test]
fn a_clone_and_its_original_can_fork_their_cluster() {
    let plot = Plot::Operator(Some("run a clone beside its original"));
    let run =
        |seed| run_seed(seed, Some(plot.config(seed)), false).unwrap_or_else(|failure| panic!("{failure}"));
    assert!((0..40).any(|seed| run(seed).totals["splits by a copy"] > 0));
}
