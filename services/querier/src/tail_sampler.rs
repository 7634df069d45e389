//! Shares the search for a tail sampler between the routes and the viewers of a page.

use std::ops::Range;

use clew_analysis::TenantReader;
use clew_analysis::services::DetectedSampler;
use clew_coordinator::ReadFreshness;
use clew_model::TenantId;
use clew_rollup::Minute;

use crate::http::error::ApiError;
use crate::http::query::QueryOutcome;
use crate::http::results_cache::{CacheableResult, ResultKey};
use crate::state::QuerierState;

/// The tail sampler that has recorded no weights in some minutes. If the search fails, the result is
/// partial, and so is every response whose shares depend on it.
pub(crate) async fn find_sampler(
    api: &QuerierState,
    tenants: &[TenantId],
    minutes: &Range<Minute>,
) -> QueryOutcome<Option<DetectedSampler>> {
    let (clock, minutes) = (&api.deps.clock, DetectedSampler::searched_minutes(minutes));
    let freshness = ReadFreshness::current().unwrap_or_else(|| ReadFreshness::new(clock, None));
    let key = ResultKey::of_request("tail_sampler", tenants, &minutes);
    let search = Box::pin(async move {
        let reader = TenantReader::new(&api.coordinator, tenants);
        Ok::<_, ApiError>(DetectedSampler::find_or_mark(reader, minutes).await)
    });
    Ok(Box::pin(api.samplers.get_or_run(key, clock, &freshness, search)).await?.body)
}

impl CacheableResult for Option<DetectedSampler> {
    /// Its names are those of a few traces, and fit into the least size of an entry.
    fn bytes(&self) -> usize {
        size_of::<Self>()
    }
}
