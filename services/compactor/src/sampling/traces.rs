//! Reads the trace tables of a job's inputs into one record per trace, however many blocks have
//! fragments or copies of it.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_block::TraceEntry;
use clew_catalog::JobSpec;
use clew_model::trace::TraceSummary;
use clew_model::{TimeInterval, Trace, TraceId};
use clew_sampling::{TopSpan, TraceClass, WholeTraceFacts};

use crate::CompactorError;
use crate::context::MergeContext;
use crate::deleted_traces::{deleted_traces, find_deletion};
use crate::pages::InputBlock;

/// The service and the name of a root span.
type RootName = (Arc<str>, Arc<str>);

/// The summary of the fragments of a trace that were found so far.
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
    /// Stands in for a missing root in the class of the trace. Rules do not see it, because they
    /// must match what a search finds.
    top_span: Option<Arc<RootName>>,
    has_errors: bool,
    /// Its fragments have different roots, so the spans are needed to tell which one counts.
    pub(super) has_several_roots: bool,
    pub(super) status: TraceStatus,
}

/// Whether a job may decide about a trace. If blocks disagree, the later variant wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TraceStatus {
    /// The job decides, and all other fragments will follow.
    Undecided,
    /// A list of removed traces seems to contain it, but it looks complete, so that may be a hash
    /// collision. It is dropped, unless the rules keep all traces like it.
    ProbablyRemoved,
    /// The trace is kept, because one of its other fragments could not be dropped as well.
    Waiting,
    /// It is kept, because another job has kept a fragment of it at the same age.
    KeptElsewhere,
    /// It is dropped, because another job has dropped a fragment of it.
    RemovedElsewhere,
}

/// Interns the root names of a block.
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
    /// The record of one block's fragment.
    pub(super) fn new(entry: TraceEntry<'_>, names: &mut RootNames) -> TraceRecord {
        let root = entry.root().map(|(service, name)| (Arc::clone(service), Arc::clone(name)));
        TraceRecord {
            id: entry.id(),
            period: TimeInterval { start: entry.start(), end: entry.end() },
            spans: entry.extent().spans,
            total_spans: entry.extent().spans,
            weight: entry.weight().max(1.0),
            root: root.map(|root| names.intern(root)),
            top_span: None,
            has_errors: entry.errors() > 0,
            has_several_roots: false,
            status: TraceStatus::Undecided,
        }
    }

    pub(super) fn merge_fragment(&mut self, part: &TraceRecord) {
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

    /// Replaces the values from the trace tables with those computed from all spans.
    pub(super) fn apply_summary(&mut self, summary: TraceSummary) {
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

    /// Gives a trace without a root its class.
    pub(super) fn find_top_span(&mut self, trace: &Trace, names: &mut RootNames) {
        if !self.has_root() {
            let top = TopSpan::find(trace);
            self.top_span = top.map(|top| names.intern((top.service.into(), top.name.into())));
        }
    }

    /// `None` if neither its root nor its top span is known.
    pub(super) fn class(&self) -> Option<TraceClass> {
        let (service, name) = self.root.as_deref().or(self.top_span.as_deref())?;
        let root = Some((&**service, &**name));
        TraceClass::from_trace(&WholeTraceFacts { root, ..self.facts() })
    }

    pub(super) fn has_root(&self) -> bool {
        self.root.is_some()
    }

    /// Whether the job applies the rules to it.
    pub(super) fn should_evaluate(&self) -> bool {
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
        let deleted = deleted_traces(spec, &input.entry.tenant, input.object);
        let table = input.trace_table(context.bucket).await?;
        let read = move || {
            let mut names = RootNames::default();
            let entries = table.entries().filter(|it| find_deletion(&deleted, &it.id()).is_none());
            traces.extend(entries.map(|entry| TraceRecord::new(entry, &mut names)));
            traces
        };
        traces = context.throttle.compute(read).await?;
    }
    let join = move || {
        traces.sort_unstable_by_key(|trace| trace.id);
        traces.dedup_by(|part, trace| {
            let is_same = part.id == trace.id;
            if is_same {
                trace.merge_fragment(part);
            }
            is_same
        });
        traces.shrink_to_fit();
        traces
    };
    context.throttle.compute(join).await
}
