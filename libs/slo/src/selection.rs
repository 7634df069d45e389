//! Which spans count, as a TraceQL filter.

use std::time::Duration;

use clew_rollup::{RollupSeries, SeriesStats, ServiceIdentity, id_pattern};

use clew_traceql::{
    AttributeScope, Intrinsic, ScopedField, SpanFilter, SpanKind, SpanStatus, SpanValues, Static,
};

/// A TraceQL span filter that selects requests, and can be evaluated on rollups if it uses only
/// their fields.
#[derive(Debug, Clone)]
pub struct RequestFilter {
    text: String,
    filter: SpanFilter,
    by_duration: bool,
    needs_spans: bool,
}

impl PartialEq for RequestFilter {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl RequestFilter {
    /// Reads a filter such as `{ resource.service.name = "shop" && kind = server }`.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse(text: &str) -> Result<RequestFilter, String> {
        let query = clew_traceql::parse(text).map_err(|error| error.to_string())?;
        let Some(expr) = query.as_filter() else {
            return Err("use a single filter in braces, such as { kind = server }".to_owned());
        };
        let fields: Vec<ScopedField> =
            expr.fields().iter().flat_map(|field| field.fields()).collect();
        let needs_spans = !fields.iter().all(is_in_rollups)
            || expr.fields().iter().any(|field| field.fields().is_empty());
        let by_duration = fields.contains(&ScopedField::Intrinsic(Intrinsic::Duration));
        Ok(RequestFilter {
            text: query.to_string(),
            filter: SpanFilter::new(expr),
            by_duration,
            needs_spans,
        })
    }

    /// Whether it uses fields that rollups do not know.
    pub(crate) const fn needs_spans(&self) -> bool {
        self.needs_spans
    }

    /// The filter as TraceQL.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The filter without its braces.
    pub(crate) fn condition(&self) -> &str {
        let inner = self.text.trim().strip_prefix('{').and_then(|text| text.strip_suffix('}'));
        match inner.map(str::trim) {
            None | Some("") => "true",
            Some(inner) => inner,
        }
    }

    /// Whether spans of a series may be selected.
    pub(crate) fn may_count(&self, series: &RollupSeries) -> bool {
        match self.by_duration {
            true => matches!(series, RollupSeries::Operation { .. }),
            false => self.selects(series, 0),
        }
    }

    /// How many spans of a series are selected.
    pub(crate) fn count(&self, series: &RollupSeries, stats: &SeriesStats) -> u64 {
        if !self.by_duration {
            return if self.selects(series, 0) { stats.count } else { 0 };
        }
        let is_selected =
            |(low, high, _): &(u64, u64, u64)| self.selects(series, low + (high - low) / 2);
        stats.durations.buckets().filter(is_selected).map(|(_, _, count)| count).sum()
    }

    /// Whether a span of a series that takes `nanos` is selected.
    fn selects(&self, series: &RollupSeries, nanos: u64) -> bool {
        let RollupSeries::Operation { service, name, kind, status } = series else { return false };
        let span = RollupSpanValues { service, name, kind: *kind, status: *status, nanos };
        // What cannot be evaluated does not match, as in a search.
        self.filter.matches(&span).unwrap_or(false)
    }
}

fn is_in_rollups(field: &ScopedField) -> bool {
    match field {
        ScopedField::Attribute(AttributeScope::Resource, name) => {
            matches!(&**name, "service.name" | "service.namespace")
        }
        ScopedField::Attribute(..) => false,
        ScopedField::Intrinsic(intrinsic) => matches!(
            intrinsic,
            Intrinsic::Name | Intrinsic::Kind | Intrinsic::Status | Intrinsic::Duration
        ),
    }
}

/// The fields of a span that a rollup has.
struct RollupSpanValues<'a> {
    service: &'a ServiceIdentity,
    name: &'a std::sync::Arc<str>,
    kind: u8,
    status: u8,
    nanos: u64,
}

impl SpanValues for RollupSpanValues<'_> {
    fn attribute(&self, scope: AttributeScope, name: &str) -> Option<Static> {
        let text = match (scope, name) {
            (AttributeScope::Resource, "service.name") => &self.service.name,
            (AttributeScope::Resource, "service.namespace") => &self.service.namespace,
            _ => return None,
        };
        (!text.is_empty()).then(|| Static::String(std::sync::Arc::clone(text)))
    }

    fn intrinsic(&self, intrinsic: Intrinsic) -> Option<Static> {
        Some(match intrinsic {
            Intrinsic::Name => Static::String(std::sync::Arc::clone(self.name)),
            Intrinsic::Kind => Static::Kind(match self.kind {
                1 => SpanKind::Internal,
                2 => SpanKind::Server,
                3 => SpanKind::Client,
                4 => SpanKind::Producer,
                5 => SpanKind::Consumer,
                _ => SpanKind::Unspecified,
            }),
            Intrinsic::Status => Static::Status(match self.status {
                1 => SpanStatus::Ok,
                2 => SpanStatus::Error,
                _ => SpanStatus::Unset,
            }),
            Intrinsic::Duration => Static::Duration(i64::try_from(self.nanos).unwrap_or(i64::MAX)),
            _ => return None,
        })
    }

    fn event_count(&self) -> usize {
        0
    }

    fn event_attribute(&self, _: usize, _: &str) -> Option<Static> {
        None
    }

    fn event_intrinsic(&self, _: usize, _: Intrinsic) -> Option<Static> {
        None
    }

    fn link_count(&self) -> usize {
        0
    }

    fn link_attribute(&self, _: usize, _: &str) -> Option<Static> {
        None
    }

    fn link_intrinsic(&self, _: usize, _: Intrinsic) -> Option<Static> {
        None
    }

    fn parent_attribute(&self, _: AttributeScope, _: &str) -> Option<Static> {
        None
    }
}

/// A filter that selects the spans of a service, as TraceQL.
pub(crate) fn service_filter(
    service: &str,
    namespace: Option<&str>,
    operation: Option<&str>,
) -> String {
    let equals = |field: &str, value: &str| format!("{field} = {}", Static::string(value));
    let mut terms = vec![equals("resource.service.name", service)];
    terms.extend(namespace.map(|namespace| equals("resource.service.namespace", namespace)));
    terms.extend(operation.map(|operation| match id_pattern(operation) {
        Some(pattern) => format!("name =~ {}", Static::string(&pattern)),
        None => equals("name", operation),
    }));
    terms.push("(kind = server || kind = consumer)".to_owned());
    format!("{{ {} }}", terms.join(" && "))
}

/// The spans of `total` that did not fail, and took no longer than `limit`.
pub(crate) fn good_filter(
    total: &RequestFilter,
    limit: Option<Duration>,
) -> Result<RequestFilter, String> {
    let inner = total.condition();
    let limit = limit.map(|limit| format!(" && duration <= {}ns", limit.as_nanos()));
    RequestFilter::parse(&format!(
        "{{ ({inner}) && status != error{} }}",
        limit.unwrap_or_default()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(service: &str, name: &str, kind: u8, status: u8) -> RollupSeries {
        let service = ServiceIdentity { name: service.into(), namespace: "".into() };
        RollupSeries::Operation { service, name: name.into(), kind, status }
    }

    fn count(filter: &str, series: &RollupSeries) -> u64 {
        let mut stats = SeriesStats::default();
        (1..=10).for_each(|at| stats.count(at * 100_000_000, false, 0));
        RequestFilter::parse(filter).unwrap().count(series, &stats)
    }

    #[test]
    fn filters_count_spans_from_rollups() {
        let shop = series("shop", "GET /", 2, 0);
        for (filter, expected) in [
            ("{}", 10),
            ("{ resource.service.name = \"shop\" && kind = server }", 10),
            ("{ resource.service.name =~ \"sh.*\" && status = error }", 0),
            ("{ name = \"GET /\" && duration < 550ms }", 5),
            ("{ duration >= 550ms || name = \"x\" }", 5),
            ("{ resource.service.namespace = nil }", 10),
        ] {
            assert_eq!(count(filter, &shop), expected, "{filter}");
        }
        let total = RequestFilter::parse(&service_filter("shop", None, None)).unwrap();
        assert_eq!(total.count(&shop, &SeriesStats { count: 3, ..SeriesStats::default() }), 3);
        let user =
            RequestFilter::parse(&service_filter("shop", None, Some("GET /user/*"))).unwrap();
        let selected = ["GET /user/*", "GET /user/7", "GET /users"]
            .map(|name| user.may_count(&series("shop", name, 2, 0)));
        assert_eq!(selected, [true, true, false]);
        let good = good_filter(&total, Some(Duration::from_millis(250))).unwrap();
        assert_eq!(count(good.text(), &shop), 2);
        assert_eq!(count(good.text(), &series("shop", "GET /", 2, 2)), 0);
        assert_eq!(count(good.text(), &series("shop", "GET /", 3, 0)), 0);
    }

    #[test]
    fn filters_on_attributes_need_spans() {
        for filter in ["{ .a = 1 }", "{ span.http.status_code = 500 }", "{ event:name = \"x\" }"] {
            assert!(RequestFilter::parse(filter).unwrap().needs_spans(), "{filter}");
        }
        assert!(
            !RequestFilter::parse(&service_filter("a", Some("b"), Some("c")))
                .unwrap()
                .needs_spans()
        );
        assert!(RequestFilter::parse("{} | rate()").is_err());
        assert!(RequestFilter::parse("{").is_err());
    }
}
