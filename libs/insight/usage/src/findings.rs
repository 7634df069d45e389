//! Decides what in a sample is a fault, whose it is, and what helps.

use std::collections::BTreeMap;
use std::time::Duration;

use clew_api::SpanReference;
use clew_api::usage::{InstrumentationFault, InstrumentationFinding, SuggestedRule};
use clew_model::semconv::split_authority;
use clew_redaction::SecretKind;
use clew_rollup::{OVERFLOW_NAME, ServiceIdentity};

use crate::report::{UsageReport, labels, printable};
use crate::sample::{FaultCount, ID_VARIANTS_MIN, OperationSample, ServiceSample};
use crate::totals::ServiceSums;

/// The findings of one kind that a service gets.
const PER_KIND_MAX: usize = 5;

/// Fewer spans that are traced twice, or lack their server, may be chance.
const REPEATS_MIN: u64 = 3;

/// The labels of a host name that show that it is not a public one.
const PRIVATE_LABELS: [&str; 5] = ["svc", "local", "internal", "consul", "default"];

const MASKED_SECRET_REMEDY: &str = "Clew masks such secrets on arrival, so they are not stored. Unless the \
     sender wrote the *** itself, collectors and other backends still see them: stop recording them.";

/// A finding without its service.
struct ObservedFault {
    kind: InstrumentationFault,
    count: FaultCount,
    summary: String,
    remedy: &'static str,
    rule: Option<SuggestedRule>,
}

impl ObservedFault {
    fn new(kind: InstrumentationFault, count: FaultCount, summary: impl Into<String>) -> Self {
        ObservedFault { kind, count, summary: summary.into(), remedy: remedy(kind), rule: None }
    }
}

impl OperationSample {
    /// A few numbers that recur, as in `HTTP 404` or `shard 7`, are no IDs.
    pub(crate) fn has_ids(&self) -> bool {
        let variants = self.variants.len();
        variants >= ID_VARIANTS_MIN
            || variants >= 4 && self.spans.checked * 4 <= variants as u64 * 5
    }
}

impl UsageReport<'_> {
    pub(crate) fn findings(&self) -> Vec<InstrumentationFinding> {
        let (mut findings, mut skews) = (Vec::new(), self.clock_skews());
        for (service, sums) in &self.totals.services {
            let Some(sample) = self.sample.services.get(service) else { continue };
            let mut faults = span_faults(service, sample, sums);
            faults.extend(self.secrets(sample));
            faults.extend(self.unanswered_calls(service, sample));
            faults.extend(skews.remove(service));
            faults.sort_by_key(|fault| order(fault.kind, fault.remedy, fault.count.faulty));
            let kinds = faults.chunk_by(|a, b| a.kind == b.kind);
            for fault in kinds.flat_map(|faults| faults.iter().take(PER_KIND_MAX)) {
                let Some((_, trace, span)) = fault.count.example else { continue };
                findings.push(InstrumentationFinding {
                    service: printable(&service.name),
                    scope: labels(service),
                    kind: fault.kind,
                    summary: fault.summary.clone(),
                    remedy: fault.remedy.to_owned(),
                    spans: fault.count.faulty,
                    sampled: !self.sample.has_all(service, sums),
                    example: SpanReference {
                        trace_id: trace.to_string(),
                        span_id: span.to_string(),
                    },
                    rule: fault.rule.clone(),
                });
            }
        }
        findings.sort_by_key(|finding| order(finding.kind, &finding.remedy, finding.spans));
        let kinds = findings.chunk_by(|a, b| a.kind == b.kind);
        let mut ranked = Vec::from_iter(kinds.flat_map(|findings| findings.iter().enumerate()));
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(_, finding)| finding.clone()).collect()
    }

    fn secrets(&self, sample: &ServiceSample) -> Vec<ObservedFault> {
        let mut faults = Vec::new();
        let stored = sample.secrets.iter().map(|secret| (secret, false));
        let masked = sample.masked_secrets.iter().map(|secret| (secret, true));
        for ((key, (kind, count)), is_masked) in stored.chain(masked) {
            let Some(kind) = *kind else { continue };
            // One in ten long numbers has the check digit of a card by chance.
            let is_card = || {
                let name = key.to_ascii_lowercase();
                let is_usual =
                    count.faulty >= 5 && count.faulty * 2 > sample.attributes.count(key) as u64;
                name.contains("card") || is_usual && !name.is_empty() && !name.ends_with("id")
            };
            let what = match kind {
                SecretKind::Token => "a credential",
                SecretKind::UrlPassword => "a password",
                SecretKind::CardNumber if is_card() => "a card number",
                SecretKind::CardNumber => continue,
            };
            let summary = match (&**key, is_masked) {
                ("", false) => format!("Span names or status messages seem to hold {what}."),
                ("", true) => {
                    format!("Span names or status messages held {what}, which is masked.")
                }
                (key, false) => format!("The attribute {} seems to hold {what}.", printable(key)),
                (key, true) => {
                    format!("The attribute {} held {what}, which is masked.", printable(key))
                }
            };
            let fault = ObservedFault::new(InstrumentationFault::Secret, *count, summary);
            faults.push(match is_masked {
                true => ObservedFault { remedy: MASKED_SECRET_REMEDY, ..fault },
                false => {
                    ObservedFault { rule: self.rules.map(|rules| rules.hide_secret(kind)), ..fault }
                }
            });
        }
        faults
    }

    /// A call has lost its context if its trace ends there, while its server starts traces. If
    /// the server only has spans for other calls, it has lost some.
    fn unanswered_calls(
        &self,
        client: &ServiceIdentity,
        sample: &ServiceSample,
    ) -> Vec<ObservedFault> {
        let mut servers = BTreeMap::<_, FaultCount>::new();
        for (address, calls) in sample.calls.iter().filter(|(_, calls)| calls.is_systematic()) {
            let seen =
                self.sample.calls.servers.get(&[address.clone(), client.environment.clone()]);
            let server = self.root_servers.iter().find(|(server, _)| match seen {
                Some(Some(seen)) => **seen == **server,
                _ => server.environment == client.environment && is_named_by(server, address),
            });
            if let Some((server, _)) = server.filter(|(_, roots)| **roots >= calls.faulty / 2) {
                servers.entry((server, true)).or_default().merge(calls);
            } else if let Some(Some(seen)) = seen.filter(|_| calls.faulty >= REPEATS_MIN) {
                servers.entry((&**seen, false)).or_default().merge(calls);
            }
        }
        let describe = |((server, starts_traces), calls): ((&ServiceIdentity, bool), _)| {
            let server = printable(&server.name);
            if !starts_traces {
                let summary =
                    format!("Calls to {server} succeed, but its spans for them are missing.");
                return ObservedFault::new(InstrumentationFault::MissingServerSpan, calls, summary);
            }
            let summary = format!(
                "Calls to {server} lose their context: the trace ends there, and {server} starts a new one."
            );
            ObservedFault::new(InstrumentationFault::LostContext, calls, summary)
        };
        servers.into_iter().map(describe).collect()
    }

    /// Of two services whose clocks differ, the one that agrees less with its other neighbours is wrong.
    /// If nothing tells, the server is.
    fn clock_skews(&self) -> BTreeMap<&ServiceIdentity, ObservedFault> {
        let (edges, mut disagreements) = (&self.sample.calls.clocks, BTreeMap::<_, i64>::new());
        for (ends, edge) in edges {
            for end in ends {
                *disagreements.entry(end).or_default() +=
                    if edge.calls.is_systematic() { 1 } else { -1 };
            }
        }
        let mut skewed =
            Vec::from_iter(edges.iter().filter(|(_, edge)| edge.calls.is_systematic()));
        skewed.sort_by_key(|(_, edge)| edge.calls.faulty);
        let mut faults = BTreeMap::new();
        for ([client, server], edge) in skewed {
            let offset = edge.offsets / i128::from(edge.calls.faulty);
            let (wrong, other, offset) = match disagreements[client] > disagreements[server] {
                true => (client, server, -offset),
                false => (server, client, offset),
            };
            let millis = u64::try_from(offset.abs() / 1_000_000).unwrap_or(u64::MAX);
            let summary = format!(
                "Its clock is about {:.1?} {} that of {}.",
                Duration::from_millis(millis),
                if offset > 0 { "ahead of" } else { "behind" },
                printable(&other.name)
            );
            faults.insert(
                &**wrong,
                ObservedFault::new(InstrumentationFault::ClockSkew, edge.calls, summary),
            );
        }
        faults
    }
}

/// The faults that need nothing of other services.
fn span_faults(
    service: &ServiceIdentity,
    sample: &ServiceSample,
    sums: &ServiceSums,
) -> Vec<ObservedFault> {
    use InstrumentationFault::{
        IdsInNames, MissingErrorStatus, MissingParent, SpanIdConflict, TracedTwice, UnknownService,
    };
    let mut faults = Vec::new();
    let mut add =
        |kind, count, summary: &str| faults.push(ObservedFault::new(kind, count, summary));
    if service.name.is_empty() || service.name.starts_with("unknown_service") {
        add(UnknownService, sample.spans, "It has no service name of its own.");
    }
    if sample.missing_statuses.faulty > 0 {
        let summary = "Spans with an HTTP status of 500 or more are not marked as errors.";
        add(MissingErrorStatus, sample.missing_statuses, summary);
    }
    if sample.id_conflicts.faulty > 0 {
        let summary = "Different spans have the same ID, so only the one that ends last is kept.";
        add(SpanIdConflict, sample.id_conflicts, summary);
    }
    if sample.missing_parents.is_systematic() {
        add(MissingParent, sample.missing_parents, "Spans have a parent that never arrived.");
    }
    // Two spans may look alike by chance.
    for (libraries, count) in
        sample.repeated_spans.iter().filter(|(_, of)| of.faulty >= REPEATS_MIN)
    {
        let summary = format!("The same calls are traced twice, by {}.", printable(libraries));
        add(TracedTwice, *count, &summary);
    }
    for (pattern, operation) in sample.operations.iter().filter(|(_, it)| it.has_ids()) {
        let summary = format!("Span names contain IDs: {}", printable(pattern));
        add(IdsInNames, operation.spans, &summary);
    }
    if sums.operations.contains_key(OVERFLOW_NAME) {
        add(IdsInNames, sample.spans, "It has more span names than metrics keep.");
    }
    faults
}

/// Whether an address is such as `cart:8080` or `cart.shop.svc`.
fn is_named_by(service: &ServiceIdentity, address: &str) -> bool {
    let is_private = |label: &str| PRIVATE_LABELS.contains(&label) || *label == *service.namespace;
    let rest = split_authority(address).0.strip_prefix(&*service.name);
    rest.is_some_and(|rest| {
        rest.is_empty()
            || rest.strip_prefix('.').is_some_and(|rest| rest.split('.').any(is_private))
    })
}

/// The most frequent findings of a kind come first, but a stored secret before all masked ones.
fn order(
    kind: InstrumentationFault,
    remedy: &str,
    spans: u64,
) -> (InstrumentationFault, bool, std::cmp::Reverse<u64>) {
    (kind, remedy == MASKED_SECRET_REMEDY, std::cmp::Reverse(spans))
}

const fn remedy(kind: InstrumentationFault) -> &'static str {
    match kind {
        InstrumentationFault::Secret => {
            "Open the example to see whether it is a real secret. If so, replace the secret, and \
             stop recording it or see that the redaction rule applies. Stored traces keep the old \
             value until you delete them."
        }
        InstrumentationFault::MissingErrorStatus => {
            "Set the span's status to error where the response is written. Until then, error \
             rates and SLOs miss these failures."
        }
        InstrumentationFault::SpanIdConflict => {
            "Give every span an ID of its own, including each attempt of a retried call. Until \
             then, traces and error rates miss the other spans."
        }
        InstrumentationFault::LostContext => {
            "Give both services the same OTEL_PROPAGATORS, and check that the client sends the \
             header traceparent and that no proxy removes it."
        }
        InstrumentationFault::MissingServerSpan => {
            "Check that every instance of that service exports to Clew, drops no spans, and uses a \
             parentbased sampler."
        }
        InstrumentationFault::MissingParent => {
            "Check that the caller exports to Clew, ends its spans and drops none, and that all \
             services use a parentbased sampler."
        }
        InstrumentationFault::UnknownService => {
            "Set OTEL_SERVICE_NAME. The resource of the example shows which process it is."
        }
        InstrumentationFault::ClockSkew => "Synchronize the clocks of its hosts with NTP.",
        InstrumentationFault::IdsInNames => {
            "Name spans after the route, such as GET /users/{id}, and put the ID into an \
             attribute. Until then, ingester.replace_ids keeps IDs out of metrics."
        }
        InstrumentationFault::TracedTwice => {
            "Turn one of the two instrumentations off, or remove the second wrapper."
        }
    }
}
