//! The files and directories of an import.

use crate::exit::{Failure, Result};
use crate::go;
use crate::progress::Counter;
use import::key_file::{Contents, Format, Merger, Nesting, Options};
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Reads all files before anything is written, and returns their keys as one set.
pub(super) fn read(paths: &[PathBuf], mut options: Options) -> Result<Contents> {
    let mut counter = Counter::new("Reading", None);
    match paths {
        [] => return Err(Failure::arguments("import command needs a file or a directory")),
        [path] if !is_directory(path) => {
            let contents = read_file(path, &options, &mut counter)?;
            return contents.map_err(|error| invalid(format!("{}: {error}", name(path))));
        }
        _ if matches!(options.nesting, Nesting::AsKey(_)) => {
            return Err(Failure::arguments("--as-key names one key, so it takes one file"));
        }
        _ => {}
    }
    let mut files = Vec::new();
    for path in paths {
        let count = files.len();
        match is_directory(path) {
            true => list(path, &mut files)?,
            false => files.push(path.clone()),
        }
        if files.len() == count {
            let path = path.display();
            return Err(invalid(format!(
                "{path}: the directory has no JSON, YAML, TOML, properties or .env file"
            )));
        }
    }
    options.keeps_nested_exports = true;
    let mut merger = Merger::new(&options);
    for path in &files {
        let contents = read_file(path, &options, &mut counter)?;
        merger.add(&name(path), contents).map_err(invalid)?;
    }
    merger.finish().map_err(invalid)
}

fn is_directory(path: &Path) -> bool {
    path != Path::new("-") && path.is_dir()
}

/// Adds the files in a directory and below it whose extension is a format. That leaves out a README, and also
/// `shop.yaml.orig` and `.env.example`.
fn list(directory: &Path, files: &mut Vec<PathBuf>) -> Result {
    let paths = fs::read_dir(directory).and_then(|entries| {
        entries
            .map(|entry| Ok(entry?.path()))
            .collect::<io::Result<Vec<_>>>()
    });
    let mut paths = paths.map_err(|error| unreadable(directory, &error))?;
    paths.sort();
    for path in paths {
        let name = path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .to_ascii_lowercase();
        // Such as .git, or the second copy of each file in a volume of Kubernetes.
        if name.starts_with('.') && !name.starts_with(".env") {
            continue;
        }
        // A broken link is an error, because a prune would take its keys for deleted ones.
        if path
            .metadata()
            .map_err(|error| unreadable(&path, &error))?
            .is_dir()
        {
            list(&path, files)?;
        } else if name
            .rsplit_once('.')
            .is_some_and(|(_, extension)| extension.parse::<Format>().is_ok())
        {
            files.push(path);
        } else {
            print_error!("Skipping {}, whose extension is not a format.", path.display());
        }
    }
    Ok(())
}

/// The inner error is about the file's contents.
fn read_file(path: &Path, options: &Options, counter: &mut Counter) -> Result<io::Result<Contents>> {
    let mut input: Box<dyn Read> = match path == Path::new("-") {
        true => Box::new(io::stdin()),
        false => Box::new(File::open(path).map_err(|error| unreadable(path, &error))?),
    };
    let options = Options {
        name: path.to_owned(),
        ..options.clone()
    };
    Ok(import::key_file::read(&mut input, &options, &mut || {
        counter.add()
    }))
}

fn name(path: &Path) -> String {
    match path == Path::new("-") {
        true => "standard input".to_owned(),
        false => path.display().to_string(),
    }
}

fn unreadable(path: &Path, error: &io::Error) -> Failure {
    Failure::io(format!("open {}: {}", path.display(), go::io_error(error)))
}

fn invalid(message: impl Display) -> Failure {
    Failure::input(format!("{message}\nNothing was changed."))
}
