//! The split set, and the wire format of trace ID lists: 16 bytes per ID.

use std::sync::Arc;

use clew_model::{Trace, TraceId};

use crate::QueryError;

pub(crate) fn trace_ids(traces: &[Trace]) -> Vec<TraceId> {
    traces.iter().map(|trace| trace.id).collect()
}

/// Size of an ID in a message.
const ID_BYTES: usize = 16;

/// Concatenates the IDs.
pub fn encode_ids<'a>(ids: impl IntoIterator<Item = &'a TraceId>) -> Vec<u8> {
    Vec::from_iter(ids.into_iter().map(|id| id.0)).into_flattened()
}

/// Decodes a list of IDs, in its order.
///
/// # Errors
/// [`QueryError::BadRequest`] if the length is not a multiple of 16 bytes.
pub fn decode_ids(bytes: &[u8]) -> Result<Vec<TraceId>, QueryError> {
    let (ids, rest) = bytes.as_chunks::<ID_BYTES>();
    if !rest.is_empty() {
        return Err(QueryError::bad_request(
            "trace ids",
            format!("{} bytes is not a multiple of 16", bytes.len()),
        ));
    }
    Ok(ids.iter().map(|id| TraceId(*id)).collect())
}

/// The traces that may have spans in several sources. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SplitSet(Arc<[TraceId]>);

/// The order of IDs, in a form that is quick to compare.
const fn id_sort_key(id: &TraceId) -> u128 {
    u128::from_be_bytes(id.0)
}

impl SplitSet {
    pub(crate) fn decode(bytes: &[u8]) -> Result<SplitSet, QueryError> {
        Ok(decode_ids(bytes)?.into_iter().collect())
    }

    /// Whether the trace may have spans in several sources.
    pub fn contains(&self, id: &TraceId) -> bool {
        self.0.binary_search_by_key(&id_sort_key(id), id_sort_key).is_ok()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[must_use]
    pub fn union(&self, other: &SplitSet) -> SplitSet {
        if other.is_empty() {
            self.clone()
        } else {
            self.0.iter().chain(other.ids()).copied().collect()
        }
    }

    /// The IDs in ascending order.
    pub fn ids(&self) -> &[TraceId] {
        &self.0
    }
}

impl FromIterator<TraceId> for SplitSet {
    fn from_iter<I: IntoIterator<Item = TraceId>>(ids: I) -> SplitSet {
        let mut ids: Vec<TraceId> = ids.into_iter().collect();
        ids.sort_by_key(id_sort_key);
        ids.dedup();
        SplitSet(ids.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_round_trip_and_odd_lengths_are_refused() {
        let ids = [TraceId([2; 16]), TraceId([1; 16])];
        assert_eq!(decode_ids(&encode_ids(&ids)).unwrap(), ids);
        assert!(decode_ids(&[0; 17]).is_err());
        let set: SplitSet = ids.into_iter().chain(ids).collect();
        assert_eq!(set.ids(), [TraceId([1; 16]), TraceId([2; 16])]);
        assert!(set.contains(&ids[0]) && !set.contains(&TraceId([3; 16])));
    }
}
