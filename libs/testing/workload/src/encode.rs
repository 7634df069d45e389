//! OTLP protobuf of generated spans, written straight from the generator's own types.

use clew_model::TraceId;
use clew_model::otlp::AnyValueView;
use clew_model::otlp::writer::{EncodeValue, SpanWriter};

use super::span::{GeneratedSpan, GeneratedValue};

/// The flag of W3C's trace context.
const SAMPLED: u32 = 1;

impl EncodeValue for GeneratedValue<'_> {
    fn encode_value(&self, out: &mut Vec<u8>) {
        match self {
            GeneratedValue::Text(text) => text.encode_value(out),
            GeneratedValue::Bool(truth) => AnyValueView::Bool(*truth).encode_value(out),
            GeneratedValue::Int(number) => AnyValueView::Int(*number).encode_value(out),
            GeneratedValue::Double(number) => AnyValueView::Double(*number).encode_value(out),
            GeneratedValue::Texts(texts) => texts.encode_value(out),
        }
    }
}

/// Appends the content of a `Span`.
pub(crate) fn put_span(out: &mut Vec<u8>, trace: TraceId, span: &GeneratedSpan<'_>) {
    let mut writer = SpanWriter::after(std::mem::take(out), trace.0, span.span_id.0);
    writer
        .parent(span.parent.map_or([0; 8], |parent| parent.0))
        .name(span.name.as_bytes())
        .kind(span.kind)
        .times(span.start, span.end)
        .attributes(&span.attributes);
    for event in &span.events {
        writer.event(event.time, event.name, &event.attributes);
    }
    for link in &span.links {
        writer.link(link.trace_id.0, link.span_id.0, &link.attributes);
    }
    *out = writer.status(span.status, span.status_message.as_bytes()).flags(SAMPLED).finish();
}

#[cfg(test)]
mod tests {
    use clew_model::SpanId;
    use clew_model::otlp::SpanView;

    use super::*;
    use crate::span::{GeneratedEvent, GeneratedLink};

    #[test]
    fn a_span_reads_back_as_written() {
        let span = GeneratedSpan {
            span_id: SpanId([2; 8]),
            parent: Some(SpanId([3; 8])),
            name: "work".into(),
            kind: 2,
            start: 10,
            end: 30,
            attributes: vec![
                ("a", "text".into()),
                ("b", GeneratedValue::Int(-5)),
                ("c", GeneratedValue::Double(0.5)),
                ("d", true.into()),
                ("e", GeneratedValue::Texts(&["x", "yy"])),
            ],
            events: vec![GeneratedEvent {
                time: 12,
                name: "note",
                attributes: vec![("k", 7.into())],
            }],
            links: vec![GeneratedLink {
                trace_id: TraceId([8; 16]),
                span_id: SpanId([9; 8]),
                attributes: vec![("l", "m".into())],
            }],
            status: 2,
            status_message: "broken".into(),
            resource: 0,
            scope: 0,
        };
        let mut bytes = Vec::new();
        put_span(&mut bytes, TraceId([1; 16]), &span);
        let view = SpanView::parse(&bytes).unwrap();
        assert_eq!(view.trace(), Some(TraceId([1; 16])));
        assert_eq!(view.span(), Some(span.span_id));
        assert_eq!(view.parent(), span.parent);
        assert_eq!((view.name, view.kind), ("work", 2));
        assert_eq!((view.start_unix_nanos, view.end_unix_nanos), (10, 30));
        assert_eq!((view.status_code, view.status_message), (2, "broken"));
        let values: Vec<_> = view.attributes().map(|pair| pair.unwrap().value).collect();
        assert_eq!(values[0], AnyValueView::String("text"));
        assert_eq!(values[1], AnyValueView::Int(-5));
        assert_eq!(values[2], AnyValueView::Double(0.5));
        assert_eq!(values[3], AnyValueView::Bool(true));
        let AnyValueView::Array(array) = values[4] else { panic!("{:?}", values[4]) };
        let texts: Vec<_> =
            clew_model::otlp::view::array_elements(array).map(|v| v.unwrap()).collect();
        assert_eq!(texts, [AnyValueView::String("x"), AnyValueView::String("yy")]);
        let event = view.events().next().unwrap().unwrap();
        assert_eq!((event.time_unix_nanos, event.name), (12, "note"));
        assert_eq!(event.attributes().next().unwrap().unwrap().value, AnyValueView::Int(7));
        let link = view.links().next().unwrap().unwrap();
        assert_eq!((link.trace_id, link.span_id), (&[8; 16][..], &[9; 8][..]));
        assert_eq!(link.attributes().next().unwrap().unwrap().key, "l");
    }
}
