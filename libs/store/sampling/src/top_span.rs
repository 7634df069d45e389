//! Names the request of a trace whose root is missing. Behind AWS Lambda or a gateway that starts
//! traces but exports no spans, that is every trace.

use std::collections::BTreeSet;

use clew_model::Trace;
use clew_model::otlp::view::{SpanView, kind};
use clew_model::wire::ProtobufReader;

/// The number of the field `Span.parent_span_id`.
const PARENT_FIELD: u32 = 4;

/// The span that stands in for the missing root of a trace.
#[derive(Debug, Clone, Copy)]
pub struct TopSpan<'a> {
    trace: &'a Trace,
    position: usize,
    pub service: &'a str,
    pub name: &'a str,
    /// Whether it handles a request or a message. If not, the trace is probably incomplete.
    pub is_entry: bool,
}

impl<'a> TopSpan<'a> {
    /// Prefers spans without a parent in the trace, then entry spans, then the earliest. `None` if
    /// no span can be read.
    pub fn find(trace: &'a Trace) -> Option<TopSpan<'a>> {
        let records = trace.spans.iter().enumerate();
        let spans: Vec<(usize, SpanView<'a>)> = records
            .filter_map(|(at, record)| Some((at, SpanView::parse(&record.bytes).ok()?)))
            .collect();
        let ids = BTreeSet::from_iter(spans.iter().filter_map(|(_, span)| span.span()));
        let is_entry = |span: &SpanView<'_>| matches!(span.kind, kind::SERVER | kind::CONSUMER);
        let (position, span) = spans.into_iter().min_by_key(|(_, span)| {
            let has_parent = span.parent().is_some_and(|parent| ids.contains(&parent));
            (has_parent, !is_entry(span), span.start_unix_nanos, span.span())
        })?;
        let service = trace.spans[position].resource.service_name().unwrap_or_default();
        Some(TopSpan { trace, position, service, name: span.name, is_entry: is_entry(&span) })
    }

    /// A copy of the trace in which this span is the root, and so gives it a request class.
    pub fn rooted_trace(&self) -> Trace {
        let mut rest: &[u8] = &self.trace.spans[self.position].bytes;
        let mut reader = ProtobufReader::new(rest);
        let mut bytes: Vec<u8> = Vec::with_capacity(rest.len());
        while let Ok(Some(field)) = reader.next_field() {
            if field.number != PARENT_FIELD {
                bytes.extend_from_slice(&rest[..rest.len() - reader.rest().len()]);
            }
            rest = reader.rest();
        }
        let mut trace = self.trace.clone();
        trace.spans[self.position].bytes = bytes.into();
        trace
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use clew_model::TraceId;
    use clew_model::otlp::writer::SpanWriter;
    use clew_model::trace::SpanRecord;

    use super::*;

    fn span(id: u8, parent: u8, name: &str, kind: i32, start: u64) -> SpanRecord {
        let bytes = SpanWriter::new([1; 16], [id; 8])
            .parent([parent; 8])
            .name(name)
            .kind(kind)
            .times(start, 100)
            .finish();
        SpanRecord { resource: Arc::default(), scope: Arc::default(), bytes: bytes.into() }
    }

    #[test]
    fn the_topmost_entry_span_stands_in_for_the_root() {
        let spans = vec![
            span(1, 9, "cold start", kind::INTERNAL, 1),
            span(2, 3, "child with an early clock", kind::SERVER, 2),
            span(3, 9, "GET /cart", kind::SERVER, 5),
            span(4, 8, "send mail", kind::CONSUMER, 7),
        ];
        let trace = Trace { id: TraceId([1; 16]), spans };
        let top = TopSpan::find(&trace).unwrap();
        assert_eq!((top.name, top.is_entry), ("GET /cart", true));
        assert_eq!(top.rooted_trace().spans[2], span(3, 0, "GET /cart", kind::SERVER, 5));
    }
}
