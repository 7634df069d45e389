//! Determines the tenants whose data a request may read.

use clew_api::params::{TenantPolicy, parse_tenants};
use clew_model::{TENANT_HEADER, TenantId};
use http::{HeaderMap, HeaderValue};

use super::error::ApiError;
use crate::config::QuerierConfig;

/// The tenants of a request, sorted and without duplicates. There is always at least one.
pub(crate) fn request_tenants(
    headers: &HeaderMap,
    config: &QuerierConfig,
) -> Result<Vec<TenantId>, ApiError> {
    let policy = match (config.multitenancy_enabled, config.multi_tenant_queries_enabled) {
        (false, _) => TenantPolicy::Disabled,
        (true, false) => TenantPolicy::One,
        (true, true) => TenantPolicy::Federated { max: config.tenants_per_query_max },
    };
    let header = headers.get(TENANT_HEADER).map(HeaderValue::as_bytes);
    Ok(parse_tenants(header.unwrap_or_default(), policy)?)
}

/// The tenant of a request that cannot be for several. `refusal` is the message if it is.
pub(crate) fn single_tenant(
    headers: &HeaderMap,
    config: &QuerierConfig,
    refusal: &str,
) -> Result<TenantId, ApiError> {
    let tenants = <[TenantId; 1]>::try_from(request_tenants(headers, config)?);
    tenants.map(|[tenant]| tenant).map_err(|_| ApiError::bad_request(refusal))
}

#[cfg(test)]
mod tests {
    use http::StatusCode;

    use super::*;

    fn parse(header: Option<&[u8]>, config: &QuerierConfig) -> Result<Vec<String>, ApiError> {
        let mut headers = HeaderMap::new();
        if let Some(header) = header {
            headers.insert(TENANT_HEADER, HeaderValue::from_bytes(header).unwrap());
        }
        request_tenants(&headers, config).map(|ids| ids.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn without_multitenancy_the_header_is_ignored() {
        let config = QuerierConfig::default();
        assert_eq!(parse(Some(b"a/b"), &config), Ok(vec!["single-tenant".to_owned()]));
        assert_eq!(parse(None, &config), Ok(vec!["single-tenant".to_owned()]));
    }

    #[test]
    fn the_header_is_checked() {
        let config = QuerierConfig {
            multitenancy_enabled: true,
            tenants_per_query_max: 3,
            ..QuerierConfig::default()
        };
        assert_eq!(parse(Some(b"b|a|b"), &config), Ok(vec!["a".to_owned(), "b".to_owned()]));
        assert_eq!(parse(Some(b"*"), &config), Ok(vec!["*".to_owned()]));
        let missing = parse(None, &config).unwrap_err();
        assert_eq!(
            (missing.status, missing.message.as_str()),
            (StatusCode::UNAUTHORIZED, "no org id")
        );
        assert_eq!(parse(Some(b""), &config).unwrap_err().status, StatusCode::UNAUTHORIZED);
        let long = "a".repeat(151);
        for bad in [&b"a|"[..], b"|", b"a||b", b"a/b", b"..", b"\xff", b"a|b|c|d", long.as_bytes()]
        {
            assert_eq!(parse(Some(bad), &config).unwrap_err().status, StatusCode::BAD_REQUEST);
        }
        let alone = QuerierConfig { multi_tenant_queries_enabled: false, ..config };
        assert_eq!(parse(Some(b"a|b"), &alone).unwrap_err().status, StatusCode::BAD_REQUEST);
        assert_eq!(parse(Some(b"a"), &alone), Ok(vec!["a".to_owned()]));
    }
}
