//! Finds the merged rollups that a snapshot can use.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clew_engine::RollupPlan;
use clew_model::inject_bug;
use clew_rollup::{FamilySet, MINUTE_NANOS, Minute, RollupSelection};

use super::key::{MergedRollupKey, parse_listing, tenant_prefix};
use super::period::time_range;
use crate::fanout::leaf_query::RollupLeafQuery;
use crate::fanout::scope::QueryScope;
use crate::rollup_cache::RollupReader;
use crate::rollup_cache::object::StoredRollup;
use crate::rollup_cache::plan::{MergedRollup, SumPlan, SumTerm, had_spans_near};

const LISTING_AGE_MAX: Duration = Duration::from_secs(30);

impl RollupReader<'_> {
    /// The merged rollups, and the plan with just these. There may be hundreds, so only those that a plan
    /// chooses are checked: their directories tell their steps, and the heads whether they are complete.
    pub(in crate::rollup_cache) async fn find_merged(
        self,
        plan: &RollupPlan,
        unreadable: &[Arc<str>],
    ) -> (Vec<MergedRollup>, SumPlan) {
        let (mut merged, mut checked) = (self.list_merged(plan).await, Vec::new());
        merged.retain(|of| !unreadable.contains(&of.stored.object));
        loop {
            let planned =
                SumPlan::new(&self.scope.snapshot.tenant, plan.selection(), &merged, None);
            let new =
                Vec::from_iter(planned.terms.iter().filter(|of| !checked.contains(*of)).cloned());
            if new.is_empty() {
                return (merged, planned);
            }
            let mut unusable = self.near_head_spans(plan, &new).await;
            merged.retain(|of| !unusable.contains(&of.stored));
            for of in merged.iter_mut().filter(|of| new.iter().any(|new| new.stored == of.stored)) {
                match self.store.directory(&of.stored).await {
                    Ok(directory) => of.resolution = of.resolution.max(directory.resolution()),
                    Err(error) => {
                        self.store.give_up(&of.stored, &error).await;
                        unusable.push(of.stored.clone());
                    }
                }
            }
            merged.retain(|of| !unusable.contains(&of.stored));
            checked.extend(new);
        }
    }

    /// Those of exactly the snapshot's blocks, with the shortest steps that they may have.
    async fn list_merged(self, plan: &RollupPlan) -> Vec<MergedRollup> {
        let QueryScope { context, snapshot, .. } = self.scope;
        let (minutes, bytes_min) =
            (&plan.selection().minutes, context.config.merge_rollups_above.0);
        if bytes_min == 0 || !snapshot.has_block_bytes(time_range(minutes), bytes_min) {
            return Vec::new();
        }
        let prefix = tenant_prefix(&snapshot.tenant);
        let listing = parse_listing(&*match self.store.cached_listing(&prefix, LISTING_AGE_MAX) {
            Some(listing) => listing,
            None => self.store.refresh_listing(&prefix).await,
        });
        let periods = listing.keys().map(|key| key.period);
        let periods =
            periods.filter(|of| of.start < minutes.end && minutes.start < of.minutes().end);
        let inputs =
            self.store.fingerprints.inputs(snapshot, periods, plan.options(), context.horizon());
        let current = inputs.into_iter().filter_map(|(period, inputs)| {
            let key = MergedRollupKey::new(&snapshot.tenant, period, inputs.fingerprint);
            let stored =
                StoredRollup { object: key.to_string().into(), bytes: 0..*listing.get(&key)? };
            Some(MergedRollup { stored, period, resolution: period.steps(false)[0] })
        });
        current.collect()
    }

    /// Of terms in ascending order, those near which a head has spans. Usually there are none, so all are
    /// checked together first, and then by halves.
    async fn near_head_spans(self, plan: &RollupPlan, terms: &[SumTerm]) -> Vec<StoredRollup> {
        let (mut found, mut pending) = (Vec::new(), vec![terms]);
        while let Some(terms @ [first, ..]) = pending.pop() {
            let end = terms.last().unwrap_or(first).minutes.end;
            match self.has_head_spans(plan, first.minutes.start..end).await {
                true if terms.len() == 1 => found.push(first.stored.clone()),
                true => pending.extend(terms.chunks(terms.len().div_ceil(2))),
                false => {}
            }
        }
        found
    }

    /// Whether a head may have spans within the trace horizon of these minutes.
    pub(super) async fn has_head_spans(self, plan: &RollupPlan, minutes: Range<Minute>) -> bool {
        inject_bug!("bug::merged_rollup_without_heads", return false);
        let QueryScope { context, snapshot, .. } = self.scope;
        if let Some(sums) = &snapshot.head_sums {
            return had_spans_near(sums, &minutes, context.horizon());
        }
        let horizon = u32::try_from(context.horizon().div_ceil(MINUTE_NANOS)).unwrap_or(u32::MAX);
        let probe = plan.with_selection(RollupSelection {
            minutes: minutes.start.saturating_sub(horizon)..minutes.end.saturating_add(horizon),
            families: FamilySet::NONE,
            ..RollupSelection::ALL
        });
        let mut heads = context.query_heads(snapshot, &RollupLeafQuery(&probe)).await;
        // Late log records may name failures, and are usage.
        if plan.counts_failures() || plan.counts_usage() {
            heads.extend(context.query_heads(&snapshot.logs(), &RollupLeafQuery(&probe)).await);
        }
        !heads.iter().all(|(_, head)| matches!(head, Ok(part) if part.inspected.spans == 0))
    }
}
