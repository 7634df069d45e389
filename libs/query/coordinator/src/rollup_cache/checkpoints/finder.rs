//! Finds the checkpoint that a snapshot can use, and counts what has arrived since.

use std::time::Duration;

use clew_engine::{PartialRollup, RollupPlan, SplitSet, decode_ids};
use clew_model::{TimeRange, UnixNanos};

use super::keys::manifests_prefix;
use super::manifest::MatchedCheckpoint;
use super::manifest_id::ManifestId;
use crate::error::ReadResult;
use crate::fanout::leaf_query::{FetchDetail, FetchLeafQuery};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::rollup_cache::RollupReader;
use crate::rollup_cache::object::ObjectListing;

const LISTING_AGE_MAX: Duration = Duration::from_secs(5);

/// The latest manifest may be newer than the snapshot of a query, so it tries this many.
const MANIFESTS_TRIED: usize = 2;

/// Number of stray traces that are looked up in one step.
const STRAYS_AT_ONCE: usize = 32_768;

impl RollupReader<'_> {
    pub(crate) async fn find_checkpoint(self, plan: &RollupPlan) -> Option<MatchedCheckpoint> {
        let QueryScope { context, snapshot, .. } = self.scope;
        if plan.selection().minutes.end <= context.checkpoint_start(snapshot)? {
            return None;
        }
        let prefix = manifests_prefix(&snapshot.tenant);
        if let Some(cached) = self.store.cached_listing(&prefix, LISTING_AGE_MAX) {
            let matched = self.match_any(&cached, plan).await;
            if matched.is_some() || cached.is_empty() {
                return matched;
            }
        }
        // A merge may have joined flushes of which only a later checkpoint has all.
        self.match_any(&*self.store.refresh_listing(&prefix).await, plan).await
    }

    async fn match_any(
        self,
        listing: &ObjectListing,
        plan: &RollupPlan,
    ) -> Option<MatchedCheckpoint> {
        for id in ManifestId::from_listing(listing).into_iter().take(MANIFESTS_TRIED) {
            if let Ok(manifest) = id.read(self.store, &self.scope.snapshot.tenant).await
                && let Some(matched) = self
                    .scope
                    .with_range(plan.range())
                    .match_checkpoint(manifest, plan.options())
                    .await
                    .ok()?
            {
                return Some(matched);
            }
        }
        None
    }
}

impl QueryScope<'_> {
    /// What the sources that are not summed add to the sums, and what they retract.
    pub(crate) async fn read_unsummed(
        self,
        matched: &MatchedCheckpoint,
        plan: &RollupPlan,
        missing: &mut MissingSources,
    ) -> ReadResult<PartialRollup> {
        let (scope, unsummed) = (self.with_range(plan.range()), matched.sources.with_summed(false));
        let newer = scope.with_snapshot(&unsummed);
        // Other spans of a trace do not change how an operation counts, so only copies matter.
        let period = match plan.selection().is_span_local() {
            true => newer.copy_period(missing).await?,
            false => Some(TimeRange::ALL),
        };
        let Some(period) = period.filter(|period| scope.range.overlaps(period.start, period.end))
        else {
            return Ok(PartialRollup::default());
        };
        let strays = scope.continued_strays(matched, missing).await?;
        let sources = matched
            .sources
            .with_sources(matched.sources.blocks_with_spans_or_logs(period), |_| true);
        Box::pin(scope.with_snapshot(&sources).roll_up(plan, &strays, missing)).await
    }

    /// The stray traces of the checkpoint that have spans in the sources that it lacks.
    pub(super) async fn continued_strays(
        self,
        matched: &MatchedCheckpoint,
        missing: &mut MissingSources,
    ) -> ReadResult<SplitSet> {
        let QueryScope { context, range, .. } = self;
        let (mut ids, mut found) = (Vec::new(), Vec::new());
        for strays in &matched.manifest.strays {
            if UnixNanos(strays.max_unix_nanos) >= range.widened(context.horizon()).start {
                ids.extend(decode_ids(&strays.ids)?);
            }
        }
        let (unsummed, options) = (matched.sources.with_summed(false), context.rollup_options());
        for ids in SplitSet::from_iter(ids).ids().chunks(STRAYS_AT_ONCE) {
            let fetch = FetchLeafQuery { ids, detail: FetchDetail::SpanTrees(&options) };
            let fragments = self.with_snapshot(&unsummed).gather_fragments(fetch, missing).await?;
            found.extend(
                fragments
                    .span_trees
                    .iter()
                    .flat_map(|trees| trees.ids())
                    .chain(&fragments.unevaluated),
            );
        }
        Ok(found.into_iter().collect())
    }
}
