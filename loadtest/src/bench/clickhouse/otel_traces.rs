//! The table `otel_traces`, laid out and filled as by the ClickHouse exporter of the OpenTelemetry
//! Collector.

use std::borrow::Cow;
use std::ops::Range;
use std::time::Duration;

use clew_model::{TraceId, wire};
use clew_runtime::TaskSpawner;
use clew_workload::{
    DataSet, GeneratedAttribute, GeneratedSpan, GeneratedValue, ServiceTopology, TraceWave,
};

use super::report::LoadCost;
use super::session::{ClickHouseSession, quote_sql};
use crate::error::LoadtestError;

/// About 100,000 spans.
const WAVES_PER_INSERT: u64 = 80;

const LABEL: &str = "LowCardinality(String)";
const ATTRIBUTES: &str = "Map(LowCardinality(String), String)";

/// The exporter's view, which keeps the period of each trace for look-ups by ID.
const LOOKUP_STATEMENTS: [&str; 2] = [
    "CREATE TABLE otel_traces_trace_id_ts (TraceId String CODEC(ZSTD(1)), \
     Start DateTime CODEC(Delta, ZSTD(1)), End DateTime CODEC(Delta, ZSTD(1)), \
     INDEX idx_trace_id TraceId TYPE bloom_filter(0.01) GRANULARITY 1) \
     ENGINE = MergeTree PARTITION BY toDate(Start) ORDER BY (TraceId, Start)",
    "CREATE MATERIALIZED VIEW otel_traces_trace_id_ts_mv TO otel_traces_trace_id_ts AS \
     SELECT TraceId, min(Timestamp) AS Start, max(Timestamp) AS End FROM otel_traces \
     WHERE TraceId != '' GROUP BY TraceId",
];
const TABLES: [&str; 2] = ["otel_traces", "otel_traces_trace_id_ts"];

/// The statements that create the table, and one in memory with the same columns.
fn create_statements() -> [String; 2] {
    let events = format!("Nested(Timestamp DateTime64(9), Name {LABEL}, Attributes {ATTRIBUTES})");
    let links = format!(
        "Nested(TraceId String, SpanId String, TraceState String, Attributes {ATTRIBUTES})"
    );
    let columns = [
        ("TraceId", "String"),
        ("SpanId", "String"),
        ("ParentSpanId", "String"),
        ("TraceState", "String"),
        ("SpanName", LABEL),
        ("SpanKind", LABEL),
        ("ServiceName", LABEL),
        ("ResourceAttributes", ATTRIBUTES),
        ("ScopeName", "String"),
        ("ScopeVersion", "String"),
        ("SpanAttributes", ATTRIBUTES),
        ("Duration", "UInt64"),
        ("StatusCode", LABEL),
        ("StatusMessage", "String"),
        ("Events", &events),
        ("Links", &links),
    ]
    .map(|(name, data_type)| format!("{name} {data_type} CODEC(ZSTD(1))"));
    let indexes = [
        ("trace_id", "TraceId", "bloom_filter(0.001)"),
        ("res_attr_key", "mapKeys(ResourceAttributes)", "bloom_filter(0.01)"),
        ("res_attr_value", "mapValues(ResourceAttributes)", "bloom_filter(0.01)"),
        ("span_attr_key", "mapKeys(SpanAttributes)", "bloom_filter(0.01)"),
        ("span_attr_value", "mapValues(SpanAttributes)", "bloom_filter(0.01)"),
        ("duration", "Duration", "minmax"),
    ]
    .map(|(name, values, kind)| format!("INDEX idx_{name} {values} TYPE {kind} GRANULARITY 1"));
    let columns = format!("Timestamp DateTime64(9) CODEC(Delta, ZSTD(1)), {}", columns.join(", "));
    let table = format!(
        "CREATE TABLE otel_traces ({columns}, {}) \
         ENGINE = MergeTree PARTITION BY toDate(Timestamp) \
         ORDER BY (ServiceName, SpanName, toDateTime(Timestamp)) SETTINGS index_granularity = 8192",
        indexes.join(", ")
    );
    [table, format!("CREATE TABLE batch ({columns}) ENGINE = Memory")]
}

/// Creates the tables, inserts the data set, and merges the parts.
pub(super) async fn load_table(
    session: &mut ClickHouseSession,
    data_set: &DataSet,
    tasks: &TaskSpawner,
) -> Result<LoadCost, LoadtestError> {
    let mut cost = LoadCost::default();
    for statement in create_statements().iter().map(String::as_str).chain(LOOKUP_STATEMENTS) {
        session.execute(statement).await?;
    }
    for table in TABLES {
        // Their threads would count as a part of the inserts.
        session.execute(&format!("SYSTEM STOP MERGES {table}")).await?;
    }
    let path = session.temporary_path("rows");
    let file = path.display().to_string();
    for batch in 0..data_set.waves().div_ceil(WAVES_PER_INSERT) {
        let waves = batch * WAVES_PER_INSERT..data_set.waves().min((batch + 1) * WAVES_PER_INSERT);
        let (data_set, path) = (data_set.clone(), path.clone());
        tasks.compute(move || crate::files::write(&path, encode_rows(&data_set, waves))).await??;
        cost.insert_cpu_seconds += insert_columns(session, &file).await?.as_secs_f64();
    }
    for table in TABLES {
        for statement in
            [format!("SYSTEM START MERGES {table}"), format!("OPTIMIZE TABLE {table} FINAL")]
        {
            cost.merge_cpu_seconds += session.execute(&statement).await?.cpu().as_secs_f64();
        }
    }
    let size = "SELECT sum(bytes_on_disk) FROM system.parts \
                WHERE active AND startsWith(table, 'otel_traces')";
    let bytes = session.execute(size).await?.rows.concat().concat();
    cost.bytes = bytes
        .parse()
        .map_err(|_| LoadtestError::ClickHouse(format!("unexpected result of {size}")))?;
    Ok(cost)
}

/// Inserts a file of rows, and returns the CPU time of that. The exporter's driver sends columns, so
/// the conversion to them does not count.
async fn insert_columns(
    session: &mut ClickHouseSession,
    rows_file: &str,
) -> Result<Duration, LoadtestError> {
    let (rows, columns) = (quote_sql(rows_file), quote_sql(&format!("{rows_file}.native")));
    for statement in [
        format!("INSERT INTO batch FROM INFILE {rows} FORMAT RowBinary"),
        format!(
            "INSERT INTO FUNCTION file({columns}, Native) \
             SETTINGS engine_file_truncate_on_insert = 1 SELECT * FROM batch"
        ),
        "TRUNCATE TABLE batch".to_owned(),
    ] {
        session.execute(&statement).await?;
    }
    let insert = format!("INSERT INTO otel_traces FROM INFILE {columns} FORMAT Native");
    Ok(session.execute(&insert).await?.cpu())
}

/// The spans of `waves` in the format `RowBinary`.
fn encode_rows(data_set: &DataSet, waves: Range<u64>) -> Vec<u8> {
    let (topology, mut out) = (data_set.topology(), Vec::new());
    for number in waves {
        for trace in TraceWave::new(&topology, data_set, number).traces {
            trace.spans.iter().for_each(|span| put_row(&mut out, &topology, trace.id, span));
        }
    }
    out
}

fn put_row(out: &mut Vec<u8>, topology: &ServiceTopology, id: TraceId, span: &GeneratedSpan<'_>) {
    const KINDS: [&str; 6] =
        ["Unspecified", "Internal", "Server", "Client", "Producer", "Consumer"];
    const STATUS_CODES: [&str; 3] = ["Unset", "Ok", "Error"];
    let name_of = |names: &[&'static str], number: i32| {
        *usize::try_from(number).ok().and_then(|index| names.get(index)).unwrap_or(&names[0])
    };
    let (scope_name, scope_version) = ServiceTopology::scope(span.scope);
    out.extend(span.start.to_le_bytes());
    put_string(out, &id.to_string());
    put_string(out, &span.span_id.to_string());
    put_string(out, &span.parent.map(|parent| parent.to_string()).unwrap_or_default());
    put_string(out, "");
    put_string(out, &span.name);
    put_string(out, name_of(&KINDS, span.kind));
    put_string(out, topology.service_name(span.resource));
    put_attributes(out, &topology.resources[span.resource].attributes);
    put_string(out, scope_name);
    put_string(out, scope_version);
    put_attributes(out, &span.attributes);
    out.extend(span.end.saturating_sub(span.start).to_le_bytes());
    put_string(out, name_of(&STATUS_CODES, span.status));
    put_string(out, &span.status_message);
    // Each field of a nested column is an array of its own.
    put_array(out, &span.events, |out, event| out.extend(event.time.to_le_bytes()));
    put_array(out, &span.events, |out, event| put_string(out, event.name));
    put_array(out, &span.events, |out, event| put_attributes(out, &event.attributes));
    put_array(out, &span.links, |out, link| put_string(out, &link.trace_id.to_string()));
    put_array(out, &span.links, |out, link| put_string(out, &link.span_id.to_string()));
    put_array(out, &span.links, |out, _| put_string(out, ""));
    put_array(out, &span.links, |out, link| put_attributes(out, &link.attributes));
}

/// Writes a map. The exporter stores values of every type as text.
fn put_attributes(out: &mut Vec<u8>, attributes: &[GeneratedAttribute<'_>]) {
    put_array(out, attributes, |out, (key, value)| {
        let text: Cow<'_, str> = match value {
            GeneratedValue::Text(text) => Cow::Borrowed(text),
            GeneratedValue::Int(number) => number.to_string().into(),
            GeneratedValue::Double(number) => number.to_string().into(),
            GeneratedValue::Bool(flag) => flag.to_string().into(),
            GeneratedValue::Texts(texts) => serde_json::json!(texts).to_string().into(),
        };
        put_string(out, key);
        put_string(out, &text);
    });
}

fn put_array<T>(out: &mut Vec<u8>, items: &[T], put_item: impl Fn(&mut Vec<u8>, &T)) {
    wire::put_varint(out, items.len() as u64);
    items.iter().for_each(|item| put_item(out, item));
}

fn put_string(out: &mut Vec<u8>, text: &str) {
    wire::put_varint(out, text.len() as u64);
    out.extend_from_slice(text.as_bytes());
}
