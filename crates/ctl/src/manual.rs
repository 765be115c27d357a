//! Documentation of commands, for `--help`, manual pages and completion.
//!
//! The grammar takes any number of arguments, because etcd's tools have their own messages and exit codes for a wrong
//! number. The documented form of a command has each argument by name.

use crate::exit::report::{Failure, Result};
use crate::write_out;
use crate::{completion, grammar};
use clap::builder::StyledStr;
use clap::{Arg, ArgAction, ArgMatches, Command, ValueHint};
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};
use std::ffi::OsString;
use std::fmt::Write;
use std::io;
use std::path::Path;

/// Documentation of a command that the grammar does not contain.
#[derive(Clone, Copy, Debug)]
pub struct Page {
    /// Name of the command after those of its parents, such as `lease grant`.
    pub path: &'static str,
    /// Name and description of each argument. Brackets mark optional ones, dots repeated ones.
    pub args: &'static [(&'static str, &'static str)],
    /// Description and command line of each example.
    pub examples: &'static [(&'static str, &'static str)],
}

/// Commands that the overview lists under one title, unless they are hidden.
pub type Group = (&'static str, &'static [&'static str]);

/// Replaces the program names in an example with those of etcd's programs if `program` is installed under such a name.
fn localize(line: &str, program: &str) -> String {
    // An example of quorateutl that uses both tools means each by its name.
    let has_both = program.ends_with("utl") && line.contains("quorateutl");
    let line = if has_both {
        line.to_owned()
    } else {
        line.replace("quoratectl", program)
    };
    match program.starts_with("etcd") {
        true => line.replace("quorateutl", "etcdutl"),
        false => line,
    }
}

/// Runs the undocumented commands for scripts and packages: completion, and `man DIR` for manual pages. Returns `None`
/// if `args` has another command. They are not in the grammar, so that every abbreviation of a command stays unique.
pub fn serve(args: &[OsString], documented: impl Fn() -> Command, pages: &[Page]) -> Option<Result> {
    match args {
        [_, request, rest @ ..] if request == completion::REQUEST => {
            let candidates = completion::candidates(&mut documented(), rest).map_err(Failure::io);
            Some(candidates.and_then(|candidates| write_out(&candidates)))
        }
        [_, command, dir] if command == "man" => {
            let dir = Path::new(dir);
            let written = std::fs::create_dir_all(dir).and_then(|()| write_pages(&documented(), pages, dir));
            Some(written.map_err(|error| Failure::io(format!("cannot write to {}: {error}", dir.display()))))
        }
        _ => None,
    }
}

/// Returns the documented form of a grammar. A hidden command has its own help and manual page, but its parent doesn't list it.
pub fn document(grammar: &Command, pages: &[Page]) -> Command {
    let program = grammar.get_name();
    let footer = match grammar.get_arguments().any(Arg::is_hide_set) {
        true => format!("Run '{program} options' for the flags that all commands accept."),
        false => String::new(),
    };
    describe(grammar, program, &footer, "", pages)
}

fn describe(grammar: &Command, program: &str, footer: &str, path: &str, pages: &[Page]) -> Command {
    let flags = grammar.get_arguments().filter(|arg| !arg.is_positional());
    let page = pages.iter().find(|page| page.path == path);
    let (args, examples) = page.map_or((&[][..], &[][..]), |page| (page.args, page.examples));
    let subcommands = grammar.get_subcommands().map(|sub| {
        let path = format!("{path} {}", sub.get_name());
        describe(sub, program, footer, path.trim_start(), pages)
    });
    let mut after = examples_text(program, examples);
    after += footer;
    let command = Command::new(grammar.get_name().to_owned())
        .about(grammar.get_about().cloned().unwrap_or_default())
        .hide(grammar.is_hide_set())
        .subcommand_required(grammar.has_subcommands())
        // Without a limit, each flag and its description stay on one line.
        .term_width(0)
        .disable_help_subcommand(!path.is_empty())
        .args(flags)
        .args(args.iter().map(|(name, help)| argument(name, help)))
        .subcommands(subcommands);
    match after.trim_end() {
        "" => command,
        after => command.after_help(after.to_owned()),
    }
}

fn argument(shown: &'static str, help: &'static str) -> Arg {
    let name = shown.trim_matches(['[', ']', '.']);
    let (name, last) = match name.strip_prefix("-- ") {
        Some(name) => (name, true),
        None => (name, false),
    };
    let hint = match name {
        "FILE" => ValueHint::FilePath,
        "DIR" => ValueHint::DirPath,
        _ => ValueHint::Other,
    };
    let argument = Arg::new(name)
        .value_name(name)
        .help(help)
        .required(!shown.starts_with('['))
        .last(last)
        .value_hint(hint);
    match shown.ends_with("...") {
        true => argument.action(ArgAction::Append).num_args(1..),
        false => argument,
    }
}

fn examples_text(program: &str, examples: &[(&str, &str)]) -> String {
    if examples.is_empty() {
        return String::new();
    }
    let mut text = heading("Examples:");
    for (description, line) in examples {
        let line = localize(line, program).replace('\n', "\n  ");
        // Writing to a string does not fail.
        _ = write!(text, "\n  # {description}\n  {line}\n");
    }
    text.push('\n');
    text
}

/// A title in the style that clap gives those of its own sections.
fn heading(text: &str) -> String {
    let style = clap::builder::Styles::default();
    let style = style.get_header();
    format!("{style}{text}{style:#}")
}

/// Returns the descriptions of a command's flags. `names` selects some of them.
pub(crate) fn flags(documented: &Command, names: Option<&[&str]>) -> StyledStr {
    let is_selected = |arg: &&Arg| {
        let name = arg.get_long().unwrap_or_default();
        names.is_none_or(|names| names.contains(&name))
    };
    let flags = documented.get_arguments().filter(is_selected);
    Command::new("flags")
        .disable_help_flag(true)
        .help_template("{options}")
        .args(flags.map(|arg| arg.clone().hide(false)))
        .render_help()
}

/// Returns the help of a program: its commands in groups, then the flags `common` of all commands.
fn overview(documented: &Command, groups: &[Group], common: &[&str]) -> StyledStr {
    let name = documented.get_name();
    let about = documented
        .get_about()
        .map(ToString::to_string)
        .unwrap_or_default();
    let mut text = format!("{about}\n\n{} {name} <COMMAND>\n", heading("Usage:"));
    for (title, commands) in groups {
        _ = writeln!(text, "\n{}", heading(title));
        let commands = commands
            .iter()
            .filter_map(|name| documented.find_subcommand(name));
        for command in commands.filter(|command| !command.is_hide_set()) {
            let about = command.get_about().cloned().unwrap_or_default();
            _ = writeln!(text, "  {:<13}{about}", command.get_name());
        }
    }
    let common = flags(documented, Some(common)).ansi().to_string();
    _ = writeln!(text, "\n{}\n{}", heading("Common flags:"), common.trim_end());
    if let Some(examples) = documented.get_after_help() {
        _ = write!(text, "\n{}\n", examples.ansi());
    }
    _ = write!(
        text,
        "\nRun '{name} COMMAND --help' for the arguments, flags and examples of a command."
    );
    text.into()
}

/// Parses a command line, which begins with the name of the program. If it requests help, prints the help and returns a
/// silent failure with exit code 0. `groups` and `common` are for `overview`.
pub fn parse(
    args: &[OsString],
    grammar: Command,
    documented: impl Fn() -> Command,
    groups: &[Group],
    common: &[&str],
) -> Result<ArgMatches> {
    let mut args = args.to_vec();
    let error = loop {
        match grammar.clone().try_get_matches_from(&args) {
            Ok(matches) => return grammar::check_values(&args, &grammar, &matches).map(|()| matches),
            Err(error) => {
                let is_unknown = error.kind() == clap::error::ErrorKind::UnknownArgument;
                let respelled = grammar::with_lowercase_command(&args, &error, &grammar)
                    .or_else(|| grammar::with_plain_help(&args, &error))
                    .or_else(|| grammar::with_command_first(&args, &grammar).filter(|_| is_unknown));
                match respelled {
                    Some(respelled) => args = respelled,
                    None => break error,
                }
            }
        }
    };
    if !grammar::is_help(&error) {
        return Err(grammar::parse_failure(&error, &grammar));
    }
    // Built only now, because most command lines do not request help.
    let mut documented = documented();
    let overview = overview(&documented, groups, common);
    let with_help = with_help(grammar.clone(), &mut documented).override_help(overview);
    let error = with_help.try_get_matches_from(args).err().unwrap_or(error);
    Err(grammar::parse_failure(&error, &grammar))
}

/// Returns the names of the program and the parsed command, such as `quoratectl lease grant`.
pub fn command_name(program: &str, mut matches: &ArgMatches) -> String {
    let mut names = program.to_owned();
    while let Some((name, sub)) = matches.subcommand() {
        names = format!("{names} {name}");
        matches = sub;
    }
    names
}

/// Replaces the help of each command with that of its documented form.
fn with_help(mut grammar: Command, documented: &mut Command) -> Command {
    documented.build();
    let names: Vec<String> = documented
        .get_subcommands()
        .map(|sub| sub.get_name().to_owned())
        .collect();
    for name in names {
        let known = grammar.find_subcommand(&name).is_some();
        if let (true, Some(sub)) = (known, documented.find_subcommand_mut(&name)) {
            grammar = grammar.mut_subcommand(name, |command| with_help(command, sub));
        }
    }
    grammar.override_help(documented.render_help())
}

/// Writes a manual page for the program and each of its commands, such as `quoratectl-lease-grant.1`.
pub(crate) fn write_pages(documented: &Command, pages: &[Page], dir: &Path) -> io::Result<()> {
    let mut documented = documented.clone();
    documented.build();
    write_page(&documented, documented.get_name(), "", pages, dir)
}

fn write_page(command: &Command, program: &str, path: &str, pages: &[Page], dir: &Path) -> io::Result<()> {
    for sub in command.get_subcommands().filter(|sub| sub.get_name() != "help") {
        let path = format!("{path} {}", sub.get_name());
        write_page(sub, program, path.trim_start(), pages, dir)?;
    }
    // Flags of all commands are on the program's own page.
    let command = match path.is_empty() {
        true => command.clone().mut_args(|arg| arg.hide(false)),
        false => command.clone(),
    };
    let has_subcommands = command.has_subcommands();
    let page = Man::new(command)
        .source(format!("Quorate {}", env!("CARGO_PKG_VERSION")))
        .manual("Quorate manual");
    let mut out = Vec::new();
    page.render_title(&mut out)?;
    page.render_name_section(&mut out)?;
    page.render_synopsis_section(&mut out)?;
    page.render_description_section(&mut out)?;
    page.render_options_section(&mut out)?;
    if has_subcommands {
        page.render_subcommands_section(&mut out)?;
    }
    let mut more = Roff::new();
    let examples = pages.iter().find(|page| page.path == path);
    let examples = examples.map_or(&[][..], |page| page.examples);
    if !examples.is_empty() {
        more.control("SH", ["EXAMPLES"]);
    }
    for (description, line) in examples {
        more.control("PP", []).text([roman(format!("{description}:"))]);
        more.control("PP", []).control("RS", ["4"]).control("nf", []);
        for line in localize(line, program).lines() {
            more.text([roman(line)]);
        }
        more.control("fi", []).control("RE", []);
    }
    if !path.is_empty() {
        more.control("SH", ["SEE ALSO"]);
        more.text([roman(format!("{program}(1) has the flags of all commands."))]);
    }
    more.to_writer(&mut out)?;
    std::fs::write(dir.join(page.get_filename()), out)
}
