//! Counts spans in steps or by service, for what rollups do not have, such as the owners of services.

use std::collections::BTreeMap;
use std::ops::Range;

use clew_block::StepGrid;
use clew_coordinator::request::metrics::MetricsParams;
use clew_coordinator::{PartialResult, QueryConfig};
use clew_rollup::{MINUTE_NANOS, Minute, ServiceIdentity, truncate_text};
use clew_runtime::ServiceError;
use clew_traceql::Static;
use clew_traceql::conditions::{NAMESPACE_FIELD, SERVICE_FIELD, environment_fields};
use clew_traceql::series::StepSeries;

use crate::TenantReader;

/// Counts the spans of a TraceQL query in each step of `grid`, with a series for each value of `by`.
pub(crate) async fn count_in_steps(
    reader: TenantReader<'_>,
    query: &str,
    by: Option<&str>,
    grid: StepGrid,
) -> Result<PartialResult<Vec<StepSeries>>, ServiceError> {
    let by = by.map(|field| format!(" by ({field})")).unwrap_or_default();
    let parameters = MetricsParams {
        query: format!("{query} | count_over_time(){by}").into(),
        start: Some(grid.after()),
        end: Some(grid.until()),
        instant: true,
        ..MetricsParams::default()
    };
    let mut request = parameters.check(reader.limits(), reader.now())?;
    (request.grid, request.window) = (grid, grid.step());
    let PartialResult { value, missing } = reader.metrics(&request).await?;
    Ok(PartialResult { value: value.series, missing })
}

/// A count of the spans that meet a TraceQL condition.
pub(crate) struct ServiceCountQuery<'a> {
    pub(crate) condition: &'a str,
    pub(crate) minutes: Range<Minute>,
    /// A further field to group by.
    pub(crate) by: &'a str,
}

/// The count by service and by the text of the further field.
pub(crate) type ServiceCounts = BTreeMap<(ServiceIdentity, String), f64>;

impl ServiceCountQuery<'_> {
    pub(crate) async fn run(
        self,
        reader: TenantReader<'_>,
        limits: &QueryConfig,
    ) -> Result<ServiceCounts, ServiceError> {
        let ServiceCountQuery { condition, minutes, by } = self;
        let environments = environment_fields();
        let mut fields = vec![SERVICE_FIELD, NAMESPACE_FIELD];
        fields.extend(environments.iter().map(String::as_str).chain([by]));
        let nanos = |minutes: u32| u64::from(minutes) * MINUTE_NANOS;
        let parameters = MetricsParams {
            query: format!("{{ {condition} }} | count_over_time() by ({})", fields.join(", "))
                .into(),
            start: Some(nanos(minutes.start)),
            end: Some(nanos(minutes.end).saturating_sub(1)),
            instant: true,
            ..MetricsParams::default()
        };
        let request = parameters.check(limits, reader.now())?;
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
            *counts.entry((service, label(by).unwrap_or_default())).or_default() +=
                series.values.iter().map(|count| count.max(0.0)).sum::<f64>();
        }
        Ok(counts)
    }
}
