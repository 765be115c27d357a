//! Commands from a pipe or a file.
//!
//! Commands do not inherit the script as standard input: they would read more than they need, and the next commands
//! would be lost. Only `txn` gets lines, up to the empty one that ends its third part.

use crate::line;
use crate::session::{CTL_NAMES, Outcome, Session};
use std::io::BufRead;

/// Executes lines until one fails or the input ends. Returns the exit code.
pub(crate) fn run(session: &mut Session) -> Result<u8, String> {
    let mut input = std::io::stdin().lock();
    let failed = |error| format!("cannot read the input: {error}");
    while let Some(line) = next_line(&mut input).map_err(failed)? {
        let text = match is_transaction(&line) {
            true => transaction(&mut input).map_err(failed)?,
            false => String::new(),
        };
        match session.execute(&line, Some(text)) {
            Outcome::Done(0) => {}
            Outcome::Done(code) => return Ok(code),
            Outcome::Exit => break,
        }
    }
    Ok(0)
}

fn is_transaction(line: &str) -> bool {
    let words = line::words(line).unwrap_or_default();
    let command = words.iter().find(|word| !CTL_NAMES.contains(&word.as_str()));
    command.is_some_and(|command| command.eq_ignore_ascii_case("txn"))
}

/// Reads comparisons, requests if they are true, and requests if they are not. An empty line ends each part.
fn transaction(input: &mut impl BufRead) -> std::io::Result<String> {
    let (mut text, mut parts) = (String::new(), 0);
    while parts < 3
        && let Some(line) = next_line(input)?
    {
        parts += i32::from(line.trim().is_empty());
        text.extend([&line, "\n"]);
    }
    Ok(text)
}

fn next_line(input: &mut impl BufRead) -> std::io::Result<Option<String>> {
    let mut line = Vec::new();
    let read = input.read_until(b'\n', &mut line)?;
    let text = String::from_utf8_lossy(&line);
    Ok((read > 0).then(|| text.trim_end_matches('\n').to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: commands after a transaction are lost.
    #[test]
    fn a_transaction_ends_with_its_third_part() {
        let mut input = "version(\"a\") = \"0\"\n\nput a 1\n\n\nget a".as_bytes();
        let text = transaction(&mut input).unwrap();
        assert_eq!(text, "version(\"a\") = \"0\"\n\nput a 1\n\n\n");
        assert_eq!(next_line(&mut input).unwrap().as_deref(), Some("get a"));
        assert_eq!(next_line(&mut input).unwrap(), None);
        assert!(is_transaction("quoratectl txn") && !is_transaction("get txn"));
    }
}
