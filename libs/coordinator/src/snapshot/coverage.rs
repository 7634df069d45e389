//! Which part of a time range has lost spans to retention or sampling. Rollups still count these, so
//! only responses that are computed from spans have to say so.

use clew_model::time::format_rfc3339;
use clew_model::{TenantId, TimeInterval, UnixNanos, inject_bug};
use clew_runtime::ServiceError;
use futures::stream::{self, StreamExt};

use super::tenant::TenantSnapshot;
use crate::coordinator::QueryCoordinator;
use crate::partial::missing::{ESTIMATED, EXPIRED, MissingSources, THINNED};
use crate::request::RequestRange;

/// The number of footers that are read concurrently.
const FOOTERS_AT_ONCE: usize = 32;

/// The periods in which spans may be gone. An unknown interval means that none are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SpanCoverage {
    pub expired: TimeInterval,
    pub thinned: TimeInterval,
}

impl SpanCoverage {
    pub(crate) fn merge(&mut self, other: SpanCoverage) {
        self.expired = self.expired.covering(other.expired);
        self.thinned = self.thinned.covering(other.thinned);
    }

    pub(crate) fn add_expired(&mut self, period: TimeInterval, range: RequestRange) {
        self.expired = self.expired.covering(clip(period, range));
    }

    pub(crate) fn add_thinned(&mut self, period: TimeInterval, range: RequestRange) {
        inject_bug!("bug::thinned_is_whole", return);
        self.thinned = self.thinned.covering(clip(period, range));
    }

    /// Marks a response that needs all spans.
    pub fn report(&self, missing: &mut MissingSources) {
        self.report_as(THINNED, "sampling has thinned them", missing);
    }

    /// Marks a response that extrapolates from the spans that are left.
    pub fn report_estimates(&self, missing: &mut MissingSources) {
        let why = "sampling has thinned them, so values are estimated from those that are left";
        self.report_as(ESTIMATED, why, missing);
    }

    fn report_as(&self, reason: &'static str, why: &str, missing: &mut MissingSources) {
        let expired = (self.expired, EXPIRED, "they have expired (retention)");
        for (period, reason, why) in [expired, (self.thinned, reason, why)] {
            if period.is_known() {
                let [start, end] = [period.start, period.end].map(UnixNanos).map(format_rfc3339);
                missing.add(reason, format!("spans between {start} and {end}"), why);
            }
        }
    }
}

/// The part of `period` in `range`.
fn clip(period: TimeInterval, range: RequestRange) -> TimeInterval {
    let (start, end) = (period.start.max(range.start.0), period.end.min(range.end.0));
    if start <= end { TimeInterval { start, end } } else { TimeInterval::default() }
}

impl QueryCoordinator {
    /// Where in `range` spans have expired, according to the catalog.
    ///
    /// # Errors
    /// [`ServiceError`] if the catalog cannot be read.
    pub async fn expired_spans(
        &self,
        tenants: &[TenantId],
        range: RequestRange,
        missing: &mut MissingSources,
    ) -> Result<SpanCoverage, ServiceError> {
        let mut coverage = SpanCoverage::default();
        for tenant in tenants {
            let view = self.views.fresh_view(tenant, missing).await?;
            coverage.merge(TenantSnapshot::without_heads(&view, tenant).coverage(range));
        }
        Ok(SpanCoverage { expired: coverage.expired, ..SpanCoverage::default() })
    }

    /// Where in `range` spans are gone, according to the catalog and the footers of blocks.
    ///
    /// # Errors
    /// [`ServiceError`] if the catalog cannot be read.
    pub async fn span_coverage(
        &self,
        tenants: &[TenantId],
        range: RequestRange,
        missing: &mut MissingSources,
    ) -> Result<SpanCoverage, ServiceError> {
        let mut coverage = SpanCoverage::default();
        for tenant in tenants {
            let view = self.views.fresh_view(tenant, missing).await?;
            let snapshot = TenantSnapshot::without_heads(&view, tenant);
            coverage.merge(snapshot.coverage(range));
            let blocks = snapshot.blocks_in(range, 0, false);
            let sources = self.blocks.sources(&blocks);
            let reads = Vec::from_iter(sources.iter().map(|source| source.thinned_period()));
            let periods: Vec<_> = stream::iter(reads).buffered(FOOTERS_AT_ONCE).collect().await;
            for (block, period) in blocks.iter().zip(periods) {
                match period {
                    Ok(period) => coverage.add_thinned(period.unwrap_or_default(), range),
                    Err(error) => missing.add("block", block.display_name(), error.to_string()),
                }
            }
        }
        Ok(coverage)
    }
}
