//! TraceQL filters for spans that show a cause, and for others to compare them with.

use clew_diagnose::{Cause, CauseKind};
use clew_rollup::{
    CallSide, DurationHistogram, Minute, Rollup, RollupSeries, SeriesFamily, SeriesStats,
};
use clew_traceql::Static;

/// A span is slow if it took longer than this share of all earlier ones.
const SLOW: f64 = 0.95;

/// Filters for the same kind of span, with and without the cause.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct CauseFilters {
    pub(super) with: String,
    pub(super) without: String,
}

impl CauseFilters {
    /// Whether the filters depend on more than the span itself.
    pub(super) fn need_traces(&self) -> bool {
        self.with.contains("} > {")
    }
}

fn text(text: &str) -> Static {
    Static::string(text)
}

fn service_filter(service: &str) -> String {
    format!("resource.service.name = {}", text(service))
}

/// A filter for a name in which `*` stands for IDs.
fn name_filter(operation: &str) -> String {
    if !operation.contains('*') {
        return format!("name = {}", text(operation));
    }
    let parts: Vec<String> = operation.split('*').map(escape_regex).collect();
    format!("name =~ {}", text(&parts.join(".+")))
}

/// Escapes a string for a regular expression.
fn escape_regex(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if r"\.+*?()|[]{}^$".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

impl CauseFilters {
    /// The series family that provides the duration threshold for a cause, if durations matter.
    pub(super) const fn family(cause: &Cause) -> Option<SeriesFamily> {
        match cause.kind {
            CauseKind::OwnTime => Some(SeriesFamily::Operations),
            CauseKind::Call => Some(SeriesFamily::Calls),
            _ => None,
        }
    }

    /// `rollup` must contain that family. Its minutes before `since` are the baseline.
    pub(super) fn for_cause(cause: &Cause, rollup: &Rollup, since: Minute) -> CauseFilters {
        let spans =
            format!("{} && {}", service_filter(&cause.service), name_filter(&cause.operation));
        let caller = service_filter(&cause.caller);
        let is_called = !cause.caller.is_empty();
        let pair = |with: String, without: String| CauseFilters { with, without };
        match cause.kind {
            CauseKind::Error if is_called => pair(
                format!("{{ {caller} && status = error }} > {{ {spans} }}"),
                format!("{{ {caller} && status != error }} > {{ {spans} }}"),
            ),
            CauseKind::Error => pair(
                format!("{{ {spans} && status = error }}"),
                format!("{{ {spans} && status != error }}"),
            ),
            CauseKind::Call if is_called => {
                let limit = slow_threshold(rollup, since, &|series| is_call(series, cause));
                let calls = |comparison: &str| {
                    if cause.is_traced {
                        format!("{{ {caller} && duration {comparison} {limit} }} > {{ {spans} }}")
                    } else {
                        // The operation is the name of the caller's span.
                        let name = name_filter(&cause.operation);
                        format!("{{ {caller} && {name} && duration {comparison} {limit} }}")
                    }
                };
                pair(calls(">"), calls("<="))
            }
            CauseKind::MoreCalls => {
                #[allow(clippy::cast_possible_truncation, reason = "calls of one visit")]
                let usual = cause.each.0.ceil().max(1.0) as u32;
                pair(
                    format!("{{ {spans} }} | count() > {usual}"),
                    format!("{{ {spans} }} | count() <= {usual}"),
                )
            }
            CauseKind::Mix => {
                let class = format!(
                    "trace:rootService = {} && trace:rootName = {}",
                    text(&cause.service),
                    text(&cause.operation)
                );
                pair(format!("{{ {class} }}"), format!("{{ !({class}) }}"))
            }
            // All calls that the service makes. The operation may belong to any service that it
            // calls.
            CauseKind::Call => {
                let limit =
                    slow_threshold(rollup, since, &|series| is_made_by(series, &cause.service));
                let calls = |comparison: &str| {
                    let service = service_filter(&cause.service);
                    format!("{{ {service} && kind = client && duration {comparison} {limit} }}")
                };
                pair(calls(">"), calls("<="))
            }
            CauseKind::OwnTime | CauseKind::Wait | CauseKind::Queue | CauseKind::Traffic => {
                let limit = slow_threshold(rollup, since, &|series| is_operation(series, cause));
                pair(
                    format!("{{ {spans} && duration > {limit} }}"),
                    format!("{{ {spans} && duration <= {limit} }}"),
                )
            }
        }
    }
}

/// Whether `pattern`, in which `*` stands for IDs, matches a name.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == name };
    let end = rest.rsplit('*').next().unwrap_or_default();
    name.len() >= start.len() + end.len() && name.starts_with(start) && name.ends_with(end)
}

fn is_operation(series: &RollupSeries, cause: &Cause) -> bool {
    let RollupSeries::Operation { service, name, .. } = series else { return false };
    service.name == cause.service && matches(&cause.operation, name)
}

fn is_call(series: &RollupSeries, cause: &Cause) -> bool {
    let RollupSeries::Call { client, server, side: CallSide::Client, .. } = series else {
        return false;
    };
    client.name == cause.caller && server.name == cause.service
}

fn is_made_by(series: &RollupSeries, caller: &str) -> bool {
    matches!(series, RollupSeries::Call { client, side: CallSide::Client, .. } if *client.name == *caller)
}

/// How often the operation of a cause ran in each minute that has data.
pub(super) fn counts_per_minute(rollup: &Rollup, cause: &Cause) -> Vec<(Minute, u64)> {
    let is_selected = |series: &RollupSeries| match (series, cause.is_traced) {
        (RollupSeries::Own { service, operation, .. }, true)
        | (RollupSeries::Gap { server: service, operation, .. }, false) => {
            service.name == cause.service && matches(&cause.operation, operation)
        }
        _ => false,
    };
    let selected: Vec<bool> = rollup.series().iter().map(is_selected).collect();
    let count = |(at, stats): (usize, &SeriesStats)| selected[at].then_some(stats.count);
    rollup.indexed().map(|(minute, cells)| (minute, cells.filter_map(count).sum())).collect()
}

/// The [`SLOW`] quantile of the durations before `since`, as a TraceQL value.
fn slow_threshold(
    rollup: &Rollup,
    since: Minute,
    is_selected: &dyn Fn(&RollupSeries) -> bool,
) -> Static {
    let mut durations = DurationHistogram::default();
    for (_, series) in rollup.minutes().filter(|(minute, _)| *minute < since) {
        let selected = series.filter(|(series, _)| is_selected(series));
        selected.for_each(|(_, stats)| durations.merge(&stats.durations));
    }
    Static::Duration(i64::try_from(durations.quantile(SLOW).unwrap_or(0)).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_with_ids_become_patterns() {
        assert_eq!(name_filter("Get \"x\""), r#"name = "Get \"x\"""#);
        assert_eq!(name_filter("GET /a.b/*/c"), r#"name =~ "GET /a\\.b/.+/c""#);
        assert!(matches("GET /user/*/cart", "GET /user/12/cart"));
        assert!(!matches("GET /user/*/cart", "GET /user/12"));
        assert!(matches("buy", "buy") && !matches("buy", "buys"));
        let query = format!("{{ {} }}", name_filter("GET /a.b/*/c-d"));
        assert!(clew_traceql::parse(&query).is_ok(), "{query}");
    }
}
