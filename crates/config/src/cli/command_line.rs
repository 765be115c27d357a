//! Parses the process's arguments and environment into a configuration or a text to print.

use crate::cli::commands::{COMMANDS, SHELLS};
use crate::cli::{grammar, help, manual, suggest};
use crate::config::Config;
use crate::flag::FLAGS;
use crate::settings::{Settings, UsageError};
use crate::sources;
use crate::value;
use std::ffi::OsString;
use std::io::{ErrorKind, IsTerminal, Write};
use std::process::ExitCode;
use storage_engines::Engines;

/// The version of etcd that this server is compatible with, and reports to clients.
pub const ETCD_VERSION: &str = "3.7.1";
/// Version of Quorate.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Action requested by the command line.
pub enum Request {
    /// Run a member.
    Run(Box<Config>),
    /// Print this text and exit.
    Print(String),
}

/// Error in the arguments or settings.
pub enum CommandLineError {
    /// An error on the command line. Exit status 2, as in Go's programs.
    Usage(UsageError),
    /// An error in the settings: one log line and exit status 1.
    Settings(String),
}

impl CommandLineError {
    /// Prints the error and returns the exit status.
    pub fn report(self) -> ExitCode {
        match self {
            CommandLineError::Usage(error) => {
                eprintln!("{error}");
                if let UsageError::UnknownFlag(name) = &error
                    && let Some(meant) = suggest::closest(name, FLAGS.iter().map(|flag| flag.name))
                {
                    eprintln!("Did you mean --{meant}?");
                }
                eprintln!("All flags: quorate --help");
                ExitCode::from(2)
            }
            CommandLineError::Settings(error) => {
                // Logging is not configured yet; this is its default.
                if let Ok(options) = telemetry::logging::Options::new("info", "json", vec!["default".into()])
                {
                    let _ = telemetry::logging::init(&options);
                }
                tracing::warn!(error, "failed to verify flags");
                print_to_terminal(&error);
                ExitCode::FAILURE
            }
        }
    }
}

/// Prints a text to standard output. A reader that closes the pipe early, such as `head`, is not an error.
pub fn print(text: &str) -> ExitCode {
    match std::io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            eprintln!("cannot write to standard output: {error}");
            ExitCode::FAILURE
        }
        _ => ExitCode::SUCCESS,
    }
}

/// Repeats a fatal error as plain text after the log lines if standard error is a terminal.
pub fn print_to_terminal(error: &str) {
    telemetry::logging::flush();
    if std::io::stderr().is_terminal() {
        eprintln!("\nquorate: {error}");
    }
}

/// Returns the process's arguments as text.
pub fn arguments(args: impl IntoIterator<Item = OsString>) -> Result<Vec<String>, CommandLineError> {
    let text = |arg: OsString| {
        arg.into_string()
            .map_err(|arg| CommandLineError::Settings(format!("the argument {arg:?} is not valid UTF-8")))
    };
    args.into_iter().map(text).collect()
}

/// Returns the variables that concern a member. Others need not be valid UTF-8.
pub fn environment(
    variables: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<Vec<(String, String)>, CommandLineError> {
    let ours = |(name, value): (OsString, OsString)| {
        let name = name.into_string().ok().filter(|name| sources::is_read(name))?;
        Some(match value.into_string() {
            Ok(value) => Ok((name, value)),
            Err(value) => Err(CommandLineError::Settings(format!(
                "the value of the environment variable {name} is not valid UTF-8: {value:?}"
            ))),
        })
    };
    variables.into_iter().filter_map(ours).collect()
}

/// Reads the command line, the environment and the configuration file, for a program with these engines.
pub fn parse(
    args: impl IntoIterator<Item = String>,
    environment: impl IntoIterator<Item = (String, String)>,
    engines: Engines,
) -> Result<Request, CommandLineError> {
    let (settings, stray) = match Settings::from_args(args, engines) {
        Ok(parsed) => parsed,
        Err(UsageError::Help) => return Ok(Request::Print(help::long(engines))),
        Err(UsageError::ShortHelp) => return Ok(Request::Print(help::short(engines))),
        Err(error) => return Err(CommandLineError::Usage(error)),
    };
    let refuse = |reason: String| Err(CommandLineError::Settings(reason));
    let stray: Vec<&str> = stray.iter().map(String::as_str).collect();
    match stray[..] {
        [] => {}
        ["help"] => return Ok(Request::Print(help::long(engines))),
        ["man"] => return Ok(Request::Print(manual::page(engines))),
        ["completion", ref shells @ ..] => {
            return match grammar::completion(&shells.join(" "), engines) {
                Some(script) => Ok(Request::Print(script)),
                None => refuse(format!(
                    "quorate completion needs one shell: {}",
                    SHELLS.join(", ")
                )),
            };
        }
        [word, ..] => return refuse(format!("{word:?} is not a valid flag{}", hint(word))),
    }
    if settings.values().version {
        return Ok(Request::Print(version()));
    }
    match sources::load(settings, environment) {
        Ok(config) => Ok(Request::Run(Box::new(config))),
        Err(error) => refuse(error.0),
    }
}

/// Returns the likely correction of an unexpected argument, or an empty string.
fn hint(word: &str) -> String {
    if value::boolean(word).is_some() {
        return format!("; write --flag={word}, with an equals sign");
    }
    if FLAGS.iter().any(|flag| flag.name == word) {
        return format!("; did you mean --{word}?");
    }
    if ["setup", "backup", "restore"].contains(&word) {
        return format!("; did you mean the command quorateutl {word}?");
    }
    let commands = COMMANDS.iter().map(|command| command.name);
    match suggest::closest(word, commands) {
        Some(command) => format!("; did you mean the command quorate {command}?"),
        None => String::new(),
    }
}

/// Returns the version in etcd's four-line format, which its tools parse. The second line has Quorate's own version.
fn version() -> String {
    format!(
        "etcd Version: {ETCD_VERSION}\nGit SHA: Quorate-{VERSION}\nGo Version: none (Rust)\nGo OS/Arch: {}/{}\n",
        std::env::consts::OS,
        match std::env::consts::ARCH {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            other => other,
        }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_line(line: &str, environment: &[(&str, &str)]) -> Result<Request, CommandLineError> {
        let environment = environment
            .iter()
            .map(|(name, value)| (name.to_string(), value.to_string()));
        parse(
            line.split_whitespace().map(str::to_owned),
            environment,
            Engines::built_in(),
        )
    }

    fn error(line: &str, environment: &[(&str, &str)]) -> String {
        match parse_line(line, environment) {
            Err(CommandLineError::Settings(text)) => text,
            Err(CommandLineError::Usage(error)) => error.to_string(),
            Ok(_) => panic!("{line:?} should be rejected"),
        }
    }

    #[test]
    fn the_version_has_etcds_format() {
        let Ok(Request::Print(text)) = parse_line("--version", &[]) else {
            panic!("a text")
        };
        assert!(text.starts_with("etcd Version: 3.7.1\n"));
        assert_eq!(text.lines().count(), 4);
    }

    #[test]
    fn an_added_engine_is_a_choice_wherever_the_built_in_ones_are() {
        let engines = Engines::built_in().with("own", |_, _| unreachable!()).unwrap();
        let parsed = |line: &str, variable: &str| {
            let variables = [(variable.to_owned(), "own".to_owned())];
            match parse(line.split_whitespace().map(str::to_owned), variables, engines) {
                Ok(Request::Run(config)) => config.engine.name().to_owned(),
                Ok(Request::Print(text)) | Err(CommandLineError::Settings(text)) => text,
                Err(CommandLineError::Usage(error)) => error.to_string(),
            }
        };
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "storage: {backend: own}").unwrap();
        assert_eq!(
            parsed(&format!("--config-file={}", file.path().display()), ""),
            "own"
        );
        assert_eq!(parsed("--storage-backend=Own", ""), "own");
        assert_eq!(parsed("", "ETCD_STORAGE_BACKEND"), "own");
        assert_eq!(parsed("--storage-backend=own", "ETCD_STORAGE_BACKEND"), "own");
        assert_eq!(parsed("--storage-backend=fjall", ""), "fjall");
        assert_eq!(parsed("", ""), "rocksdb");
        assert!(parsed("--storage-backend=other", "").ends_with("one of rocksdb, fjall, memory, own"));
        for (line, text) in [
            ("--help", "memory|own"),
            ("man", "memory|own"),
            ("completion bash", "memory own"),
        ] {
            assert!(parsed(line, "").contains(text), "{line}");
        }
        assert!(error("--storage-backend=own", &[]).ends_with("one of rocksdb, fjall, memory"));
    }

    #[test]
    fn invalid_command_lines_are_rejected_with_a_reason() {
        assert!(error("setup", &[]).ends_with("did you mean the command quorateutl setup?"));
        assert_eq!(error("stray", &[]), "\"stray\" is not a valid flag");
        assert!(error("--config-file /no/such.yaml", &[]).contains("/no/such.yaml"));
        assert!(error("", &[("ETCD_CONFIG_FILE", "/no/such.yaml")]).contains("/no/such.yaml"));
        assert!(error("--name a", &[("ETCD_NAME", "b")]).contains("shadowed"));
    }

    /// `std::env::args` and `std::env::vars` panic on such values.
    #[test]
    fn invalid_utf8_is_rejected_only_in_our_arguments_and_variables() {
        use std::os::unix::ffi::OsStringExt;
        let bytes = || OsString::from_vec(vec![0xff, b'x']);
        let refused = |error: CommandLineError| match error {
            CommandLineError::Settings(text) => text,
            CommandLineError::Usage(error) => panic!("unexpected usage error: {error}"),
        };
        let argument = arguments([OsString::from("--name"), bytes()]).map_err(refused);
        assert_eq!(
            argument.unwrap_err(),
            r#"the argument "\xFFx" is not valid UTF-8"#
        );
        let others = environment([("LS_COLORS".into(), bytes()), (bytes(), bytes())]).map_err(refused);
        assert_eq!(others.unwrap(), []);
        let ours = environment([("ETCD_NAME".into(), bytes())]).map_err(refused);
        assert_eq!(
            ours.unwrap_err(),
            r#"the value of the environment variable ETCD_NAME is not valid UTF-8: "\xFFx""#
        );
    }
}
