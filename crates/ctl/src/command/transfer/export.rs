//! `export`
//!
//! Binary keys and values are base64-encoded and marked with `!!binary`, which in JSON goes at the start of the string. A
//! new file is readable only by its owner, and one that replaces a file keeps that file's owner and permissions.

use super::session::{self, Session, failure, history_failure, keys};
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::file_access::copy_access;
use crate::go;
use crate::grammar::parse_int;
use crate::manual::Page;
use crate::output::{is_terminal, write_failure};
use crate::print::{Format, Summary};
use crate::progress::Counter;
use bytes::Bytes;
use clap::{Args, ValueHint};
use import::key_file::{Syntax, Writer};
use import::prefix::Pages;
use model::KeyRange;
use serde::Serialize;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "export",
    args: &[("PREFIX", "Prefix to export")],
    examples: &[
        (
            "Save settings in a file to keep in git",
            "quoratectl export config/shop/ -o shop.yaml",
        ),
        (
            "Print it as it was at revision 1234",
            "quoratectl export config/shop/ --rev=1234",
        ),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<OsString>,
    /// Export all keys instead of a prefix
    #[arg(long)]
    all: bool,
    /// Write to this file instead of standard output
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    output: Option<PathBuf>,
    /// File format [default: from the file extension, otherwise json]
    #[arg(long, value_parser = ["json", "yaml"])]
    format: Option<String>,
    /// Revision to export, 0 for the latest
    #[arg(long, value_name = "REVISION", default_value_t = 0, value_parser = parse_int)]
    rev: i64,
}

impl Flags {
    /// Returns whether standard output gets a file that is not JSON.
    fn prints_yaml(&self) -> bool {
        self.file().is_none() && self.format.as_deref() == Some("yaml")
    }

    pub(crate) fn formats(&self) -> &'static [Format] {
        match self.prints_yaml() {
            true => Format::OF_TEXT,
            false => Format::OF_NESTED,
        }
    }

    fn file(&self) -> Option<&Path> {
        self.output.as_deref().filter(|path| *path != Path::new("-"))
    }
}

#[derive(Serialize)]
struct Exported {
    revision: i64,
    written: usize,
    /// Keys that were skipped.
    leased: usize,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let prefix = session::prefix(&flags.args, flags.all)?;
    Session::run(context, move |session| {
        let printer = session.printer;
        let mut write = |out: &mut dyn Write| export(session, &flags, &prefix, out);
        let exported = match flags.file() {
            Some(path) => replace(path, &mut write)?,
            None => write(&mut printer.file())?,
        };
        let mut line = format!(
            "Exported {} at revision {}.",
            keys(exported.written),
            exported.revision
        );
        if exported.leased > 0 {
            line += &format!(" Skipped {} with a lease.", keys(exported.leased));
        }
        print_error!("{line}");
        // Any other destination may be standard output.
        if flags.file().is_some_and(Path::is_file) {
            printer.summarize(&Summary::data(exported))?;
        }
        Ok(())
    })
    .await
}

/// Writes the keys as they are at one revision.
fn export(session: &mut Session, flags: &Flags, prefix: &Bytes, out: &mut dyn Write) -> Result<Exported> {
    let range = KeyRange::prefix(prefix.clone());
    let is_old = flags.rev > 0;
    let revision = if is_old {
        flags.rev
    } else {
        session.revision(&range)?
    };
    let mut pages = Pages::new(&range, revision);
    let mut pop = || {
        let kv = pages.pop(&mut session.cluster);
        kv.map_err(|error| {
            if is_old {
                history_failure(error, revision)
            } else {
                failure(error)
            }
        })
    };
    // A refused read must not print the beginning of a file.
    let mut next = pop()?;
    let named = flags.format.as_deref().map(|name| {
        if name == "yaml" {
            Syntax::Yaml
        } else {
            Syntax::Json
        }
    });
    let syntax = named.or(flags.output.as_deref().and_then(Syntax::of));
    let mut writer = Writer::new(out, syntax.unwrap_or(Syntax::Json), prefix).map_err(write_failure)?;
    let shows_progress = flags.output.is_some() || !is_terminal();
    let mut counter = Counter::new("Exporting", None);
    let mut written = 0;
    let mut leased = 0;
    while let Some(kv) = next {
        if kv.lease == 0 {
            writer.add(&kv.key, &kv.value).map_err(write_failure)?;
            written += 1;
        } else {
            leased += 1;
        }
        if shows_progress {
            counter.add();
        }
        next = pop()?;
    }
    writer.finish().map_err(write_failure)?;
    Ok(Exported {
        revision,
        written,
        leased,
    })
}

/// Replaces a file only when its new contents are complete. A new file is readable only by its owner.
fn replace(path: &Path, write: &mut dyn FnMut(&mut dyn Write) -> Result<Exported>) -> Result<Exported> {
    let failed = |error: io::Error| Failure::io(format!("{}: {}", path.display(), go::io_error(&error)));
    let old = path.metadata().ok();
    if old.as_ref().is_some_and(|old| !old.is_file()) {
        return write(&mut File::create(path).map_err(failed)?);
    }
    // A symbolic link stays, and its target is replaced.
    let target = path
        .canonicalize()
        .or_else(|_| std::path::absolute(path))
        .map_err(failed)?;
    let dir = target.parent().unwrap_or(&target);
    let mut file = tempfile::Builder::new()
        .prefix(".quorate-export-")
        .tempfile_in(dir)
        .map_err(failed)?;
    let exported = write(&mut file)?;
    if copy_access(&target, file.as_file()).is_err() {
        // Only root can give a file away. Writing into the old one keeps its readers too, and `import` notices a cut.
        match File::create(&target) {
            Ok(mut old) => {
                io::copy(&mut file.reopen().map_err(failed)?, &mut old).map_err(failed)?;
                return old.sync_all().map(|()| exported).map_err(failed);
            }
            Err(_) => crate::inherit_access(&target, file.as_file()),
        }
    }
    file.as_file().sync_all().map_err(failed)?;
    file.persist(&target).map_err(|error| failed(error.error))?;
    support::fs::sync_dir(dir).map_err(failed)?;
    Ok(exported)
}
