//! The URLs that commands are given.

use reqwest::Url;

pub(crate) fn without_credentials(url: &Url) -> Url {
    let mut url = url.clone();
    // This only fails if there is no host.
    let _ = (url.set_username(""), url.set_password(None));
    url
}

/// Parses an address that was given with the option `flag`.
///
/// # Errors
/// A message for users.
pub(crate) fn url(flag: &str, text: &str) -> Result<Url, String> {
    let parsed = Url::parse(text).map_err(|error| format!("{flag}: {text:?}: {error}"))?;
    if !matches!(parsed.scheme(), "http" | "https") {
        return Err(format!("{flag}: {text:?} is not an http:// or https:// address"));
    }
    Ok(parsed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_urls_are_refused() {
        for wrong in ["", "localhost:4318", "ftp://a", "/v1/traces"] {
            assert!(url("--url", wrong).unwrap_err().starts_with("--url"), "{wrong}");
        }
        assert!(url("--url", "https://a/b").is_ok());
    }
}
