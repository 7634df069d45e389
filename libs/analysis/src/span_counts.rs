//! Counts spans by service, for what rollups do not have: status codes, and the owners of services.

use std::collections::BTreeMap;
use std::ops::Range;

use clew_block::StepGrid;
use clew_coordinator::QueryConfig;
use clew_coordinator::request::metrics::{MetricsParams, MetricsSampling};
use clew_model::semconv::ErrorRole;
use clew_rollup::{MINUTE_NANOS, Minute, ServiceIdentity, truncate_text};
use clew_runtime::ServiceError;
use clew_traceql::Static;
use clew_traceql::conditions::{
    NAMESPACE_FIELD, SERVICE_FIELD, any_of, environment_fields, equals,
};

use crate::TenantReader;

pub(crate) const FAILED_CALLS: &str = "kind = client && status = error";

/// The condition for the spans with a 404 that also meet another.
pub(crate) fn not_found_among(condition: &str) -> String {
    let is_not_found =
        any_of(ErrorRole::HttpCode.attributes().flat_map(|name| {
            [format!("span.{name} = 404"), equals(&format!("span.{name}"), "404")]
        }));
    format!("{is_not_found} && {condition}")
}

/// A count of the spans that meet a TraceQL condition.
#[derive(Default)]
pub(crate) struct ServiceCountQuery<'a> {
    pub(crate) condition: &'a str,
    pub(crate) minutes: Range<Minute>,
    /// In minutes. `None` for one step.
    pub(crate) step: Option<u32>,
    /// A further field to group by.
    pub(crate) by: Option<&'a str>,
    /// Whether to ignore the weights of senders that sample.
    pub(crate) as_stored: bool,
    /// Whether a sample of the blocks will do, if the minutes have many spans.
    pub(crate) may_estimate: bool,
}

/// The count in each step, by service and by the text of the further field.
pub(crate) type ServiceCounts = BTreeMap<(ServiceIdentity, String), Vec<f64>>;

impl ServiceCountQuery<'_> {
    pub(crate) async fn run(
        self,
        reader: TenantReader<'_>,
        limits: &QueryConfig,
    ) -> Result<ServiceCounts, ServiceError> {
        let ServiceCountQuery { condition, minutes, step, by, as_stored, may_estimate } = self;
        let environments = environment_fields();
        let mut fields = vec![SERVICE_FIELD, NAMESPACE_FIELD];
        fields.extend(environments.iter().map(String::as_str).chain(by));
        let nanos = |minutes: u32| u64::from(minutes) * MINUTE_NANOS;
        let parameters = MetricsParams {
            query: format!("{{ {condition} }} | count_over_time() by ({})", fields.join(", ")),
            start: Some(nanos(minutes.start)),
            end: Some(nanos(minutes.end).saturating_sub(1)),
            instant: true,
            ..MetricsParams::default()
        };
        let mut request = parameters.check(limits, reader.now())?;
        request.as_stored = as_stored;
        if may_estimate {
            request.sampling = MetricsSampling::Estimate;
        }
        let grid = step.and_then(|step| {
            let count = (minutes.end - minutes.start).div_ceil(step);
            StepGrid::new(request.grid.after(), nanos(step), count)
        });
        if let Some(grid) = grid {
            (request.grid, request.window) = (grid, grid.step());
        }
        let mut counts = ServiceCounts::new();
        for series in &reader.metrics(&request).await?.value.series {
            let label = |field: &str| {
                let (_, value) = series.labels.iter().find(|(name, _)| **name == *field)?;
                let Static::String(text) = &value.0 else { return None };
                Some(truncate_text(text).to_owned())
            };
            let service = ServiceIdentity::new(
                label(SERVICE_FIELD).unwrap_or_default(),
                label(NAMESPACE_FIELD).unwrap_or_default(),
                environments.iter().find_map(|field| label(field)).unwrap_or_default(),
            );
            let sums = counts.entry((service, by.and_then(label).unwrap_or_default())).or_default();
            sums.resize(series.values.len(), 0.0);
            sums.iter_mut().zip(&series.values).for_each(|(sum, count)| *sum += count.max(0.0));
        }
        Ok(counts)
    }
}
