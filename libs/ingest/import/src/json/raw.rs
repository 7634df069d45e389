//! JSON in memory, taken apart without building its values, which take many times its size.

use serde::de::IgnoredAny;
use serde_json::{Deserializer, Value};

/// The longest text that is parsed into a [`Value`].
pub(crate) const VALUE_BYTES_MAX: usize = 2 << 20;

/// The text of a valid JSON value.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RawJson<'a>(&'a str);

impl<'a> RawJson<'a> {
    pub(crate) fn new(text: &'a str) -> Result<RawJson<'a>, String> {
        match serde_json::from_str::<IgnoredAny>(text) {
            Ok(_) => Ok(RawJson(text.trim_ascii())),
            Err(error) => Err(describe_error(&error)),
        }
    }

    pub(crate) const fn text(self) -> &'a str {
        self.0
    }

    pub(crate) fn parse(self) -> Result<Value, String> {
        parse_value(self.0)
    }

    /// The elements of an array. Any other value has none.
    pub(crate) fn elements(self) -> impl Iterator<Item = RawJson<'a>> {
        split_values(self.0.strip_prefix('[').unwrap_or_default())
    }

    /// The keys and values of an object. Any other value has none.
    pub(crate) fn members(self) -> impl Iterator<Item = (&'a str, RawJson<'a>)> {
        let mut values = split_values(self.0.strip_prefix('{').unwrap_or_default());
        std::iter::from_fn(move || Some((values.next()?.as_name()?, values.next()?)))
    }

    pub(crate) fn get(self, key: &str) -> Option<RawJson<'a>> {
        self.members().find(|(name, _)| *name == key).map(|(_, value)| value)
    }

    /// The content of a string, with its escapes unchanged.
    pub(crate) fn as_name(self) -> Option<&'a str> {
        self.0.strip_prefix('"')?.strip_suffix('"')
    }
}

pub(crate) fn parse_value(text: &str) -> Result<Value, String> {
    if text.len() > VALUE_BYTES_MAX {
        return Err(format!("a value has more than {VALUE_BYTES_MAX} bytes"));
    }
    serde_json::from_str(text).map_err(|error| describe_error(&error))
}

/// Parses a span that is an object, given the text of each value.
pub(super) fn parse_span<'a>(
    members: impl Iterator<Item = (&'a str, &'a str)> + Clone,
    parse: fn(&str) -> Result<Value, String>,
) -> Result<Value, String> {
    if members.clone().map(|(_, text)| text.len()).sum::<usize>() > VALUE_BYTES_MAX {
        return Err(format!("a span has more than {VALUE_BYTES_MAX} bytes"));
    }
    members.map(|(key, text)| Ok((key, parse(text)?))).collect()
}

fn describe_error(error: &serde_json::Error) -> String {
    format!("invalid JSON: {}", without_position(&error.to_string()))
}

/// A message of `serde_json` without its position, which is not that in the file.
pub(super) fn without_position(message: &str) -> &str {
    message.rsplit_once(" at line ").map_or(message, |(message, _)| message)
}

/// The values up to a closing bracket, which are separated by commas or colons.
fn split_values(mut rest: &str) -> impl Iterator<Item = RawJson<'_>> {
    std::iter::from_fn(move || {
        rest = rest.trim_start_matches([',', ':', ' ', '\t', '\r', '\n']);
        let mut values = Deserializer::from_str(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let value;
        (value, rest) = rest.split_at_checked(values.byte_offset())?;
        Some(RawJson(value))
    })
}
