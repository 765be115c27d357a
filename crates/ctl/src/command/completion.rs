//! `completion`

use crate::completion;
use crate::exit::report::{Failure, Result};
use crate::manual::Page;
use crate::print::Summary;
use clap::Args;

/// Documentation of the command, for `quorateutl` too.
pub const PAGES: &[Page] = &[Page {
    path: "completion",
    args: &[("SHELL", "bash, zsh, fish or powershell")],
    examples: &[
        (
            "Enable completion in the current bash session",
            "source <(quoratectl completion bash)",
        ),
        (
            "Install completion for bash",
            "quoratectl completion bash > ~/.local/share/bash-completion/completions/quoratectl",
        ),
        (
            "Install completion for zsh (the directory must be in $fpath)",
            "quoratectl completion zsh > ~/.zfunc/_quoratectl",
        ),
        (
            "Install completion for fish",
            "quoratectl completion fish > ~/.config/fish/completions/quoratectl.fish",
        ),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    pub(crate) args: Vec<String>,
}

pub(crate) fn run(flags: Flags, grammar: clap::Command) -> Result<Summary> {
    script(&flags.args, grammar)
}

/// Returns the script for the shell that the arguments name.
pub fn script(args: &[String], mut documented: clap::Command) -> Result<Summary> {
    let [shell] = args else {
        let message = format!("accepts 1 arg(s), received {}", args.len());
        return Err(Failure::error(message));
    };
    let script = completion::script(shell, &mut documented).ok_or_else(|| {
        let name = documented.get_name();
        Failure::error(format!("invalid argument {shell:?} for \"{name} completion\""))
    })?;
    Ok(Summary::new(String::from_utf8_lossy(&script), ()))
}
