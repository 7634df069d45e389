//! The limits that apply to the queries of a tenant: those in the settings, and the tenant's own.
//! The latter can change at any time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::TenantLimits;
use clew_coordinator::request::SearchRequest;
use clew_coordinator::{QueryConfig, ReadRouter, TenantLimit};
use clew_engine::TOO_MANY_SERIES;
use clew_model::TenantId;
use clew_runtime::units::HumanDuration;
use clew_runtime::{MetricsRegistry, ServiceError};
use http::StatusCode;
use parking_lot::Mutex;
use prometheus::IntCounterVec;

use crate::config::QuerierConfig;
use crate::http::error::ApiError;

/// Maximum number of tenants with their own label in the metrics. Others are counted together.
const LABELS_MAX: usize = 1_000;

/// The label for all others. It contains a space, so it is not a valid tenant ID.
const OTHER_TENANTS: &str = "other tenants";

pub(crate) struct TenantQueryLimits {
    general: QueryConfig,
    queries_max: usize,
    queries_percent: u32,
    router: Arc<dyn ReadRouter>,
    refused: IntCounterVec,
    labels: Mutex<BTreeSet<TenantId>>,
}

impl TenantQueryLimits {
    pub(crate) fn new(
        config: &QuerierConfig,
        router: Arc<dyn ReadRouter>,
        metrics: &MetricsRegistry,
    ) -> TenantQueryLimits {
        let refused = metrics.counters(
            "clew_querier_limited_queries_total",
            "Queries rejected because of a limit that can be set per tenant.",
            &["tenant", "limit"],
        );
        TenantQueryLimits {
            general: config.query.clone(),
            queries_max: config.concurrent_queries_max,
            queries_percent: config.tenant_queries_percent,
            router,
            refused,
            labels: Mutex::default(),
        }
    }

    /// The limits of a query over these tenants. The strictest ones apply.
    pub(crate) fn for_tenants(&self, tenants: &[TenantId]) -> QueryConfig {
        let (own, general) = (self.overrides(tenants), &self.general);
        let strictest = |general: HumanDuration, field: fn(&TenantLimits) -> Option<Duration>| {
            let limits = own.iter().map(|own| field(own).unwrap_or(general.0));
            HumanDuration(limits.filter(|limit| !limit.is_zero()).min().unwrap_or_default())
        };
        let series = own_series_max(&own).and_then(|max| u32::try_from(max).ok());
        QueryConfig {
            search_range_max: strictest(general.search_range_max, |own| own.search_range_max),
            metrics_range_max: strictest(general.metrics_range_max, |own| own.metrics_range_max),
            tenant_series_max: series,
            tenant_search_range_max: own_search_range_max(&own).map(HumanDuration),
            ..general.clone()
        }
    }

    /// The share of concurrent queries, and of their memory, for queries over these tenants.
    pub(crate) fn percent(&self, tenants: &[TenantId]) -> u32 {
        let own = self.overrides(tenants);
        let percents = own.iter().map(|own| own.queries_percent.unwrap_or(self.queries_percent));
        percents.filter(|percent| *percent > 0).min().unwrap_or(100)
    }

    /// Maximum number of concurrent queries over these tenants.
    pub(crate) fn queries_at_once(&self, tenants: &[TenantId]) -> usize {
        (self.queries_max.saturating_mul(self.percent(tenants) as usize) / 100).max(1)
    }

    /// Rejects a search without a time range if one of the tenants has a limit for it.
    ///
    /// # Errors
    /// If the range is missing.
    pub(crate) fn check_search(
        &self,
        tenants: &[TenantId],
        request: SearchRequest,
    ) -> Result<SearchRequest, ApiError> {
        let longest = own_search_range_max(&self.overrides(tenants));
        let Some(longest) = longest.filter(|_| request.range.is_none()) else { return Ok(request) };
        let (longest, limit) = (HumanDuration(longest), TenantLimit::SearchRange);
        let message = format!(
            "start and end are missing: a search can cover {longest} at most ({limit}), not \
             all time"
        );
        Err(ApiError::bad_request(message).with_limit(limit))
    }

    /// Converts the error of a metrics query, naming the tenant's series limit if that was the
    /// cause. The engine does not know whose limit it has reached.
    pub(crate) fn to_api_error(&self, tenants: &[TenantId], error: ServiceError) -> ApiError {
        let own = own_series_max(&self.overrides(tenants));
        let own = own.filter(|max| *max < u64::from(self.general.traceql_series_max()));
        match own.filter(|_| error.reason == TOO_MANY_SERIES) {
            Some(max) => too_many_series(&format!("more than {max}"), max),
            None => error.into(),
        }
    }

    /// Checks the result of a metrics query. Quantiles and comparisons can have more series than
    /// the engine has counted.
    ///
    /// # Errors
    /// If there are more series than one of the tenants is allowed.
    pub(crate) fn check_series(&self, tenants: &[TenantId], found: usize) -> Result<(), ApiError> {
        let Some(max) = own_series_max(&self.overrides(tenants)) else { return Ok(()) };
        if found as u64 <= max {
            return Ok(());
        }
        Err(too_many_series(&found.to_string(), max))
    }

    /// Counts a rejected query, if a limit was the reason.
    pub(crate) fn count(&self, tenants: &[TenantId], error: &ApiError) {
        let Some(limit) = error.limit else { return };
        let mut labels = self.labels.lock();
        for tenant in tenants {
            if labels.len() < LABELS_MAX {
                labels.insert(tenant.clone());
            }
            let label = if labels.contains(tenant) { tenant.as_str() } else { OTHER_TENANTS };
            self.refused.with_label_values(&[label, limit.as_str()]).inc();
        }
    }

    fn overrides(&self, tenants: &[TenantId]) -> Vec<TenantLimits> {
        tenants.iter().map(|tenant| self.router.limits(tenant)).collect()
    }
}

fn too_many_series(found: &str, max: u64) -> ApiError {
    let message = format!(
        "the query has {found} series, the limit is {max} ({}); group by fields with fewer values, or \
         select fewer spans",
        TenantLimit::Series
    );
    ApiError::new(StatusCode::BAD_REQUEST, message).with_limit(TenantLimit::Series)
}

fn own_search_range_max(own: &[TenantLimits]) -> Option<Duration> {
    own.iter().filter_map(|own| own.search_range_max).filter(|longest| !longest.is_zero()).min()
}

fn own_series_max(own: &[TenantLimits]) -> Option<u64> {
    own.iter().filter_map(|own| own.series_max).filter(|max| *max > 0).min()
}

#[cfg(test)]
mod tests {
    use clew_coordinator::LeaderConnection;
    use clew_model::ErrorKind;
    use clew_model::TimeRange;
    use clew_ring::ShardId;

    use super::*;

    /// Tenant `a` has limits, and tenant `free` has none.
    struct FixedLimitsRouter;

    impl ReadRouter for FixedLimitsRouter {
        fn leader(&self, _: ShardId) -> Option<LeaderConnection> {
            None
        }

        fn limits(&self, tenant: &TenantId) -> TenantLimits {
            match tenant.as_str() {
                "a" => TenantLimits {
                    search_range_max: Some(Duration::from_secs(60)),
                    series_max: Some(5),
                    queries_percent: Some(1),
                    ..TenantLimits::default()
                },
                "free" => TenantLimits {
                    search_range_max: Some(Duration::ZERO),
                    series_max: Some(0),
                    queries_percent: Some(0),
                    ..TenantLimits::default()
                },
                _ => TenantLimits::default(),
            }
        }
    }

    fn default_limits(metrics: &MetricsRegistry) -> TenantQueryLimits {
        TenantQueryLimits::new(&QuerierConfig::default(), Arc::new(FixedLimitsRouter), metrics)
    }

    #[test]
    fn the_strictest_limit_of_all_tenants_counts() {
        let metrics = MetricsRegistry::new();
        let config = QuerierConfig { tenant_queries_percent: 50, ..QuerierConfig::default() };
        let limits = TenantQueryLimits::new(&config, Arc::new(FixedLimitsRouter), &metrics);
        let of = |names: &[&str]| {
            let tenants: Vec<_> = names.iter().map(|name| TenantId::parse(name).unwrap()).collect();
            let query = limits.for_tenants(&tenants);
            let at_once = limits.queries_at_once(&tenants);
            (query.search_range_max.0.as_secs(), query.traceql_series_max(), at_once)
        };
        let week = 168 * 3_600;
        assert_eq!(of(&["b"]), (week, 10_000, 32));
        assert_eq!(of(&["a"]), (60, 5, 1));
        assert_eq!(of(&["free"]), (0, 10_000, 64));
        assert_eq!(of(&["free", "b"]), (week, 10_000, 32));
        assert_eq!(of(&["a", "b", "free"]), (60, 5, 1));
    }

    #[test]
    fn a_limited_search_needs_a_range() {
        let limits = default_limits(&MetricsRegistry::new());
        let check = |name: &str, range| {
            let request = SearchRequest { range, ..SearchRequest::default() };
            limits.check_search(&[TenantId::parse(name).unwrap()], request)
        };
        let refused = check("a", None).unwrap_err();
        assert!(refused.message.contains("1m at most (search_range_max)"), "{refused:?}");
        assert!(check("a", Some(TimeRange::ALL)).is_ok());
        assert!(check("b", None).is_ok() && check("free", None).is_ok());
    }

    #[test]
    fn refused_queries_are_counted_for_each_tenant() {
        let metrics = MetricsRegistry::new();
        let limits = default_limits(&metrics);
        let tenants = ["a", "b"].map(|name| TenantId::parse(name).unwrap());
        assert_eq!(limits.check_series(&tenants, 5), Ok(()));
        assert_eq!(limits.check_series(&tenants[1..], 6), Ok(()));
        let error = limits.check_series(&tenants, 6).unwrap_err();
        assert!(error.message.contains("6 series, the limit is 5 (series_max)"), "{error:?}");
        limits.count(&tenants, &error);
        limits.count(&tenants, &ApiError::bad_request("no limit"));
        // The error only names a limit if it is the tenant's own.
        let error = || ServiceError::new(ErrorKind::Invalid, TOO_MANY_SERIES, "the engine's words");
        let own = limits.to_api_error(&tenants, error());
        assert!(own.limit.is_some() && own.message.contains("more than 5 series"), "{own:?}");
        let general = limits.to_api_error(&tenants[1..], error());
        assert_eq!((general.limit, &*general.message), (None, "the engine's words"));
        let text = metrics.render().unwrap();
        for tenant in ["a", "b"] {
            let line = format!("{{limit=\"series_max\",tenant=\"{tenant}\"}} 1");
            assert!(text.contains(&line), "{text}");
        }
    }
}
