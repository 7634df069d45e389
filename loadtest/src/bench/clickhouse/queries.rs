//! The queries of the comparison, each in TraceQL and in SQL.

use std::collections::BTreeSet;

use clew_model::TraceId;
use clew_workload::{DataSet, TraceWave, WorkloadRng};

use super::report::CpuTarget;
use super::session::quote_sql;
use super::terms::{SearchTerms, TextField, has_id};
use crate::expect::quote_traceql;

/// The number of traces that Grafana asks for.
const NEWEST: usize = 20;
/// The RNG stream for the choice of terms.
const TERMS_STREAM: u64 = u64::MAX - 2;

const TEXT_FIELDS: [TextField; 3] = [
    TextField::on_spans("URL", "url.full"),
    TextField::on_spans("statement", "db.statement"),
    TextField { name: "stack trace", key: "exception.stacktrace", is_on_events: true },
];
const PROMPTS: TextField = TextField::on_spans("prompt", "gen_ai.input.messages");
const REQUEST_IDS: TextField = TextField::on_spans("ID", "request.id");
/// The numeric attributes that are long enough to contain a searched number. They are text in
/// ClickHouse, but phrases match only strings.
const LARGE_NUMBER_KEYS: &str = "'db.query.parameter.0', 'messaging.kafka.offset'";

/// Each count has another word, because blocks cache their results.
const STACK_TRACE_WORDS: [&str; 6] =
    ["refused", "timeout", "illegal", "keyerror", "socket", "exception"];

/// Queries that are measured together, and make one line of the report.
#[derive(Debug)]
pub(super) struct ComparedClass {
    pub(super) name: String,
    pub(super) target: CpuTarget,
    /// The first one warms up both sides, and is not measured.
    pub(super) queries: Vec<ComparedQuery>,
}

#[derive(Debug, Clone)]
pub(super) struct ComparedQuery {
    pub(super) traceql: String,
    /// Its rows are a trace ID or a label, and a number of spans.
    pub(super) sql: String,
    pub(super) kind: QueryKind,
}

#[derive(Debug, Clone)]
pub(super) enum QueryKind {
    /// A search for all matching traces.
    SearchAll,
    /// A search for the newest traces. ClickHouse is measured with the newest spans, which is much
    /// less work for it; `reference_sql` lists all matching traces in Clew's order.
    SearchNewest { limit: usize, reference_sql: String },
    /// A metrics query with a single step.
    Metrics,
    /// The SQL returns the spans.
    TraceById(TraceId),
    /// All requests of the first screen of Traces Drilldown.
    Drilldown,
}

/// All classes with up to `count` queries each. No search occurs twice, so a class has fewer if its
/// field has too few terms.
pub(super) fn build_classes(data_set: &DataSet, count: usize) -> Vec<ComparedClass> {
    let mut rng = WorkloadRng::new(data_set.seed, TERMS_STREAM);
    let mut builder = ClassBuilder { count, used_terms: BTreeSet::new(), classes: Vec::new() };
    let mut ids = REQUEST_IDS.sample_texts(data_set);
    rng.shuffle(&mut ids);
    builder.add_everyday_classes(data_set, &ids);
    let fields = TEXT_FIELDS.into_iter().chain(data_set.long_texts.then_some(PROMPTS));
    for field in fields {
        let terms = SearchTerms::choose(&field.sample_texts(data_set), &mut rng);
        for (kind, terms, limit) in [
            ("word, newest 20", &terms.common_words, Some(NEWEST)),
            ("phrase, all", &terms.common_phrases, None),
            ("rare word", &terms.rare_words, None),
            ("rare phrase", &terms.rare_phrases, None),
            ("absent word", &terms.absent_words, None),
            ("absent phrase", &terms.absent_phrases, None),
        ] {
            // The rarest terms of URLs and statements are IDs, which have a target of their own.
            let (name, target) = match terms.iter().take(2 * count).all(|term| has_id(term)) {
                true => (format!("{}: {kind} (ID)", field.name), CpuTarget::Scan),
                false => (format!("{}: {kind}", field.name), CpuTarget::Text),
            };
            // Taking turns, so that both forms get terms of about the same frequency.
            let regex_terms = terms.iter().step_by(2).map(String::as_str);
            builder.add(format!("{name}, regex"), target, regex_terms, |term| {
                regex_search(field, term, limit)
            });
            let phrase_terms = terms.iter().skip(1).step_by(2).map(String::as_str);
            builder.add(format!("{name}, any text"), target, phrase_terms, |term| {
                phrase_search(term, limit)
            });
        }
    }
    let mut parts = ids.iter().rev().filter_map(|id| id.get(2..9));
    builder.add("part of an ID, regex".to_owned(), CpuTarget::Scan, &mut parts, |part| {
        regex_search(REQUEST_IDS, part, None)
    });
    builder.add("part of an ID, any text".to_owned(), CpuTarget::Scan, parts, |part| {
        phrase_search(part, None)
    });
    let words = STACK_TRACE_WORDS.into_iter().take(count);
    builder.classes.push(ComparedClass {
        name: "count over stack traces".to_owned(),
        target: CpuTarget::Scan,
        queries: words.map(stack_trace_count).collect(),
    });
    let metrics = metrics_queries().map(|(name, query)| ComparedClass {
        name: name.to_owned(),
        target: CpuTarget::Scan,
        queries: vec![query; count],
    });
    builder.classes.into_iter().chain(metrics).collect()
}

struct ClassBuilder {
    count: usize,
    /// In lower case.
    used_terms: BTreeSet<String>,
    classes: Vec<ComparedClass>,
}

impl ClassBuilder {
    /// What people ask most, apart from text.
    fn add_everyday_classes(&mut self, data_set: &DataSet, request_ids: &[String]) {
        let (topology, count) = (data_set.topology(), self.count as u64);
        let traces = (0..count).filter_map(|at| {
            let wave = TraceWave::new(&topology, data_set, at * data_set.waves() / count);
            wave.traces.iter().cycle().nth(usize::try_from(at).ok()?).map(|trace| trace.id)
        });
        let value = |id: &String| {
            let condition = format!("SpanAttributes['request.id'] = {}", quote_sql(id));
            search(format!("{{ span.request.id = {} }}", quote_traceql(id)), &condition, None)
        };
        let drilldown = ComparedQuery {
            traceql: "the first screen of Traces Drilldown".to_owned(),
            sql: String::new(),
            kind: QueryKind::Drilldown,
        };
        for (name, queries) in [
            ("trace by ID", Vec::from_iter(traces.map(trace_by_id))),
            ("unique value", request_ids.iter().take(self.count).map(value).collect()),
            ("Drilldown's first screen", vec![drilldown; self.count]),
            ("scan of two attributes", (0..count).map(scan).collect()),
            ("many results", (0..count).map(many_results).collect()),
        ] {
            let (name, target) = (name.to_owned(), CpuTarget::Scan);
            self.classes.push(ComparedClass { name, target, queries });
        }
    }

    /// Adds a query class whose search terms are the first of `terms` that are still unused.
    fn add<'t>(
        &mut self,
        name: String,
        target: CpuTarget,
        terms: impl Iterator<Item = &'t str>,
        to_query: impl Fn(&str) -> ComparedQuery,
    ) {
        let unused = terms.filter(|term| self.used_terms.insert(term.to_lowercase()));
        let queries = unused.take(self.count).map(to_query).collect();
        self.classes.push(ComparedClass { name, target, queries });
    }
}

/// With the exporter's table of the periods of traces, as in Grafana's data source.
fn trace_by_id(id: TraceId) -> ComparedQuery {
    let period = |bound: &str| {
        format!("(SELECT {bound} FROM otel_traces_trace_id_ts WHERE TraceId = '{id}')")
    };
    let sql = format!(
        "SELECT * FROM otel_traces WHERE TraceId = '{id}' AND Timestamp >= {} AND Timestamp <= {}",
        period("min(Start)"),
        period("max(End) + 1")
    );
    ComparedQuery { traceql: format!("trace {id}"), sql, kind: QueryKind::TraceById(id) }
}

/// Arithmetic on two attributes, for which neither side has an index.
fn scan(number: u64) -> ComparedQuery {
    let [size, code] = ["http.response.body.size", "http.response.status_code"];
    let limit = 1_000 + number;
    ComparedQuery {
        traceql: format!(
            "{{ span.{size} + span.{code} > {limit} }} \
             | count_over_time() by (resource.service.name)"
        ),
        sql: format!(
            "SELECT ServiceName, count() FROM otel_traces \
             WHERE toInt64OrNull(SpanAttributes['{size}']) \
             + toInt64OrNull(SpanAttributes['{code}']) > {limit} GROUP BY ServiceName"
        ),
        kind: QueryKind::Metrics,
    }
}

/// A search that a large share of all traces match.
fn many_results(number: u64) -> ComparedQuery {
    let key = "http.request.method";
    let traceql = format!("{{ span.{key} = \"POST\" && duration > {number}ns }}");
    search(traceql, &format!("SpanAttributes['{key}'] = 'POST' AND Duration > {number}"), None)
}

/// A search for `term` anywhere in one attribute, in exactly this case.
fn regex_search(field: TextField, term: &str, limit: Option<usize>) -> ComparedQuery {
    let scope = if field.is_on_events { "event" } else { "span" };
    let pattern = quote_traceql(&format!(".*{}.*", regex::escape(term)));
    let (key, like) = (quote_sql(field.key), like_pattern(term));
    let condition = match field.is_on_events {
        true => format!("arrayExists(map -> map[{key}] LIKE {like}, Events.Attributes)"),
        false => format!("SpanAttributes[{key}] LIKE {like}"),
    };
    search(format!("{{ {scope}.{} =~ {pattern} }}", field.key), &condition, limit)
}

/// A search for `term` in all texts of a span, in any case.
fn phrase_search(term: &str, limit: Option<usize>) -> ComparedQuery {
    let like = like_pattern(term);
    let has_phrase = |text: &str| format!("{text} ILIKE {like}");
    let in_any = |texts: &str| format!("arrayExists(text -> {}, {texts})", has_phrase("text"));
    let in_maps = |maps: &str| format!("arrayExists(map -> {}, {maps})", in_any("mapValues(map)"));
    let in_attributes = match term.contains(char::is_alphabetic) {
        true => in_any("mapValues(SpanAttributes)"),
        false => format!(
            "arrayExists((key, text) -> {} AND key NOT IN ({LARGE_NUMBER_KEYS}), \
             mapKeys(SpanAttributes), mapValues(SpanAttributes))",
            has_phrase("text")
        ),
    };
    let condition = [
        has_phrase("SpanName"),
        has_phrase("StatusMessage"),
        in_attributes,
        in_any("mapValues(ResourceAttributes)"),
        in_any("Events.Name"),
        in_maps("Events.Attributes"),
        in_maps("Links.Attributes"),
    ];
    search(format!("{{ {} }}", quote_traceql(term)), &condition.join(" OR "), limit)
}

fn search(traceql: String, condition: &str, limit: Option<usize>) -> ComparedQuery {
    let traces = format!(
        "SELECT TraceId, count() AS spans FROM otel_traces WHERE {condition} GROUP BY TraceId"
    );
    let Some(limit) = limit else {
        return ComparedQuery { traceql, sql: traces, kind: QueryKind::SearchAll };
    };
    let sql = format!(
        "SELECT TraceId, 1 FROM otel_traces WHERE {condition} ORDER BY Timestamp DESC LIMIT {limit}"
    );
    let reference_sql = format!(
        "SELECT TraceId, spans FROM ({traces}) AS matches \
         JOIN (SELECT TraceId, min(Timestamp) AS start FROM otel_traces GROUP BY TraceId) AS starts \
         USING TraceId ORDER BY start DESC, TraceId"
    );
    ComparedQuery { traceql, sql, kind: QueryKind::SearchNewest { limit, reference_sql } }
}

/// The number of spans with a word in a stack trace, by service.
fn stack_trace_count(word: &str) -> ComparedQuery {
    ComparedQuery {
        traceql: format!(
            "{{ event.exception.stacktrace =~ \"(?i).*{word}.*\" }} \
             | count_over_time() by (resource.service.name)"
        ),
        sql: format!(
            "SELECT ServiceName, count() FROM otel_traces WHERE arrayExists(\
             map -> map['exception.stacktrace'] ILIKE {}, Events.Attributes) GROUP BY ServiceName",
            like_pattern(word)
        ),
        kind: QueryKind::Metrics,
    }
}

/// Spans without the attribute are a group of their own on both sides.
fn metrics_queries() -> [(&'static str, ComparedQuery); 2] {
    let query = |traceql: &str, label: &str, tail: &str| ComparedQuery {
        traceql: traceql.to_owned(),
        sql: format!(
            "SELECT {label} AS label, count() AS spans FROM otel_traces GROUP BY label{tail}"
        ),
        kind: QueryKind::Metrics,
    };
    let users = query(
        "{} | count_over_time() by (span.user.id) | topk(10)",
        "SpanAttributes['user.id']",
        " ORDER BY spans DESC, label LIMIT 10",
    );
    let exceptions = query(
        "{} | count_over_time() by (event.exception.type)",
        "arrayFirst(type -> type != '', arrayMap(map -> map['exception.type'], Events.Attributes))",
        "",
    );
    [("top 10 users", users), ("count by exception type", exceptions)]
}

/// The SQL pattern for texts that contain `term`.
fn like_pattern(term: &str) -> String {
    let escaped = term.replace('\\', r"\\").replace('%', r"\%").replace('_', r"\_");
    quote_sql(&format!("%{escaped}%"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_class_has_queries_to_measure_and_no_search_is_repeated() {
        let long = DataSet { long_texts: true, ..DataSet::reference(256) };
        for (data_set, fields, count) in [(DataSet::reference(1024), 3, 6), (long, 4, 3)] {
            let classes = build_classes(&data_set, count);
            assert_eq!(classes.len(), fields * 12 + 10);
            for class in &classes {
                assert_eq!(class.queries.len(), count, "{}", class.name);
            }
            let mut seen = BTreeSet::new();
            let queries = classes.iter().flat_map(|class| &class.queries);
            let has_fixed_text = |query: &&ComparedQuery| {
                matches!(query.kind, QueryKind::Metrics | QueryKind::Drilldown)
            };
            for query in queries.filter(|query| !has_fixed_text(query)) {
                assert!(seen.insert(&query.traceql), "{}", query.traceql);
            }
        }
    }

    #[test]
    fn terms_are_escaped_for_both_languages() {
        let query = regex_search(TEXT_FIELDS[0], "a.b_c 'd'", None);
        assert_eq!(query.traceql, r#"{ span.url.full =~ ".*a\\.b_c 'd'.*" }"#);
        assert!(query.sql.contains(r"['url.full'] LIKE '%a.b\\_c \'d\'%'"), "{}", query.sql);
    }
}
