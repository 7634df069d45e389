//! What the trace tables of blocks tell about the traces of a job, with one record for each trace,
//! however many blocks have parts or copies of it.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_block::TraceEntry;
use clew_catalog::JobSpec;
use clew_model::trace::TraceSummary;
use clew_model::{TimeInterval, TraceId};
use clew_sampling::WholeTraceFacts;

use super::compute;
use crate::CompactorError;
use crate::merge::{MergeContext, excluded};
use crate::pages::InputBlock;

/// The service and the name of a root span.
type RootName = (Arc<str>, Arc<str>);

/// A trace, as far as the parts that were found so far tell.
#[derive(Debug, Clone)]
pub(super) struct TraceRecord {
    pub(super) id: TraceId,
    pub(super) period: TimeInterval,
    /// Its spans in the inputs.
    pub(super) spans: u32,
    /// Its spans in all blocks.
    pub(super) total_spans: u32,
    /// How many traces it stands for so far.
    pub(super) weight: f32,
    root: Option<Arc<RootName>>,
    has_errors: bool,
    /// Its parts have different roots, so only its spans tell which one counts.
    pub(super) has_several_roots: bool,
    pub(super) status: TraceStatus,
}

/// Whether a job may decide about a trace. If blocks tell different things, the last of these counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TraceStatus {
    /// The job decides, and all other parts will follow.
    Undecided,
    /// A list of removed traces seems to name it, but it looks complete, so that may be a collision
    /// of hashes. It goes, unless the rules keep all traces like it.
    ProbablyRemoved,
    /// It stays, because it has a part that would not follow its removal.
    Waiting,
    /// It stays, because another job has kept a part of it at the same age.
    KeptElsewhere,
    /// It goes, because another job has removed a part of it.
    RemovedElsewhere,
}

/// The root names of a block, so that each is in memory once.
#[derive(Default)]
pub(super) struct RootNames(BTreeSet<Arc<RootName>>);

impl RootNames {
    fn intern(&mut self, name: RootName) -> Arc<RootName> {
        self.0.get(&name).cloned().unwrap_or_else(|| {
            let name = Arc::new(name);
            self.0.insert(Arc::clone(&name));
            name
        })
    }
}

impl TraceRecord {
    /// The part of a trace that one block has.
    pub(super) fn new(entry: TraceEntry<'_>, names: &mut RootNames) -> TraceRecord {
        let root = entry.root().map(|(service, name)| (Arc::clone(service), Arc::clone(name)));
        TraceRecord {
            id: entry.id(),
            period: TimeInterval { start: entry.start(), end: entry.end() },
            spans: entry.extent().spans,
            total_spans: entry.extent().spans,
            weight: entry.weight().max(1.0),
            root: root.map(|root| names.intern(root)),
            has_errors: entry.errors() > 0,
            has_several_roots: false,
            status: TraceStatus::Undecided,
        }
    }

    /// Adds another part of the trace.
    pub(super) fn absorb(&mut self, part: &TraceRecord) {
        self.period = self.period.covering(part.period);
        self.spans = self.spans.saturating_add(part.spans);
        self.total_spans = self.total_spans.saturating_add(part.total_spans);
        self.weight = self.weight.max(part.weight);
        self.has_errors |= part.has_errors;
        self.status = self.status.max(part.status);
        match (&self.root, &part.root) {
            (Some(known), Some(other)) => self.has_several_roots |= known != other,
            (None, other) => self.root.clone_from(other),
            (Some(_), None) => {}
        }
    }

    /// Replaces what the tables told by what the spans of all parts tell.
    pub(super) fn correct(&mut self, summary: TraceSummary) {
        self.period = TimeInterval { start: summary.start.0, end: summary.end.0 };
        self.has_errors = summary.error_count > 0;
        if std::mem::take(&mut self.has_several_roots) {
            self.root = summary.root_service.zip(summary.root_name).map(Arc::new);
        }
    }

    pub(super) fn facts(&self) -> WholeTraceFacts<'_> {
        WholeTraceFacts {
            start: self.period.start,
            duration: self.period.end.saturating_sub(self.period.start),
            errors: self.has_errors,
            root: self.root.as_deref().map(|(service, name)| (&**service, &**name)),
        }
    }

    pub(super) fn has_root(&self) -> bool {
        self.root.is_some()
    }

    /// Whether the job applies the rules to it.
    pub(super) fn is_judged(&self) -> bool {
        self.status <= TraceStatus::ProbablyRemoved
    }
}

/// The record of a trace, in a list that ascends by ID.
pub(super) fn find_mut<'a>(
    traces: &'a mut [TraceRecord],
    id: &TraceId,
) -> Option<&'a mut TraceRecord> {
    let index = traces.binary_search_by_key(id, |trace| trace.id).ok()?;
    traces.get_mut(index)
}

/// The traces of the inputs that are not deleted, ascending by ID.
pub(super) async fn read_traces(
    context: &MergeContext<'_>,
    spec: &JobSpec,
    inputs: &[InputBlock],
) -> Result<Vec<TraceRecord>, CompactorError> {
    let mut traces = Vec::new();
    for input in inputs {
        let object = spec.inputs.iter().find(|object| object.key == input.object);
        let deleted = excluded(spec, &input.place.tenant, object.map_or(0, |o| o.revision));
        let table = input.trace_table(context.bucket).await?;
        let read = move || {
            let mut names = RootNames::default();
            let is_live = |entry: &TraceEntry<'_>| {
                deleted.binary_search_by_key(&entry.id(), |(id, _)| *id).is_err()
            };
            let entries = table.entries().filter(is_live);
            traces.extend(entries.map(|entry| TraceRecord::new(entry, &mut names)));
            traces
        };
        traces = compute(context, read).await?;
    }
    let join = move || {
        traces.sort_unstable_by_key(|trace| trace.id);
        traces.dedup_by(|part, trace| {
            let is_same = part.id == trace.id;
            if is_same {
                trace.absorb(part);
            }
            is_same
        });
        traces.shrink_to_fit();
        traces
    };
    compute(context, join).await
}
