//! What a rollup counts, and for which traces.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use clew_model::semconv::LogRecordDigest;
use clew_model::{TimeRange, TraceId, UnixNanos};
use clew_proto::query::v1::RollupRequest;
use clew_rollup::{
    FamilySet, MINUTE_NANOS, RollupBuilder, RollupOptions, RollupSelection, SeriesStats, to_minute,
};

use crate::error::QueryError;
use crate::logs::LogPlan;
use crate::source::info::COLUMN_BYTES_PER_SPAN;
use crate::split::split_set::{SplitSet, encode_ids};

#[derive(Debug, Clone)]
pub struct RollupPlan {
    selection: RollupSelection,
    options: RollupOptions,
    split: SplitSet,
}

/// Encodes options for a request.
pub fn encode_rollup_options(options: &RollupOptions) -> Bytes {
    let mut bytes = Vec::new();
    options.encode(&mut bytes);
    bytes.into()
}

pub(crate) fn decode_rollup_options(bytes: &[u8]) -> Result<RollupOptions, QueryError> {
    RollupOptions::decode(bytes).map_err(|error| QueryError::bad_request("options", error.reason()))
}

impl RollupPlan {
    pub fn new(selection: RollupSelection) -> RollupPlan {
        RollupPlan { selection, options: RollupOptions::DEFAULT, split: SplitSet::default() }
    }

    /// The same plan with other options for the spans that it counts.
    #[must_use]
    pub fn with_options(&self, options: RollupOptions) -> RollupPlan {
        RollupPlan { options, ..self.clone() }
    }

    #[must_use]
    pub fn with_selection(&self, selection: RollupSelection) -> RollupPlan {
        RollupPlan { selection, ..self.clone() }
    }

    #[must_use]
    pub fn with_minutes(&self, minutes: std::ops::Range<u32>) -> RollupPlan {
        self.with_selection(RollupSelection { minutes, ..self.selection.clone() })
    }

    /// The same plan without the traces in a set.
    #[must_use]
    pub fn with_split(&self, ids: impl IntoIterator<Item = TraceId>) -> RollupPlan {
        RollupPlan { split: ids.into_iter().collect(), ..self.clone() }
    }

    /// # Errors
    /// If the request is invalid.
    pub fn from_request(request: &RollupRequest) -> Result<RollupPlan, QueryError> {
        let RollupRequest { from_minute, until_minute, step_minutes: step, .. } = *request;
        if step == 0 {
            return Err(QueryError::bad_request("step", "must be at least one minute"));
        }
        let mut selection = RollupSelection {
            minutes: from_minute..until_minute,
            step,
            families: FamilySet::from_bits(request.families),
            histograms: FamilySet::from_bits(request.histograms),
            ..RollupSelection::ALL
        };
        let decoded = selection.decode_detail(&request.detail);
        decoded.map_err(|error| QueryError::bad_request("detail", error.reason()))?;
        let options = decode_rollup_options(&request.options)?;
        let split = SplitSet::decode(&request.split_ids)?;
        Ok(RollupPlan { selection, options, split })
    }

    /// The request for this plan.
    pub fn request(&self) -> RollupRequest {
        let RollupSelection { minutes, step, families, histograms, .. } = &self.selection;
        RollupRequest {
            from_minute: minutes.start,
            until_minute: minutes.end,
            step_minutes: *step,
            families: families.bits(),
            histograms: histograms.bits(),
            split_ids: encode_ids(self.split.ids()).into(),
            options: encode_rollup_options(&self.options),
            detail: self.selection.encode_detail().into(),
        }
    }

    pub(crate) fn new_builder(&self) -> RollupBuilder {
        RollupBuilder::new(self.selection.clone()).with_options(self.options.clone())
    }

    pub const fn selection(&self) -> &RollupSelection {
        &self.selection
    }

    pub const fn options(&self) -> &RollupOptions {
        &self.options
    }

    /// Whether traces with a failed span have to be decoded, with their log records.
    pub fn counts_failures(&self) -> bool {
        self.selection.counts_failures(&self.options)
    }

    /// See [`RollupSelection::counts_usage`].
    pub fn counts_usage(&self) -> bool {
        self.selection.counts_usage(&self.options)
    }

    /// The log records that may name a failure, if failures are counted.
    pub fn log_plan(&self) -> Option<&'static LogPlan> {
        static PLAN: LazyLock<Option<Arc<LogPlan>>> =
            LazyLock::new(|| LogPlan::new(&clew_traceql::parse(&LogRecordDigest::filter()).ok()?));
        self.counts_failures().then(|| PLAN.as_deref()).flatten()
    }

    /// About how much memory reading a source takes, for each of its spans.
    pub(super) fn bytes_per_span(&self) -> u64 {
        // With many services, nearly every span of a flush has a cell of its own.
        let cells =
            self.selection.families.without(clew_rollup::SeriesFamily::Usage).iter().count()
                * size_of::<SeriesStats>();
        if self.selection.names { cells as u64 } else { COLUMN_BYTES_PER_SPAN }
    }

    /// The traces that are left out.
    pub(crate) fn split(&self) -> &SplitSet {
        &self.split
    }

    /// The time range of the selected minutes.
    pub fn range(&self) -> TimeRange {
        let begin = |minute: u32| u64::from(minute).saturating_mul(MINUTE_NANOS);
        TimeRange {
            start: UnixNanos(begin(self.selection.minutes.start).saturating_add(1)),
            end: UnixNanos(begin(self.selection.minutes.end)),
        }
    }

    /// Whether a source with these times and this many spans may have stats in the range. Spans that
    /// have expired count in the first minute of their hour.
    pub fn overlaps(&self, min_time: UnixNanos, max_time: UnixNanos, spans: u64) -> bool {
        let hour = u64::from(to_minute(min_time.0) / 60 * 60);
        let first =
            if spans == 0 { UnixNanos(hour * MINUTE_NANOS + 1).min(min_time) } else { min_time };
        self.range().overlaps(first, max_time)
    }
}
