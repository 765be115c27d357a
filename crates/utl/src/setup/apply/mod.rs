//! `setup apply`: observes the machines and the cluster, shows the steps that lead to the description, and takes them.
//!
//! | module | job |
//! | --- | --- |
//! | `state`, `plan`, `preview` | decide on the next step, and predict the rest; no I/O |
//! | `machine`, `cluster`, `users` | talk to a machine, the members, and their users and roles |
//! | `session` | gathers the state |
//! | `steps`, `retired`, `trust` | check and carry out a step |
//! | `report` | puts steps, problems and the status into words |

mod cluster;
mod machine;
#[cfg(test)]
mod model;
mod plan;
mod preview;
mod report;
mod retired;
mod session;
mod state;
mod steps;
mod trust;
mod users;

use super::authority::Validity;
use super::cli::Apply;
use super::folder::{CLIENTS, Folder};
use super::names::ROOT;
use super::replacement::{self, Stage};
use crate::Result;
use ctl::Failure;
use ctl::print::{Printer, Summary};
use plan::Step;
use serde_json::json;
use session::{POLL_INTERVAL, Session};
use state::State;
use std::collections::BTreeSet;
use steps::{Outcome, TIMEOUT};
use tokio::time::Instant;

/// Ends a run in which the cluster keeps undoing the steps.
const PREVIEWS_MAX: usize = 10;

pub(super) fn run(folder: &Folder, flags: &Apply, printer: &Printer, validity: Validity) -> Result<Summary> {
    let mut session = Session::new(folder, flags.overwrite, validity)?;
    // A clone from git lacks it, and every member would seem to be down.
    if !folder.has(CLIENTS, ROOT, "root.key") {
        return Err(Failure::error(format!(
            "{} is missing. git leaves out the private keys and the folder secrets, so copy them from your backup",
            folder.path(CLIENTS, ROOT).join("root.key").display()
        )));
    }
    session.inspect_all()?;
    let state = session.observe()?;
    if flags.dry_run {
        return dry_run(&session, &state, printer);
    }
    let mut run = Run {
        session,
        printer,
        is_confirmed: flags.yes,
        done: Vec::new(),
        last: None,
    };
    let mut state = run.finish(state)?;
    // Only the operator knows whether the clients have their folders. A script that retries with --yes does not.
    if state.replacement == Some(Stage::Clients) {
        run.is_confirmed = false;
        (run.session.may_hand_over, state.may_hand_over) = (true, true);
        state = run.finish(state)?;
    }
    let problems = problems(&run.session, &state);
    let mut text = String::from_iter(run.session.notes().iter().map(|note| format!("{note}\n")));
    if problems.is_empty() {
        text += "The cluster is as described.\n";
    }
    conclude(
        printer,
        Summary::new(text, json!({"steps": run.done, "problems": problems})),
        &problems,
    )
}

fn problems(session: &Session<'_>, state: &State) -> Vec<String> {
    preview::problems(state)
        .iter()
        .map(|problem| session.explain(problem, state))
        .collect()
}

fn conclude(printer: &Printer, summary: Summary, problems: &[String]) -> Result<Summary> {
    if problems.is_empty() {
        return Ok(summary);
    }
    printer.summarize(&summary)?;
    Err(Failure::error(format!(
        "the cluster differs from its description:\n{}",
        list(problems).trim_end()
    )))
}

fn list(lines: &[String]) -> String {
    lines.iter().map(|line| format!("  {line}\n")).collect()
}

struct Preview {
    steps: Vec<Step>,
    lines: Vec<String>,
    /// The state after the steps.
    end: State,
}

impl Preview {
    fn of(session: &Session<'_>, state: &State) -> Preview {
        let (steps, end) = preview::steps(
            state,
            &Vec::from_iter(session.description.applications.keys().cloned()),
        );
        let lines = steps
            .iter()
            .filter_map(|step| session.describe(step, state))
            .collect();
        Preview { steps, lines, end }
    }

    fn machines(&self) -> BTreeSet<&str> {
        self.steps.iter().filter_map(Step::machine).collect()
    }
}

fn dry_run(session: &Session<'_>, state: &State, printer: &Printer) -> Result<Summary> {
    let (preview, status) = (Preview::of(session, state), session.status(state)?);
    let mut problems = problems(session, &preview.end);
    problems.extend(
        preview
            .machines()
            .into_iter()
            .filter_map(|name| session.check(name, true).err()?.message),
    );
    let mut text = status.text();
    if !preview.lines.is_empty() {
        text += &format!(
            "These steps are due:\n{}This was a dry run. Nothing was changed.\n",
            list(&preview.lines)
        );
    } else if problems.is_empty() {
        text += "The cluster is as described.\n";
    }
    let mut data = json!(status);
    (data["steps"], data["problems"]) = (json!(preview.lines), json!(problems));
    conclude(printer, Summary::new(text, data), &problems)
}

struct Run<'a> {
    session: Session<'a>,
    printer: &'a Printer,
    is_confirmed: bool,
    done: Vec<String>,
    last: Option<Step>,
}

impl Run<'_> {
    /// Takes steps until none is due. One that has not been shown leads to a new preview.
    fn finish(&mut self, mut state: State) -> Result<State> {
        for _ in 0..PREVIEWS_MAX {
            let shown = self.show(&state)?;
            if shown.is_empty() {
                return Ok(state);
            }
            state = self.take(shown)?;
            if plan::next(&state).is_none() {
                return Ok(state);
            }
            self.session.inspect_all()?;
            state = self.session.observe()?;
            // The same step again would only restart the same member again.
            if plan::next(&state).is_some_and(|step| self.last.as_ref() == Some(&step)) {
                break;
            }
        }
        let step = plan::next(&state).and_then(|step| self.session.describe(&step, &state));
        Err(Failure::error(format!(
            "this step is due again and again: {}",
            step.unwrap_or_default()
        )))
    }

    /// Takes steps as long as they are among those shown. Returns the state after them.
    fn take(&mut self, mut shown: Vec<Step>) -> Result<State> {
        // The checks and the operator have taken their time.
        if shown.iter().any(Step::needs_confirmation) {
            self.session.inspect_all()?;
        }
        let mut state = self.session.observe()?;
        let mut waiting: Option<(Step, Instant)> = None;
        while let Some(step) = plan::next(&state)
            && let Some(position) = shown.iter().position(|other| *other == step)
        {
            let line = self.session.describe(&step, &state);
            let began = waiting
                .take()
                .filter(|(other, _)| *other == step)
                .map(|(_, began)| began);
            if let (Some(line), None) = (&line, began) {
                self.printer
                    .say(format!("{} ...", line.lines().next().unwrap_or_default()))?;
            }
            match self.session.execute(&step, &state)? {
                Outcome::Done(said) => {
                    self.printer.write_text(&said)?;
                    self.done.extend(line);
                    self.last = Some(shown.remove(position));
                    if matches!(step, Step::Grant(_) | Step::Dismiss(_) | Step::EnableAuth { .. }) {
                        preview::predict(&mut state, &step, &[]);
                        self.session.access = state.cluster.as_ref().map(|cluster| cluster.access.clone());
                    }
                    if matches!(
                        (&step, plan::next(&state)),
                        (Step::Grant(_), Some(Step::Grant(_)))
                    ) {
                        continue;
                    }
                }
                Outcome::Again(error) if began.is_some_and(|began| began.elapsed() > TIMEOUT) => {
                    return Err(Failure::error(format!(
                        "{error}. To keep waiting, run this command again"
                    )));
                }
                Outcome::Again(_) => {
                    waiting = Some((step.clone(), began.unwrap_or_else(Instant::now)));
                    self.session.pause(POLL_INTERVAL);
                }
            }
            state = self.session.observe()?;
            // The last stage only takes the old CA out of the clients' folders.
            if step == Step::Advance(Stage::Finish) {
                self.session.folder.save()?;
            }
            self.save()?;
        }
        Ok(state)
    }

    /// Shows the steps, has them confirmed, and tries their files on all machines before any is changed.
    fn show(&mut self, state: &State) -> Result<Vec<Step>> {
        let preview = Preview::of(&self.session, state);
        if !preview.lines.is_empty() {
            self.printer
                .write_text(&format!("These steps are due:\n{}", list(&preview.lines)))?;
        }
        if !self.is_confirmed && preview.steps.iter().any(Step::needs_confirmation) {
            let is_handover = preview.steps.contains(&Step::Advance(Stage::Servers));
            if is_handover {
                self.printer
                    .say("First give every client its new folder, and restart it.")?;
            }
            if !ctl::confirm("Take these steps?")? {
                let otherwise = if is_handover {
                    " when the clients are ready"
                } else {
                    ", or add --yes"
                };
                return Err(Failure::error(format!(
                    "not confirmed, so these steps were not taken. Answer y{otherwise}"
                )));
            }
        }
        // A description that can't be carried out must not reach the clients' folders.
        if !preview.steps.is_empty() || preview::problems(&preview.end).is_empty() {
            self.save()?;
        }
        for name in preview.machines() {
            self.session.check(name, false).map_err(|failure| {
                Failure::error(format!(
                    "{}\nNone of these steps was taken.",
                    failure.message.unwrap_or_default()
                ))
            })?;
        }
        Ok(preview.steps)
    }

    fn save(&self) -> Result {
        let folder = self.session.folder;
        let mut changed = folder.changed_clients()?;
        changed.retain(|name| name != ROOT);
        folder.save()?;
        // In the first stage of a replacement, the clients need not act yet.
        if changed.is_empty() || replacement::stage(folder)? == Some(Stage::Trust) {
            return Ok(());
        }
        let paths = Vec::from_iter(
            changed
                .iter()
                .map(|name| folder.path(CLIENTS, name).display().to_string()),
        );
        self.printer.write_text(&format!(
            "These folders are new or have changed. Give them to their clients, with `setup installer` if they use a proxy:\n{}",
            list(&paths)
        ))
    }
}
