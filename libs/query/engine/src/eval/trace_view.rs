//! A trace as filters see it. Spans are parsed once, attributes are read from the bytes on demand,
//! and properties of the whole trace are computed when first needed.

mod computed;
mod model_calls;
mod nearest;
mod trace_fields;
mod value;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;

use clew_model::otlp::view::{ScopeView, resource_attributes};
use clew_model::otlp::{EventView, KeyValueView, LinkView, SpanView};
use clew_model::semconv::genai::UsageReport;
use clew_model::wire::WireError;
use clew_model::{TimeInterval, Trace, TraceSummary, id};
use clew_traceql::eval::{EventLinkCursor, SpanValues};
use clew_traceql::plan::{AttributeScope, Intrinsic};
use clew_traceql::value::Static;
use clew_traceql::{FieldRef, Phrase};

use self::trace_fields::TraceFields;
pub(crate) use self::value::{any_value_message, kind_from_code, status_from_code, to_static};
use super::structure::{ParentLink, TraceStructure, parents};

/// A parsed trace. Filters treat damaged values as absent, so call [`TraceView::check`] afterwards.
pub struct TraceView<'a> {
    trace: &'a Trace,
    spans: Vec<SpanView<'a>>,
    summary: OnceCell<TraceSummary>,
    fields: OnceCell<TraceFields>,
    structure: OnceCell<TraceStructure>,
    /// For an attribute, the position of the nearest span with it, for each span. Empty if none has it.
    nearest: RefCell<BTreeMap<String, Vec<usize>>>,
    /// The same where maps count, too.
    nearest_with_maps: RefCell<BTreeMap<String, Vec<usize>>>,
    /// By the position of the span that stands for each.
    model_calls: OnceCell<BTreeMap<usize, UsageReport<'a>>>,
    damage: Cell<Option<WireError>>,
}

impl<'a> TraceView<'a> {
    /// Parses the scalar fields of every span.
    ///
    /// # Errors
    /// [`WireError`] if the bytes of a span are damaged.
    pub fn new(trace: &'a Trace) -> Result<TraceView<'a>, WireError> {
        let spans = trace.spans.iter().map(|record| SpanView::parse(&record.bytes));
        Ok(TraceView {
            trace,
            spans: spans.collect::<Result<_, _>>()?,
            summary: OnceCell::new(),
            fields: OnceCell::new(),
            structure: OnceCell::new(),
            nearest: RefCell::default(),
            nearest_with_maps: RefCell::default(),
            model_calls: OnceCell::new(),
            damage: Cell::new(None),
        })
    }

    /// A view of some spans of a trace, which `summary` describes as a whole. Relations between
    /// spans must not be read from it.
    pub(crate) fn with_summary(
        spans: &'a Trace,
        summary: TraceSummary,
    ) -> Result<TraceView<'a>, WireError> {
        Ok(TraceView { summary: OnceCell::from(summary), ..TraceView::new(spans)? })
    }

    /// Reports damage that was found while values were read.
    ///
    /// # Errors
    /// The first [`WireError`].
    pub fn check(&self) -> Result<(), WireError> {
        self.damage.get().map_or(Ok(()), Err)
    }

    pub fn trace(&self) -> &'a Trace {
        self.trace
    }

    pub fn spans(&self) -> &[SpanView<'a>] {
        &self.spans
    }

    pub fn summary(&self) -> &TraceSummary {
        self.summary.get_or_init(|| self.trace.summary())
    }

    fn fields(&self) -> &TraceFields {
        self.fields.get_or_init(|| match self.summary.get() {
            Some(summary) => TraceFields::from_summary(summary),
            None => TraceFields::from_spans(self.trace, &self.spans),
        })
    }

    /// The position of the parent of the span at a position, if it is in the trace.
    pub fn parent(&self, at: usize) -> Option<usize> {
        self.structure().parent(at)
    }

    pub(crate) fn structure(&self) -> &TraceStructure {
        self.structure.get_or_init(|| {
            let links: Vec<ParentLink> = self.spans.iter().map(parent_link).collect();
            let resource = |at: usize| &self.trace.spans[at].resource;
            TraceStructure::from_parents(&parents(&links, |a, b| resource(a) == resource(b)))
        })
    }

    /// Records damage, and continues as if the value were absent.
    fn record_damage<T>(&self, read: Result<T, WireError>) -> Option<T> {
        match read {
            Ok(value) => Some(value),
            Err(error) => {
                if self.damage.get().is_none() {
                    self.damage.set(Some(error));
                }
                None
            }
        }
    }

    /// The first attribute with this name. If a key is repeated, its first value counts.
    fn first<'b>(
        &self,
        mut attributes: impl Iterator<Item = Result<KeyValueView<'b>, WireError>>,
        name: &str,
    ) -> Option<KeyValueView<'b>> {
        attributes.find_map(|pair| self.record_damage(pair).filter(|pair| pair.key == name))
    }
}

fn parent_link(span: &SpanView<'_>) -> ParentLink {
    ParentLink {
        id: span.span().map_or([0; 8], |id| id.0),
        parent: span.parent().map_or([0; 8], |id| id.0),
        kind: span.kind,
    }
}

/// One span of a [`TraceView`].
pub struct SpanRef<'v, 'a> {
    view: &'v TraceView<'a>,
    at: usize,
    events: OnceCell<Vec<EventView<'a>>>,
    links: OnceCell<Vec<LinkView<'a>>>,
}

/// The span at a position, if it exists.
pub fn span_values<'v, 'a>(view: &'v TraceView<'a>, at: usize) -> Option<SpanRef<'v, 'a>> {
    (at < view.spans.len()).then(|| SpanRef {
        view,
        at,
        events: OnceCell::new(),
        links: OnceCell::new(),
    })
}

impl<'a> SpanRef<'_, 'a> {
    /// The scalar fields of the span.
    pub fn span(&self) -> &SpanView<'a> {
        &self.view.spans[self.at]
    }

    /// The period of the span or, if it has no start, the start of its trace.
    pub(crate) fn period(&self) -> TimeInterval {
        let period = self.span().period();
        if period.is_known() {
            return period;
        }
        period.within(self.view.fields().period)
    }

    /// The attribute as it was sent. For events and links, it comes from the one at `cursor`, or
    /// else from the first one that has it.
    pub(crate) fn raw_attribute(
        &self,
        scope: AttributeScope,
        name: &str,
        cursor: EventLinkCursor,
    ) -> Option<KeyValueView<'a>> {
        let record = &self.view.trace.spans[self.at];
        match scope {
            AttributeScope::Span => self.view.first(self.span().attributes(), name),
            AttributeScope::Resource => {
                self.view.first(resource_attributes(&record.resource.bytes), name)
            }
            AttributeScope::Instrumentation => self.view.first(self.scope()?.attributes(), name),
            AttributeScope::Event => {
                let of = |event: &EventView<'a>| self.view.first(event.attributes(), name);
                let chosen = cursor.event.and_then(|at| self.events().get(at)).and_then(of);
                chosen.or_else(|| self.events().iter().find_map(of))
            }
            AttributeScope::Link => {
                let of = |link: &LinkView<'a>| self.view.first(link.attributes(), name);
                let chosen = cursor.link.and_then(|at| self.links().get(at)).and_then(of);
                chosen.or_else(|| self.links().iter().find_map(of))
            }
        }
    }

    /// Visits every attribute of a scope, which may be that of all events or links.
    pub(crate) fn each_attribute(
        &self,
        scope: AttributeScope,
        visit: &mut dyn FnMut(KeyValueView<'a>),
    ) {
        let count = match scope {
            AttributeScope::Event => self.events().len(),
            AttributeScope::Link => self.links().len(),
            _ => 1,
        };
        (0..count).for_each(|index| self.visit_pairs(scope, index, visit));
    }

    /// Visits the attributes of a scope. `index` selects the event or the link.
    fn visit_pairs(
        &self,
        scope: AttributeScope,
        index: usize,
        visit: &mut dyn FnMut(KeyValueView<'a>),
    ) {
        let record = &self.view.trace.spans[self.at];
        let visit = |pair| {
            if let Some(pair) = self.view.record_damage(pair) {
                visit(pair);
            }
        };
        match scope {
            AttributeScope::Span => self.span().attributes().for_each(visit),
            AttributeScope::Resource => resource_attributes(&record.resource.bytes).for_each(visit),
            AttributeScope::Instrumentation => {
                self.scope().into_iter().flat_map(|of| of.attributes()).for_each(visit)
            }
            AttributeScope::Event => {
                self.events().get(index).into_iter().flat_map(|of| of.attributes()).for_each(visit)
            }
            AttributeScope::Link => {
                self.links().get(index).into_iter().flat_map(|of| of.attributes()).for_each(visit)
            }
        }
    }

    fn scope(&self) -> Option<ScopeView<'a>> {
        self.view.record_damage(ScopeView::parse(&self.view.trace.spans[self.at].scope.bytes))
    }

    pub(crate) fn events(&self) -> &[EventView<'a>] {
        self.events.get_or_init(|| {
            self.span().events().filter_map(|event| self.view.record_damage(event)).collect()
        })
    }

    pub(crate) fn links(&self) -> &[LinkView<'a>] {
        self.links.get_or_init(|| {
            self.span().links().filter_map(|link| self.view.record_damage(link)).collect()
        })
    }

    fn value(&self, pair: KeyValueView<'a>) -> Option<Static> {
        self.view.record_damage(to_static(&pair.value)).flatten()
    }

    /// The parent, if it is in the trace.
    pub(crate) fn parent(&self) -> Option<SpanRef<'_, 'a>> {
        span_values(self.view, self.view.structure().parent(self.at)?)
    }

    fn nested_set_value(&self, of: impl Fn(&TraceStructure, usize) -> i64) -> Option<Static> {
        Some(Static::Int(of(self.view.structure(), self.at)))
    }
}

impl SpanValues for SpanRef<'_, '_> {
    fn attribute(&self, scope: AttributeScope, name: &str) -> Option<Static> {
        self.raw_attribute(scope, name, EventLinkCursor::default())
            .and_then(|pair| self.value(pair))
    }

    fn intrinsic(&self, intrinsic: Intrinsic) -> Option<Static> {
        let span = self.span();
        match intrinsic {
            Intrinsic::Duration => Some(Static::duration(span.duration_nanos())),
            Intrinsic::Name => Some(Static::string(span.name)),
            Intrinsic::Status => Some(Static::Status(status_from_code(span.status_code))),
            Intrinsic::StatusMessage => Some(Static::string(span.status_message)),
            Intrinsic::Kind => Some(Static::Kind(kind_from_code(span.kind))),
            Intrinsic::SpanId => Some(Static::string(&id::to_hex(span.span_id))),
            Intrinsic::ParentId => {
                let parent = span.parent().map(|id| id.to_string()).unwrap_or_default();
                Some(Static::string(&parent))
            }
            Intrinsic::ChildCount => self.nested_set_value(TraceStructure::child_count),
            Intrinsic::NestedSetLeft => self.nested_set_value(TraceStructure::left),
            Intrinsic::NestedSetRight => self.nested_set_value(TraceStructure::right),
            Intrinsic::NestedSetParent => self.nested_set_value(TraceStructure::parent_left),
            Intrinsic::TraceDuration => Some(Static::duration(self.view.fields().period.nanos())),
            Intrinsic::RootName => self.view.fields().root_name.clone().map(Static::String),
            Intrinsic::RootService => self.view.fields().root_service.clone().map(Static::String),
            Intrinsic::TraceId => Some(Static::string(&self.view.trace.id.to_string())),
            Intrinsic::InstrumentationName => self.scope().map(|scope| Static::string(scope.name)),
            Intrinsic::InstrumentationVersion => {
                self.scope().map(|scope| Static::string(scope.version))
            }
            Intrinsic::EventName
            | Intrinsic::EventTimeSinceStart
            | Intrinsic::LinkTraceId
            | Intrinsic::LinkSpanId => None,
        }
    }

    fn event_count(&self) -> usize {
        self.events().len()
    }

    fn event_attribute(&self, event: usize, name: &str) -> Option<Static> {
        let event = self.events().get(event)?;
        self.view.first(event.attributes(), name).and_then(|pair| self.value(pair))
    }

    fn event_intrinsic(&self, event: usize, intrinsic: Intrinsic) -> Option<Static> {
        let event = self.events().get(event)?;
        match intrinsic {
            Intrinsic::EventName => Some(Static::string(event.name)),
            // Unknown if the span has no start.
            Intrinsic::EventTimeSinceStart if self.span().start_unix_nanos == 0 => None,
            Intrinsic::EventTimeSinceStart => {
                let start = i128::from(self.span().start_unix_nanos);
                let since = i128::from(event.time_unix_nanos) - start;
                // If clocks differ, an event may seem to be earlier than its span. Then the
                // difference is negative.
                let bound = if since < 0 { i64::MIN } else { i64::MAX };
                Some(Static::Duration(i64::try_from(since).unwrap_or(bound)))
            }
            _ => None,
        }
    }

    fn link_count(&self) -> usize {
        self.links().len()
    }

    fn link_attribute(&self, link: usize, name: &str) -> Option<Static> {
        let link = self.links().get(link)?;
        self.view.first(link.attributes(), name).and_then(|pair| self.value(pair))
    }

    fn link_intrinsic(&self, link: usize, intrinsic: Intrinsic) -> Option<Static> {
        let link = self.links().get(link)?;
        match intrinsic {
            Intrinsic::LinkTraceId => Some(Static::string(&id::to_hex(link.trace_id))),
            Intrinsic::LinkSpanId => Some(Static::string(&id::to_hex(link.span_id))),
            _ => None,
        }
    }

    fn parent_attribute(&self, scope: AttributeScope, name: &str) -> Option<Static> {
        self.parent()?.attribute(scope, name)
    }

    fn nearest_attribute(&self, name: &str) -> Option<Static> {
        self.nearest_with(name)?.unscoped_attribute(name)
    }

    fn computed(&self, field: &FieldRef, cursor: EventLinkCursor) -> Option<Static> {
        Some(field.apply_functions(self.argument(field.innermost(), cursor)?))
    }

    fn visit_attributes(
        &self,
        scope: AttributeScope,
        index: usize,
        visit: &mut dyn FnMut(&str, Static),
    ) {
        self.visit_pairs(scope, index, &mut |pair| {
            if let Some(value) = self.view.record_damage(to_static(&pair.value)).flatten() {
                visit(pair.key, value);
            }
        });
    }

    fn visit_nested_texts(
        &self,
        scope: AttributeScope,
        index: usize,
        visit: &mut dyn FnMut(&str, &str),
    ) {
        self.visit_pairs(scope, index, &mut |pair| {
            pair.value.visit_nested_texts(&mut |text| visit(pair.key, text))
        });
    }

    /// Protobuf stores strings as they are, so the messages can be searched without parsing them.
    fn may_contain(&self, phrase: &Phrase) -> bool {
        let record = &self.view.trace.spans[self.at];
        phrase.occurs_in(&record.bytes)
            || phrase.occurs_in(&record.resource.bytes)
            || phrase.occurs_in(&record.scope.bytes)
    }
}
