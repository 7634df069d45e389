//! Computes rollups from the index of a source, without decoding a span.

use clew_block::{BlockError, RowColumns, RowSet, ValueRows};
use clew_model::TraceId;
use clew_rollup::{
    FamilySet, PEER_ATTRIBUTES, Rollup, RollupBuilder, RollupSpan, SERIES_MAX, SeriesFamily,
    ServiceId, StringId, UninstrumentedPeer,
};
use clew_traceql::plan::{AttributeScope, Intrinsic, ScopedField};
use clew_traceql::value::Static;

use super::plan::RollupPlan;
use super::spans::to_rollup_parent;
use crate::select::candidates::CandidateTrace;
use crate::select::{RowIndex, TraceRows};

/// Above this number of figures, the series of each minute are limited, so that an attacker cannot
/// exhaust the memory with random names.
const FIGURES_MAX: usize = 200_000;

/// The result from the index of one source.
#[derive(Debug, Default)]
pub struct IndexRollup {
    pub(crate) rollup: Rollup,
    /// Ordinals of the traces that have to be decoded. They were not counted.
    pub(crate) undecided: Vec<u32>,
    /// Traces in F with spans that may count.
    pub(crate) split: Vec<TraceId>,
    /// Number of spans that were looked at.
    pub(crate) spans: usize,
}

/// Counts the traces of a source.
pub(crate) fn roll_up(index: &impl RowIndex, plan: &RollupPlan) -> Result<IndexRollup, BlockError> {
    let (mut split, mut traces) = (Vec::new(), Vec::new());
    for candidate in (0..index.trace_count()).filter_map(|ordinal| index.candidate(ordinal)) {
        match plan.split().contains(&candidate.id) {
            _ if !is_near(plan, &candidate) => {}
            true => split.push(candidate.id),
            false => traces.push(candidate.ordinal),
        }
    }
    Ok(IndexRollup { split, ..count(index, plan, &traces)? })
}

/// Whether spans of the trace can count. Each counts by its own start, so their fragment must
/// overlap the time range.
fn is_near(plan: &RollupPlan, candidate: &CandidateTrace) -> bool {
    plan.range().overlaps(candidate.start, candidate.end)
}

/// Counts traces by their ordinals, which are in ascending order.
fn count(
    index: &impl RowIndex,
    plan: &RollupPlan,
    traces: &[u32],
) -> Result<IndexRollup, BlockError> {
    let (mut rows, mut found) = (RowSet::new(), IndexRollup::default());
    // Reading a few rows too many is cheaper than listing the right ones.
    if traces.len() > index.trace_count() as usize / 2 {
        rows.insert_range(0..index.row_count());
    } else {
        traces.iter().for_each(|trace| index.add_rows(*trace, &mut rows));
    }
    let mut counter = plan.new_builder();
    let known = RollupColumns::from_index(index, rows, plan.selection().families, &mut counter)?;
    let unknown = index.traces_with_rows(&known.unknown);
    let (mut spans, mut rollup) = (Vec::new(), Rollup::default());
    for trace in traces.iter().copied() {
        let of_trace = index.trace_rows(trace).filter(|_| !unknown.contains(trace));
        let Some(of_trace) = of_trace else {
            found.undecided.push(trace);
            continue;
        };
        spans.clear();
        spans.extend((0..of_trace.count()).filter_map(|at| known.span(of_trace.as_ref(), at)));
        found.spans += spans.len();
        counter.add_trace(&spans);
        if counter.len() > FIGURES_MAX {
            rollup.merge(counter.take());
            rollup.bound(SERIES_MAX);
        }
    }
    rollup.merge(counter.take());
    rollup.bound(SERIES_MAX);
    Ok(IndexRollup { rollup, ..found })
}

/// Columns for some rows. Each list has one entry per row.
pub(super) struct RollupColumns {
    /// In ascending order.
    rows: Vec<u32>,
    /// For every row of the source, its position in `rows`, or `u32::MAX`.
    places: Vec<u32>,
    starts: Vec<u64>,
    durations: Vec<u64>,
    /// Empty unless operations are counted.
    sizes: Vec<u64>,
    kinds: Vec<u32>,
    statuses: Vec<u32>,
    resources: Vec<u32>,
    names: Vec<StringId>,
    peers: Vec<Option<UninstrumentedPeer>>,
    /// Indexed by resource number.
    services: Vec<ServiceId>,
    /// Rows with a string that is too long for the index.
    pub(super) unknown: RowSet,
}

impl RollupColumns {
    pub(super) fn from_index(
        index: &impl RowIndex,
        set: RowSet,
        families: FamilySet,
        counter: &mut RollupBuilder,
    ) -> Result<RollupColumns, BlockError> {
        let columns = index.columns();
        let rows = set.to_vec();
        let services = (0..columns.resource_count())
            .map(|resource| counter.service_of_resource(columns.resource_message(resource)))
            .collect();
        let mut places = vec![u32::MAX; rows.last().map_or(0, |last| *last as usize + 1)];
        rows.iter().zip(0..).for_each(|(row, at)| places[*row as usize] = at);
        let mut known = RollupColumns {
            places,
            starts: columns.starts(&rows),
            durations: columns.durations(&rows),
            sizes: if families.contains(SeriesFamily::Operations) {
                columns.sizes(&rows)
            } else {
                Vec::new()
            },
            kinds: columns.kinds(&rows),
            statuses: columns.statuses(&rows),
            resources: columns.resources(&rows),
            names: vec![counter.intern_text(""); rows.len()],
            peers: vec![None; rows.len()],
            services,
            unknown: RowSet::new(),
            rows,
        };
        let within = (set.len() < u64::from(index.row_count())).then_some(&set);
        known.read_names(columns.as_ref(), within, counter)?;
        if families.contains(SeriesFamily::Calls) || families.contains(SeriesFamily::Gaps) {
            known.read_peers(columns.as_ref(), counter)?;
        }
        Ok(known)
    }

    fn read_names(
        &mut self,
        columns: &dyn RowColumns,
        within: Option<&RowSet>,
        counter: &mut RollupBuilder,
    ) -> Result<(), BlockError> {
        let (places, names) = (&self.places, &mut self.names);
        let field = ScopedField::Intrinsic(Intrinsic::Name);
        self.unknown = columns.values(&field, within, &mut |value, having| {
            if let Static::String(text) = value {
                let name = counter.operation(text);
                for_each_position(places, having, |at| names[at] = name);
            }
        })?;
        Ok(())
    }

    /// Reads the names that client spans give to servers which are not instrumented.
    fn read_peers(
        &mut self,
        columns: &dyn RowColumns,
        counter: &mut RollupBuilder,
    ) -> Result<(), BlockError> {
        let calls = |(row, kind): (&u32, &u32)| RollupSpan::is_call_kind(*kind).then_some(*row);
        let callers = Vec::from_iter(self.rows.iter().zip(&self.kinds).filter_map(calls));
        let callers = RowSet::from_ascending(&callers);
        if callers.is_empty() {
            return Ok(());
        }
        let (places, peers) = (&self.places, &mut self.peers);
        let mut unknown = RowSet::new();
        // The first attribute in the list has priority, so it is applied last.
        for (key, connection) in PEER_ATTRIBUTES.into_iter().rev() {
            let field = ScopedField::Attribute(AttributeScope::Span, key.into());
            let mut told = RowSet::new();
            let more = columns.values(&field, Some(&callers), &mut |value, having| {
                let Static::String(text) = value else { return };
                if !text.is_empty() {
                    let peer = UninstrumentedPeer { connection, name: counter.intern_text(text) };
                    for_each_position(places, having, |at| peers[at] = Some(peer));
                    if !unknown.is_empty() {
                        having.for_each(|row| told.insert(row));
                    }
                }
            })?;
            unknown.subtract(&told);
            unknown.union_with(&more);
        }
        self.unknown.union_with(&unknown);
        Ok(())
    }

    /// The span at a position in a trace.
    #[inline]
    pub(super) fn span(&self, of_trace: &dyn TraceRows, place: u32) -> Option<RollupSpan> {
        let at = position_in(&self.places, of_trace.row(place))?;
        Some(RollupSpan {
            service: *self.services.get(*self.resources.get(at)? as usize)?,
            name: self.names[at],
            kind: u8::try_from(*self.kinds.get(at)?).ok()?,
            status: u8::try_from(*self.statuses.get(at)?).ok()?,
            start: self.starts[at],
            nanos: *self.durations.get(at)?,
            bytes: self.sizes.get(at).copied().unwrap_or(0),
            parent: to_rollup_parent(of_trace.parent(place)),
            peer: self.peers[at],
        })
    }
}

fn position_in(places: &[u32], row: u32) -> Option<usize> {
    places.get(row as usize).filter(|at| **at != u32::MAX).map(|at| *at as usize)
}

fn for_each_position(places: &[u32], having: ValueRows<'_>, mut visit: impl FnMut(usize)) {
    having.for_each(|row| {
        if let Some(at) = position_in(places, row) {
            visit(at);
        }
    });
}
