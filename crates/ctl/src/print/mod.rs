//! Responses as text, in etcdctl's output formats.

pub(crate) mod age;
pub(crate) mod attribution;
pub mod console;
mod fields;
mod json;
mod protobuf;
mod report;
mod simple;
mod table;
pub(crate) mod terminal;
pub mod top;

pub use report::{Health, Report};

use crate::exit::report::{Failure, Result};
use std::io::IsTerminal;

/// Output format (`--write-out`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(missing_docs)]
pub enum Format {
    Simple,
    Json,
    Fields,
    Protobuf,
    Table,
}

/// Settings for formatting responses.
#[derive(Clone, Copy, Debug)]
pub struct Printer {
    /// `--write-out`.
    pub format: Format,
    /// `--hex`.
    pub hex: bool,
    /// `--print-value-only`.
    pub value_only: bool,
    /// Largest width of a table. `None` if the output is not a terminal, so that scripts get every column.
    pub width: Option<usize>,
}

impl Printer {
    /// Like [`Printer::render`], but if standard output is a terminal, keys and values that are not text become readable.
    pub(crate) fn render_for_stdout(&self, report: &Report) -> Result<Vec<u8>> {
        match self.format {
            Format::Simple => simple::render(self, report, std::io::stdout().is_terminal()),
            _ => self.render(report),
        }
    }

    /// Returns the text for standard output. Fails if the format does not support the response.
    pub fn render(&self, report: &Report) -> Result<Vec<u8>> {
        match self.format {
            Format::Simple => simple::render(self, report, false),
            Format::Json => json::render(self.hex, report),
            Format::Fields => fields::render(self.hex, report),
            Format::Protobuf => protobuf::render(report),
            Format::Table => table::render(report, self.width).map(String::into_bytes),
        }
    }
}

impl Format {
    /// Parses the value of the flag.
    pub fn parse(text: &str) -> Result<Format> {
        match text {
            "simple" => Ok(Format::Simple),
            "json" => Ok(Format::Json),
            "fields" => Ok(Format::Fields),
            "protobuf" => Ok(Format::Protobuf),
            "table" => Ok(Format::Table),
            _ => Err(Failure::feature("unsupported output format")),
        }
    }
}
