//! What tenants have in the bucket, and for how long.

use std::cmp::Reverse;
use std::ops::Range;

use clew_block::Block;
use clew_model::{TenantBlock, TenantId, TimeRange, UnixNanos};
use clew_proto::metastore::v1::{TenantSettings, TenantsRequest};
use clew_runtime::{ServiceError, memory_budget};

use crate::coordinator::QueryCoordinator;
use crate::partial::missing::MissingSources;

/// The number of blocks whose tails stand for all of a range.
const TAILS_MAX: usize = 4;

/// What some blocks consist of.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct BlockComposition {
    /// The share of their bytes that stays whichever traces sampling removes: rollups and tails.
    pub fixed_share: f64,
    /// Whether sampling has removed traces from any.
    pub is_thinned: bool,
}

impl QueryCoordinator {
    /// Passes every block that the catalog lists to `add`, with the arrival of its last spans.
    ///
    /// # Errors
    /// [`ServiceError`] if the catalog cannot be read.
    pub async fn fold_blocks<T: Send + 'static>(
        &self,
        tenants: &[TenantId],
        mut sum: T,
        add: fn(&mut T, &TenantBlock, UnixNanos),
        missing: &mut MissingSources,
    ) -> Result<T, ServiceError> {
        for tenant in tenants {
            let view = self.context.snapshots.views.fresh_view(tenant, missing).await?;
            let tenant = tenant.clone();
            let fold = move || {
                for (object, block) in view.blocks(&tenant) {
                    add(&mut sum, block, object.data_at);
                }
                sum
            };
            sum = self.compute(fold).await?;
        }
        Ok(sum)
    }

    /// Whether the blocks of a range have so many spans that a first view of it should not read them all.
    ///
    /// # Errors
    /// [`ServiceError`] if the catalog cannot be read.
    pub async fn has_many_spans(
        &self,
        tenants: &[TenantId],
        range: TimeRange,
    ) -> Result<bool, ServiceError> {
        let (mut spans, many) = (0u64, self.context.config.estimate_above_spans);
        for tenant in tenants {
            // The reads that follow report what is missing.
            let missing = &mut MissingSources::default();
            let view = self.context.snapshots.views.fresh_view(tenant, missing).await?;
            for (_, block) in view.blocks_between(tenant, range.start, range.end) {
                spans = spans.saturating_add(block.spans);
                if spans > many {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// The composition of the largest blocks that overlap `range`.
    ///
    /// # Errors
    /// [`ServiceError`] if the catalog cannot be read, or memory is short.
    pub async fn block_composition(
        &self,
        tenant: &TenantId,
        range: TimeRange,
        missing: &mut MissingSources,
    ) -> Result<BlockComposition, ServiceError> {
        let view = self.context.snapshots.views.fresh_view(tenant, missing).await?;
        let mut blocks = Vec::from_iter(view.blocks_between(tenant, range.start, range.end));
        blocks.retain(|(object, _)| !object.is_rollup_only());
        blocks.sort_by_key(|(_, block)| Reverse(block.length));
        let (mut bytes, mut fixed_bytes, mut is_thinned) = (0, 0, false);
        let mut reservation = memory_budget::new_reservation();
        for (object, block) in blocks.into_iter().take(TAILS_MAX) {
            let (key, tail_length) = (object.key.to_string(), u64::from(block.tail_length));
            let end = block.offset.saturating_add(block.length);
            reservation.set(tail_length).await?;
            let opened =
                match self.bucket.get_range(&key, end.saturating_sub(tail_length)..end).await {
                    Ok(tail) => {
                        let open = move || Block::open_without_resources(&tail);
                        self.compute(open).await?.map_err(|error| error.to_string())
                    }
                    Err(error) => Err(error.to_string()),
                };
            match opened {
                Ok((opened, _)) => {
                    let length = |section: Range<u64>| section.end.saturating_sub(section.start);
                    bytes += block.length;
                    fixed_bytes += tail_length + opened.rollup_range().map_or(0, length);
                    is_thinned |= opened.footer().compaction_meta.is_downsampled;
                }
                Err(why) => missing.add("block", format!("block {key}"), why),
            }
        }
        Ok(BlockComposition { fixed_share: fixed_bytes as f64 / bytes.max(1) as f64, is_thinned })
    }

    /// The retention that was set for a tenant, in place of that of the compactors' settings.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub async fn tenant_retention(
        &self,
        tenant: &TenantId,
    ) -> Result<TenantSettings, ServiceError> {
        let all = self.compaction_client().tenants(TenantsRequest {}).await?.into_inner().tenants;
        Ok(all.into_iter().find(|own| own.tenant == tenant.as_str()).unwrap_or_default())
    }
}
