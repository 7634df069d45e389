//! Tells operators when the rollup of a flushed block has lost detail to its cardinality limits.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use clew_block::{Block, BlockError};
use clew_model::TenantId;
use clew_rollup::ServiceOverflow;

use crate::shard::Shard;

/// Maximum number of services that are logged for one block.
const LOGGED_SERVICES_MAX: usize = 5;

/// What the rollup of one tenant's block has lost.
pub(crate) struct TenantOverflow {
    tenant: TenantId,
    /// The spans, calls and requests that have lost their name, service or edge.
    count: u64,
    /// Some of the services that have too many names.
    services: BTreeMap<Arc<str>, ServiceOverflow>,
}

impl TenantOverflow {
    pub(crate) fn read(block: &Block, bytes: &Bytes) -> Result<TenantOverflow, BlockError> {
        let (count, services) = block.rollup_overflow(bytes)?;
        Ok(TenantOverflow { tenant: block.footer().tenant.clone(), count, services })
    }
}

fn affected_spans(overflow: ServiceOverflow) -> u64 {
    overflow.replaced.saturating_add(overflow.dropped)
}

impl Shard {
    pub(crate) fn report_overflow(&self, overflow: &TenantOverflow) {
        let TenantOverflow { tenant, count, services } = overflow;
        if *count > 0 {
            self.metrics.overflow.add(tenant, *count);
        }
        if *count > 0 && services.is_empty() && self.log_limiter.should_log(tenant.as_str()) {
            tracing::warn!(
                %tenant,
                count,
                "too many series: metrics from spans add up the least frequent services or edges"
            );
        }
        let mut services = Vec::from_iter(services);
        services.sort_by_key(|(_, overflow)| std::cmp::Reverse(affected_spans(**overflow)));
        for (service, overflow) in services.into_iter().take(LOGGED_SERVICES_MAX) {
            if self.log_limiter.should_log(&format!("{tenant}/{service}")) {
                tracing::warn!(
                    %tenant,
                    service = &**service,
                    ids_replaced = overflow.replaced,
                    names_dropped = overflow.dropped,
                    "a service has too many span names: metrics from spans replace IDs in them, and \
                     drop the least frequent ones if that is not enough; its totals stay exact"
                );
            }
        }
    }
}
