//! The expected responses: one pass over the generated traces collects, for every query, the traces
//! that it must return, and the facts that a response contains about them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::sync::Arc;

use clew_model::TraceId;
use clew_workload::{
    DataSet, GeneratedAttribute, GeneratedTrace, GeneratedValue, ServiceTopology, TraceWave,
};

use super::classes::QueryClass;
use super::criterion::TraceCriterion;
use super::filter::{OracleComparison, OracleField, OracleFilter, SpanInContext};
use crate::production::CountBounds;

/// The summary of a trace that a search must return.
#[derive(Debug, Clone, PartialEq)]
pub struct ExpectedSummary {
    pub id: TraceId,
    pub tenant: u64,
    /// The earliest start of a span, in nanoseconds since the epoch.
    pub start: u64,
    /// The latest end of a span, in nanoseconds since the epoch.
    pub end: u64,
    /// The service of the root span.
    pub root_service: Arc<str>,
    /// The name of the root span.
    pub root_name: Arc<str>,
    pub spans: u32,
    /// Failed spans.
    pub errors: u32,
    pub is_root_failed: bool,
    /// False if some of its spans were exported with an unknown result. Such traces are not
    /// checked.
    pub is_acked: bool,
}

/// A trace a query must return.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExpectedHit {
    /// Its position in [`ExpectedResults::traces`].
    pub trace: usize,
    /// How many of its spans match.
    pub matched: u32,
}

/// Names and values of attributes of one tenant.
#[derive(Debug, Clone, Default)]
pub struct ExpectedTags {
    /// Attribute keys by scope.
    pub names: BTreeMap<&'static str, BTreeSet<String>>,
    /// Pairs of type and value, by the tag's name in TraceQL.
    pub values: BTreeMap<&'static str, BTreeSet<(&'static str, String)>>,
}

/// Tags whose values are collected: scope and key, and both joined.
pub const VALUE_TAGS: [(&str, &str, &str); 5] = [
    ("resource", "service.name", "resource.service.name"),
    ("span", "http.request.method", "span.http.request.method"),
    ("span", "http.response.status_code", "span.http.response.status_code"),
    ("span", "db.operation", "span.db.operation"),
    ("span", "cache.hit", "span.cache.hit"),
];

/// The expected results of a list of query classes.
#[derive(Debug, Default)]
pub struct ExpectedResults {
    /// Every trace that was sent.
    pub traces: Vec<ExpectedSummary>,
    /// For every class and query, the traces to return: newest first, with ties ordered by ID.
    pub hits: Vec<Vec<Vec<ExpectedHit>>>,
    /// Attribute names and values by tenant.
    pub tags: BTreeMap<u64, ExpectedTags>,
    /// Whether every span was acknowledged.
    pub closed: bool,
    /// The metrics of the first tenant, in the profile `production`.
    pub counts: CountBounds,
}

impl ExpectedResults {
    /// Computes the results for the traces of `waves`. `unknown_requests` lists the requests, by
    /// wave and position, whose result is unknown.
    pub fn collect(
        topology: &ServiceTopology,
        data_set: &DataSet,
        classes: &[QueryClass],
        waves: Range<u64>,
        unknown_requests: &BTreeSet<(u64, u32)>,
    ) -> ExpectedResults {
        let mut collector = ExpectationCollector::new(topology, data_set, classes);
        for number in waves {
            let wave = TraceWave::new(topology, data_set, number);
            let tenant = data_set.wave_tenant(number);
            if data_set.production.is_some() && tenant == 0 {
                collector.results.counts.add_wave(topology, &wave, |request| {
                    !unknown_requests
                        .contains(&(number, u32::try_from(request).unwrap_or(u32::MAX)))
                });
            }
            let mut uncertain_traces = BTreeSet::new();
            for (_, request) in unknown_requests.range((number, 0)..(number + 1, 0)) {
                let request = usize::try_from(*request).unwrap_or(usize::MAX);
                let positions = wave.requests.get(request).into_iter().flatten();
                uncertain_traces.extend(positions.map(|&(trace, _)| trace));
            }
            for (index, trace) in wave.traces.iter().enumerate() {
                collector.trace(trace, tenant, !uncertain_traces.contains(&index));
            }
        }
        collector.results
    }

    /// Adds the results for other waves.
    pub fn append(&mut self, other: ExpectedResults) {
        let offset = self.traces.len();
        self.traces.extend(other.traces);
        self.counts.append(other.counts);
        self.hits.resize_with(other.hits.len().max(self.hits.len()), Vec::new);
        for (class, others) in self.hits.iter_mut().zip(other.hits) {
            class.resize_with(others.len().max(class.len()), Vec::new);
            for (query, hits) in class.iter_mut().zip(others) {
                query.extend(
                    hits.into_iter().map(|hit| ExpectedHit { trace: hit.trace + offset, ..hit }),
                );
            }
        }
        for (tenant, tags) in other.tags {
            let own = self.tags.entry(tenant).or_default();
            for (scope, names) in tags.names {
                own.names.entry(scope).or_default().extend(names);
            }
            for (tag, values) in tags.values {
                own.values.entry(tag).or_default().extend(values);
            }
        }
    }

    /// Sorts the hits as a search does. Call it once, after the last `append`.
    pub fn finish(&mut self) {
        let traces = &self.traces;
        for hits in self.hits.iter_mut().flatten() {
            hits.sort_unstable_by_key(|hit| {
                let trace = &traces[hit.trace];
                (std::cmp::Reverse(trace.start), trace.id)
            });
        }
        self.closed = self.traces.iter().all(|trace| trace.is_acked);
    }

    /// The first start and last end of all spans, in nanoseconds since the epoch.
    pub fn time_range(&self) -> Option<Range<u64>> {
        let start = self.traces.iter().map(|trace| trace.start).min()?;
        let end = self.traces.iter().map(|trace| trace.end).max()?;
        Some(start..end)
    }
}

struct ExpectationCollector<'a> {
    topology: &'a ServiceTopology,
    /// Equality lookups, indexed by key and value, because testing thousands of them against every
    /// span would be too slow.
    lookups: HashMap<&'static str, QueriesByValue<'a>>,
    /// All other queries, with their tenants.
    others: Vec<(QueryPosition, u64, &'a TraceCriterion)>,
    names: HashMap<String, Arc<str>>,
    /// How many spans of the current trace match each query.
    matched: BTreeMap<QueryPosition, u32>,
    results: ExpectedResults,
}

/// Positions of class and query.
type QueryPosition = (usize, usize);
/// The queries for each value, with their tenants.
type QueriesByValue<'a> = HashMap<&'a str, Vec<(QueryPosition, u64)>>;

impl<'a> ExpectationCollector<'a> {
    fn new(
        topology: &'a ServiceTopology,
        data_set: &DataSet,
        classes: &'a [QueryClass],
    ) -> ExpectationCollector<'a> {
        let mut lookups: HashMap<_, QueriesByValue<'a>> = HashMap::new();
        let mut others = Vec::new();
        for (class, queries) in classes.iter().enumerate() {
            for (index, query) in queries.queries.iter().enumerate() {
                let query_position = (class, index);
                match &query.criterion {
                    TraceCriterion::Spans(OracleFilter::Test(
                        OracleField::Span(key) | OracleField::Any(key),
                        OracleComparison::Is(value),
                    )) if matches!(*key, "request.id" | "user.id") => {
                        let queries = lookups.entry(*key).or_default().entry(value.as_str());
                        queries.or_default().push((query_position, query.tenant));
                    }
                    other => others.push((query_position, query.tenant, other)),
                }
            }
        }
        let hits = classes.iter().map(|class| vec![Vec::new(); class.queries.len()]).collect();
        let tags = (0..data_set.tenants).map(|tenant| (tenant, ExpectedTags::default())).collect();
        let results = ExpectedResults { hits, tags, ..ExpectedResults::default() };
        let (names, matched) = (HashMap::new(), BTreeMap::new());
        ExpectationCollector { topology, lookups, others, names, matched, results }
    }

    fn trace(&mut self, trace: &GeneratedTrace<'_>, tenant: u64, is_acked: bool) {
        let (start, end) = (trace.start(), trace.end());
        let position = self.results.traces.len();
        let Some(root) = trace.spans.first() else { return };
        let errors = trace.spans.iter().filter(|span| span.status == 2).count();
        let facts = ExpectedSummary {
            id: trace.id,
            tenant,
            start,
            end,
            root_service: self.intern(self.topology.service_name(root.resource)),
            root_name: self.intern(&root.name),
            spans: u32::try_from(trace.spans.len()).unwrap_or(u32::MAX),
            errors: u32::try_from(errors).unwrap_or(u32::MAX),
            is_root_failed: root.status == 2,
            is_acked,
        };
        self.results.traces.push(facts);
        self.matched.clear();
        for span in &trace.spans {
            let subject =
                SpanInContext { topology: self.topology, trace, trace_duration: end - start, span };
            self.lookup(subject, tenant);
            if is_acked {
                self.tags(subject, tenant);
            }
        }
        for (query_position, _, criterion) in self.others.iter().filter(|(_, by, _)| *by == tenant)
        {
            let matched = criterion.matched(self.topology, trace, end - start);
            if matched > 0 {
                self.matched.insert(*query_position, matched);
            }
        }
        for (&(class, query), &matched) in &self.matched {
            self.results.hits[class][query].push(ExpectedHit { trace: position, matched });
        }
    }

    fn lookup(&mut self, subject: SpanInContext<'_>, tenant: u64) {
        for (key, values) in &self.lookups {
            let Some(GeneratedValue::Text(text)) = subject.span.attribute(key) else { continue };
            let positions = values.get(text.as_ref()).into_iter().flatten();
            for (query_position, _) in positions.filter(|(_, query_tenant)| *query_tenant == tenant)
            {
                *self.matched.entry(*query_position).or_default() += 1;
            }
        }
    }

    fn tags(&mut self, subject: SpanInContext<'_>, tenant: u64) {
        let tags = self.results.tags.entry(tenant).or_default();
        let span = subject.span;
        tags.add("span", &span.attributes);
        tags.add("resource", &self.topology.resources[span.resource].attributes);
        for event in &span.events {
            tags.add("event", &event.attributes);
        }
        for link in &span.links {
            tags.add("link", &link.attributes);
        }
    }

    fn intern(&mut self, text: &str) -> Arc<str> {
        if let Some(existing) = self.names.get(text) {
            return Arc::clone(existing);
        }
        let shared: Arc<str> = Arc::from(text);
        self.names.insert(text.to_owned(), Arc::clone(&shared));
        shared
    }
}

impl ExpectedTags {
    fn add(&mut self, scope: &'static str, attributes: &[GeneratedAttribute<'_>]) {
        let names = self.names.entry(scope).or_default();
        for (key, value) in attributes {
            if !names.contains(*key) {
                names.insert((*key).to_owned());
            }
            let wanted = VALUE_TAGS.iter().find(|(s, k, _)| (*s, *k) == (scope, *key));
            if let Some((_, _, tag)) = wanted {
                let value = match value {
                    GeneratedValue::Text(text) => ("string", text.to_string()),
                    GeneratedValue::Int(number) => ("int", number.to_string()),
                    GeneratedValue::Double(number) => ("float", number.to_string()),
                    GeneratedValue::Bool(flag) => ("bool", flag.to_string()),
                    GeneratedValue::Texts(_) => continue,
                };
                self.values.entry(tag).or_default().insert(value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::expect::classes;

    fn print(results: &ExpectedResults) -> String {
        format!("{:?} {:?} {:?}", results.traces, results.hits, results.tags)
    }

    #[test]
    fn chunks_give_the_same_results_as_one_pass() {
        let data_set = DataSet { tenants: 2, ..DataSet::reference(1000) };
        let topology = data_set.topology();
        let classes = classes(&topology, &data_set);
        let none = BTreeSet::new();
        let part = |waves| ExpectedResults::collect(&topology, &data_set, &classes, waves, &none);
        let mut whole = part(0..data_set.waves());
        whole.finish();
        let mut joined = part(0..5);
        joined.append(part(5..data_set.waves()));
        joined.finish();
        assert_eq!(print(&whole), print(&joined));
        assert!(whole.closed);
    }

    #[test]
    fn a_lost_request_makes_its_traces_uncertain() {
        let data_set = DataSet::reference(200);
        let topology = data_set.topology();
        let (waves, unknown) = (0..data_set.waves(), BTreeSet::from([(1, 0)]));
        let mut results = ExpectedResults::collect(&topology, &data_set, &[], waves, &unknown);
        results.finish();
        let touched: BTreeSet<usize> = TraceWave::new(&topology, &data_set, 1).requests[0]
            .iter()
            .map(|&(trace, _)| 64 + trace)
            .collect();
        for (index, trace) in results.traces.iter().enumerate() {
            assert_eq!(trace.is_acked, !touched.contains(&index));
        }
        assert!(!results.closed);
    }

    #[test]
    fn shares_of_the_reference_queries_are_as_stated() {
        let data_set = DataSet::reference(10_000);
        let topology = data_set.topology();
        let classes = classes(&topology, &data_set);
        let none = BTreeSet::new();
        let results =
            ExpectedResults::collect(&topology, &data_set, &classes, 0..data_set.waves(), &none);
        let share = |name: &str| {
            let index = classes.iter().position(|class| class.name == name).unwrap();
            results.hits[index][0].len() as f64 / 10_000.0
        };
        let shares: Vec<_> = classes.iter().map(|class| (class.name, share(class.name))).collect();
        assert!((0.3..0.6).contains(&share("method POST, all")), "{shares:?}");
        assert!((0.003..0.02).contains(&share("slow database updates, all")), "{shares:?}");
        assert!((0.03..0.08).contains(&share("status code >= 500, all")), "{shares:?}");
        assert!((0.1..0.25).contains(&share("regex on a route, all")), "{shares:?}");
        assert!(share("everything") == 1.0, "{shares:?}");
        for class in &classes {
            let is_empty = ["nothing", "unique value, unknown"].contains(&class.name);
            assert_eq!(share(class.name) == 0.0, is_empty, "{}: {shares:?}", class.name);
        }
    }
}
