//! Estimates which attributes take the most bytes of what a tenant sends. Only a sample of each
//! request is read. Names come from outside, so only the heaviest ones get a series.

use std::collections::BTreeMap;

use clew_model::otlp::ScannedRequest;
use clew_model::otlp::view::messages;
use prometheus::{IntCounter, IntCounterVec};

/// One in this many spans of a request is read, and at least one. The same goes for resources.
const ONE_IN: usize = 256;

/// Maximum number of series of a tenant.
const SHOWN_MAX: usize = 20;

/// Maximum number of attributes that compete for them.
const TRACKED_MAX: usize = 128;

/// Longer names are truncated.
const NAME_CHARS_MAX: usize = 100;

/// Attributes are ranked again after this many requests.
const RANKED_EVERY: u64 = 64;

/// Field numbers in OTLP.
const KEY: u32 = 1;
const RESOURCE_ATTRIBUTES: u32 = 1;
const SPAN_ATTRIBUTES: u32 = 9;
const SPAN_EVENTS: u32 = 11;
const SPAN_LINKS: u32 = 13;
const EVENT_ATTRIBUTES: u32 = 3;
const LINK_ATTRIBUTES: u32 = 4;

/// The heaviest attributes of one tenant.
pub(crate) struct HeavyAttributes {
    tenant: String,
    series: IntCounterVec,
    /// By their names in TraceQL.
    tracked: BTreeMap<String, TrackedAttribute>,
    requests: u64,
    /// The tenant's latest deletion that the series reflect.
    deletion: u64,
    /// Reused, so that known attributes need no allocation.
    name: String,
}

struct TrackedAttribute {
    /// Bytes, decayed at every ranking, so that a new offender overtakes an old one.
    recent: u64,
    counter: Option<IntCounter>,
}

impl HeavyAttributes {
    pub(crate) fn new(tenant: &str, series: &IntCounterVec) -> HeavyAttributes {
        let (tenant, series) = (tenant.to_owned(), series.clone());
        HeavyAttributes {
            tenant,
            series,
            tracked: BTreeMap::new(),
            requests: 0,
            deletion: 0,
            name: String::new(),
        }
    }

    /// Starts over after a deletion, because a name can be what was deleted.
    pub(crate) fn follow_deletion(&mut self, deletion: u64) {
        if std::mem::replace(&mut self.deletion, deletion) != deletion {
            for name in std::mem::take(&mut self.tracked).keys() {
                // This only fails for names without a series.
                let _ = self.series.remove_label_values(&[&self.tenant, name]);
            }
            self.requests = 0;
        }
    }

    /// Counts a sample of a request.
    pub(crate) fn count(&mut self, scan: &ScannedRequest) {
        self.requests += 1;
        for (resource, weight) in sample(&scan.resources, self.requests) {
            self.count_all("resource.", &resource.message, RESOURCE_ATTRIBUTES, weight);
        }
        for (span, weight) in sample(&scan.spans, self.requests) {
            let span = scan.span_bytes(span);
            self.count_all("span.", span, SPAN_ATTRIBUTES, weight);
            for event in fields(span, SPAN_EVENTS) {
                self.count_all("event.", event, EVENT_ATTRIBUTES, weight);
            }
            for link in fields(span, SPAN_LINKS) {
                self.count_all("link.", link, LINK_ATTRIBUTES, weight);
            }
        }
        if self.requests < RANKED_EVERY || self.requests.is_multiple_of(RANKED_EVERY) {
            self.rank();
        }
    }

    fn count_all(&mut self, scope: &str, message: &[u8], field: u32, weight: u64) {
        for attribute in fields(message, field) {
            let key = fields(attribute, KEY).next().and_then(|key| str::from_utf8(key).ok());
            self.name.clear();
            self.name.push_str(scope);
            self.name.extend(key.unwrap_or_default().chars().take(NAME_CHARS_MAX));
            self.add(attribute.len() as u64 * weight);
        }
    }

    fn add(&mut self, bytes: u64) {
        if let Some(TrackedAttribute { recent, counter }) = self.tracked.get_mut(&self.name) {
            *recent = recent.saturating_add(bytes);
            counter.iter().for_each(|counter| counter.inc_by(bytes));
            return;
        }
        if self.tracked.len() >= TRACKED_MAX {
            self.forget_lighter_half();
        }
        self.tracked.insert(self.name.clone(), TrackedAttribute { recent: bytes, counter: None });
    }

    fn forget_lighter_half(&mut self) {
        let mut bytes: Vec<u64> = self.tracked.values().map(|tracked| tracked.recent).collect();
        let median = *bytes.select_nth_unstable(self.tracked.len() / 2).1;
        self.tracked.retain(|_, tracked| tracked.recent > median || tracked.counter.is_some());
    }

    /// Gives the series to the heaviest attributes.
    fn rank(&mut self) {
        let mut ranked: Vec<_> = self.tracked.iter_mut().collect();
        // Those with a series count double, so that near equals do not keep replacing each other.
        ranked.sort_by_key(|(_, TrackedAttribute { recent, counter })| {
            std::cmp::Reverse(recent.saturating_mul(1 + u64::from(counter.is_some())))
        });
        for (rank, (name, TrackedAttribute { recent, counter })) in ranked.into_iter().enumerate() {
            let labels = [&self.tenant, name];
            if rank < SHOWN_MAX && counter.is_none() {
                counter.insert(self.series.with_label_values(&labels)).inc_by(*recent);
            } else if rank >= SHOWN_MAX && counter.take().is_some() {
                // This only fails if the series is gone already.
                let _ = self.series.remove_label_values(&labels);
            }
            *recent -= *recent / 16;
        }
    }
}

/// One item of every [`ONE_IN`], with the number of items that it stands for. The position varies,
/// because spans often come in a repeating order.
fn sample<T>(items: &[T], seed: u64) -> impl Iterator<Item = (&T, u64)> {
    items.chunks(ONE_IN).zip(0u64..).filter_map(move |(chunk, number)| {
        let weight = chunk.len() as u64;
        let at = clew_model::hash::hash(seed, &number.to_le_bytes()) % weight;
        Some((chunk.get(usize::try_from(at).ok()?)?, weight))
    })
}

/// The scan has checked the message, so there are no errors to report.
fn fields(message: &[u8], number: u32) -> impl Iterator<Item = &[u8]> {
    messages(message, number).map_while(Result::ok)
}

#[cfg(test)]
mod tests {
    use clew_model::otlp::{ScanLimits, json_to_protobuf, scan};

    use super::*;

    /// Four spans, of which only the last has the attribute.
    fn request(key: &str, bytes: usize) -> ScannedRequest {
        let ids = format!(r#""traceId":"{:032}","spanId":"{:016}""#, 1, 1);
        let attribute = format!(r#"{{"key":"{key}","value":{{"stringValue":"{:bytes$}"}}}}"#, "");
        let spans =
            format!(r#"{{{ids}}},{{{ids}}},{{{ids}}},{{{ids},"attributes":[{attribute}]}}"#);
        let json = format!(r#"{{"resourceSpans":[{{"scopeSpans":[{{"spans":[{spans}]}}]}}]}}"#);
        let limits = ScanLimits::default();
        scan(&json_to_protobuf(json.as_bytes(), &limits).unwrap().into(), &limits).unwrap()
    }

    #[test]
    fn a_heavy_attribute_stands_out_among_countless_names() {
        let metrics = clew_runtime::MetricsRegistry::new();
        let series = metrics.counters("bytes", "Bytes.", &["tenant", "attribute"]);
        let (mut heavy, query) = (HeavyAttributes::new("a", &series), request("query", 1_000));
        for number in 0..1_500 {
            heavy.count(&request(&format!("id.{number}"), 10));
            if number >= 500 {
                heavy.count(&query);
            }
            assert!(heavy.tracked.len() <= TRACKED_MAX);
        }
        assert_eq!(metrics.render().unwrap().matches("attribute=").count(), SHOWN_MAX);
        let estimate = series.with_label_values(&["a", "span.query"]).get();
        assert!((850_000..1_150_000).contains(&estimate), "{estimate}");
    }
}
