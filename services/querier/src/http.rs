//! What the HTTP APIs share: admission, tenants, parameters, responses and errors.

pub(crate) mod admission;
pub(crate) mod body;
pub(crate) mod error;
pub(crate) mod freshness;
pub(crate) mod header_choice;
pub(crate) mod limiter;
pub(crate) mod partial;
pub(crate) mod precondition;
pub(crate) mod query;
pub(crate) mod query_string;
pub(crate) mod reserved_body;
pub(crate) mod response;
pub(crate) mod results_cache;
pub(crate) mod tenant;

#[cfg(test)]
pub(crate) fn header_map(pairs: &[(&str, &str)]) -> http::HeaderMap {
    pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
}
