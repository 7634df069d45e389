//! Lists the largest services, operations and attributes.

use std::borrow::Cow;
use std::collections::BTreeMap;

use clew_api::ScopeLabels;
use clew_api::usage::{
    AttributeUsage, OperationUsage, ServiceUsage, SuggestedRule, UsageResponse, UsageVolume,
};
use clew_model::UnixNanos;
use clew_model::otlp::round_count;
use clew_model::time::format_rfc3339;
use clew_redaction::find_secret;
use clew_rollup::{MINUTE_NANOS, ServiceIdentity, ServiceScope, without_ids};
use clew_traceql::conditions::all_of;

use crate::attributes::estimate_attributes;
use crate::rules::{RuleWriter, operation_condition};
use crate::sample::{OperationSample, UsageSample};
use crate::totals::{ByteSeries, ServiceSums, UsageTotals};

const SENDERS_MAX: usize = 3;

/// All that a response is made of.
pub struct UsageReport<'a> {
    pub totals: &'a UsageTotals,
    /// Those of a range of the same length just before.
    pub previous: Option<&'a UsageTotals>,
    pub sample: &'a UsageSample,
    /// How many server spans without a parent each service has, including those outside of the scope.
    pub root_servers: &'a BTreeMap<ServiceIdentity, u64>,
    pub scope: &'a ServiceScope,
    pub is_of_one_service: bool,
    pub rules: Option<&'a RuleWriter>,
    pub limit: usize,
}

pub(crate) fn labels(service: &ServiceIdentity) -> ScopeLabels {
    ScopeLabels::new(&service.namespace, &service.environment)
}

/// A name, unless it has a secret in it.
pub(crate) fn printable(name: &str) -> String {
    find_secret("", name).map_or(name, |_| "(a name with a secret)").to_owned()
}

impl UsageReport<'_> {
    pub fn to_response(&self) -> UsageResponse {
        let UsageTotals { minutes, step, services } = self.totals;
        let time =
            |minute| format_rfc3339(UnixNanos(u64::from(minute).saturating_mul(MINUTE_NANOS)));
        let is_exact = services.values().all(ServiceSums::is_exact);
        let previous = self.previous().map(|totals| totals.received().bytes());
        let findings = self.findings();
        UsageResponse {
            start: time(minutes.start),
            end: time(minutes.end),
            step_seconds: step.saturating_mul(60),
            spans: round_count(self.totals.spans()),
            logs: round_count(services.values().map(|sums| sums.logs.count).sum()),
            filtered_logs: round_count(
                services.values().map(|sums| sums.filtered_logs.count).sum(),
            ),
            volume: self.volume(&self.totals.received(), is_exact, previous),
            services: self.services(),
            services_total: self.senders().count(),
            operations: self.operations(),
            attributes: self.attributes(),
            findings_total: findings.len(),
            findings: findings.into_iter().take(self.limit).collect(),
            inspected_spans: services.keys().map(|service| self.sample.spans_of(service)).sum(),
            ..UsageResponse::default()
        }
    }

    /// Without any spans, it may be from before Clew ran.
    fn previous(&self) -> Option<&UsageTotals> {
        self.previous.filter(|totals| !totals.services.is_empty())
    }

    fn senders(&self) -> impl Iterator<Item = (&ServiceIdentity, &ServiceSums)> {
        self.totals
            .services
            .iter()
            .filter(|(_, sums)| sums.spans.count + sums.logs.count + sums.filtered_logs.count > 0.0)
    }

    fn volume(&self, series: &ByteSeries, is_exact: bool, previous: Option<f64>) -> UsageVolume {
        let steps = series.steps.iter().copied().map(round_count).chain(std::iter::repeat(0));
        UsageVolume {
            bytes: round_count(series.bytes()),
            estimated: !is_exact,
            series: steps.take(self.totals.step_count()).collect(),
            previous_bytes: previous.map(round_count),
        }
    }

    fn largest<T>(&self, items: impl IntoIterator<Item = T>, bytes: impl Fn(&T) -> f64) -> Vec<T> {
        let mut items = Vec::from_iter(items);
        items.sort_by_cached_key(|item| std::cmp::Reverse(round_count(bytes(item))));
        items.truncate(self.limit);
        items
    }

    fn sampling_rule(
        &self,
        service: &ServiceIdentity,
        operation: Option<&str>,
    ) -> Option<SuggestedRule> {
        // Outside of the scope, another service may have the same name.
        let mut conditions =
            vec![self.totals.condition(service, *self.scope == ServiceScope::ALL)?];
        if let Some(name) = operation {
            conditions.push(operation_condition(name)?);
        }
        Some(self.rules?.thin_out(&all_of(conditions)))
    }

    fn services(&self) -> Vec<ServiceUsage> {
        let describe = |(service, sums): (&ServiceIdentity, &ServiceSums)| {
            let bytes =
                |of: &UsageTotals| of.services.get(service).map_or(0.0, |it| it.received().bytes());
            ServiceUsage {
                service: printable(&service.name),
                scope: labels(service),
                spans: round_count(sums.spans.count),
                logs: round_count(sums.logs.count),
                filtered_logs: round_count(sums.filtered_logs.count),
                volume: self.volume(&sums.received(), sums.is_exact(), self.previous().map(bytes)),
                span_bytes: round_count(sums.spans.bytes()),
                log_bytes: round_count(sums.logs.bytes()),
                stored_bytes: None,
                rule: self.sampling_rule(service, None),
            }
        };
        self.largest(self.senders(), |(_, sums)| sums.received().bytes())
            .into_iter()
            .map(describe)
            .collect()
    }

    /// The operations of all services. Names that differ only in IDs are one.
    fn merge_operations<'t>(
        &self,
        totals: &'t UsageTotals,
    ) -> BTreeMap<(&'t ServiceIdentity, Cow<'t, str>), ByteSeries> {
        let mut merged = BTreeMap::<_, ByteSeries>::new();
        for (service, sums) in &totals.services {
            let sample = self.sample.services.get(service);
            for (name, series) in &sums.operations {
                let pattern = without_ids(name);
                let has_ids = sample
                    .and_then(|it| it.operations.get(&*pattern))
                    .is_some_and(OperationSample::has_ids);
                let name = if has_ids { pattern } else { Cow::Borrowed(&**name) };
                merged.entry((service, name)).or_default().merge(series, 1.0);
            }
        }
        merged
    }

    fn operations(&self) -> Vec<OperationUsage> {
        let previous = self.previous().map(|totals| self.merge_operations(totals));
        let largest =
            self.largest(self.merge_operations(self.totals), |(_, series)| series.bytes());
        Vec::from_iter(largest.iter().map(|(key @ (service, name), series)| {
            let previous = previous.as_ref().map(|all| all.get(key).map_or(0.0, ByteSeries::bytes));
            let sums = &self.totals.services[*service];
            OperationUsage {
                service: printable(&service.name),
                scope: labels(service),
                operation: printable(name),
                spans: round_count(series.count),
                // Earlier releases only stored the mean size of many spans.
                volume: self.volume(series, sums.envelopes.count >= sums.spans.count, previous),
                rule: self.sampling_rule(service, Some(name)),
            }
        }))
    }

    fn attributes(&self) -> Vec<AttributeUsage> {
        let is_narrowed = self.is_of_one_service || self.scope.namespace.is_some();
        let is_summed = |sums: &ServiceSums| {
            let summed = if is_narrowed {
                sums.itemized.count - sums.logs.count
            } else {
                sums.envelopes.count
            };
            summed >= sums.spans.count
        };
        let previous = self.previous().filter(|totals| totals.services.values().all(is_summed));
        let previous = previous.map(|totals| estimate_attributes(totals, None, is_narrowed));
        let estimates = estimate_attributes(self.totals, Some(self.sample), is_narrowed);
        let largest = self.largest(estimates, |(_, estimate)| estimate.series.bytes());
        Vec::from_iter(largest.into_iter().map(|(key, estimate)| {
            let (bytes, count) = (estimate.series.bytes(), estimate.series.count.max(1.0));
            let previous = previous.as_ref().filter(|_| !estimate.is_sampled);
            let previous = previous.map(|all| all.get(&key).map_or(0.0, |it| it.series.bytes()));
            let senders = estimate.senders.iter().filter(|(_, sent)| **sent * 10.0 >= bytes);
            let senders = self.largest(senders, |(_, sent)| **sent).into_iter().take(SENDERS_MAX);
            AttributeUsage {
                scope: key.0.as_str().to_owned(),
                key: printable(&key.1),
                count: round_count(count),
                volume: self.volume(&estimate.series, false, previous),
                services: senders.map(|(it, _)| labels(it).qualify(&printable(&it.name))).collect(),
                rule: self.rules.and_then(|it| {
                    it.shrink_attribute(&key.1, round_count(bytes / count), estimate.is_text)
                }),
            }
        }))
    }
}
