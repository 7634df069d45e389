//! Reports which spans of split traces were counted, for queries that count each span on its own.
//!
//! Every source counts the spans that it has, and reports their IDs. Only a span that is stored in
//! two sources is counted twice, which is rare. The query is then repeated without the traces of
//! such spans.

use std::sync::Arc;

use clew_block::RowSet;
use clew_model::TraceId;
use clew_proto::query::v1::SplitSpans;
use hashbrown::HashSet;

use crate::QueryError;
use crate::select::RowIndex;
use crate::split::split_set::{decode_ids, encode_ids};

/// The last bytes of a span ID. Within a trace, they are nearly always unique.
type SpanIdSuffix = [u8; 4];

/// Up to this many spans, pairwise comparison is faster than hashing.
const COMPARED_MAX: usize = 32;

/// The span IDs that each source has for some split traces. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct CountedSpanIds(Vec<Arc<SpanIdsByFragment>>);

/// Fragments of traces, each with the number of its spans, which follow each other in `spans`.
#[derive(Debug, Default)]
struct SpanIdsByFragment {
    ids: Vec<TraceId>,
    counts: Vec<u32>,
    spans: Vec<SpanIdSuffix>,
}

impl CountedSpanIds {
    /// The spans that a source has of these traces.
    pub(crate) fn from_source(index: &impl RowIndex, ids: &[TraceId]) -> CountedSpanIds {
        CountedSpanIds::from_fragments(ids.iter().filter_map(|id| {
            let mut rows = RowSet::new();
            index.add_rows(index.find(id)?, &mut rows);
            Some((*id, rows.to_vec().into_iter().filter_map(|row| index.span_id(row))))
        }))
    }

    /// Takes the ID of each trace, and those of its spans.
    pub(crate) fn from_fragments(
        fragments: impl Iterator<Item = (TraceId, impl Iterator<Item = [u8; 8]>)>,
    ) -> CountedSpanIds {
        let mut found = SpanIdsByFragment::default();
        for (id, spans) in fragments {
            let before = found.spans.len();
            found.spans.extend(spans.map(|[.., a, b, c, d]| [a, b, c, d]));
            found.ids.push(id);
            found.counts.push(u32::try_from(found.spans.len() - before).unwrap_or(u32::MAX));
        }
        CountedSpanIds(vec![Arc::new(found)])
    }

    fn ids(&self) -> impl Iterator<Item = &TraceId> {
        self.0.iter().flat_map(|fragments| &fragments.ids)
    }

    pub(super) fn merge(&mut self, other: CountedSpanIds) {
        self.0.extend(other.0.into_iter().filter(|fragments| !fragments.ids.is_empty()));
    }

    /// Size in memory.
    pub(crate) fn bytes(&self) -> usize {
        let size = |of: &Arc<SpanIdsByFragment>| {
            size_of_val(&*of.ids) + size_of_val(&*of.counts) + size_of_val(&*of.spans)
        };
        self.0.iter().map(size).sum()
    }

    /// The traces with a span that is stored in several sources.
    pub(super) fn double_counted_traces(&self) -> Vec<TraceId> {
        let count = self.0.iter().map(|fragments| fragments.ids.len()).sum();
        let mut all: Vec<(TraceId, &[SpanIdSuffix])> = Vec::with_capacity(count);
        for fragments in &self.0 {
            let mut rest = &*fragments.spans;
            let spans =
                fragments.counts.iter().map_while(|count| rest.split_off(..*count as usize));
            all.extend(fragments.ids.iter().copied().zip(spans));
        }
        all.sort_by_key(|(id, _)| u128::from_be_bytes(id.0));
        let traces = all.chunk_by_mut(|a, b| a.0 == b.0);
        let mut seen = HashSet::new();
        traces
            .filter_map(|fragments| share_a_span(fragments, &mut seen).then_some(fragments[0].0))
            .collect()
    }

    pub(super) fn encode(&self) -> Option<SplitSpans> {
        let spans: Vec<SpanIdSuffix> = self.0.iter().flat_map(|of| &of.spans).copied().collect();
        (!self.0.is_empty()).then(|| SplitSpans {
            trace_ids: encode_ids(self.ids()).into(),
            counts: self.0.iter().flat_map(|of| &of.counts).copied().collect(),
            spans: spans.into_flattened().into(),
        })
    }

    pub(super) fn decode(message: Option<SplitSpans>) -> Result<CountedSpanIds, QueryError> {
        let SplitSpans { trace_ids, counts, spans } = message.unwrap_or_default();
        let (ids, (spans, rest)) = (decode_ids(&trace_ids)?, spans.as_chunks());
        let total: u64 = counts.iter().copied().map(u64::from).sum();
        if ids.len() != counts.len() || total != spans.len() as u64 || !rest.is_empty() {
            let reason = "its spans do not match its traces";
            return Err(QueryError::bad_request("the response of a leaf", reason));
        }
        Ok(CountedSpanIds(vec![Arc::new(SpanIdsByFragment { ids, counts, spans: spans.to_vec() })]))
    }
}

/// Whether two fragments contain the same span. Within one fragment, both sides of a call may share
/// an ID.
fn share_a_span(fragments: &mut [(TraceId, &[SpanIdSuffix])], seen: &mut HashSet<u32>) -> bool {
    if let [(_, one), (_, other)] = fragments
        && one.len().min(other.len()) <= COMPARED_MAX
    {
        let (few, many) = if one.len() < other.len() { (one, other) } else { (other, one) };
        // There is no early exit, so the loop is vectorised.
        return few.iter().any(|span| many.iter().fold(false, |is, other| is | (span == other)));
    }
    // Put the largest fragment last, because its spans need not be hashed.
    fragments.sort_unstable_by_key(|(_, spans)| spans.len());
    seen.clear();
    // After a huge trace, clearing would be slow for all the others.
    seen.shrink_to(1024);
    fragments.windows(2).any(|pair| {
        seen.extend(pair[0].1.iter().copied().map(u32::from_ne_bytes));
        pair[1].1.iter().any(|span| seen.contains(&u32::from_ne_bytes(*span)))
    })
}
