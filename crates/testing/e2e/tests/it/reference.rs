//! Generates the command references in docs/ from the `--help` output of the built programs.

use e2e::binary;
use std::os::unix::process::CommandExt;
use std::process::Command;
use test_support::golden::markdown::{code, description_and_default, prose, table};

const NOTE: &str = "\
<!-- Generated from the help texts. To update:
cargo build -p server -p ctl -p utl && UPDATE_GOLDENFILES=1 cargo test -p e2e reference_is_current -->";

const QUORATECTL: &str = "\
`quoratectl` is the command-line client for a running cluster, and is compatible with `etcdctl`. This page has the same content as
`quoratectl COMMAND --help`. For an introduction, see [Using quoratectl](../apps/quoratectl.md).

You can also set each [global flag](#global-flags) with an environment variable, such as `ETCDCTL_ENDPOINTS` for `--endpoints`.";

const QUORATEUTL: &str = "\
`quorateutl` works with snapshots, backups and the data directories of stopped members. This page has the same content as
`quorateutl COMMAND --help`. For step-by-step procedures, see [Back up a cluster](../operate/backup.md) and [Disaster recovery](../recover/outage.md).";

const QUORATE: &str = "\
Without a command, `quorate` runs a cluster member and takes the flags in the [settings reference](settings.md). It also
has the commands below, although a [minimal build](../start/install.md#a-minimal-server) leaves out `dev` and the [proxies](../operate/proxies.md).";

const UNLISTED: &str = "\
The help doesn't list these commands, because they are rarely needed or overlap with others. They are still supported.";

/// Lines of help that don't apply to a page.
const TERMINAL_HINTS: &[&str] = &["Run 'quoratectl options'", "Defaults are in brackets"];

/// Fault, here and below: a command or a flag was added or changed, and the manual still describes the old one.
#[test]
fn the_quoratectl_reference_is_current() {
    let mut page = Page::new("quoratectl reference", QUORATECTL);
    page.add_tool("quoratectl", "quoratectl options");
    page.add_unlisted(
        "quoratectl",
        &["ui", "lease owners", "check datascale", "downgrade"],
    );
    page.check("quoratectl");
}

#[test]
fn the_quorateutl_reference_is_current() {
    let mut page = Page::new("quorateutl reference", QUORATEUTL);
    page.add_tool("quorateutl", "quorateutl --help");
    page.add_unlisted("quorateutl", &["migrate"]);
    page.check("quorateutl");
}

#[test]
fn the_server_reference_is_current() {
    let mut page = Page::new("Server commands", QUORATE);
    let overview = help("quorate -h");
    let commands = overview.iter().find(|section| section.title() == "Commands");
    let commands = commands.expect("the help lists commands").entries();
    let rows: Vec<_> = commands
        .iter()
        .map(|(usage, about)| [code(usage), prose(about)])
        .collect();
    page.blocks.push(table(["Command", "Description"], &rows));
    for (usage, _) in commands {
        let name = usage.split(' ').nth(1).unwrap();
        // These two have no help of their own.
        if !["completion", "man"].contains(&name) {
            page.add_command(&format!("quorate {name}"), 2);
        }
    }
    page.check("quorate");
}

/// A command, an argument or a flag, with its description.
type Entry = (String, String);

/// A paragraph of help, and the indented lines under it.
struct Section {
    text: String,
    body: Vec<String>,
}

impl Section {
    fn title(&self) -> &str {
        self.text.trim_end_matches(':')
    }

    /// Parses the body as a two-column list, regardless of how it was wrapped.
    fn entries(&self) -> Vec<Entry> {
        let mut entries: Vec<Entry> = Vec::new();
        for line in self.body.iter().filter(|line| !line.is_empty()) {
            let is_continuation = line.starts_with("        ");
            let line = line.trim();
            if is_continuation {
                let (_, description) = entries.last_mut().expect("a description follows a name");
                *description = format!("{description} {line}").trim().to_owned();
            } else {
                let (name, description) = line.split_once("  ").unwrap_or((line, ""));
                entries.push((name.to_owned(), description.trim().to_owned()));
            }
        }
        entries.retain(|(name, _)| name != "-h, --help");
        entries
    }
}

/// Runs a command line that prints help, and splits the output into sections.
fn help(line: &str) -> Vec<Section> {
    let (program, args) = line.split_once(' ').unwrap();
    // Help depends on the program's name, and shows the values of some environment variables.
    let output = Command::new(binary(&format!("{}_BIN", program.to_uppercase()), program))
        .arg0(program)
        .env_clear()
        .args(args.split(' '))
        .output()
        .unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    let text = String::from_utf8(output.stdout)
        .unwrap()
        .replace("Usage: ", "Usage:\n  ");
    let mut sections: Vec<Section> = Vec::new();
    for line in text.lines().map(str::trim_end) {
        match (sections.last_mut(), line.strip_prefix("  ")) {
            (Some(last), Some(indented)) => last.body.push(indented.to_owned()),
            (Some(last), None) if line.is_empty() => last.body.push(String::new()),
            (Some(last), None) if last.body.is_empty() => last.text += &format!("\n{line}"),
            _ => sections.push(Section {
                text: line.to_owned(),
                body: Vec::new(),
            }),
        }
    }
    sections.retain(|section| !TERMINAL_HINTS.iter().any(|hint| section.text.starts_with(hint)));
    sections
}

/// Returns the sorted names of a program's manual pages, such as `quoratectl-lease-grant`. Hidden commands have one too.
fn manual_pages(program: &str) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    help(&format!("{program} man {}", dir.path().display()));
    let files = std::fs::read_dir(dir.path()).unwrap();
    let mut names: Vec<String> = files
        .map(|file| {
            file.unwrap()
                .path()
                .file_stem()
                .unwrap()
                .to_str()
                .unwrap()
                .to_owned()
        })
        .collect();
    names.sort();
    names
}

struct Page {
    blocks: Vec<String>,
    /// Listed once, rather than under every command.
    global_flags: Vec<Entry>,
}

impl Page {
    fn new(title: &str, introduction: &str) -> Page {
        Page {
            blocks: vec![format!("# {title}"), NOTE.to_owned(), introduction.to_owned()],
            global_flags: Vec::new(),
        }
    }

    /// Adds an index, the global flags that `options_command` prints, and every command, grouped as in the overview.
    fn add_tool(&mut self, program: &str, options_command: &str) {
        let mut groups = help(&format!("{program} --help"));
        groups.retain(|section| {
            section.text.ends_with(':') && !["Usage", "Common flags", "Examples"].contains(&section.title())
        });
        let commands: Vec<_> = groups.iter().flat_map(Section::entries).collect();
        self.add_index(program, &commands);

        let mut flags: Vec<_> = help(options_command).iter().flat_map(Section::entries).collect();
        flags.retain(|(name, _)| name.starts_with('-'));
        self.blocks.push("## Global flags".to_owned());
        self.add_flags("Flags", &flags);
        self.global_flags = flags;

        for group in groups {
            self.blocks.push(format!("## {}", group.title()));
            for (name, _) in group.entries() {
                self.add_command(&format!("{program} {name}"), 3);
            }
        }
    }

    /// Adds the commands that the help hides, and checks that no other command is missing.
    fn add_unlisted(&mut self, program: &str, commands: &[&str]) {
        self.blocks.push("## Unlisted commands".to_owned());
        self.blocks.push(UNLISTED.to_owned());
        for command in commands {
            self.add_command(&format!("{program} {command}"), 3);
        }
        let headings = self.blocks.iter().filter(|block| block.starts_with("###"));
        let mut documented: Vec<String> = headings
            .map(|heading| heading.trim_start_matches(['#', ' ']).replace(' ', "-"))
            .chain([program.to_owned()])
            .collect();
        documented.sort();
        assert_eq!(documented, manual_pages(program));
    }

    fn add_index(&mut self, parent: &str, commands: &[Entry]) {
        let anchor = parent.replace(' ', "-");
        let rows: Vec<_> = commands
            .iter()
            .map(|(name, about)| [format!("[`{name}`](#{anchor}-{name})"), prose(about)])
            .collect();
        self.blocks.push(table(["Command", "Description"], &rows));
    }

    /// Adds a command under a heading of this level, followed by its subcommands.
    fn add_command(&mut self, command: &str, level: usize) {
        self.blocks.push(format!("{} {command}", "#".repeat(level)));
        let mut subcommands = Vec::new();
        for section in help(&format!("{command} --help")) {
            let body = section.body.join("\n");
            let body = body.trim_end();
            match section.title() {
                text if body.is_empty() => self.blocks.push(prose(text.trim_end_matches('.')) + "."),
                "Usage" => self.blocks.push(format!("```text\n{body}\n```")),
                "Example" | "Examples" => self.blocks.push(format!("```sh\n{body}\n```")),
                "Commands" => {
                    subcommands = section.entries();
                    self.add_index(command, &subcommands);
                }
                title => self.add_flags(title, &section.entries()),
            }
        }
        for (name, _) in subcommands {
            self.add_command(&format!("{command} {name}"), level + 1);
        }
    }

    fn add_flags(&mut self, title: &str, entries: &[Entry]) {
        let mut rows = Vec::new();
        for (name, help) in entries.iter().filter(|entry| !self.global_flags.contains(entry)) {
            let (description, default) = description_and_default(help);
            rows.push([code(name), description, default]);
        }
        if rows.is_empty() {
            return;
        }
        if !["Arguments", "Options", "Flags"].contains(&title) {
            self.blocks.push(format!("**{title}**"));
        }
        let subject = if title == "Arguments" { "Argument" } else { "Flag" };
        self.blocks
            .push(table([subject, "Description", "Default"], &rows));
    }

    fn check(&self, program: &str) {
        let path = format!(
            "{}/../../../docs/reference/{program}.md",
            env!("CARGO_MANIFEST_DIR")
        );
        test_support::golden::check(path, &(self.blocks.join("\n\n") + "\n"));
    }
}
