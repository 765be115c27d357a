//! The top level of a JSON file: an export, a response, a list of keys, or plain entries.

use crate::key_file::contents::{Builder, KVS};
use crate::key_file::list::{self, List, NO_ENTRY};
use crate::key_file::options::Nesting;
use crate::key_file::syntax::{END, KEYS, PREFIX, decode};
use document::json::{Reader, Record};
use document::{Leaf, Path, Sink};
use std::io::{Error, Result};

pub(super) fn file(reader: &mut Reader<'_>, builder: &mut Builder<'_>) -> Result<()> {
    if reader.peek()? != Some(b'[') {
        return reader.items(*b"{}", &mut |reader| top_level(reader, builder));
    }
    let mut list = List::default();
    reader.items(*b"[]", &mut |reader| match reader.peek()? {
        Some(b'{') | None => record(reader, builder).and_then(|record| list.add(&record, builder)),
        Some(_) => Err(Error::other(NO_ENTRY)),
    })?;
    list.finish(builder)
}

fn top_level(reader: &mut Reader<'_>, builder: &mut Builder<'_>) -> Result<()> {
    let name = reader.name()?;
    builder.state.line = reader.line;
    match name.as_str() {
        PREFIX => builder.field(PREFIX, &decode(reader.text()?)?),
        END => builder.field(END, reader.text()?.as_bytes()),
        KEYS => {
            builder.field(KEYS, &[])?;
            reader.items(*b"{}", &mut |reader| {
                let name = decode(reader.name()?)?;
                builder.state.line = reader.line;
                builder.listed(&name, &decode(reader.text()?)?, 0)
            })
        }
        KVS if reader.peek()? == Some(b'[') => {
            builder.field(KVS, &[])?;
            reader.items(*b"[]", &mut |reader| {
                record(reader, builder).and_then(|record| list::etcd(&record.fields, builder))
            })
        }
        name => {
            let path = Path::default().entry(name, Leaf::Text)?;
            if builder.options.nesting == Nesting::Flatten {
                return reader.leaves(&path, builder);
            }
            let first = reader.peek()?;
            if matches!(first, Some(b'{' | b'[')) && name != "header" {
                builder.note("Nested values are stored as JSON text. For one key per leaf, add --flatten.");
            }
            let leaf = if first == Some(b'"') {
                Leaf::Text
            } else {
                Leaf::Literal
            };
            builder.leaf(&path, reader.text()?.as_bytes(), leaf)
        }
    }
}

fn record(reader: &mut Reader<'_>, builder: &mut Builder<'_>) -> Result<Record> {
    reader.peek()?;
    builder.state.line = reader.line;
    reader.record()
}
