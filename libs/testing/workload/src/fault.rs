//! Injects faults with a known culprit into a data set for some minutes, for a diagnosis to find.
//!
//! Faults modify a trace after it was generated, and depend only on its ID. So they do not affect
//! the RNG streams, and a data set with faults can be regenerated.

use std::collections::BTreeMap;
use std::iter::successors;
use std::str::FromStr;

use clew_model::SpanId;
use clew_model::otlp::view::{kind, status};
use serde::{Deserialize, Serialize};

use super::TRACE_SPANS_MAX;
use super::span::{GeneratedEvent, GeneratedSpan, GeneratedTrace, GeneratedValue};
use super::topology::ServiceTopology;

/// The `service.version` of a bad deployment.
pub const BAD_VERSION: &str = "9.9.9";

/// The tenant whose requests are slow.
pub const SLOW_TENANT: &str = "tenant-3";

/// The number of tenants in the simulated system.
const TENANTS: u64 = 8;

/// The class of expensive requests.
const EXPENSIVE: &str = "POST /api/export";

/// The share of expensive requests with and without the fault, per mille.
const EXPENSIVE_SHARES: (u64, u64) = (400, 20);

/// The kinds of faults that can be injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultKind {
    /// A service spends more time in its own code.
    SlowService,
    /// Calls to a service spend more time in the network.
    SlowCall,
    /// The first instance of a service takes longer.
    BadInstance,
    /// Half of the visits go to a new version, which takes longer.
    BadVersion,
    /// A service fails.
    Failing,
    /// Calls of a service fail three times before they succeed.
    RetryStorm,
    /// Calls to a service are made ten times instead of once.
    NPlusOne,
    /// Many more of the requests are exports, which take longer.
    Mix,
    /// A service takes longer for one tenant.
    SlowTenant,
}

/// A fault in one service during a time range.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InjectedFault {
    pub kind: FaultKind,
    /// The name of the culprit.
    pub service: String,
    /// The added latency.
    pub delay_nanos: u64,
    /// The start of the fault, relative to the start of the data set.
    pub from_nanos: u64,
    /// The duration of the fault.
    pub for_nanos: u64,
}

impl FromStr for InjectedFault {
    type Err = String;

    /// Reads `kind,service=NAME,delay=200ms,from=8m,for=2m`.
    fn from_str(text: &str) -> Result<InjectedFault, String> {
        let mut parts = text.split(',');
        let name = parts.next().unwrap_or_default();
        let kind: FaultKind = serde_json::from_value(name.into()).map_err(|_| {
            format!(
                "unknown fault {name:?}; there are slow-service, slow-call, bad-instance, bad-version, failing, \
                 retry-storm, n-plus-one, mix and slow-tenant"
            )
        })?;
        let mut fault = InjectedFault {
            kind,
            service: String::new(),
            delay_nanos: 200_000_000,
            from_nanos: 0,
            for_nanos: u64::MAX >> 2,
        };
        for part in parts {
            let (name, value) =
                part.split_once('=').ok_or_else(|| format!("{part:?} is not name=value"))?;
            match name {
                "service" => value.clone_into(&mut fault.service),
                "delay" => fault.delay_nanos = nanos(value)?,
                "from" => fault.from_nanos = nanos(value)?,
                "for" => fault.for_nanos = nanos(value)?,
                _ => {
                    return Err(format!(
                        "unknown option {name:?}; use service, delay, from or for"
                    ));
                }
            }
        }
        if fault.service.is_empty() {
            return Err("name a service, as in slow-service,service=cart".to_owned());
        }
        Ok(fault)
    }
}

fn nanos(text: &str) -> Result<u64, String> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let unit = match &text[digits..] {
        "ms" => 1_000_000,
        "s" => 1_000_000_000,
        "m" => 60_000_000_000,
        _ => return Err(format!("{text:?} is not a whole number with ms, s or m, such as 90s")),
    };
    let number = text[..digits].parse::<u64>().ok().and_then(|number| number.checked_mul(unit));
    number.ok_or_else(|| format!("{text:?} is too long"))
}

impl InjectedFault {
    /// The index of the faulty service.
    fn service_index(&self, topology: &ServiceTopology) -> Option<usize> {
        topology.services.iter().position(|service| service.name == self.service)
    }

    /// Whether the topology has the faulty service.
    pub(super) fn has_service_in(&self, topology: &ServiceTopology) -> bool {
        self.service_index(topology).is_some()
    }

    /// Applies the fault to a trace that began `since` nanoseconds after the start of the data set.
    pub(super) fn apply<'w>(
        &self,
        topology: &'w ServiceTopology,
        since: u64,
        trace: &mut GeneratedTrace<'w>,
    ) {
        let Some(service) = self.service_index(topology) else { return };
        let is_on = since.checked_sub(self.from_nanos).is_some_and(|on| on < self.for_nanos);
        // A random number that depends only on the trace.
        let draw = u64::from_le_bytes(trace.id.0[..8].try_into().unwrap_or_default());
        let mut traced = MutableTrace { trace, topology };
        match self.kind {
            FaultKind::Mix => {
                let share = if is_on { EXPENSIVE_SHARES.0 } else { EXPENSIVE_SHARES.1 };
                if draw % 1000 < share && traced.service(0) == service {
                    traced.trace.spans[0].name = EXPENSIVE.into();
                    traced.delay(0, self.delay_nanos);
                }
            }
            FaultKind::SlowTenant => {
                let tenant = format!("tenant-{}", draw % TENANTS);
                for index in traced.visits(service) {
                    let is_slow = is_on && tenant == SLOW_TENANT;
                    let attributes = &mut traced.trace.spans[index].attributes;
                    attributes.push(("tenant.id", GeneratedValue::from(tenant.clone())));
                    if is_slow {
                        traced.delay(index, self.delay_nanos);
                    }
                }
            }
            _ if !is_on => {}
            FaultKind::SlowService => traced.delay_visits(service, self.delay_nanos, |_| true),
            FaultKind::BadInstance => {
                let first = topology.services[service].first_resource;
                traced.delay_visits(service, self.delay_nanos, |span| span.resource == first);
            }
            FaultKind::BadVersion => {
                let bad = topology.resources.iter().position(|resource| {
                    resource.service == service && resource.attributes.contains(&bad_version())
                });
                let Some(bad) = bad.filter(|_| draw.is_multiple_of(2)) else { return };
                for span in &mut traced.trace.spans {
                    if topology.resources[span.resource].service == service {
                        span.resource = bad;
                    }
                }
                traced.delay_visits(service, self.delay_nanos, |_| true);
            }
            FaultKind::SlowCall => {
                for index in traced.calls(service) {
                    traced.delay(index, self.delay_nanos);
                }
            }
            FaultKind::Failing => {
                for index in traced.visits(service) {
                    traced.fail(index);
                }
            }
            FaultKind::RetryStorm => {
                for index in traced.calls(service) {
                    traced.repeat(index, 3, true);
                }
            }
            FaultKind::NPlusOne => {
                for index in traced.calls(service) {
                    traced.repeat(index, 9, false);
                }
            }
        }
    }
}

/// The resource attribute that identifies a bad deployment.
pub(super) fn bad_version() -> (&'static str, GeneratedValue<'static>) {
    ("service.version", BAD_VERSION.into())
}

/// A trace that a fault is being applied to.
struct MutableTrace<'a, 'w> {
    trace: &'a mut GeneratedTrace<'w>,
    topology: &'w ServiceTopology,
}

impl MutableTrace<'_, '_> {
    fn service(&self, index: usize) -> usize {
        self.topology.resources[self.trace.spans[index].resource].service
    }

    /// Server spans of a service.
    fn visits(&self, service: usize) -> Vec<usize> {
        let is_visit = |index: &usize| {
            self.trace.spans[*index].kind == kind::SERVER && self.service(*index) == service
        };
        (0..self.trace.spans.len()).filter(is_visit).collect()
    }

    /// Client spans that call a service.
    fn calls(&self, service: usize) -> Vec<usize> {
        let parents = self.parents();
        self.visits(service).into_iter().filter_map(|index| parents[index]).collect()
    }

    /// The position of the parent of each span.
    fn parents(&self) -> Vec<Option<usize>> {
        let spans = &self.trace.spans;
        let positions: BTreeMap<_, _> = spans.iter().map(|span| span.span_id).zip(0..).collect();
        spans.iter().map(|span| positions.get(&span.parent?).copied()).collect()
    }

    /// A span, and the ancestors that wait for it. A producer does not wait for its consumer.
    fn with_callers(&self, index: usize, parents: &[Option<usize>]) -> Vec<usize> {
        let waits = |parent: &usize| self.trace.spans[*parent].kind != kind::PRODUCER;
        successors(Some(index), |index| parents[*index].filter(waits)).collect()
    }

    fn delay_visits(
        &mut self,
        service: usize,
        nanos: u64,
        is_slow: impl Fn(&GeneratedSpan<'_>) -> bool,
    ) {
        for index in self.visits(service) {
            if is_slow(&self.trace.spans[index]) {
                self.delay(index, nanos);
            }
        }
    }

    /// Makes a span and the ancestors that wait for it end later, and shifts the spans that follow
    /// it.
    fn delay(&mut self, index: usize, nanos: u64) {
        let (parents, end) = (self.parents(), self.trace.spans[index].end);
        let mut waiting = vec![false; parents.len()];
        self.with_callers(index, &parents).into_iter().for_each(|index| waiting[index] = true);
        // Concurrent spans and their descendants are not delayed.
        let above = |index: &usize| parents[*index].filter(|parent| !waiting[*parent]);
        let begins_later = |index: usize| {
            let top = successors(Some(index), above).last().unwrap_or(index);
            self.trace.spans[top].start >= end
        };
        let later: Vec<bool> = (0..waiting.len()).map(begins_later).collect();
        for (span, (waits, later)) in
            self.trace.spans.iter_mut().zip(waiting.into_iter().zip(later))
        {
            if waits {
                span.end += nanos;
            } else if later {
                span.start += nanos;
                span.end += nanos;
            } else {
                continue;
            }
            for event in &mut span.events {
                event.time += if event.time >= end { nanos } else { 0 };
            }
        }
    }

    /// Marks a span and its callers as failed.
    fn fail(&mut self, index: usize) {
        for index in self.with_callers(index, &self.parents()) {
            let span = &mut self.trace.spans[index];
            if span.status != status::ERROR {
                span.status = status::ERROR;
                span.status_message = "out of connections".into();
                let attributes = vec![
                    ("exception.type", "PoolExhausted".into()),
                    ("exception.message", "out of connections".into()),
                ];
                span.events.push(GeneratedEvent { time: span.end, name: "exception", attributes });
            }
        }
    }

    /// Repeats a call with its descendants, sequentially. With `fails`, only the last attempt
    /// succeeds.
    fn repeat(&mut self, index: usize, times: u32, fails: bool) {
        let (spans, parents) = (&self.trace.spans, self.parents());
        let caller = spans[index].parent;
        let Some(host) = parents[index] else { return };
        let is_below =
            |below: &usize| successors(Some(*below), |at| parents[*at]).any(|above| above == index);
        let call: Vec<usize> = (0..spans.len()).filter(is_below).collect();
        if spans.len() + call.len() * times as usize > TRACE_SPANS_MAX {
            return;
        }
        let mut copies: Vec<GeneratedSpan<'_>> =
            call.iter().map(|index| spans[*index].clone()).collect();
        let length = spans[index].end - spans[index].start;
        // The caller waits for all attempts.
        self.delay(host, length * u64::from(times));
        for _ in 0..times {
            let again = |id: SpanId| SpanId(id.0.map(|byte| byte.rotate_left(3) ^ 0x5b));
            for copy in &mut copies {
                copy.span_id = again(copy.span_id);
                if copy.parent != caller {
                    copy.parent = copy.parent.map(again);
                }
                copy.start += length;
                copy.end += length;
                copy.events.iter_mut().for_each(|event| event.time += length);
            }
            self.trace.spans.extend(copies.iter().cloned());
        }
        if fails {
            let last = self.trace.spans.len() - copies.len();
            let tries: Vec<SpanId> = self.trace.spans[..last]
                .iter()
                .filter(|span| span.parent == caller && span.name == copies[0].name)
                .map(|span| span.span_id)
                .collect();
            for span in &mut self.trace.spans[..last] {
                if tries.contains(&span.span_id)
                    || span.parent.is_some_and(|of| tries.contains(&of))
                {
                    span.status = status::ERROR;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DataSet, TraceWave};

    #[test]
    fn faults_are_parsed_or_rejected_with_a_reason() {
        let fault: InjectedFault =
            "slow-call,service=cart,delay=90ms,from=8m,for=2m".parse().unwrap();
        assert_eq!((fault.kind, &*fault.service), (FaultKind::SlowCall, "cart"));
        assert_eq!((fault.delay_nanos, fault.from_nanos), (90_000_000, 480_000_000_000));
        for (text, part) in [
            ("slow", "unknown fault"),
            ("mix", "name a service"),
            ("mix,service", "is not name=value"),
            ("mix,service=a,delay=5", "such as 90s"),
            ("mix,service=a,until=5m", "unknown option"),
        ] {
            let error = text.parse::<InjectedFault>().unwrap_err();
            assert!(error.contains(part), "{text}: {error}");
        }
    }

    #[test]
    fn faults_keep_traces_well_formed() {
        let topology = DataSet::reference(1).topology();
        let service = topology.services[topology.services[0].callees[0]].name.clone();
        for kind in [
            "slow-service",
            "slow-call",
            "bad-instance",
            "bad-version",
            "failing",
            "retry-storm",
            "n-plus-one",
            "mix",
            "slow-tenant",
        ] {
            let fault: InjectedFault = format!("{kind},service={service}").parse().unwrap();
            let healthy = DataSet::reference(640);
            let faulty = DataSet { faults: vec![fault], ..DataSet::reference(640) };
            let topology = faulty.topology();
            let mut changed = 0;
            for number in 0..healthy.waves() {
                let (was, is) = (
                    TraceWave::new(&topology, &healthy, number),
                    TraceWave::new(&topology, &faulty, number),
                );
                for (was, is) in was.traces.iter().zip(&is.traces) {
                    changed += usize::from(was != is);
                    let ids: BTreeMap<SpanId, &GeneratedSpan<'_>> =
                        is.spans.iter().map(|span| (span.span_id, span)).collect();
                    assert_eq!(ids.len(), is.spans.len(), "{kind}: ids are unique");
                    for span in &is.spans {
                        assert!(span.end >= span.start, "{kind}");
                        assert!(
                            span.parent.is_none_or(|parent| ids.contains_key(&parent)),
                            "{kind}"
                        );
                    }
                }
            }
            assert!(changed > 5 || kind == "mix", "{kind}: {changed} traces changed");
        }
    }
}
