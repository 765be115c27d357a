//! Parsers of the arguments that several commands have.

use crate::exit::{Failure, Result};
use bytes::Bytes;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

/// Returns an argument's bytes. Keys and values need not be text.
pub(crate) fn to_bytes(argument: &OsStr) -> Bytes {
    Bytes::copy_from_slice(argument.as_bytes())
}

/// Returns the only argument of a command as a prefix, which is empty if there is none.
pub(crate) fn optional_prefix(args: &[impl AsRef<OsStr>], command: &str) -> Result<Bytes> {
    match args {
        [] => Ok(Bytes::new()),
        [prefix] => Ok(to_bytes(prefix.as_ref())),
        _ => Err(Failure::arguments(format!(
            "{command} command accepts one argument as prefix"
        ))),
    }
}

/// Returns the only argument, or the usage error.
pub(crate) fn single<'a, T>(args: &'a [T], usage: &str) -> Result<&'a T> {
    match args {
        [one] => Ok(one),
        _ => Err(Failure::arguments(usage)),
    }
}

/// Fails if an argument is empty, which usually comes from an unset shell variable.
pub(crate) fn not_empty(argument: &str, what: &str) -> Result {
    if argument.is_empty() {
        return Err(Failure::arguments(format!(
            "{what} is empty, as from an unset variable"
        )));
    }
    Ok(())
}

/// Fails with the usage error if there are arguments.
pub(crate) fn none<T>(args: &[T], usage: &str) -> Result {
    match args {
        [] => Ok(()),
        _ => Err(Failure::arguments(usage)),
    }
}

/// Parses a member ID.
pub(crate) fn member_id(text: &str) -> Result<u64> {
    u64::from_str_radix(text, 16).map_err(|error| {
        let reason = number_error("ParseUint", text, error.kind());
        Failure::arguments(format!("bad member ID arg ({reason}), expecting ID in Hex"))
    })
}

/// Returns Go's message for an invalid number.
pub(crate) fn number_error(function: &str, text: &str, kind: &std::num::IntErrorKind) -> String {
    use std::num::IntErrorKind::{NegOverflow, PosOverflow};
    let reason = match kind {
        PosOverflow | NegOverflow => "value out of range",
        _ => "invalid syntax",
    };
    format!(
        "strconv.{function}: parsing {}: {reason}",
        crate::go::quote(text.as_bytes())
    )
}

/// Parses a consistency, `l` or `s`. Returns whether the endpoint may serve a read from its own state.
pub(crate) fn is_serializable(consistency: &str) -> Result<bool> {
    match consistency {
        "l" => Ok(false),
        "s" => Ok(true),
        _ => Err(Failure::feature(format!(
            "unknown consistency flag {}",
            crate::go::quote(consistency.as_bytes())
        ))),
    }
}

/// Returns key and range end for a single key, the range `[key, end)`, a prefix, or all keys from a key on.
pub(crate) fn key_range(
    key: &OsStr,
    end: Option<&OsString>,
    prefix: bool,
    from_key: bool,
) -> Result<(Bytes, Bytes)> {
    let everything = Bytes::from_static(&[0]);
    let key = to_bytes(key);
    match end {
        Some(_) if prefix || from_key => Err(Failure::arguments(
            "too many arguments, only accept one argument when `--prefix` or `--from-key` is set",
        )),
        Some(end) => Ok((key, to_bytes(end))),
        None if (prefix || from_key) && key.is_empty() => Ok((everything.clone(), everything)),
        None if prefix => {
            let end = rpc_client::kv::prefix_end(&key);
            Ok((key, end))
        }
        None if from_key => Ok((key, everything)),
        None => Ok((key, Bytes::new())),
    }
}
