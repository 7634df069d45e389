//! What a rollup counts, and for which traces.

use clew_model::{TraceId, UnixNanos};
use clew_proto::query::v1::RollupRequest;
use clew_rollup::{FamilySet, MINUTE_NANOS, RollupBuilder, RollupSelection};

use crate::QueryError;
use crate::select::candidates::TimeRange;
use crate::split::split_set::{SplitSet, decode_ids, encode_ids};

/// What to count, and for which traces. Cheap to clone.
#[derive(Debug, Clone)]
pub struct RollupPlan {
    wanted: RollupSelection,
    replaces_ids: bool,
    split: SplitSet,
}

impl RollupPlan {
    pub fn new(wanted: RollupSelection) -> RollupPlan {
        RollupPlan { wanted, replaces_ids: false, split: SplitSet::default() }
    }

    /// Sets whether IDs in names are replaced with `*`.
    #[must_use]
    pub fn replacing_ids(&self, replaces_ids: bool) -> RollupPlan {
        RollupPlan { replaces_ids, ..self.clone() }
    }

    /// The plan of a request, including the set F.
    ///
    /// # Errors
    /// [`QueryError`] if the request is invalid.
    pub fn from_request(request: &RollupRequest) -> Result<RollupPlan, QueryError> {
        let RollupRequest { from_minute, until_minute, step_minutes: step, .. } = *request;
        if step == 0 {
            return Err(QueryError::bad_request("step", "must be at least one minute"));
        }
        let families = FamilySet::from_bits(request.families);
        let histograms = FamilySet::from_bits(request.histograms);
        let wanted =
            RollupSelection { minutes: from_minute..until_minute, step, families, histograms };
        let split = decode_ids(&request.split_ids)?;
        Ok(RollupPlan::new(wanted).replacing_ids(request.replace_ids).with_split(split))
    }

    /// The same plan without the traces in a set.
    #[must_use]
    pub fn with_split(&self, ids: impl IntoIterator<Item = TraceId>) -> RollupPlan {
        RollupPlan { split: ids.into_iter().collect(), ..self.clone() }
    }

    /// The request for this plan.
    pub fn request(&self) -> RollupRequest {
        let RollupSelection { minutes, step, families, histograms } = &self.wanted;
        RollupRequest {
            from_minute: minutes.start,
            until_minute: minutes.end,
            step_minutes: *step,
            families: families.bits(),
            histograms: histograms.bits(),
            split_ids: encode_ids(self.split.ids()).into(),
            replace_ids: self.replaces_ids,
        }
    }

    pub(super) fn new_builder(&self) -> RollupBuilder {
        RollupBuilder::new(self.wanted.clone()).replacing_ids(self.replaces_ids)
    }

    pub(crate) fn selection(&self) -> &RollupSelection {
        &self.wanted
    }

    /// Whether IDs in names are replaced with `*`.
    pub(crate) const fn replaces_ids(&self) -> bool {
        self.replaces_ids
    }

    /// The traces that are left out.
    pub(crate) fn split(&self) -> &SplitSet {
        &self.split
    }

    /// The time range in which spans must start.
    pub fn range(&self) -> TimeRange {
        let begin = |minute: u32| u64::from(minute).saturating_mul(MINUTE_NANOS);
        TimeRange {
            start: UnixNanos(begin(self.wanted.minutes.start).saturating_add(1)),
            end: UnixNanos(begin(self.wanted.minutes.end)),
        }
    }
}
