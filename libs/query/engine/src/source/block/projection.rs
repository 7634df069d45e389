//! Builds [projections](Projection) of traces from the columns and posting lists of a block. Only
//! the traces that these cannot describe exactly are read from pages.

use std::sync::Arc;

use bytes::Bytes;
use clew_block::{Block, BlockError, BlockSearcher, RowColumns, RowSet, SpanColumns, TraceEntry};
use clew_model::otlp::writer::SpanWriter;
use clew_model::otlp::{AnyValueView, trace_state_for_weight};
use clew_model::trace::{ScopeRecord, SpanRecord, Trace};
use clew_traceql::{AttributeScope, FieldRef, Intrinsic, Static};

use super::BlockSource;
use super::fragment_columns::{TraceColumns, read_trace_columns};
use super::rows::BlockIndex;
use crate::columns::{DictionaryColumn, SelectedRows};
use crate::error::QueryError;
use crate::eval::sample_weights::SampleWeightSource;
use crate::projection::Projection;
use crate::select::RowIndex;
use crate::split::split_set::SplitSet;

/// The usual size of a span without its name and attributes.
const PROJECTED_SPAN_BYTES: usize = 64;

impl BlockSource {
    /// The traces with these ordinals.
    pub(super) async fn project_traces(
        &self,
        ordinals: &[u32],
        projection: &Arc<Projection>,
    ) -> Result<Vec<Trace>, QueryError> {
        // Merging the parts of a span takes all their fields.
        if self.open_block().await?.has_zipkin_spans() {
            return self.fetch_traces(ordinals, None).await;
        }
        if projection.page_fields {
            return self.fetch_traces(ordinals, Some(projection)).await;
        }
        let ordinals = RowSet::from_iter(ordinals.iter().copied());
        let read = move |index: &BlockSearcher| read_trace_columns(index, &ordinals);
        let traces = self.look_up(&self.borrow_index().await?, read).await?;
        self.project_columns(traces, projection).await
    }

    /// The fragments that the block has of these traces.
    pub(crate) async fn project_fragments(
        &self,
        ids: &SplitSet,
        projection: &Arc<Projection>,
    ) -> Result<Vec<Trace>, QueryError> {
        let mut ids = self.present_traces(ids).await?;
        ids.retain(|id| !self.is_deleted(id));
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        if projection.page_fields || self.open_block().await?.has_zipkin_spans() {
            let ordinals = Vec::from_iter(self.find_traces(&ids).await?.into_iter().flatten());
            return self.project_traces(&ordinals, projection).await;
        }
        self.project_columns(self.fragment_columns(&ids).await?, projection).await
    }

    /// `traces` are in ascending order.
    async fn project_columns(
        &self,
        traces: Vec<Arc<TraceColumns>>,
        projection: &Arc<Projection>,
    ) -> Result<Vec<Trace>, QueryError> {
        let index = self.borrow_index().await?;
        let (block, fields) = (Arc::clone(&index.block), Arc::clone(projection));
        let project = move |index: &BlockSearcher| {
            let (mut projected, mut rest) = (Vec::with_capacity(traces.len()), Vec::new());
            let Some(columns) = ProjectedColumns::read(index, &traces, &fields)? else {
                return Ok((projected, rest));
            };
            let mut first = 0;
            for trace in &traces {
                let entry = index
                    .traces()
                    .get(trace.ordinal)
                    .filter(|entry| is_plain(*entry, &trace.spans));
                match entry.and_then(|entry| columns.trace(&block, entry, &trace.spans, first)) {
                    Some(trace) => projected.push(trace),
                    None => rest.push(trace.ordinal),
                }
                first += trace.spans.len();
            }
            Ok((projected, rest))
        };
        let (mut projected, rest) = self.look_up(&index, project).await?;
        if !rest.is_empty() {
            projected.append(&mut self.fetch_traces(&rest, Some(projection)).await?);
        }
        Ok(projected)
    }
}

/// Whether the columns describe the spans of a trace as they were sent, and tell which is its root.
fn is_plain(trace: TraceEntry<'_>, spans: &[SpanColumns]) -> bool {
    // A span without timestamps is indexed at the start of its trace.
    let may_lack_times = |span: &SpanColumns| span.duration == 0 && span.start == trace.start();
    let roots = spans.iter().filter(|span| span.parent_id == Some([0; 8])).count();
    let mut ids = Vec::from_iter(spans.iter().map(|span| u64::from_ne_bytes(span.span_id)));
    ids.sort_unstable();
    roots <= 1 && !spans.iter().any(may_lack_times) && ids.windows(2).all(|pair| pair[0] != pair[1])
}

/// The values from posting lists, with an entry for each span of some traces.
struct ProjectedColumns<'a> {
    names: Option<DictionaryColumn>,
    attributes: Vec<(&'a str, DictionaryColumn)>,
    /// Empty if no span has a weight in its trace state.
    weights: Vec<f64>,
    /// No field of the scope is needed, so all spans get an empty one.
    scope: Arc<ScopeRecord>,
}

impl<'a> ProjectedColumns<'a> {
    /// `None` if parts of the index have to be loaded first.
    fn read(
        index: &BlockSearcher,
        traces: &[Arc<TraceColumns>],
        projection: &'a Projection,
    ) -> Result<Option<ProjectedColumns<'a>>, BlockError> {
        let stored = BlockIndex::stored(index);
        let within = stored.rows_of_traces(&traces.iter().map(|trace| trace.ordinal).collect());
        let (rows, columns): (_, &dyn RowColumns) = (within.to_vec(), &index);
        let selected = SelectedRows {
            index: &stored,
            columns,
            rows: &rows,
            within: Some(&within),
            stored: None,
            logs: None,
        };
        let name = projection.names.then(|| FieldRef::intrinsic(Intrinsic::Name));
        let names = name.map(|name| selected.dictionary_column(&name)).transpose()?.flatten();
        let mut attributes = Vec::new();
        for name in &projection.attributes {
            let column = selected
                .dictionary_column(&FieldRef::attribute(Some(AttributeScope::Span), name))?;
            attributes.extend(column.map(|column| (&**name, column)));
        }
        let weights = SampleWeightSource::default().row_weights(columns, &rows)?.weights;
        Ok((!index.is_missing_parts()).then(|| ProjectedColumns {
            names,
            attributes,
            weights,
            scope: Arc::default(),
        }))
    }

    /// The trace whose entries begin at `first`. `None` if only its page has one of the values.
    fn trace(
        &self,
        block: &Block,
        trace: TraceEntry<'_>,
        spans: &[SpanColumns],
        first: usize,
    ) -> Option<Trace> {
        let (mut buffer, mut ends) = (
            Vec::with_capacity(spans.len() * PROJECTED_SPAN_BYTES),
            Vec::with_capacity(spans.len()),
        );
        for ((at, row), span) in (first..).zip(trace.rows()).zip(spans) {
            let mut writer = SpanWriter::after(buffer, trace.id().0, span.span_id);
            if let Some(weight) = self.weights.get(at).filter(|weight| **weight > 1.0) {
                writer.trace_state(trace_state_for_weight(*weight)?);
            }
            writer.parent(span.parent_id?);
            if let Some(names) = &self.names {
                let Static::String(name) = known_value(names, at, row)? else { return None };
                writer.name(name.as_bytes());
            } else if span.parent_id == Some([0; 8]) {
                writer.name(trace.root()?.1.as_bytes());
            }
            writer
                .kind(span.kind.into())
                .times(span.start, span.start.saturating_add(span.duration));
            for (name, column) in &self.attributes {
                let value = match known_value(column, at, row)? {
                    Static::Nil => continue,
                    Static::String(text) => AnyValueView::String(text),
                    Static::Bool(truth) => AnyValueView::Bool(*truth),
                    Static::Int(number) => AnyValueView::Int(*number),
                    // The index does not distinguish between 0 and -0.
                    Static::Float(number) if *number != 0.0 => AnyValueView::Double(*number),
                    _ => return None,
                };
                writer.attribute(name, value);
            }
            buffer = writer.status(span.status.into(), "").finish();
            ends.push(buffer.len());
        }
        let (bytes, mut start) = (Bytes::from(buffer), 0);
        let record = |(span, end): (&SpanColumns, usize)| {
            Some(SpanRecord {
                resource: Arc::clone(block.records().resources.get(span.resource as usize)?),
                scope: Arc::clone(&self.scope),
                bytes: bytes.slice(std::mem::replace(&mut start, end)..end),
            })
        };
        Some(Trace {
            id: trace.id(),
            spans: spans.iter().zip(ends).map(record).collect::<Option<_>>()?,
        })
    }
}

fn known_value(column: &DictionaryColumn, at: usize, row: u32) -> Option<&Static> {
    let value = column.names.values.get(*column.codes.get(at)? as usize)?;
    (!column.unknown.contains(row)).then_some(&value.0)
}
