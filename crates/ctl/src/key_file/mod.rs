//! The files of `export` and `import`, which are read and written as streams. docs/undo.md describes the formats.

mod contents;
mod encoding;
mod json;
mod syntax;
#[cfg(test)]
mod tests;
mod writer;
mod yaml;
mod yaml_events;

pub(crate) use contents::Contents;
pub(crate) use syntax::Syntax;
pub(crate) use writer::Writer;

use std::io::{self, BufReader, Read, Seek};

/// Reads and checks a whole file. `named` is the syntax that its name suggests, and `prefix` the value of `--prefix`.
/// Calls `progress` for each entry.
pub(crate) fn read(
    input: &mut dyn Read,
    named: Option<Syntax>,
    prefix: Option<&[u8]>,
    progress: &mut dyn FnMut(),
) -> io::Result<Contents> {
    let mut text = BufReader::new(encoding::to_utf8(input)?);
    let first = text
        .by_ref()
        .bytes()
        .find(|byte| !byte.as_ref().is_ok_and(u8::is_ascii_whitespace));
    let first = first.ok_or_else(|| io::Error::other("the file is empty"))??;
    let mut parse = |syntax| {
        text.rewind()?;
        let mut builder = contents::Builder::new(&mut *progress);
        match syntax {
            Syntax::Json => json::read(&mut text, &mut builder)?,
            Syntax::Yaml => yaml::read(&mut text, &mut builder)?,
        }
        builder.finish(syntax, prefix)
    };
    match (first, named) {
        // `export >keys.yaml` writes JSON, and YAML's flow style only looks like it.
        (b'{', Some(Syntax::Yaml)) => {
            parse(Syntax::Json).or_else(|error| parse(Syntax::Yaml).map_err(|_| error))
        }
        (b'{', _) | (_, Some(Syntax::Json)) => parse(Syntax::Json),
        _ => parse(Syntax::Yaml),
    }
}
