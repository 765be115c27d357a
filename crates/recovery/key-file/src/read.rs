//! Chooses the reader for a file.

use crate::buffer::Buffer;
use crate::contents::{Builder, Contents};
use crate::diagnosis::{CONFLICT, at_line, check_empty_values, explain, is_conflict_marker};
use crate::format::Format;
use crate::lines::beginnings;
use crate::options::{Nesting, Options};
use crate::{encoding, env, json, properties, toml, yaml};
use std::io::{BufReader, Error, Read, Result, Seek, SeekFrom};

type Text = BufReader<Buffer>;

/// The most temporary files that [`read`] takes: one for the text, and two for each of two builders.
#[cfg(target_os = "linux")]
pub(crate) const TEMP_FILES_MAX: usize = 5;

/// Reads and checks a whole file. Calls `progress` for each entry.
pub fn read(input: &mut dyn Read, options: &Options, progress: &mut dyn FnMut()) -> Result<Contents> {
    let mut text = BufReader::new(encoding::to_utf8(input, &options.temp_files)?);
    let size = text.seek(SeekFrom::End(0))?;
    let options = &Options {
        total_bytes_max: options.total_bytes_max.min((64 << 20) + 100 * size),
        ..options.clone()
    };
    let is_content = |line: &String| !line.is_empty() && !line.starts_with('#') && !line.starts_with("// ");
    let first_line = beginnings(start(&mut text)?)
        .map(|(_, line)| line.trim().to_owned())
        .find(is_content);
    let first_line = first_line.ok_or_else(|| Error::other("the file is empty, or has only comments"))?;
    if let Nesting::AsKey(name) = &options.nesting {
        options.check_value(size as usize)?;
        return whole(&mut text, name, options, progress);
    }
    if first_line.contains('\0') {
        return Err(Error::other(
            "the file is binary, or is UTF-16 without a byte order mark",
        ));
    }
    let format = options
        .format
        .map_or_else(|| Format::detect(&options.name, &first_line), Ok)?;
    // `export >keys.yaml` writes JSON, and YAML's flow style only looks like it.
    let has_comment = beginnings(start(&mut text)?)
        .find(|(_, line)| !line.is_empty())
        .is_some_and(|(_, line)| line.trim_start().starts_with('#'));
    let may_be_yaml =
        options.format.is_none() && (Format::named(&options.name) == Some(Format::Yaml) || has_comment);
    match parse(&mut text, format, options, progress) {
        Err(error) if format == Format::Json && may_be_yaml => {
            parse(&mut text, Format::Yaml, options, progress).map_err(|_| error)
        }
        result => result,
    }
}

fn start(text: &mut Text) -> Result<&mut Text> {
    text.rewind().map(|()| text)
}

fn parse(text: &mut Text, format: Format, options: &Options, progress: &mut dyn FnMut()) -> Result<Contents> {
    let mut builder = Builder::new(options, progress);
    let mut empty_lines = Vec::new();
    let result = match format {
        Format::Json => json::read(start(text)?, &mut builder),
        Format::Yaml => yaml::read(start(text)?, &mut builder).map(|lines| empty_lines = lines),
        Format::Toml => toml::read(start(text)?, &mut builder),
        Format::Properties => properties::read(start(text)?, &mut builder),
        Format::Env => env::read(start(text)?, &mut builder),
    };
    if let Err(error) = result {
        return Err(explain(start(text)?, format, builder.line, &error));
    }
    check_empty_values(start(text)?, &empty_lines)?;
    builder.finish(format)
}

/// Makes one key of a file. Its services would fail on a syntax error, so that is checked if the format is known.
fn whole(text: &mut Text, name: &[u8], options: &Options, progress: &mut dyn FnMut()) -> Result<Contents> {
    if let Some((at, _)) = beginnings(start(text)?).find(|(_, line)| is_conflict_marker(line)) {
        return Err(at_line(at, CONFLICT));
    }
    if let Some(format) = options.format.or(Format::named(&options.name)) {
        let mut discarded = Builder::new(options, progress);
        let result = match format {
            Format::Json => json::check(start(text)?, &mut discarded),
            Format::Yaml => yaml::check(start(text)?, &mut discarded),
            Format::Toml => toml::read(start(text)?, &mut discarded),
            Format::Properties | Format::Env => Ok(()),
        };
        if let Err(error) = result {
            let error = explain(start(text)?, format, discarded.line, &error);
            return Err(Error::other(format!(
                "{error}. To store it anyway, use: quoratectl put KEY <FILE"
            )));
        }
    }
    let mut value = Vec::new();
    start(text)?.read_to_end(&mut value)?;
    let mut builder = Builder::new(options, progress);
    builder.plain(name, &value)?;
    builder.finish_whole()
}
