//! Rewrites a request. `ResourceLogs` and `ScopeLogs` have the same fields as their counterparts
//! for spans, so only the records change.

use clew_model::logs::{ArrivalOrder, LogCarrier, Severity, copied_name};
use clew_model::otlp::envelope::{CHILDREN, MESSAGE, RESOURCES, SCHEMA_URL};
use clew_model::otlp::view::{last_field, messages};
use clew_model::otlp::{RejectReason, Rejections};
use clew_model::wire::{ProtobufReader, WireError, begin_message, end_message, put_bytes_field};
use clew_model::{SpanId, TraceId, UnixNanos};

use crate::identity::RecordKeys;
use crate::record::LogRecordView;

/// The IDs, times, names and lengths that a carrier adds to a record, at most.
const CARRIER_BYTES_MAX: usize = 256;

/// Renaming makes the shortest attributes almost this many times as long.
const GROWTH_MAX: usize = 3;

/// Which records are kept, and how they are completed.
#[derive(Debug, Clone, Copy)]
pub struct TranslationOptions {
    /// Records without a severity are always kept.
    pub severity_min: Severity,
    /// Whether carriers say that their trace is sampled.
    pub keeps_sampled_flag: bool,
    /// The time of records that have none.
    pub received: UnixNanos,
    /// Translation stops with the first carrier that ends beyond this size.
    pub bytes_max: usize,
}

/// The result of [`translate`].
#[derive(Debug, Default)]
pub struct TranslatedLogs {
    /// An encoded `TracesData`, in which all span IDs are still zero.
    pub carriers: Vec<u8>,
    pub keys: RecordKeys,
    /// For each carrier, how many bytes longer it is than its record.
    pub growth: Vec<isize>,
    pub rejected: Rejections,
    /// The records that Clew does not want. Their sender has done nothing wrong.
    pub filtered: Rejections,
    /// For each resource, the number of its filtered records and their bytes.
    pub filtered_sizes: Vec<(u64, u64)>,
}

/// An upper bound of the size of a request's carriers.
pub fn translated_len_max(request: &[u8]) -> usize {
    let resources = messages(request, RESOURCES).flatten();
    let scopes = resources.flat_map(|resource| messages(resource, CHILDREN).flatten());
    let added = scopes.map(|scope| {
        let records = messages(scope, CHILDREN).count();
        records.saturating_mul(CARRIER_BYTES_MAX + logger_name(scope).len())
    });
    added.fold(GROWTH_MAX * request.len(), usize::saturating_add)
}

/// Translates an encoded `ExportLogsServiceRequest`. `None` if the carriers would be too large.
///
/// # Errors
/// [`WireError`] if the messages around the records are broken. A broken record is rejected alone.
pub fn translate(
    request: &[u8],
    options: TranslationOptions,
) -> Result<Option<TranslatedLogs>, WireError> {
    let mut translator =
        LogTranslator { options, out: TranslatedLogs::default(), event: Vec::new(), last_time: 0 };
    for resource in messages(request, RESOURCES) {
        translator.out.filtered_sizes.push((0, 0));
        translator.copy_envelope(RESOURCES, resource?, |translator, scope| {
            let logger = logger_name(scope);
            translator.copy_envelope(CHILDREN, scope, |translator, record| {
                translator.add_record(record, logger);
                Ok(())
            })
        })?;
    }
    Ok((!translator.is_too_large()).then_some(translator.out))
}

/// Bridges from logging libraries name the scope after the logger. The scan rejects a broken scope.
fn logger_name(scope_logs: &[u8]) -> &[u8] {
    copied_name(last_field(last_field(scope_logs, MESSAGE), 1))
}

struct LogTranslator {
    options: TranslationOptions,
    out: TranslatedLogs,
    /// The current event. A field, so that the allocation is reused.
    event: Vec<u8>,
    last_time: u64,
}

impl LogTranslator {
    fn is_too_large(&self) -> bool {
        self.out.carriers.len() > self.options.bytes_max
    }

    /// Copies a resource or a scope with its schema URL.
    fn copy_envelope(
        &mut self,
        number: u32,
        raw: &[u8],
        add_child: impl Fn(&mut LogTranslator, &[u8]) -> Result<(), WireError>,
    ) -> Result<(), WireError> {
        let start = begin_message(&mut self.out.carriers, number);
        for field in ProtobufReader::new(raw) {
            let field = field?;
            match field.number {
                _ if self.is_too_large() => break,
                CHILDREN => add_child(self, field.bytes()?)?,
                MESSAGE | SCHEMA_URL => {
                    put_bytes_field(&mut self.out.carriers, field.number, field.bytes()?)
                }
                _ => {}
            }
        }
        end_message(&mut self.out.carriers, start);
        Ok(())
    }

    fn add_record(&mut self, raw: &[u8], logger: &[u8]) {
        let TranslatedLogs { carriers, keys, growth, rejected, filtered, filtered_sizes } =
            &mut self.out;
        let record = match LogRecordView::parse(raw) {
            Ok(record) => record,
            Err(error) => {
                return rejected.add(RejectReason::Malformed, &format_args!("LogRecord: {error}"));
            }
        };
        let trace_id = match check_record(&record, self.options.severity_min) {
            Ok(trace_id) => trace_id,
            Err((reason @ (RejectReason::NoTraceId | RejectReason::LowSeverity), explanation)) => {
                if let Some((records, bytes)) = filtered_sizes.last_mut() {
                    (*records, *bytes) = (*records + 1, *bytes + raw.len() as u64);
                }
                return filtered.add(reason, &explanation);
            }
            Err((reason, explanation)) => return rejected.add(reason, &explanation),
        };
        let time = if record.time == 0 { self.options.received.0 } else { record.time };
        // An order takes space, and a precise clock has no need for it.
        let may_be_tied = time.is_multiple_of(1_000) || time == self.last_time;
        self.last_time = time;
        self.event.clear();
        record.encode_event(time, logger, &mut self.event);
        let carrier = LogCarrier {
            trace_id,
            record_id: SpanId([0; 8]),
            span_id: SpanId::from_wire(record.span_id),
            time,
            is_error: record.is_error(),
            is_sampled: record.is_sampled && self.options.keeps_sampled_flag,
            arrival: may_be_tied.then(|| ArrivalOrder::new(self.options.received, growth.len())),
            event: &self.event,
        };
        let start = begin_message(carriers, CHILDREN);
        let before = carriers.len();
        carrier.encode_into(carriers);
        growth.push((carriers.len() - before).cast_signed() - raw.len().cast_signed());
        end_message(carriers, start);
        keys.push(&record);
    }
}

/// The trace of a record that is to be kept.
fn check_record(
    record: &LogRecordView<'_>,
    severity_min: Severity,
) -> Result<TraceId, (RejectReason, &'static str)> {
    if record.trace_id.iter().all(|byte| *byte == 0) {
        let advice = "only records with a trace ID are kept, send the others to a log store";
        return Err((RejectReason::NoTraceId, advice));
    }
    if record.severity.is_some_and(|severity| severity < severity_min) {
        return Err((
            RejectReason::LowSeverity,
            "the severity is below distributor.logs.severity_min",
        ));
    }
    if !matches!(record.span_id.len(), 0 | 8) {
        return Err((RejectReason::InvalidSpanId, "a span ID must have 8 bytes or be absent"));
    }
    record.trace().ok_or((RejectReason::InvalidTraceId, "a trace ID must have 16 bytes"))
}
