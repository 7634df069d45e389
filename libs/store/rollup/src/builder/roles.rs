//! Tells those who read decoded traces how rollups count their spans.

use std::sync::Arc;

use clew_model::otlp::SpanView;
use clew_model::semconv::peer_attribute_position;
use clew_model::trace::SpanRecord;
use hashbrown::HashMap;

use super::RollupBuilder;
use super::attributes::AttributeColumns;
use super::calls::NormalizedTrace;
use crate::identity::{RequestClass, ServiceIdentity};
use crate::options::RollupOptions;
use crate::selection::RollupSelection;
use crate::series::ConnectionType;
use crate::span::{RollupParent, RollupSpan, parent_of};

/// What the spans of one trace stand for, by their positions.
#[derive(Debug)]
pub struct TraceRoles {
    texts: Vec<Arc<str>>,
    trace: NormalizedTrace,
    request: RequestClass,
}

impl TraceRoles {
    /// Each span comes with the position of its parent, if that is there.
    pub fn read<'a>(
        spans: impl IntoIterator<Item = (&'a SpanRecord, Option<usize>)>,
        options: &RollupOptions,
    ) -> TraceRoles {
        let mut builder = RollupBuilder::new(RollupSelection::ALL).with_options(options.clone());
        let spans = builder.read_records(&Vec::from_iter(spans));
        let mut trace = NormalizedTrace::default();
        builder.normalize(&spans, &mut trace);
        trace.duplicates.sort_unstable();
        let class = builder.classify_requests(&spans, &mut Vec::new());
        let (service, operation, kind) = builder.classes[class.0];
        let (name, qualifier) = builder.service_names(service);
        let request = RequestClass {
            service: ServiceIdentity::from_qualified(
                builder.resolve_text(name),
                builder.resolve_text(qualifier),
            ),
            operation: Arc::clone(builder.resolve_text(operation)),
            kind,
        };
        TraceRoles { texts: builder.texts.into_all(), trace, request }
    }

    /// Whether a span calls a server or sends a message.
    pub fn is_call(&self, at: usize) -> bool {
        self.trace.spans.get(at).is_some_and(RollupSpan::is_call)
    }

    /// Whether a span has the status code of a rejection.
    pub fn is_rejected(&self, at: usize) -> bool {
        self.trace.spans.get(at).is_some_and(|span| span.traits.is_rejected)
    }

    /// Whether a span gets a connection. If it fails, it may be a call as well.
    pub fn is_connect(&self, at: usize) -> bool {
        self.trace.connects.binary_search(&at).is_ok()
    }

    /// The sibling that reports the same query, and counts instead.
    pub fn duplicate_of(&self, at: usize) -> Option<usize> {
        let duplicates = &self.trace.duplicates;
        Some(duplicates[duplicates.binary_search_by_key(&at, |(outer, _)| *outer).ok()?].1)
    }

    /// Whether a span was sent as a call to a database, but is only a step of the query above it.
    pub fn is_query_step(&self, at: usize) -> bool {
        let spans = &self.trace.spans;
        spans.get(at).is_some_and(|span| {
            span.has_connection(ConnectionType::Database)
                && !span.is_call()
                && !self.is_connect(at)
                && parent_of(spans, at).is_some_and(|parent| spans[parent].calls_database())
        })
    }

    /// The database, queue or address that a span names.
    pub fn peer(&self, at: usize) -> Option<(ConnectionType, &Arc<str>)> {
        let peer = self.trace.spans.get(at)?.peer?;
        Some((peer.connection, &self.texts[peer.name.0 as usize]))
    }

    /// The class of the first request.
    pub const fn request(&self) -> &RequestClass {
        &self.request
    }
}

impl RollupBuilder {
    /// A damaged span keeps its position, and has no kind.
    pub(super) fn read_records(
        &mut self,
        records: &[(&SpanRecord, Option<usize>)],
    ) -> Vec<RollupSpan> {
        let (fields, mut attributes) = (self.fields(), AttributeColumns::new(records.len()));
        let (mut spans, mut resources) = (Vec::new(), HashMap::new());
        for (at, (record, parent)) in records.iter().enumerate() {
            let view = SpanView::parse(&record.bytes).unwrap_or_default();
            for pair in view.attributes().map_while(Result::ok) {
                if peer_attribute_position(pair.key.as_bytes()).is_some()
                    && let Some(field) =
                        fields.iter().find(|field| field.attribute.as_deref() == Some(pair.key))
                    && let Some(value) =
                        self.attribute_value(field, RollupBuilder::scalar(pair.value).as_ref())
                {
                    attributes.set(field, at, value, self);
                }
            }
            attributes.set_scope(&record.scope.bytes, [at]);
            let resource = *resources
                .entry(Arc::as_ptr(&record.resource))
                .or_insert_with(|| self.resource(&record.resource.bytes));
            let mut span = RollupSpan {
                service: resource.service,
                name: self.operation(view.name),
                kind: u8::try_from(view.kind).unwrap_or(0),
                status: u8::try_from(view.status_code).unwrap_or(0),
                start: view.period().start,
                nanos: view.duration_nanos(),
                parent: match parent.and_then(|at| u32::try_from(at).ok()) {
                    Some(at) => RollupParent::Span(at),
                    None if view.span().is_some() && view.parent().is_none() => RollupParent::Root,
                    None => RollupParent::Missing,
                },
                ..RollupSpan::default()
            };
            self.complete_span(&mut span, resource, &attributes, at);
            spans.push(span);
        }
        spans
    }
}
