//! Shares the search for a tail sampler between the routes and the viewers of a page.

use std::ops::Range;

use clew_analysis::TenantReader;
use clew_analysis::services::DetectedSampler;
use clew_model::TenantId;
use clew_rollup::Minute;

use crate::http::error::QueryOutcome;
use crate::http::results_cache::CacheableResult;
use crate::state::QuerierState;

/// The tail sampler that has recorded no weights in some minutes. If the search fails, the result is
/// partial, and so is every response whose shares depend on it.
pub(crate) async fn find_sampler(
    api: &QuerierState,
    tenants: &[TenantId],
    minutes: &Range<Minute>,
) -> QueryOutcome<Option<DetectedSampler>> {
    let minutes = DetectedSampler::searched_minutes(minutes);
    let search = Box::pin(async {
        let reader = TenantReader::new(&api.coordinator, tenants);
        Ok(DetectedSampler::find_or_mark(reader, minutes.clone()).await)
    });
    Box::pin(api.samplers.share(&api.deps.clock, tenants, &minutes, search)).await
}

impl CacheableResult for Option<DetectedSampler> {
    /// Its names are those of a few traces, and fit into the least size of an entry.
    fn bytes(&self) -> usize {
        size_of::<Self>()
    }
}
