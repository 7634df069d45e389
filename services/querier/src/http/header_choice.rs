//! Request headers that choose between two values.

use http::HeaderMap;

use super::error::ApiError;

/// The choice that a header names, in any letter case.
pub(crate) fn choose<T: Copy>(
    headers: &HeaderMap,
    name: &str,
    choices: [(&str, T); 2],
) -> Result<Option<T>, ApiError> {
    let Some(value) = headers.get(name) else { return Ok(None) };
    let value = String::from_utf8_lossy(value.as_bytes());
    match choices.iter().find(|(word, _)| value.trim().eq_ignore_ascii_case(word)) {
        Some((_, choice)) => Ok(Some(*choice)),
        None => {
            let [(one, _), (other, _)] = choices;
            Err(ApiError::bad_request(format!(
                "invalid header {name}: {value:?}; use {one} or {other}"
            )))
        }
    }
}
