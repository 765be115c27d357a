//! Reads a file as keys.

use crate::buffer::Buffer;
use crate::contents::{Builder, Contents};
use crate::detection::{self, Clues};
use crate::doubts::{Doubts, Prevents};
use crate::options::{Nesting, Options};
use crate::{encoding, json};
use document::{CONFLICT, Format, at_line, beginnings, explain, first_line, is_conflict_marker, start};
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
    let empty = || Error::other("the file is empty, or has only comments");
    let first_line = first_line(start(&mut text)?);
    if let Nesting::AsKey(name) = &options.nesting {
        first_line.ok_or_else(empty)?;
        options.for_readers().check_value(size as usize)?;
        return whole(&mut text, name, options, progress);
    }
    let Some(first_line) = first_line else {
        // What is a comment in JSON can be an entry in YAML.
        let format = options.format.unwrap_or(Format::Yaml);
        let mut contents = parse(&mut text, format, options, progress).map_err(|_| empty())?;
        if options.format.is_none() {
            let text = "the file seems to have only comments, but YAML takes them for entries, which --format yaml confirms";
            contents.doubts.add(Prevents::Replacement, text);
        }
        return Ok(contents);
    };
    if first_line.contains('\0') {
        return Err(Error::other(
            "the file is binary, or is UTF-16 without a byte order mark",
        ));
    }
    if let Some(format) = options.format {
        return parse(&mut text, format, options, progress);
    }
    let clues = Clues {
        path: &options.name,
        first_line: &first_line,
        first_character: beginnings(start(&mut text)?).find_map(|(_, line)| line.trim_start().chars().next()),
    };
    detection::read(&clues, &mut |format| parse(&mut text, format, options, progress))
}

fn parse(text: &mut Text, format: Format, options: &Options, progress: &mut dyn FnMut()) -> Result<Contents> {
    let mut builder = Builder::new(options, progress);
    if format != Format::Json {
        document::read(text, format, &mut builder)?;
    } else if let Err(error) = document::json::read_with(start(text)?, &mut builder, json::file) {
        return Err(explain(start(text)?, format, builder.state.line, &error));
    }
    builder.finish(format)
}

/// Makes one key of a file. Its services would fail on a syntax error, so that is checked if the format is known.
fn whole(text: &mut Text, name: &[u8], options: &Options, progress: &mut dyn FnMut()) -> Result<Contents> {
    let refusal = |error| {
        Error::other(format!(
            "{error}. To store it anyway, use: quoratectl put KEY <FILE"
        ))
    };
    let format = options.format.or(Format::named(&options.name));
    let mut doubts = Doubts::default();
    let mut discarded = Builder::new(options, progress);
    let result = match format {
        Some(format @ (Format::Json | Format::Toml)) => document::read(text, format, &mut discarded),
        // Only the syntax, because the file may have several documents, and custom tags.
        Some(Format::Yaml) => match document::yaml::check(start(text)?, &mut discarded.state) {
            Err(error) => Err(explain(start(text)?, Format::Yaml, discarded.state.line, &error)),
            valid => valid,
        },
        _ => {
            let mut markers = beginnings(start(text)?).filter(|(_, line)| is_conflict_marker(line));
            match markers.find(|(_, line)| line.starts_with('<')) {
                Some((at, _)) if markers.any(|(_, line)| line.starts_with('>')) => Err(at_line(at, CONFLICT)),
                _ => Ok(()),
            }
        }
    };
    result.map_err(refusal)?;
    if format == Some(Format::Json) || document::read(text, Format::Json, &mut discarded).is_ok() {
        discarded
            .outline
            .check(Format::Json, options.format.is_some(), &mut doubts);
    }
    if let Some((at, _)) = beginnings(start(text)?).find(|(_, line)| is_conflict_marker(line)) {
        doubts.add(Prevents::Nothing, at_line(at, CONFLICT).to_string());
    }
    drop(discarded);
    let mut value = Vec::new();
    start(text)?.read_to_end(&mut value)?;
    let mut builder = Builder::new(options, progress);
    builder.add_plain(name, &value, 0)?;
    let mut contents = builder.finish(Format::Env)?;
    contents.doubts.append(doubts);
    Ok(contents)
}
