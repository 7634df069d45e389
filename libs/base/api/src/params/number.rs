//! Limits, other integers, and booleans.

use std::fmt::Display;
use std::ops::{Bound, RangeBounds};
use std::str::FromStr;

use super::ParamError;

/// How many results a route returns by default, and at most.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LimitBounds {
    pub default: usize,
    pub max: usize,
}

impl LimitBounds {
    /// Parses the parameter `limit`.
    ///
    /// # Errors
    /// Unless it is missing, or a number from 1 to the maximum.
    pub fn parse(self, text: Option<&str>) -> Result<usize, ParamError> {
        text.map_or(Ok(self.default), |text| parse_integer("limit", text, 1..=self.max))
    }
}

/// Parses an integer in a range such as `1..=100`, `0..` or `..`.
///
/// # Errors
/// If the text is no such number.
pub fn parse_integer<T: FromStr + PartialOrd + Display>(
    name: &str,
    text: &str,
    allowed: impl RangeBounds<T>,
) -> Result<T, ParamError> {
    text.trim().parse().ok().filter(|number| allowed.contains(number)).ok_or_else(|| {
        let advice = match (allowed.start_bound(), allowed.end_bound()) {
            (Bound::Included(min), Bound::Included(max)) => {
                format!("use a number from {min} to {max}")
            }
            (Bound::Included(min), _) => format!("use a whole number of at least {min}"),
            _ => "use a whole number".to_owned(),
        };
        ParamError::invalid(name, text, &advice)
    })
}

/// Parses a boolean in any spelling that Go's parser accepts.
///
/// # Errors
/// If the text is none of them.
pub fn parse_bool(name: &str, text: &str) -> Result<bool, ParamError> {
    match text.trim().to_ascii_lowercase().as_str() {
        "1" | "t" | "true" => Ok(true),
        "0" | "f" | "false" => Ok(false),
        _ => Err(ParamError::invalid(name, text, "use true or false")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_includes_its_maximum() {
        let bounds = LimitBounds { default: 5, max: 10 };
        assert_eq!(
            [None, Some("1"), Some(" 10")].map(|text| bounds.parse(text)),
            [5, 1, 10].map(Ok)
        );
        for text in ["0", "11", "-1", "1.5", "many", "99999999999999999999999"] {
            let expected = format!("invalid limit: \"{text}\"; use a number from 1 to 10");
            assert_eq!(bounds.parse(Some(text)).unwrap_err().to_string(), expected);
        }
    }
}
