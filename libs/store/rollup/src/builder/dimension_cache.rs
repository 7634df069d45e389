//! Remembers the dimensions for each combination of values, because most spans repeat one.

use hashbrown::HashMap;

use crate::projection::NameCache;
use crate::span::StringId;

/// The value of a [`RollupField`](crate::RollupField), as far as it matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct InternedValue(pub(super) u32);

impl InternedValue {
    pub(super) const ABSENT: InternedValue = InternedValue(u32::MAX);
    /// It cannot be a dimension, such as an array or one of several values.
    pub(super) const UNKNOWN: InternedValue = InternedValue(u32::MAX - 1);

    pub(super) const fn text(self) -> Option<StringId> {
        if self.0 < InternedValue::UNKNOWN.0 { Some(StringId(self.0)) } else { None }
    }
}

#[derive(Debug, Default)]
pub(super) struct DimensionCache {
    /// By the dimensions of the resource, followed by the weight and the values of the span.
    pub(super) of_spans: HashMap<Vec<InternedValue>, StringId>,
    pub(super) key: Vec<InternedValue>,
    /// For each interned set of dimensions, the same set without its sampling weight.
    pub(super) unweighted: NameCache<u32>,
    /// The same with only the weight.
    pub(super) weights: NameCache<u32>,
    pub(super) empty: Option<StringId>,
}
