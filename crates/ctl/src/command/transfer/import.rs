//! `import`

use super::files;
use super::review::{Review, ReviewFlags};
use super::session::{Session, failure};
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::manual::Page;
use clap::Args;
use import::key_file::{Format, Nesting, Options, ReviewError};
use import::prefix::Plan;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "import",
    args: &[(
        "FILE...",
        "Exports, or JSON, YAML, TOML, properties or .env files, or directories of them; - for standard input",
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
        (
            "Apply a directory, unless its keys have changed since a dry run at revision 1234",
            "quoratectl import settings/ --prefix=config/shop/ --prune --if-revision=1234",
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
    /// Let --prune delete keys even if a file has none of the existing ones
    #[arg(long)]
    replace_all: bool,
    /// Fail unless the changes are exactly those of the dry run that printed this revision
    #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(i64).range(1..))]
    if_revision: Option<i64>,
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
    if flags.replace_all && !flags.prune {
        return Err(Failure::arguments("--replace-all has no effect without --prune"));
    }
    let prefix = flags.prefix.as_ref().map(|prefix| prefix.as_bytes());
    let defaults = Options::default();
    let options = Options {
        format: flags.format,
        prefix: prefix.map(Vec::from),
        exact_prefix: flags.review.exact_prefix,
        nesting: nesting(&flags)?,
        document: flags.document,
        value_bytes_max: defaults.value_bytes_max.max(context.options().request_bytes_max),
        ..defaults
    };
    let contents = files::read(&flags.args, options)?;
    if contents.prefix.is_empty() && (flags.prune || prefix.is_some()) && !flags.all {
        return Err(Failure::arguments(
            "the prefix is empty: set --prefix, or add --all if you mean all keys",
        ));
    }
    Session::run(context, move |session| {
        contents.notes.iter().for_each(|note| print_error!("{note}"));
        let range = contents.range(flags.prune);
        let revision = session.revision(&range)?;
        let scope = |revision| flags.review.scope(range.clone(), revision, flags.prune);
        let mut review = Review {
            flags: &flags.review,
            scope: scope(revision),
            prefix: contents.prefix.clone(),
            is_import: true,
        };
        review.scope.message = flags.message.clone().unwrap_or_default();
        let check = |session: &mut Session, plan: &Plan, deleted, kept| {
            if let Some(reviewed) = flags.if_revision {
                let checked = contents.check_review(plan, revision, &scope(reviewed), &mut session.cluster);
                checked.map_err(|error| match error {
                    ReviewError::Cluster(error) => failure(error),
                    outdated => Failure::error(outdated),
                })?;
            }
            contents
                .check_deletions(deleted, kept, flags.replace_all)
                .map_err(Failure::input)?;
            if deleted > 0
                && !flags.replace_all
                && let Some(doubt) = contents.doubtful_file(plan).map_err(failure)?
            {
                return Err(Failure::input(doubt));
            }
            Ok(())
        };
        review.run_checked(session, &mut contents.keys(), &check)?;
        if flags.review.dry_run {
            session.say(&format!(
                "Compared with revision {revision}. To apply only what you have seen, add --if-revision {revision}"
            ))?;
        }
        Ok(())
    })
    .await
}

fn nesting(flags: &Flags) -> Result<Nesting> {
    match flags.as_key.as_ref().map(|name| name.as_bytes()) {
        Some(b"") => Err(Failure::arguments("flag needs an argument: --as-key")),
        Some(_) if flags.flatten || flags.document.is_some() => Err(Failure::arguments(
            "--as-key stores the whole file, so it excludes --flatten and --document",
        )),
        Some(name) => Ok(Nesting::AsKey(name.to_vec())),
        None if flags.flatten => Ok(Nesting::Flatten),
        None => Ok(Nesting::Undecided),
    }
}
