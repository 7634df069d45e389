//! Counts spans in steps or by service, for what rollups do not have, such as the owners of services.

use std::collections::BTreeMap;
use std::ops::Range;

use clew_block::StepGrid;
use clew_coordinator::PartialResult;
use clew_rollup::{Minute, ServiceIdentity, truncate_text};
use clew_runtime::ServiceError;
use clew_traceql::Static;
use clew_traceql::conditions::{NAMESPACE_FIELD, SERVICE_FIELD, environment_fields};
use clew_traceql::series::StepSeries;

use crate::TenantReader;
use crate::minutes::to_nanos;
use crate::requests::instant_query;

/// Counts the spans of a TraceQL query in each step of `grid`, with a series for each value of `by`.
pub(crate) async fn count_in_steps(
    reader: TenantReader<'_>,
    query: &str,
    by: Option<&str>,
    grid: StepGrid,
) -> Result<PartialResult<Vec<StepSeries>>, ServiceError> {
    let by = by.map(|field| format!(" by ({field})")).unwrap_or_default();
    let query = format!("{query} | count_over_time(){by}");
    let parameters = instant_query(&query, grid.after(), grid.until());
    let mut request = parameters.check(reader.limits(), reader.now())?;
    (request.grid, request.window) = (grid, grid.step());
    let PartialResult { value, missing } = reader.metrics(&request).await?;
    Ok(PartialResult { value: value.series, missing })
}

/// Counts the spans that meet a TraceQL condition, by service and by the text of the field `by`.
pub(crate) async fn count_by_service(
    reader: TenantReader<'_>,
    condition: &str,
    minutes: Range<Minute>,
    by: &str,
) -> Result<BTreeMap<(ServiceIdentity, String), f64>, ServiceError> {
    let environments = environment_fields();
    let mut fields = vec![SERVICE_FIELD, NAMESPACE_FIELD];
    fields.extend(environments.iter().map(String::as_str).chain([by]));
    let query = format!("{{ {condition} }} | count_over_time() by ({})", fields.join(", "));
    let (start, end) = (to_nanos(minutes.start), to_nanos(minutes.end).saturating_sub(1));
    let request = instant_query(&query, start, end).check(reader.limits(), reader.now())?;
    let mut counts = BTreeMap::new();
    for series in &reader.metrics(&request).await?.value.series {
        let label = |field: &str| string_label(series, field);
        let service = ServiceIdentity::new(
            label(SERVICE_FIELD).unwrap_or_default(),
            label(NAMESPACE_FIELD).unwrap_or_default(),
            environments.iter().find_map(|field| label(field)).unwrap_or_default(),
        );
        *counts.entry((service, label(by).unwrap_or_default().to_owned())).or_default() +=
            series.values.iter().map(|count| count.max(0.0)).sum::<f64>();
    }
    Ok(counts)
}

pub(crate) fn label<'a>(series: &'a StepSeries, field: &str) -> Option<&'a Static> {
    series.labels.iter().find(|(name, _)| **name == *field).map(|(_, value)| &value.0)
}

/// A label that is a string, cut like the names in rollups.
pub(crate) fn string_label<'a>(series: &'a StepSeries, field: &str) -> Option<&'a str> {
    let Static::String(text) = label(series, field)? else { return None };
    Some(truncate_text(text))
}
