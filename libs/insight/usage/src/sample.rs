//! What a sample of whole traces shows of each service.

mod calls;
mod content;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_model::otlp::SpanView;
use clew_model::semconv::ResourceAttributes;
use clew_model::trace::{ParentLink, ParentResolver, SpanParent, SpanRecord, has_conflict};
use clew_model::{SpanId, Trace, TraceId, UnixNanos};
use clew_redaction::SecretKind;
use clew_rollup::{Minute, RollupOptions, ServiceIdentity, to_minute, truncate_text, without_ids};

pub(crate) use self::calls::CallSample;
use self::content::{AttributeSample, HarmlessValues};
use crate::totals::{ServiceSums, UsageTotals};

/// The most entries in a map whose keys come from the spans of a service.
const NAMES_MAX: usize = 256;

/// The memory of such an entry.
const ENTRY_BYTES: usize = 256;

/// With this many names that differ only in numbers, these numbers are IDs.
pub(crate) const ID_VARIANTS_MIN: usize = 25;

/// How often something was checked, and how often it was wrong.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct FaultCount {
    pub(crate) checked: u64,
    pub(crate) faulty: u64,
    /// The start and the IDs of the latest faulty span.
    pub(crate) example: Option<(u64, TraceId, SpanId)>,
}

impl FaultCount {
    fn add(&mut self, span: &InspectedSpan<'_>, is_faulty: bool) {
        let ids = span.view.trace().zip(span.view.span()).filter(|_| is_faulty);
        let example = ids.map(|(trace, id)| (span.view.start_unix_nanos, trace, id));
        self.merge(&FaultCount { checked: 1, faulty: is_faulty.into(), example });
    }

    pub(crate) fn merge(&mut self, other: &FaultCount) {
        self.checked += other.checked;
        self.faulty += other.faulty;
        self.example = self.example.max(other.example);
    }

    /// Whether it is more than an accident, such as a span that was lost in a restart.
    pub(crate) const fn is_systematic(&self) -> bool {
        self.faulty > 0 && self.faulty * if self.faulty < 3 { 20 } else { 500 } >= self.checked
    }
}

/// The spans whose names are equal apart from numbers.
#[derive(Debug, Default)]
pub(crate) struct OperationSample {
    pub(crate) spans: FaultCount,
    /// The hashes of up to [`ID_VARIANTS_MIN`] names.
    pub(crate) variants: BTreeSet<u64>,
}

#[derive(Debug, Default)]
pub(crate) struct ServiceSample {
    /// All count as faulty, for faults of the whole service.
    pub(crate) spans: FaultCount,
    pub(crate) operations: BTreeMap<Arc<str>, OperationSample>,
    pub(crate) attributes: AttributeSample,
    /// By the key of the attribute, which is empty for the name and the status of a span.
    pub(crate) secrets: BTreeMap<Arc<str>, (Option<SecretKind>, FaultCount)>,
    /// The same for secrets of which only the mask is stored.
    pub(crate) masked_secrets: BTreeMap<Arc<str>, (Option<SecretKind>, FaultCount)>,
    pub(crate) missing_statuses: FaultCount,
    pub(crate) missing_parents: FaultCount,
    pub(crate) id_conflicts: FaultCount,
    /// Spans that two instrumentation libraries both report. The key has the names of both.
    pub(crate) repeated_spans: BTreeMap<Arc<str>, FaultCount>,
    /// Successful calls by their address. Those without a span of the server count as faulty.
    pub(crate) calls: BTreeMap<Arc<str>, FaultCount>,
}

/// The entry for a name, unless the map is full.
fn entry<'a, T: Default>(map: &'a mut BTreeMap<Arc<str>, T>, name: &str) -> Option<&'a mut T> {
    let name = truncate_text(name);
    if map.len() < NAMES_MAX && !map.contains_key(name) {
        map.insert(name.into(), T::default());
    }
    map.get_mut(name)
}

struct InspectedSpan<'a> {
    record: &'a SpanRecord,
    view: SpanView<'a>,
    service: Arc<ServiceIdentity>,
    parent: SpanParent,
    /// Whether it is the first of its resource in the trace.
    has_new_resource: bool,
    is_in_range: bool,
}

impl InspectedSpan<'_> {
    fn link(&self) -> ParentLink {
        let [id, parent] =
            [self.view.span(), self.view.parent()].map(|id| id.map_or([0; 8], |id| id.0));
        ParentLink { id, parent, kind: self.view.kind }
    }

    const fn parent_position(&self) -> Option<usize> {
        if let SpanParent::Span(at) = self.parent { Some(at as usize) } else { None }
    }
}

#[derive(Debug)]
pub struct UsageSample {
    minutes: Range<Minute>,
    now: UnixNanos,
    options: RollupOptions,
    traces: BTreeSet<TraceId>,
    /// Those of the totals, and no others.
    pub(crate) services: BTreeMap<ServiceIdentity, ServiceSample>,
    pub(crate) calls: CallSample,
    harmless: HarmlessValues,
}

impl UsageSample {
    pub fn new(totals: &UsageTotals, options: RollupOptions, now: UnixNanos) -> UsageSample {
        let services =
            totals.services.keys().map(|it| (it.clone(), ServiceSample::default())).collect();
        let (traces, calls, harmless) = Default::default();
        UsageSample {
            minutes: totals.minutes.clone(),
            now,
            options,
            traces,
            services,
            calls,
            harmless,
        }
    }

    /// Inspects a trace, unless it has been added before. Only if it `is_typical`, it counts for the
    /// sizes of attributes.
    pub fn add(&mut self, trace: &Trace, is_typical: bool) {
        if !self.traces.insert(trace.id) {
            return;
        }
        let spans = self.read_spans(trace);
        for span in spans.iter().filter(|span| span.is_in_range) {
            let Some(service) = self.services.get_mut(&*span.service) else { continue };
            service.spans.add(span, true);
            service.id_conflicts.add(span, has_conflict(&span.view));
            if let Some(operation) = entry(&mut service.operations, &without_ids(span.view.name)) {
                operation.spans.add(span, true);
                if operation.variants.len() < ID_VARIANTS_MIN {
                    operation.variants.insert(clew_model::hash::hash(0, span.view.name.as_bytes()));
                }
            }
            service.inspect_content(span, is_typical, &mut self.harmless);
        }
        self.inspect_calls(&spans);
    }

    fn read_spans<'a>(&self, trace: &'a Trace) -> Vec<InspectedSpan<'a>> {
        let (mut spans, mut services) = (Vec::new(), BTreeMap::new());
        for record in &trace.spans {
            let Ok(view) = SpanView::parse(&record.bytes) else { continue };
            let known = services.len();
            let service =
                Arc::clone(services.entry(Arc::as_ptr(&record.resource)).or_insert_with(|| {
                    Arc::new(ServiceIdentity::from_resource(&ResourceAttributes::read(
                        &record.resource.bytes,
                    )))
                }));
            let (parent, has_new_resource) = (SpanParent::Root, services.len() > known);
            let is_in_range = self.minutes.contains(&to_minute(view.start_unix_nanos));
            spans.push(InspectedSpan {
                record,
                view,
                service,
                parent,
                has_new_resource,
                is_in_range,
            });
        }
        spans.sort_by_key(|span| span.view.start_unix_nanos);
        let mut parents = ParentResolver::default();
        parents.read(spans.iter().map(InspectedSpan::link));
        for at in 0..spans.len() {
            spans[at].parent =
                parents.resolve(at, spans[at].link(), |a, b| spans[a].service == spans[b].service);
        }
        spans
    }

    /// The number of spans that were inspected.
    pub fn spans(&self) -> u64 {
        self.services.values().map(|sample| sample.spans.checked).sum()
    }

    pub(crate) fn spans_of(&self, service: &ServiceIdentity) -> u64 {
        self.services.get(service).map_or(0, |sample| sample.spans.checked)
    }

    pub(crate) fn has_all(&self, service: &ServiceIdentity, sums: &ServiceSums) -> bool {
        self.spans_of(service) as f64 >= sums.spans.count
    }

    /// Also true if it has no room for more operations of the service.
    pub(crate) fn has_operation(&self, service: &ServiceIdentity, pattern: &str) -> bool {
        let known = self.services.get(service).map(|sample| &sample.operations);
        known.is_some_and(|known| known.len() >= NAMES_MAX || known.contains_key(pattern))
    }

    /// Approximate size in memory.
    pub fn memory_bytes(&self) -> usize {
        let entries = self.services.values().map(|it| {
            2 + it.operations.len()
                + it.attributes.key_count()
                + it.secrets.len()
                + it.masked_secrets.len()
                + it.repeated_spans.len()
                + it.calls.len()
        });
        let calls = self.calls.clocks.len() + self.calls.servers.len();
        (entries.sum::<usize>() + calls) * ENTRY_BYTES
            + self.traces.len() * 2 * size_of::<TraceId>()
    }
}
