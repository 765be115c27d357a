//! Targets for settings, tokens and other short texts.

pub(crate) mod flags;
pub(crate) mod text_parsers;
pub(crate) mod tokens;
pub(crate) mod values;
pub(crate) mod yaml;
