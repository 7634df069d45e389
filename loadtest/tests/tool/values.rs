//! A naive implementation of `SpanValues` over decoded spans.

use clew_model::otlp::view::{ScopeView, array_elements, resource_attributes};
use clew_model::otlp::{AnyValueView, EventView, KeyValueView, LinkView, SpanView};
use clew_model::trace::SpanRecord;
use clew_model::wire::WireError;
use clew_model::{TraceSummary, id};
use clew_traceql::{AttributeScope, Intrinsic, SpanKind, SpanStatus, SpanValues, Static};

/// A span with the summary of its trace.
pub(crate) struct DecodedSpanValues<'a> {
    span: SpanView<'a>,
    resource: &'a [u8],
    scope: ScopeView<'a>,
    events: Vec<EventView<'a>>,
    links: Vec<LinkView<'a>>,
    summary: &'a TraceSummary,
}

impl<'a> DecodedSpanValues<'a> {
    pub(crate) fn new(record: &'a SpanRecord, summary: &'a TraceSummary) -> DecodedSpanValues<'a> {
        let span = SpanView::parse(&record.bytes).unwrap();
        DecodedSpanValues {
            span,
            resource: &record.resource.bytes,
            scope: ScopeView::parse(&record.scope.bytes).unwrap(),
            events: span.events().map(Result::unwrap).collect(),
            links: span.links().map(Result::unwrap).collect(),
            summary,
        }
    }
}

fn find<'a>(
    attributes: impl Iterator<Item = Result<KeyValueView<'a>, WireError>>,
    name: &str,
) -> Option<Static> {
    let pair = attributes.map(Result::unwrap).find(|pair| pair.key == name)?;
    value(&pair.value)
}

fn value(value: &AnyValueView<'_>) -> Option<Static> {
    match value {
        AnyValueView::String(text) => Some(string_value(text)),
        AnyValueView::Int(number) => Some(Static::Int(*number)),
        AnyValueView::Double(number) => Some(Static::Float(*number)),
        AnyValueView::Bool(truth) => Some(Static::Bool(*truth)),
        AnyValueView::Array(raw) => {
            let elements = array_elements(raw).map(|element| self::value(&element.unwrap()));
            Some(Static::Array(elements.collect::<Option<_>>()?))
        }
        _ => None,
    }
}

fn string_value(text: &str) -> Static {
    Static::String(text.into())
}

fn nanos(nanos: u64) -> Static {
    Static::Duration(i64::try_from(nanos).unwrap())
}

impl SpanValues for DecodedSpanValues<'_> {
    fn attribute(&self, scope: AttributeScope, name: &str) -> Option<Static> {
        match scope {
            AttributeScope::Span => find(self.span.attributes(), name),
            AttributeScope::Resource => find(resource_attributes(self.resource), name),
            AttributeScope::Instrumentation => find(self.scope.attributes(), name),
            AttributeScope::Event | AttributeScope::Link => None,
        }
    }

    fn intrinsic(&self, intrinsic: Intrinsic) -> Option<Static> {
        Some(match intrinsic {
            Intrinsic::Duration => nanos(self.span.duration_nanos()),
            Intrinsic::Name => string_value(self.span.name),
            Intrinsic::StatusMessage => string_value(self.span.status_message),
            Intrinsic::Status => Static::Status(
                [SpanStatus::Unset, SpanStatus::Ok, SpanStatus::Error]
                    [usize::try_from(self.span.status_code).unwrap()],
            ),
            Intrinsic::Kind => Static::Kind(
                [
                    SpanKind::Unspecified,
                    SpanKind::Internal,
                    SpanKind::Server,
                    SpanKind::Client,
                    SpanKind::Producer,
                    SpanKind::Consumer,
                ][usize::try_from(self.span.kind).unwrap()],
            ),
            Intrinsic::TraceDuration => nanos(self.summary.duration_nanos()),
            Intrinsic::RootService => string_value(self.summary.root_service.as_deref()?),
            Intrinsic::RootName => string_value(self.summary.root_name.as_deref()?),
            Intrinsic::InstrumentationName => string_value(self.scope.name),
            other => panic!("no query asks for {other:?}"),
        })
    }

    fn event_count(&self) -> usize {
        self.events.len()
    }

    fn event_attribute(&self, event: usize, name: &str) -> Option<Static> {
        find(self.events[event].attributes(), name)
    }

    fn event_intrinsic(&self, event: usize, intrinsic: Intrinsic) -> Option<Static> {
        assert_eq!(intrinsic, Intrinsic::EventName);
        Some(string_value(self.events[event].name))
    }

    fn link_count(&self) -> usize {
        self.links.len()
    }

    fn link_attribute(&self, link: usize, name: &str) -> Option<Static> {
        find(self.links[link].attributes(), name)
    }

    fn link_intrinsic(&self, link: usize, intrinsic: Intrinsic) -> Option<Static> {
        assert_eq!(intrinsic, Intrinsic::LinkTraceId);
        Some(string_value(&id::to_hex(self.links[link].trace_id)))
    }

    fn parent_attribute(&self, _: AttributeScope, name: &str) -> Option<Static> {
        panic!("no query asks for parent.{name}")
    }

    fn visit_attributes(&self, _: AttributeScope, _: usize, _: &mut dyn FnMut(&str, Static)) {
        panic!("no query has a phrase or a wildcard")
    }
}
