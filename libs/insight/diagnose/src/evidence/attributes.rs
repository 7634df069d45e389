//! Collects the attribute values in and around a span that might explain why it is affected.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_api::diagnose::AttributeOwner;
use clew_model::logs::SEVERITY_NUMBER;
use clew_model::otlp::view::{array_elements, resource_attributes};
use clew_model::otlp::{AnyValueView, KeyValueView};
use clew_model::semconv::{EXCEPTION_EVENTS, SERVICE_NAME};
use clew_traceql::{AttributeScope, FieldRef, Static};

use super::tree::SpanTree;

/// Maximum number of attributes that are read from a span, from its events, or from a resource.
const ATTRIBUTES_MAX: usize = 64;

/// Maximum number of other spans whose attributes count.
const NEIGHBOURS_MAX: usize = 48;

/// Maximum number of distinct values that are kept of one trace.
const VALUES_MAX: usize = 600;

/// Longer names and values are ignored.
const TEXT_BYTES_MAX: usize = 160;

/// An attribute with one of these words in its name, or as its value, describes the symptom and not its
/// cause.
const SYMPTOM_WORDS: [&str; 29] = [
    "fatal",
    "severity",
    "warn",
    "warning",
    "cancelled",
    "error",
    "errors",
    "exception",
    "failed",
    "failure",
    "success",
    "outcome",
    "status",
    "duration",
    "latency",
    "elapsed",
    "took",
    "ms",
    "millis",
    "wait",
    "waited",
    "lag",
    "slow",
    "retry",
    "retries",
    "resend",
    "attempt",
    "attempts",
    "timestamp",
];

/// These say nothing that the cause or another attribute does not, or follow from the symptom.
const IGNORED_PREFIXES: [&str; 6] =
    [SERVICE_NAME, "process.pid", "thread.", "otel.", "sampling.", "sampler."];

/// Ports change with each connection, and sizes with the length of IDs and of error pages.
const IGNORED_SUFFIXES: [&str; 9] = [
    ".port",
    "_port",
    "body.size",
    "envelope.size",
    "request.size",
    "response.size",
    "size_bytes",
    "content_length",
    "content_length_uncompressed",
];

/// Words in the names of attributes that say who sent a request.
const SENDER_WORDS: [&str; 8] =
    ["customer", "tenant", "account", "user", "enduser", "org", "merchant", "client"];

/// A value of an attribute, and where it was found.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AttributeValue {
    pub(super) owner: AttributeOwner,
    pub(super) service: Arc<str>,
    /// The name of the span if the owner is [`AttributeOwner::Trace`]. Otherwise empty.
    pub(super) span: Arc<str>,
    pub(super) scope: AttributeScope,
    pub(super) name: Arc<str>,
    pub(super) text: Arc<str>,
    is_string: bool,
}

impl AttributeValue {
    /// The attribute in TraceQL syntax.
    pub(super) fn field(&self) -> String {
        let name = Arc::clone(&self.name);
        FieldRef::Attribute { parent: false, scope: Some(self.scope), name }.to_string()
    }

    /// A TraceQL condition for spans with this value.
    pub(super) fn condition(&self) -> String {
        match self.is_string {
            true => format!("{} = {}", self.field(), Static::string(&self.text)),
            false => format!("{} = {}", self.field(), self.text),
        }
    }

    fn is_on_same_span(&self, other: &AttributeValue) -> bool {
        (self.owner, &self.service, &self.span) == (other.owner, &other.service, &other.span)
    }

    pub(super) fn is_same_attribute(&self, other: &AttributeValue) -> bool {
        self.is_on_same_span(other) && (self.scope, &self.name) == (other.scope, &other.name)
    }

    pub(super) fn bytes(&self) -> usize {
        let texts = [&self.service, &self.span, &self.name, &self.text];
        size_of::<AttributeValue>() + texts.iter().map(|text| text.len()).sum::<usize>()
    }
}

/// The parts of a name between its punctuation, in lower case.
pub(super) fn words(name: &str) -> impl Iterator<Item = String> {
    name.split(|c: char| !c.is_alphanumeric()).map(str::to_lowercase)
}

pub(super) fn names_sender(value: &AttributeValue) -> bool {
    words(&value.name).any(|word| SENDER_WORDS.contains(&&*word))
}

/// Headers are recorded as arrays, and nearly always have one element.
fn unwrap_single(value: AnyValueView<'_>) -> AnyValueView<'_> {
    let AnyValueView::Array(raw) = value else { return value };
    let mut elements = array_elements(raw).map_while(Result::ok);
    elements.next().filter(|_| elements.next().is_none()).unwrap_or(value)
}

fn restates_symptom(name: &str) -> bool {
    // The outcome of a look-up in a cache is a cause, whatever its name.
    let is_about_cache = name.contains("cache") && !name.contains("error");
    IGNORED_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        || IGNORED_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
        || (!is_about_cache && words(name).any(|word| SYMPTOM_WORDS.contains(&&*word)))
}

type SharedValues = Vec<Arc<AttributeValue>>;

/// Reads the values of one trace. Each is stored once, however many spans have it.
pub(super) struct AttributeReader<'a> {
    tree: &'a SpanTree<'a>,
    by_span: BTreeMap<(usize, AttributeOwner), SharedValues>,
    distinct: BTreeSet<Arc<AttributeValue>>,
}

impl<'a> AttributeReader<'a> {
    pub(super) fn new(tree: &'a SpanTree<'a>) -> AttributeReader<'a> {
        AttributeReader { tree, by_span: BTreeMap::new(), distinct: BTreeSet::new() }
    }

    /// The sorted values of the `subjects`, of the `root`, and of some of the `neighbours`.
    pub(super) fn read(
        &mut self,
        subjects: &[usize],
        root: usize,
        neighbours: impl Iterator<Item = usize>,
    ) -> SharedValues {
        let mut values = self.read_span(root, AttributeOwner::Request);
        for &at in subjects {
            let own = self.read_span(at, AttributeOwner::Span);
            // A root span has the attributes of the request, but its resource is that of the span.
            let is_resource = |value: &AttributeValue| value.scope == AttributeScope::Resource;
            if at == root {
                values
                    .retain(|value| value.owner != AttributeOwner::Request || !is_resource(value));
            }
            values.extend(own.into_iter().filter(|value| at != root || is_resource(value)));
        }
        let others = neighbours.filter(|at| *at != root && !subjects.contains(at));
        for at in others.take(NEIGHBOURS_MAX) {
            values.extend(self.read_span(at, AttributeOwner::Trace));
        }
        values.sort_unstable();
        values.dedup();
        // A request with many spans of one kind has more of their values by chance.
        let by_attribute = values.chunk_by(|a, b| a.is_same_attribute(b));
        let is_telling = |values: &&[Arc<AttributeValue>]| values.len() <= 2;
        by_attribute.filter(is_telling).flatten().cloned().collect()
    }

    /// The values of some other spans than the subjects and the root.
    pub(super) fn read_neighbours(&mut self, spans: impl Iterator<Item = usize>) -> SharedValues {
        let spans = spans.take(NEIGHBOURS_MAX);
        spans.flat_map(|at| self.read_span(at, AttributeOwner::Trace)).collect()
    }

    fn read_span(&mut self, at: usize, owner: AttributeOwner) -> SharedValues {
        if let Some(known) = self.by_span.get(&(at, owner)) {
            return known.clone();
        }
        let span = &self.tree.spans[at];
        let is_neighbour = owner == AttributeOwner::Trace;
        let service = Arc::<str>::from(span.service);
        let name = if is_neighbour { clew_rollup::without_ids(span.name()) } else { "".into() };
        let name = Arc::<str>::from(name);
        let mut values = Vec::new();
        let mut add = |scope, pairs: &mut dyn Iterator<Item = KeyValueView<'_>>| {
            for pair in pairs.take(ATTRIBUTES_MAX) {
                let (text, is_string): (Arc<str>, bool) = match unwrap_single(pair.value) {
                    AnyValueView::String(text) if text.len() <= TEXT_BYTES_MAX => {
                        (text.into(), true)
                    }
                    AnyValueView::Bool(truth) => (truth.to_string().into(), false),
                    AnyValueView::Int(number) => (Static::Int(number).to_string().into(), false),
                    _ => continue,
                };
                let is_symptom = SYMPTOM_WORDS.iter().any(|word| word.eq_ignore_ascii_case(&text));
                if pair.key.len() > TEXT_BYTES_MAX || is_symptom || restates_symptom(pair.key) {
                    continue;
                }
                let (service, span, name) = (service.clone(), name.clone(), pair.key.into());
                let value = AttributeValue { owner, service, span, scope, name, text, is_string };
                if let Some(known) = self.distinct.get(&value) {
                    values.push(Arc::clone(known));
                } else if self.distinct.len() < VALUES_MAX {
                    let value = Arc::new(value);
                    self.distinct.insert(Arc::clone(&value));
                    values.push(value);
                }
            }
        };
        add(AttributeScope::Span, &mut span.view.attributes().map_while(Result::ok));
        let events = span.view.events().map_while(Result::ok);
        let events = events.filter(|event| {
            let is_logged =
                event.attributes().map_while(Result::ok).any(|pair| pair.key == SEVERITY_NUMBER);
            !is_logged && !EXCEPTION_EVENTS.contains(&event.name)
        });
        add(AttributeScope::Event, &mut events.flat_map(|e| e.attributes().map_while(Result::ok)));
        if !is_neighbour {
            let mut pairs = resource_attributes(&span.record.resource.bytes).map_while(Result::ok);
            add(AttributeScope::Resource, &mut pairs);
        }
        self.by_span.insert((at, owner), values.clone());
        values
    }
}
