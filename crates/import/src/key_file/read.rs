//! Reads a file as keys.

use crate::key_file::buffer::Buffer;
use crate::key_file::contents::{Builder, Contents};
use crate::key_file::options::{Nesting, Options};
use crate::key_file::{format, json};
use document::{Format, check_conflicts, explain, first_line, start};
use std::io::{self, BufRead, BufReader, BufWriter, Error, Read, Result, Seek, SeekFrom};

type Text = BufReader<Buffer>;

/// The cause of the error for a file without contents.
#[derive(Debug, thiserror::Error)]
#[error("the file is empty, or has only comments")]
pub(crate) struct Empty;

/// The most temporary files that [`read`] takes: one for the text, and two for each of two builders, or three for one.
#[cfg(target_os = "linux")]
pub(crate) const TEMP_FILES_MAX: usize = 5;

/// Reads and checks a whole file. Calls `progress` for each entry.
pub fn read(input: &mut dyn Read, options: &Options, progress: &mut dyn FnMut()) -> Result<Contents> {
    let named = options.format.or(Format::named(&options.name));
    let is_whole = matches!(options.nesting, Nesting::AsKey(_));
    // Unlike a pipe, the copy can be read twice.
    let mut copy = BufWriter::new(Buffer::new(&options.temp_files));
    if is_whole && named.is_none() {
        io::copy(input, &mut copy)?;
    } else {
        let decoded = document::decode(&mut BufReader::new(input), &mut copy);
        decoded.map_err(|error| if is_whole { with_put_advice(error) } else { error })?;
    }
    let mut text = BufReader::new(copy.into_inner()?);
    let size = text.seek(SeekFrom::End(0))?;
    let options = &Options {
        total_bytes_max: options.total_bytes_max.min((64 << 20) + 100 * size),
        ..options.clone()
    };
    if first_line(start(&mut text)?).is_none()
        && (!is_whole || named.is_some() || is_blank(start(&mut text)?))
    {
        return Err(Error::other(Empty));
    }
    if let Nesting::AsKey(name) = &options.nesting {
        options.for_readers().check_value(size as usize)?;
        check_syntax(&mut text, named, options).map_err(with_put_advice)?;
        let mut value = Vec::new();
        start(&mut text)?.read_to_end(&mut value)?;
        let mut builder = Builder::new(options, progress);
        builder.add_plain(name, &value, 0)?;
        return builder.finish(Format::Env);
    }
    let format = match options.format {
        Some(format) => Some(format),
        None => format::of(&options.name, &mut text)?,
    };
    if let Some(format) = format {
        return parse(&mut text, format, options, progress);
    }
    // No other format can be mistaken for JSON, so this default never misreads a file.
    let mut builder = Builder::new(options, progress);
    read_json(&mut text, &mut builder).map_err(|error| {
        Error::other(format!(
            "the name doesn't tell the format. Add --format yaml, toml, properties or env, or store the whole file with \
             --as-key NAME. As JSON, it fails at {error}"
        ))
    })?;
    builder.finish(Format::Json)
}

fn is_blank(text: &mut dyn BufRead) -> bool {
    text.bytes()
        .all(|byte| byte.is_ok_and(|byte| byte.is_ascii_whitespace()))
}

fn parse(text: &mut Text, format: Format, options: &Options, progress: &mut dyn FnMut()) -> Result<Contents> {
    let mut builder = Builder::new(options, progress);
    match format {
        Format::Json => read_json(text, &mut builder)?,
        _ => document::read(text, format, &mut builder)?,
    }
    builder.finish(format)
}

fn read_json(text: &mut Text, builder: &mut Builder<'_>) -> Result<()> {
    match document::json::read_with(start(text)?, builder, json::file) {
        Err(error) => Err(explain(start(text)?, Format::Json, builder.state.line, &error)),
        valid => valid,
    }
}

fn with_put_advice(error: Error) -> Error {
    Error::other(format!(
        "{error}. To store it anyway, use: quoratectl put KEY <FILE"
    ))
}

/// Checks a file that becomes one key, because its services would fail on a syntax error.
fn check_syntax(text: &mut Text, format: Option<Format>, options: &Options) -> Result<()> {
    let mut progress = || {};
    let mut discarded = Builder::new(options, &mut progress);
    check_conflicts(start(text)?)?;
    match format {
        Some(format @ (Format::Json | Format::Toml)) => document::read(text, format, &mut discarded),
        // Only the syntax, because the file may have several documents, and custom tags.
        Some(Format::Yaml) => match document::yaml::check(start(text)?, &mut discarded.state) {
            Err(error) => Err(explain(start(text)?, Format::Yaml, discarded.state.line, &error)),
            valid => valid,
        },
        Some(Format::Properties | Format::Env) | None => Ok(()),
    }
}
