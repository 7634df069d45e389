//! The decoded parameters of a URL.

use std::fmt::Display;
use std::ops::RangeBounds;
use std::str::FromStr;
use std::time::Duration;

use clew_api::ScopeQuery;
use clew_api::params::{self, LimitBounds, ParamError, TimeExpr, TimeRangeParams};
use http::request::Parts;
use http::{Uri, header};
use percent_encoding::percent_decode_str;

use super::error::ApiError;

/// Maximum number of parameters in a request.
const PARAMETERS_MAX: usize = 1_000;

/// Decoded names and values in their original order.
#[derive(Debug, Clone, Default)]
pub(crate) struct QueryParams(Vec<(String, String)>);

impl QueryParams {
    /// Decodes a query string. `+` is a space, and a `%` that is not part of an escape stands for
    /// itself.
    pub(crate) fn parse(query: &str) -> Result<QueryParams, ApiError> {
        // The parser would replace invalid bytes, and so change what is searched for.
        if percent_decode_str(query).decode_utf8().is_err() {
            return Err(ApiError::bad_request("the query string is not valid UTF-8"));
        }
        let pairs = form_urlencoded::parse(query.as_bytes()).into_owned();
        let pairs = Vec::from_iter(pairs.take(PARAMETERS_MAX + 1));
        if pairs.len() > PARAMETERS_MAX {
            return Err(ApiError::bad_request(format!("more than {PARAMETERS_MAX} parameters")));
        }
        Ok(QueryParams(pairs))
    }

    pub(crate) fn from_url(uri: &Uri) -> Result<QueryParams, ApiError> {
        QueryParams::parse(uri.query().unwrap_or(""))
    }

    /// The parameters of the URL, and those of the body if it is a form.
    pub(crate) fn from_url_and_form(head: &Parts, body: &[u8]) -> Result<QueryParams, ApiError> {
        let Parts { uri, headers, .. } = head;
        let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let media_type = content_type.and_then(|value| value.split(';').next()).unwrap_or("");
        let is_form = media_type.trim().eq_ignore_ascii_case("application/x-www-form-urlencoded");
        let form = match is_form {
            true => str::from_utf8(body)
                .map_err(|_| ApiError::bad_request("the form is not valid UTF-8"))?,
            false => "",
        };
        QueryParams::parse(&format!("{}&{form}", uri.query().unwrap_or("")))
    }

    /// Creates parameters that did not come from a URL.
    pub(crate) fn from_pairs<'a>(
        pairs: impl IntoIterator<Item = (&'a str, String)>,
    ) -> QueryParams {
        QueryParams(pairs.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }

    /// The first value with this name, or `None` if it is missing or empty.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().find(|(given, _)| given == name)?;
        (!found.1.is_empty()).then_some(found.1.as_str())
    }

    pub(crate) fn text(&self, name: &str) -> Option<String> {
        self.get(name).map(str::to_owned)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Passes the name and its value, if it has one, to a parser of [`params`].
    pub(crate) fn parse_with<T>(
        &self,
        name: &str,
        parse: impl FnOnce(&str, &str) -> Result<T, ParamError>,
    ) -> Result<Option<T>, ApiError> {
        Ok(self.get(name).map(|text| parse(name, text)).transpose()?)
    }

    pub(crate) fn limit(&self, bounds: LimitBounds) -> Result<usize, ApiError> {
        Ok(bounds.parse(self.get("limit"))?)
    }

    pub(crate) fn integer<T: FromStr + PartialOrd + Display>(
        &self,
        name: &str,
        allowed: impl RangeBounds<T>,
    ) -> Result<Option<T>, ApiError> {
        self.parse_with(name, |name, text| params::parse_integer(name, text, allowed))
    }

    /// The values of a parameter that may be repeated.
    pub(crate) fn all(&self, name: &str) -> Vec<String> {
        self.iter().filter(|(key, _)| *key == name).map(|(_, value)| value.to_owned()).collect()
    }

    /// A boolean that is false by default.
    pub(crate) fn flag(&self, name: &str) -> Result<bool, ApiError> {
        Ok(self.parse_with(name, params::parse_bool)?.unwrap_or(false))
    }

    pub(crate) fn time(&self, name: &str) -> Result<Option<TimeExpr>, ApiError> {
        self.parse_with(name, TimeExpr::parse)
    }

    pub(crate) fn duration(&self, name: &str) -> Result<Option<Duration>, ApiError> {
        self.parse_with(name, params::parse_duration)
    }

    pub(crate) fn step(&self) -> Result<Option<Duration>, ApiError> {
        self.parse_with("step", params::parse_step)
    }

    /// `environment` and `namespace`.
    pub(crate) fn scope(&self) -> ScopeQuery {
        ScopeQuery { environment: self.text("environment"), namespace: self.text("namespace") }
    }

    /// `start`, `end` and `since`. As in Tempo, `since` only counts without `start`.
    pub(crate) fn time_range(&self) -> Result<TimeRangeParams, ApiError> {
        let (start, end) = (self.time("start")?, self.time("end")?);
        let since = if start.is_none() { self.duration("since")? } else { None };
        Ok(TimeRangeParams { start, end, since })
    }
}

pub(crate) fn saturating_nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_are_decoded() {
        let parameters =
            QueryParams::parse("q=%7B+.a+%3D+%22b%26%22+%7D&limit=5&&flag&q=x&e=").unwrap();
        assert_eq!(parameters.get("q"), Some("{ .a = \"b&\" }"));
        assert_eq!(parameters.get("limit"), Some("5"));
        assert_eq!(parameters.get("flag"), None);
        assert_eq!(parameters.get("e"), None);
        assert_eq!(parameters.iter().count(), 5);
        assert_eq!(QueryParams::parse("a=100%&b=%zz").unwrap().get("a"), Some("100%"));
    }

    #[test]
    fn hostile_query_strings_are_refused() {
        assert!(QueryParams::parse("q=%ff").is_err());
        assert!(QueryParams::parse(&"a=1&".repeat(1_001)).is_err());
    }
}
