//! Measures what queries about a fleet cost, from the server's own metrics.

use std::fmt;

use clap::ValueEnum;
use clew_workload::fleet_service_name;
use serde::Serialize;

use super::spec::{FleetSpec, SAMPLE_SERVICE};
use crate::check::promql::{EDGE_LABELS, GRAPH_REQUESTS, SPAN_CALLS, count_series};
use crate::error::LoadtestError;
use crate::measure::{metric_total, sum_by_label};
use crate::target::TempoClient;
use crate::target::status::scrape;

/// A query whose cost is measured. Each covers all hours of the fleet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum FleetQuery {
    /// The spans of one service, by name
    OneService,
    /// The spans of all services, by service
    AllServices,
    /// The calls on all edges
    ServiceMap,
}

impl FleetQuery {
    pub const ALL: [FleetQuery; 3] =
        [FleetQuery::OneService, FleetQuery::AllServices, FleetQuery::ServiceMap];

    fn to_promql(self, spec: &FleetSpec) -> String {
        match self {
            FleetQuery::OneService => {
                let service = fleet_service_name(SAMPLE_SERVICE);
                spec.sum_query(&format!(r#"{SPAN_CALLS}{{service="{service}"}}"#), &["span_name"])
            }
            FleetQuery::AllServices => spec.sum_query(SPAN_CALLS, &["service"]),
            FleetQuery::ServiceMap => spec.sum_query(GRAPH_REQUESTS, EDGE_LABELS),
        }
    }
}

/// Bucket reads and CPU time of a server, including its background work.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct BucketAndCpuUsage {
    pub bucket_reads: f64,
    pub bucket_bytes: f64,
    pub cpu_ms: f64,
}

impl BucketAndCpuUsage {
    /// The usage since the server started.
    async fn read(client: &TempoClient) -> Result<BucketAndCpuUsage, LoadtestError> {
        let metrics = scrape(client).await?;
        let gets = |name| sum_by_label(&metrics, name, Some("operation")).remove("get");
        Ok(BucketAndCpuUsage {
            bucket_reads: gets("clew_storage_requests_total").unwrap_or(0.0),
            bucket_bytes: gets("clew_storage_bytes_total").unwrap_or(0.0),
            cpu_ms: metric_total(&metrics, "process_cpu_seconds_total") * 1e3,
        })
    }

    fn mean_since(self, before: BucketAndCpuUsage, queries: u32) -> BucketAndCpuUsage {
        let queries = f64::from(queries.max(1));
        BucketAndCpuUsage {
            bucket_reads: (self.bucket_reads - before.bucket_reads) / queries,
            bucket_bytes: (self.bucket_bytes - before.bucket_bytes) / queries,
            cpu_ms: (self.cpu_ms - before.cpu_ms) / queries,
        }
    }
}

/// The cost of one query.
#[derive(Debug, Serialize)]
pub struct FleetQueryCost {
    pub query: FleetQuery,
    pub promql: String,
    /// The number of series in the result.
    pub series: usize,
    /// The first execution, which has empty caches if the server was just started.
    pub first: BucketAndCpuUsage,
    /// The mean of the following executions.
    pub repeated: BucketAndCpuUsage,
}

impl fmt::Display for FleetQueryCost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}: {} series", self.promql, self.series)?;
        for (name, usage) in [("first", self.first), ("repeated", self.repeated)] {
            let BucketAndCpuUsage { bucket_reads, bucket_bytes, cpu_ms } = usage;
            writeln!(
                f,
                "  {name:<9}{bucket_reads:>8.1} reads{bucket_bytes:>12.0} bytes\
                 {cpu_ms:>10.1} CPU ms"
            )?;
        }
        Ok(())
    }
}

/// Runs a query once, and then `repeats` more times. `client` must address a single process.
///
/// # Errors
/// [`LoadtestError`] if the server does not respond, or a result is empty or has a warning.
pub async fn measure_cost(
    spec: &FleetSpec,
    query: FleetQuery,
    repeats: u32,
    client: &TempoClient,
) -> Result<FleetQueryCost, LoadtestError> {
    let promql = query.to_promql(spec);
    let execute = async || {
        let response = client.promql(0, &promql, spec.query_time()).await?;
        match count_series(response.status, &response.body) {
            Ok(0) => Err(LoadtestError::Server(format!("{promql} returned no series"))),
            Ok(series) => Ok(series),
            Err(reason) => Err(LoadtestError::Server(format!("{promql} failed: {reason}"))),
        }
    };
    let before = BucketAndCpuUsage::read(client).await?;
    let series = execute().await?;
    let after_first = BucketAndCpuUsage::read(client).await?;
    for _ in 0..repeats {
        execute().await?;
    }
    let repeated = BucketAndCpuUsage::read(client).await?.mean_since(after_first, repeats);
    Ok(FleetQueryCost { query, promql, series, first: after_first.mean_since(before, 1), repeated })
}
