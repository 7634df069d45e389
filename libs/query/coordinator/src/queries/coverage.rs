//! Tells callers that count spans themselves where in a time range spans are gone.

use clew_model::{TenantId, TimeRange};
use clew_runtime::ServiceError;
use futures::FutureExt;
use futures::stream::{self, StreamExt};

use crate::coordinator::QueryCoordinator;
use crate::partial::missing::MissingSources;
use crate::snapshot::coverage::SpanCoverage;
use crate::snapshot::tenant::TenantSnapshot;

/// The number of footers that are read concurrently.
const FOOTERS_AT_ONCE: usize = 32;

impl QueryCoordinator {
    async fn catalog_snapshots(
        &self,
        tenants: &[TenantId],
        missing: &mut MissingSources,
    ) -> Result<Vec<TenantSnapshot>, ServiceError> {
        let mut snapshots = Vec::new();
        for tenant in tenants {
            let view = self.context.snapshots.views.fresh_view(tenant, missing).await?;
            snapshots.push(TenantSnapshot::without_heads(&view, tenant));
        }
        Ok(snapshots)
    }

    /// The ID of the latest deletion that the catalog knows for these tenants, or 0.
    ///
    /// # Errors
    /// [`ServiceError`] if the catalog cannot be read.
    pub async fn last_deletion(&self, tenants: &[TenantId]) -> Result<u64, ServiceError> {
        let snapshots = self.catalog_snapshots(tenants, &mut MissingSources::default()).await?;
        let deletions = snapshots.iter().flat_map(|snapshot| snapshot.view.deletions());
        let own = deletions.filter(|deletion| tenants.contains(&deletion.tenant));
        Ok(own.map(|deletion| deletion.id.0).max().unwrap_or(0))
    }

    /// Where in `range` spans have expired, according to the catalog.
    ///
    /// # Errors
    /// [`ServiceError`] if the catalog cannot be read.
    pub async fn expired_spans(
        &self,
        tenants: &[TenantId],
        range: TimeRange,
        missing: &mut MissingSources,
    ) -> Result<SpanCoverage, ServiceError> {
        let (snapshots, mut all) =
            (self.catalog_snapshots(tenants, missing).await?, SpanCoverage::default());
        snapshots.iter().for_each(|snapshot| all.merge(snapshot.coverage(range)));
        Ok(SpanCoverage { expired: all.expired, ..SpanCoverage::default() })
    }

    /// Where in `range` spans are gone, according to the catalog and the footers of blocks.
    ///
    /// # Errors
    /// [`ServiceError`] if the catalog cannot be read.
    pub async fn span_coverage(
        &self,
        tenants: &[TenantId],
        range: TimeRange,
        missing: &mut MissingSources,
    ) -> Result<SpanCoverage, ServiceError> {
        let mut coverage = SpanCoverage::default();
        for snapshot in self.catalog_snapshots(tenants, missing).await? {
            coverage.merge(snapshot.coverage(range));
            let blocks = snapshot.blocks_in(range);
            let sources = self.context.blocks.sources(&blocks);
            let sources = Vec::from_iter(sources.iter().filter_map(|source| source.as_block()));
            let reads = Vec::from_iter(sources.iter().map(|it| it.thinned_period().boxed()));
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
