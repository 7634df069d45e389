//! Measures the time and space per span in a span table and in a block, on typical HTTP spans: 14
//! attributes of which three are unique per span, 20 spans per trace, about 570 bytes of OTLP.
//!
//! `cargo run -p clew-block --example measure [SPANS]`

#![allow(clippy::cast_possible_truncation, reason = "the numbers are small")]

use std::ops::Bound;
use std::time::Instant;

use bytes::Bytes;
use clew_block::{
    Block, BlockMeta, BlockOptions, BlockOrigin, CompactionMeta, SearchSections, SpanTable,
    TablePrefix, write_block,
};
use clew_model::TenantId;
use clew_model::wire::{put_bytes_field, put_fixed64_field, put_varint_field};
use clew_traceql::plan::{AttributeScope, FieldCondition, Intrinsic, ScopedField, ValuePredicate};
use clew_traceql::value::{SpanKind, SpanStatus, Static};

const SPANS_PER_TRACE: u64 = 20;
const SPANS_PER_BATCH: u64 = 400;
const SERVICES: u64 = 30;

/// A seeded RNG, so that every run has the same spans.
struct SplitMix64(u64);

impl SplitMix64 {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.next() % limit
    }
}

/// CPU time of this thread in microseconds. Wall time would include other processes.
fn processor_micros() -> f64 {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let nanos = text.split(' ').next().and_then(|nanos| nanos.parse::<f64>().ok());
    nanos.unwrap_or(0.0) / 1e3
}

fn message(put: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut out = Vec::new();
    put(&mut out);
    out
}

fn put_text_attribute(out: &mut Vec<u8>, number: u32, key: &str, value: &str) {
    let pair = message(|out| {
        put_bytes_field(out, 1, key.as_bytes());
        put_bytes_field(out, 2, &message(|out| put_bytes_field(out, 1, value.as_bytes())));
    });
    put_bytes_field(out, number, &pair);
}

fn put_int_attribute(out: &mut Vec<u8>, number: u32, key: &str, value: u64) {
    let pair = message(|out| {
        put_bytes_field(out, 1, key.as_bytes());
        put_bytes_field(out, 2, &message(|out| put_varint_field(out, 3, value)));
    });
    put_bytes_field(out, number, &pair);
}

fn span(random: &mut SplitMix64, trace: &[u8; 16], at: u64, start: u64) -> Vec<u8> {
    let route = random.below(200);
    let failed = random.below(50) == 0;
    message(|out| {
        put_bytes_field(out, 1, trace);
        put_bytes_field(out, 2, &random.next().to_be_bytes());
        if at > 0 {
            put_bytes_field(out, 4, &(random.next() | 1).to_be_bytes());
        }
        put_bytes_field(out, 5, format!("GET /api/v1/resource{route}/{{id}}").as_bytes());
        put_varint_field(out, 6, 1 + random.below(3));
        put_fixed64_field(out, 7, start);
        put_fixed64_field(out, 8, start + 50_000 + random.below(20_000_000));
        put_text_attribute(
            out,
            9,
            "http.request.method",
            ["GET", "POST", "PUT"][random.below(3) as usize],
        );
        put_int_attribute(out, 9, "http.response.status_code", if failed { 500 } else { 200 });
        put_text_attribute(out, 9, "http.route", &format!("/api/v1/resource{route}/{{id}}"));
        put_text_attribute(
            out,
            9,
            "url.path",
            &format!("/api/v1/resource{route}/{}", random.below(100_000_000)),
        );
        put_text_attribute(out, 9, "url.scheme", "https");
        put_text_attribute(
            out,
            9,
            "server.address",
            &format!("host-{}.internal", random.below(50)),
        );
        put_int_attribute(out, 9, "server.port", 8443);
        put_text_attribute(
            out,
            9,
            "client.address",
            &format!("10.0.{}.{}", random.below(8), random.below(256)),
        );
        put_text_attribute(out, 9, "user_agent.original", "Mozilla/5.0 (X11; Linux x86_64)");
        put_text_attribute(out, 9, "network.protocol.version", "1.1");
        put_text_attribute(out, 9, "user.id", &format!("user-{}", random.below(5_000)));
        put_text_attribute(out, 9, "request.id", &format!("{:016x}", random.next()));
        put_int_attribute(out, 9, "http.response.body.size", random.below(1_000_000_000));
        put_text_attribute(out, 9, "thread.name", &format!("worker-{}", random.below(16)));
        if failed {
            put_bytes_field(out, 15, &message(|out| put_varint_field(out, 3, 2)));
        }
    })
}

fn batch(random: &mut SplitMix64, clock: &mut u64) -> Bytes {
    let per_service = SPANS_PER_BATCH / 4;
    let traces = SPANS_PER_BATCH / SPANS_PER_TRACE;
    let ids: Vec<[u8; 16]> = (0..traces)
        .map(|_| u128::from(random.next()) << 64 | u128::from(random.next()))
        .map(u128::to_be_bytes)
        .collect();
    let body = message(|out| {
        for part in 0..4u64 {
            let service = random.below(SERVICES);
            let resource = message(|out| {
                put_text_attribute(out, 1, "service.name", &format!("service-{service}"));
                put_text_attribute(
                    out,
                    1,
                    "k8s.pod.name",
                    &format!("service-{service}-{}", random.below(4)),
                );
                put_text_attribute(out, 1, "deployment.environment", "production");
            });
            let spans = message(|out| {
                put_bytes_field(out, 1, &message(|out| put_bytes_field(out, 1, b"otel-http")));
                for at in 0..per_service {
                    *clock += 1_000;
                    let trace = &ids[(at % traces) as usize];
                    put_bytes_field(out, 2, &span(random, trace, part + at / traces, *clock));
                }
            });
            let resource_spans = message(|out| {
                put_bytes_field(out, 1, &resource);
                put_bytes_field(out, 2, &spans);
            });
            put_bytes_field(out, 1, &resource_spans);
        }
    });
    Bytes::from(body)
}

#[allow(clippy::print_stdout, reason = "a measurement is for reading")]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    let spans: u64 = std::env::args().nth(1).map_or(Ok(250_000), |text| text.parse())?;
    let mut random = SplitMix64(7);
    let mut clock = 1_700_000_000_000_000_000;
    let batches: Vec<Bytes> =
        (0..spans / SPANS_PER_BATCH).map(|_| batch(&mut random, &mut clock)).collect();
    let input: usize = batches.iter().map(Bytes::len).sum();
    let per = |value: f64| value / spans as f64;

    let started = processor_micros();
    let mut table = SpanTable::new(11);
    for batch in &batches {
        table.push(batch)?;
    }
    let pushed = processor_micros() - started;
    println!("input          {:8.1} B/span", per(input as f64));
    println!("table push     {:8.2} µs/span", per(pushed));
    let memory = table.memory_bytes();
    println!("table memory   {:8.1} B/span, buffers included", per(memory as f64));

    for level in [1, 3] {
        let options = BlockOptions { page_level: level, ..BlockOptions::default() };
        let meta = BlockMeta {
            tenant: TenantId::single(),
            origin: BlockOrigin::default(),
            lineage: vec![],
            compaction_meta: CompactionMeta::default(),
        };
        let started = processor_micros();
        let rows = [TablePrefix { table: &table, rows_max: u32::MAX }];
        let block = write_block(&rows, &options, meta)?;
        let elapsed = processor_micros() - started;
        println!("block, level {level} {:8.2} µs/span", per(elapsed));
        println!("               {:8.1} B/span", per(block.len() as f64));
        if level == 1 {
            measure_reads(&Bytes::from(block), &table, per)?;
        }
    }
    Ok(())
}

#[allow(clippy::print_stdout, reason = "a measurement is for reading")]
#[allow(clippy::disallowed_methods, reason = "a measurement needs the clock")]
fn measure_reads(
    bytes: &Bytes,
    table: &SpanTable,
    per: impl Fn(f64) -> f64,
) -> Result<(), Box<dyn std::error::Error>> {
    let slice =
        |range: &std::ops::Range<u64>| bytes.slice(range.start as usize..range.end as usize);
    let started = Instant::now();
    let block = Block::open(bytes)?;
    println!("open           {:8.1} µs", started.elapsed().as_secs_f64() * 1e6);
    println!("tail           {:8} B", block.footer().tail_length);
    for section in &block.footer().sections {
        let length = (section.bytes.end - section.bytes.start) as f64;
        println!("  section {:2}   {:8.2} B/span", section.kind, per(length));
    }
    let ranges = block.search_ranges()?;
    let sections = SearchSections {
        traces: slice(&ranges.traces),
        dictionary: slice(&ranges.dictionary),
        postings: slice(&ranges.postings),
        locator: slice(&ranges.locator),
        numbers: slice(&ranges.numbers),
        columns: slice(&ranges.columns),
        links: slice(&ranges.links),
    };
    let started = Instant::now();
    let search = block.search(&sections)?;
    println!("open search    {:8.1} µs", started.elapsed().as_secs_f64() * 1e6);
    for (name, condition) in conditions() {
        let started = Instant::now();
        let found = search.lookup(&condition)?;
        let block_micros = started.elapsed().as_secs_f64() * 1e6;
        let started = Instant::now();
        table.lookup(&condition, u32::MAX)?;
        let table_micros = started.elapsed().as_secs_f64() * 1e6;
        println!(
            "{name:28} {:7} rows {block_micros:9.1} µs {table_micros:9.1} µs",
            found.rows.len()
        );
    }
    let started = Instant::now();
    let entry = &block.pages().entries()[0];
    let page = block.page(0, &slice(&entry.bytes), &slice(&entry.columns))?;
    println!("decode a page  {:8.1} µs", started.elapsed().as_secs_f64() * 1e6);
    println!(
        "               {:8} spans of {} pages",
        page.rows().len(),
        block.pages().entries().len()
    );
    Ok(())
}

fn conditions() -> Vec<(&'static str, FieldCondition)> {
    let attribute = |scope, key: &str| ScopedField::Attribute(scope, key.into());
    let equals = |text: &str| ValuePredicate::Equals(Static::String(text.into()));
    let condition = |field, test| FieldCondition { field, test };
    vec![
        (
            "status = error",
            condition(
                ScopedField::Intrinsic(Intrinsic::Status),
                ValuePredicate::Equals(Static::Status(SpanStatus::Error)),
            ),
        ),
        (
            "kind = server",
            condition(
                ScopedField::Intrinsic(Intrinsic::Kind),
                ValuePredicate::Equals(Static::Kind(SpanKind::Server)),
            ),
        ),
        (
            "root",
            condition(
                ScopedField::Intrinsic(Intrinsic::NestedSetParent),
                ValuePredicate::NumberRange(Bound::Unbounded, Bound::Excluded(0.0)),
            ),
        ),
        (
            "duration > 19ms",
            condition(
                ScopedField::Intrinsic(Intrinsic::Duration),
                ValuePredicate::NumberRange(Bound::Excluded(19_000_000.0), Bound::Unbounded),
            ),
        ),
        (
            "resource.service.name",
            condition(attribute(AttributeScope::Resource, "service.name"), equals("service-3")),
        ),
        (
            "span.http.route",
            condition(
                attribute(AttributeScope::Span, "http.route"),
                equals("/api/v1/resource7/{id}"),
            ),
        ),
        (
            "span.http.request.method",
            condition(attribute(AttributeScope::Span, "http.request.method"), equals("GET")),
        ),
        (
            "span.request.id exists",
            condition(attribute(AttributeScope::Span, "request.id"), ValuePredicate::Exists),
        ),
        (
            "span.request.id, one",
            condition(attribute(AttributeScope::Span, "request.id"), equals("0000000000000000")),
        ),
        (
            "span.body.size range",
            condition(
                attribute(AttributeScope::Span, "http.response.body.size"),
                ValuePredicate::NumberRange(Bound::Included(1e6), Bound::Included(2e6)),
            ),
        ),
        (
            "span.user.id regex",
            condition(
                attribute(AttributeScope::Span, "user.id"),
                ValuePredicate::Matches(std::sync::Arc::new(
                    regex::Regex::new("^(?s:user-1.*)$")
                        .unwrap_or_else(|error| unreachable!("{error}")),
                )),
            ),
        ),
    ]
}
