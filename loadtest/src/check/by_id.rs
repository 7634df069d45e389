//! Compares a trace fetched by ID with the spans that were sent: each must appear exactly once,
//! with all its fields.

use std::collections::BTreeMap;
use std::fmt::Write;

use bytes::Bytes;
use clew_model::otlp::view::{ScopeView, resource_attributes};
use clew_model::otlp::{AnyValueView, KeyValueView, SpanView};
use clew_model::trace::SpanRecord;
use clew_model::wire::{ProtobufReader, WireError};
use clew_model::{Trace, TraceId};
use http::StatusCode;

use super::mismatch::{ResponseDifferences, require_ok};

/// The content of a span, independent of how it is encoded and in which order its attributes are.
type SpanContent = String;
/// Identifies a span within a trace: its ID and its kind.
type SpanKey = (Vec<u8>, i32);

/// The spans of a trace as they were sent.
#[derive(Debug)]
pub struct ExpectedTrace {
    id: TraceId,
    /// Each span's content, and whether it was acknowledged.
    spans: BTreeMap<SpanKey, (SpanContent, bool)>,
}

impl ExpectedTrace {
    /// Decodes the OTLP bytes of the acknowledged spans, and of those with an unknown result.
    ///
    /// # Errors
    /// [`WireError`] if the bytes are not OTLP; generated ones are.
    pub fn new(id: TraceId, acked: &Bytes, unknown: &Bytes) -> Result<ExpectedTrace, WireError> {
        let mut spans = BTreeMap::new();
        for (bytes, is_acked) in [(acked, true), (unknown, false)] {
            for record in decode(bytes)? {
                let (identity, content) = span_content(&record)?;
                spans.insert(identity, (content, is_acked));
            }
        }
        Ok(ExpectedTrace { id, spans })
    }
}

fn decode(bytes: &Bytes) -> Result<Vec<SpanRecord>, WireError> {
    let traces = Trace::decode(bytes).map_err(|_| WireError::Truncated)?;
    Ok(traces.into_iter().flat_map(|trace| trace.spans).collect())
}

/// The number of spans in a response of `/api/v2/traces/{id}`. The error is a message for the report.
pub(crate) fn count_spans(status: StatusCode, body: &Bytes) -> Result<usize, String> {
    require_ok(status, body)?;
    Ok(parse(body)?.traces.iter().map(|trace| trace.spans.len()).sum())
}

/// The differences between a response of `/api/v2/traces/{id}` and the expected trace.
pub fn compare_trace(expected: &ExpectedTrace, status: StatusCode, body: &Bytes) -> Vec<String> {
    let mut differences = ResponseDifferences::default();
    // If no span was acknowledged, the trace may be absent.
    let may_be_absent = !expected.spans.values().any(|(_, is_acked)| *is_acked);
    if may_be_absent && is_absent(status, body) {
        return Vec::new();
    }
    let TraceByIdBody { traces, partial, message } =
        match require_ok(status, body).and_then(|()| parse(body)) {
            Ok(response) => response,
            Err(reason) => return vec![reason],
        };
    if partial {
        differences.add(format!("partial: {message}"));
    }
    let mut found: BTreeMap<SpanKey, u32> = BTreeMap::new();
    for record in traces.iter().flat_map(|trace| &trace.spans) {
        let (identity, content) = match span_content(record) {
            Ok(span) => span,
            Err(error) => return vec![format!("cannot read a span: {error}")],
        };
        let name = format_span_key(&identity);
        let count = found.entry(identity.clone()).or_default();
        *count += 1;
        if *count == 2 {
            differences.add(format!("span {name} appears more than once"));
        }
        match expected.spans.get(&identity) {
            None => differences.add(format!("span {name} was never sent: {content}")),
            Some((expected, _)) if *expected != content => {
                differences
                    .add(format!("span {name} differs: {}", first_difference(expected, &content)));
            }
            Some(_) => {}
        }
    }
    for trace in traces.iter().filter(|trace| trace.id != expected.id) {
        differences.add(format!("spans of another trace: {}", trace.id));
    }
    let missing: Vec<_> = expected
        .spans
        .iter()
        .filter(|(identity, (_, is_acked))| *is_acked && !found.contains_key(*identity))
        .collect();
    if !missing.is_empty() {
        let count = expected.spans.len();
        differences.add(format!("{} of {count} acknowledged spans are missing", missing.len()));
        for (identity, _) in missing {
            differences.add(format!("span {} is missing", format_span_key(identity)));
        }
    }
    differences.into_lines()
}

/// Whether the response means that the trace does not exist: 404, or an empty trace as in Tempo.
pub fn is_absent(status: StatusCode, body: &Bytes) -> bool {
    match status {
        StatusCode::NOT_FOUND => true,
        StatusCode::OK => parse(body).is_ok_and(|response| response.traces.is_empty()),
        _ => false,
    }
}

/// Whether a trace-by-ID response contains the span.
pub fn contains_span(body: &Bytes, span: clew_model::SpanId) -> bool {
    let Ok(response) = parse(body) else { return false };
    response
        .traces
        .iter()
        .flat_map(|trace| &trace.spans)
        .any(|record| SpanView::parse(&record.bytes).is_ok_and(|view| view.span() == Some(span)))
}

/// A `TraceByIDResponse`.
struct TraceByIdBody {
    traces: Vec<Trace>,
    partial: bool,
    message: String,
}

fn parse(body: &Bytes) -> Result<TraceByIdBody, String> {
    let mut response = TraceByIdBody { traces: Vec::new(), partial: false, message: String::new() };
    let to_error = |error: WireError| format!("cannot read the response: {error}");
    let mut reader = ProtobufReader::new(body);
    while let Some(field) = reader.next_field().map_err(to_error)? {
        match field.number {
            1 => {
                let trace = field.bytes().map_err(to_error)?;
                let trace = if trace.is_empty() { Bytes::new() } else { body.slice_ref(trace) };
                let traces =
                    Trace::decode(&trace).map_err(|error| format!("not a trace: {error}"))?;
                response.traces.extend(traces);
            }
            3 => response.partial = field.varint().map_err(to_error)? != 0,
            4 => response.message = field.text().map_err(to_error)?.to_owned(),
            _ => {}
        }
    }
    Ok(response)
}

fn format_span_key(identity: &SpanKey) -> String {
    format!("{} kind {}", clew_model::id::to_hex(&identity.0), identity.1)
}

fn span_content(record: &SpanRecord) -> Result<(SpanKey, SpanContent), WireError> {
    let span = SpanView::parse(&record.bytes)?;
    let identity = (span.span_id.to_vec(), span.kind);
    let mut text = String::new();
    let parent = clew_model::id::to_hex(span.parent_span_id);
    let (start, end) = (span.start_unix_nanos, span.end_unix_nanos);
    put_field(&mut text, "parent", &parent);
    put_field(&mut text, "name", &span.name);
    put_field(&mut text, "time", &(start, end));
    put_field(&mut text, "status", &(span.status_code, span.status_message));
    put_field(&mut text, "state", &span.trace_state);
    put_field(&mut text, "attributes", &sorted_attributes(span.attributes())?);
    for event in span.events() {
        let event = event?;
        put_field(&mut text, "event", &(event.time_unix_nanos, event.name));
        put_field(&mut text, "event attributes", &sorted_attributes(event.attributes())?);
    }
    for link in span.links() {
        let link = link?;
        put_field(&mut text, "link", &(link.trace_id, link.span_id));
        put_field(&mut text, "link attributes", &sorted_attributes(link.attributes())?);
    }
    let resource = resource_attributes(&record.resource.bytes);
    put_field(&mut text, "resource", &sorted_attributes(resource)?);
    let scope = ScopeView::parse(&record.scope.bytes)?;
    put_field(&mut text, "scope", &(scope.name, scope.version));
    Ok((identity, text))
}

fn put_field(text: &mut String, what: &str, value: &dyn std::fmt::Debug) {
    // Writing to a string does not fail.
    let _ = writeln!(text, "{what} {value:?}");
}

fn sorted_attributes<'a>(
    attributes: impl Iterator<Item = Result<KeyValueView<'a>, WireError>>,
) -> Result<Vec<String>, WireError> {
    let mut texts = attributes
        .map(|pair| {
            let pair = pair?;
            Ok(match pair.value {
                AnyValueView::Array(raw) | AnyValueView::KeyValueList(raw) => {
                    format!("{}={}", pair.key, clew_model::id::to_hex(raw))
                }
                value => format!("{}={value:?}", pair.key),
            })
        })
        .collect::<Result<Vec<_>, WireError>>()?;
    texts.sort_unstable();
    Ok(texts)
}

/// The first line in which two contents differ.
fn first_difference(expected: &str, found: &str) -> String {
    let mut lines = expected.lines().zip(found.lines());
    match lines.find(|(expected, found)| expected != found) {
        Some((expected, found)) => format!("sent {expected}, found {found}"),
        None => "one has more parts than the other".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use clew_model::wire;
    use clew_workload::{DataSet, ServiceTopology, TraceWave};

    use super::*;

    fn generate_trace() -> (ServiceTopology, TraceWave<'static>, usize) {
        let data_set = DataSet::reference(64);
        let topology: &'static ServiceTopology = Box::leak(Box::new(data_set.topology()));
        let wave = TraceWave::new(topology, &data_set, 0);
        let trace = wave.traces.iter().position(|trace| trace.spans.len() > 5).unwrap();
        (data_set.topology(), wave, trace)
    }

    fn response(parts: &[Vec<u8>], partial: bool) -> Bytes {
        let mut body = Vec::new();
        wire::put_bytes_field(&mut body, 1, &parts.concat());
        if partial {
            wire::put_varint_field(&mut body, 3, 1);
        }
        Bytes::from(body)
    }

    fn positions(trace: usize, spans: std::ops::Range<usize>) -> Vec<(usize, usize)> {
        spans.map(|span| (trace, span)).collect()
    }

    #[test]
    fn the_right_trace_has_no_differences_in_any_order() {
        let (topology, wave, trace) = generate_trace();
        let count = wave.traces[trace].spans.len();
        let all = wave.encode(&topology, &positions(trace, 0..count));
        let expected =
            ExpectedTrace::new(wave.traces[trace].id, &all.clone().into(), &Bytes::new()).unwrap();
        let compare = |body: &Bytes| compare_trace(&expected, StatusCode::OK, body);
        assert_eq!(compare(&response(&[all], false)), Vec::<String>::new());
        let parts = [
            wave.encode(&topology, &positions(trace, 3..count)),
            wave.encode(&topology, &positions(trace, 0..3)),
        ];
        assert_eq!(compare(&response(&parts, false)), Vec::<String>::new());
        assert!(!compare(&response(&parts, true)).is_empty());
        assert!(compare(&response(&parts[..1], false))[0].contains("3 of"));
        let twice = [parts[0].clone(), parts[1].clone(), parts[1].clone()];
        assert!(compare(&response(&twice, false))[0].contains("more than once"));
        let other = usize::from(trace == 0);
        let foreign = [parts[0].clone(), parts[1].clone(), wave.encode(&topology, &[(other, 0)])];
        assert!(compare(&response(&foreign, false))[0].contains("never sent"));
        assert!(!compare_trace(&expected, StatusCode::NOT_FOUND, &Bytes::new()).is_empty());
    }

    #[test]
    fn a_changed_span_is_noticed() {
        let (topology, mut wave, trace) = generate_trace();
        let count = wave.traces[trace].spans.len();
        let sent = wave.encode(&topology, &positions(trace, 0..count)).into();
        let expected = ExpectedTrace::new(wave.traces[trace].id, &sent, &Bytes::new()).unwrap();
        wave.traces[trace].spans[2].attributes[0].1 = 7.into();
        let body = response(&[wave.encode(&topology, &positions(trace, 0..count))], false);
        let found = compare_trace(&expected, StatusCode::OK, &body);
        assert!(found.len() == 1 && found[0].contains("attributes"), "{found:?}");
    }

    #[test]
    fn unacknowledged_spans_are_optional() {
        let (topology, wave, trace) = generate_trace();
        let count = wave.traces[trace].spans.len();
        let is_acked = wave.encode(&topology, &positions(trace, 0..4));
        let unknown = wave.encode(&topology, &positions(trace, 4..count));
        let expected = ExpectedTrace::new(
            wave.traces[trace].id,
            &is_acked.clone().into(),
            &unknown.clone().into(),
        )
        .unwrap();
        for parts in [&[is_acked.clone()][..], &[is_acked, unknown.clone()]] {
            let found = compare_trace(&expected, StatusCode::OK, &response(parts, false));
            assert_eq!(found, Vec::<String>::new());
        }
        assert!(!compare_trace(&expected, StatusCode::OK, &response(&[unknown], false)).is_empty());
    }

    #[test]
    fn an_unacknowledged_trace_may_be_absent() {
        let (topology, wave, trace) = generate_trace();
        let unknown = wave.encode(&topology, &[(trace, 0)]).into();
        let expected = ExpectedTrace::new(wave.traces[trace].id, &Bytes::new(), &unknown).unwrap();
        let compare = |status| compare_trace(&expected, status, &Bytes::new());
        assert_eq!(compare(StatusCode::NOT_FOUND), Vec::<String>::new());
        assert!(!compare(StatusCode::INTERNAL_SERVER_ERROR).is_empty());
    }

    #[test]
    fn not_found_and_an_empty_trace_both_mean_absent() {
        assert!(is_absent(StatusCode::NOT_FOUND, &Bytes::new()));
        assert!(is_absent(StatusCode::OK, &response(&[], false)));
        assert!(!is_absent(StatusCode::BAD_GATEWAY, &Bytes::new()));
        let (topology, wave, trace) = generate_trace();
        let body = response(&[wave.encode(&topology, &positions(trace, 0..1))], false);
        assert!(!is_absent(StatusCode::OK, &body));
        assert!(contains_span(&body, wave.traces[trace].spans[0].span_id));
        assert!(!contains_span(&body, wave.traces[trace].spans[1].span_id));
    }
}
