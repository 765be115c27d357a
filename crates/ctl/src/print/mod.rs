//! Results as text, in etcdctl's output formats. Commands reach standard output only through the [`Printer`].

pub(crate) mod age;
pub(crate) mod attribution;
pub mod console;
mod fields;
mod format;
mod json;
mod protobuf;
mod report;
mod simple;
mod summary;
mod table;
pub(crate) mod terminal;
pub mod top;

pub use format::Format;
pub use report::{Health, Report};
pub use summary::Summary;

use crate::exit::report::Result;
use crate::output::{is_terminal, write_error_text, write_out, write_styled};
use std::fmt::Display;
use std::io::Write;

/// Returns a number with a noun whose plural ends in "s".
pub(crate) fn counted(count: impl Display, noun: &str) -> String {
    match count.to_string().as_str() {
        "1" => format!("1 {noun}"),
        count => format!("{count} {noun}s"),
    }
}

/// Prints results in the format that was asked for, and keeps everything else out of it.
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
    /// Returns a printer without further options.
    pub fn new(format: Format) -> Printer {
        Printer {
            format,
            hex: false,
            value_only: false,
            width: None,
        }
    }

    /// Prints a response. On a terminal, keys and values that are not text become readable.
    pub(crate) fn print(&self, report: &Report) -> Result {
        let bytes = match self.format {
            Format::Simple => simple::render(self, report, is_terminal()),
            _ => self.render(report),
        };
        Ok(write_out(&bytes?)?)
    }

    /// Returns the text of a response. Fails if the format does not support it.
    pub fn render(&self, report: &Report) -> Result<Vec<u8>> {
        match self.format {
            Format::Simple => simple::render(self, report, false),
            Format::Json => json::render(self.hex, report),
            Format::Fields => fields::render(self.hex, report),
            Format::Protobuf => protobuf::render(report),
            Format::Table => table::render(report, self.width).map(String::into_bytes),
        }
    }

    /// Prints any other result.
    pub fn summarize(&self, summary: &Summary) -> Result {
        write_out(self.render_summary(summary)?.as_bytes())?;
        self.write_text(&summary.advice)
    }

    /// Returns the text of a summary, without its advice.
    pub fn render_summary(&self, summary: &Summary) -> Result<String> {
        match self.format {
            Format::Simple => Ok(summary.text.clone()),
            Format::Json => summary.json(),
            Format::Fields => summary.fields(),
            Format::Table => summary.table(),
            Format::Protobuf => Err(self.format.unsupported()),
        }
    }

    /// Prints a line for people, such as progress. Only the simple format has it on standard output.
    pub fn say(&self, line: impl Display) -> Result {
        self.write_text(&format!("{line}\n"))
    }

    /// Like [`Printer::say`], without adding a newline.
    pub fn write_text(&self, text: &str) -> Result {
        match self.format {
            Format::Simple => write_out(text.as_bytes())?,
            _ => write_error_text(text),
        }
        Ok(())
    }

    /// Prints this program's own control sequences, in the simple format. The caller has escaped the text between them.
    pub(crate) fn draw(&self, styled: &str) -> Result {
        if self.format == Format::Simple {
            write_styled(styled.as_bytes())?;
        }
        Ok(())
    }

    /// Returns the destination of a file that is too large for a summary. The file must be in this printer's format.
    pub(crate) fn file(&self) -> impl Write + use<> {
        std::io::stdout()
    }
}
