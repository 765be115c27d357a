//! `import`

use super::review::{Review, ReviewFlags};
use super::session::Session;
use crate::command::args::single;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::go;
use crate::manual::Page;
use crate::progress::Counter;
use clap::Args;
use key_file::{Contents, Format, Nesting, Options};
use std::ffi::OsString;
use std::fs::File;
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "import",
    args: &[(
        "FILE",
        "An export of Quorate or Consul, or a JSON, YAML, TOML, properties or .env file; - for standard input",
    )],
    examples: &[
        (
            "See what a file would change",
            "quoratectl import shop.yaml --dry-run",
        ),
        (
            "Make a key of each setting in a nested file",
            "quoratectl import application.yml --prefix=config/shop/ --flatten",
        ),
        (
            "Make another prefix match the file exactly",
            "quoratectl import shop.yaml --prefix=staging/shop/ --prune",
        ),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<PathBuf>,
    /// Prefix for the names in the file [default: the exported prefix]
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<OsString>,
    /// Make a key of each leaf of a nested document, such as db/hosts/0
    #[arg(long)]
    flatten: bool,
    /// Store the whole file in one key, whose name follows the prefix
    #[arg(long, value_name = "NAME")]
    as_key: Option<OsString>,
    /// Which document of the file to read, counting from 1
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..))]
    document: Option<u32>,
    /// File format: json, yaml, toml, properties or env [default: from the file name]
    #[arg(long)]
    format: Option<Format>,
    /// Delete the keys under the prefix that are not in the file
    #[arg(long)]
    prune: bool,
    /// Allow an empty prefix, so that --prune applies to all keys
    #[arg(long)]
    all: bool,
    /// Description of the change, which history, rollback and the console show
    #[arg(long, short, value_name = "TEXT", value_parser = super::review::parse_message)]
    message: Option<String>,
    #[command(flatten)]
    review: ReviewFlags,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let path = single(&flags.args, "import command needs one argument as file")?;
    let prefix = flags.prefix.as_ref().map(|prefix| prefix.as_bytes());
    // `get` and `del` have a --prefix without a value. Typed like that, it would swallow --dry-run.
    if prefix.is_some_and(|prefix| prefix.starts_with(b"--") || prefix == b"-y") {
        return Err(Failure::arguments("flag needs an argument: --prefix"));
    }
    let defaults = Options::default();
    let options = Options {
        name: path.clone(),
        format: flags.format,
        prefix: prefix.map(Vec::from),
        exact_prefix: flags.review.exact_prefix,
        nesting: nesting(&flags)?,
        document: flags.document,
        value_bytes_max: defaults.value_bytes_max.max(context.options().request_bytes_max),
        ..defaults
    };
    let contents = read(path, &options)?;
    if contents.prefix.is_empty() && (flags.prune || prefix.is_some()) && !flags.all {
        return Err(Failure::arguments(
            "the prefix is empty: set --prefix, or add --all if you mean all keys",
        ));
    }
    Session::run(context, move |session| {
        contents.notes().iter().for_each(|note| print_error!("{note}"));
        let range = contents.range(flags.prune);
        let revision = session.revision(&range)?;
        let mut review = Review {
            flags: &flags.review,
            scope: flags.review.scope(range, revision, flags.prune),
            prefix: contents.prefix.clone(),
            is_import: true,
        };
        review.scope.message = flags.message.clone().unwrap_or_default();
        let check = |deleted, kept| contents.check_deletions(deleted, kept);
        review
            .run_checked(session, &mut contents.keys(), &check)
            .map(drop)
    })
    .await
}

fn nesting(flags: &Flags) -> Result<Nesting> {
    match flags.as_key.as_ref().map(|name| name.as_bytes()) {
        Some(b"" | b"-y" | [b'-', b'-', ..]) => Err(Failure::arguments("flag needs an argument: --as-key")),
        Some(_) if flags.flatten || flags.document.is_some() => Err(Failure::arguments(
            "--as-key stores the whole file, so it excludes --flatten and --document",
        )),
        Some(name) => Ok(Nesting::AsKey(name.to_vec())),
        None if flags.flatten => Ok(Nesting::Flatten),
        None => Ok(Nesting::Undecided),
    }
}

fn read(path: &Path, options: &Options) -> Result<Contents> {
    let (name, mut input): (String, Box<dyn Read>) = if path == Path::new("-") {
        ("standard input".to_owned(), Box::new(std::io::stdin()))
    } else {
        let name = path.display().to_string();
        let file = File::open(path)
            .map_err(|error| Failure::io(format!("open {name}: {}", go::io_error(&error))))?;
        (name, Box::new(file))
    };
    let mut counter = Counter::new("Reading", None);
    key_file::read(&mut input, options, &mut || counter.add())
        .map_err(|error| Failure::input(format!("{name}: {error}\nNothing was changed.")))
}
