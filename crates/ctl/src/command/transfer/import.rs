//! `import`

use super::review::{Review, ReviewFlags};
use super::session::Session;
use crate::command::args::single;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::go;
use crate::key_file::{self, Contents, Syntax};
use crate::manual::Page;
use crate::progress::Counter;
use clap::Args;
use model::KeyRange;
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
        "An export, or names and values in JSON or YAML; - for standard input",
    )],
    examples: &[
        (
            "See what a file would change",
            "quoratectl import shop.yaml --dry-run",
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
    /// Delete the keys under the prefix that are not in the file
    #[arg(long)]
    prune: bool,
    /// Allow an empty prefix, so that --prune applies to all keys
    #[arg(long)]
    all: bool,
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
    let contents = read(path, prefix)?;
    if contents.prefix.is_empty() && (flags.prune || prefix.is_some()) && !flags.all {
        return Err(Failure::arguments(
            "the prefix is empty: set --prefix, or add --all if you mean all keys",
        ));
    }
    Session::run(context, move |session| {
        let span = contents.span.clone().filter(|_| !flags.prune);
        let range = span.unwrap_or_else(|| KeyRange::prefix(contents.prefix.clone()));
        let revision = session.revision(&range)?;
        let review = Review {
            flags: &flags.review,
            scope: flags.review.scope(range, revision, flags.prune),
            prefix: contents.prefix.clone(),
            is_import: true,
        };
        review.run(session, &mut contents.keys()).map(drop)
    })
    .await
}

fn read(path: &Path, prefix: Option<&[u8]>) -> Result<Contents> {
    let (name, mut input): (String, Box<dyn Read>) = if path == Path::new("-") {
        ("standard input".to_owned(), Box::new(std::io::stdin()))
    } else {
        let name = path.display().to_string();
        let file = File::open(path)
            .map_err(|error| Failure::io(format!("open {name}: {}", go::io_error(&error))))?;
        (name, Box::new(file))
    };
    let mut counter = Counter::new("Reading", None);
    key_file::read(&mut input, Syntax::of(path), prefix, &mut || counter.add())
        .map_err(|error| Failure::input(format!("{name}: {error}\nNothing was changed.")))
}
