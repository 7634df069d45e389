//! Clew beside ClickHouse on the same spans: the CPU time of ingest and of queries, and
//! whether both give the same answers.

mod answers;
mod exact_match;
mod otel_traces;
mod queries;
mod report;
mod runner;
mod screen;
mod session;
mod terms;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clew_runtime::Deps;

use self::exact_match::ExactMatches;
use self::queries::build_classes;
pub use self::report::ClickHouseReport;
use self::report::LoadCost;
use self::runner::ComparisonRunner;
use self::session::ClickHouseSession;
use super::{BenchOptions, BenchRun, build_data_set};
use crate::error::LoadtestError;
use crate::measure::RunStats;
use crate::send::SendRate;
use crate::target::SecondsRange;

/// How far the time range of queries reaches beyond the starts of traces, in seconds. No trace
/// lasts that long.
const RANGE_MARGIN_SECONDS: u64 = 300;

/// A server looks idle until its compactor has found the new blocks. It looks every five seconds.
const COMPACTOR_DELAY: Duration = Duration::from_secs(12);

/// Sends the workload to a new server, loads it into ClickHouse, and queries both. `python` is an
/// interpreter that has the package `chdb`.
///
/// # Errors
/// [`LoadtestError::ClickHouse`], [`LoadtestError::Server`] if the server does not start or flush,
/// or any error from sending or querying. Refused queries and different answers go into the report.
pub async fn run_clickhouse(
    options: &BenchOptions,
    python: &Path,
    deps: &Deps,
    mut progress: impl FnMut(&str),
) -> Result<ClickHouseReport, LoadtestError> {
    let data_set = build_data_set(options);
    data_set.validate()?;
    let bench = BenchRun { options, deps, data_set: data_set.clone() };
    let mut session = ClickHouseSession::start(python, options.setup.core).await?;
    let clickhouse_version = session.execute("SELECT version()").await?.rows.concat().concat();
    progress("sending to Clew");
    let (mut server, stats) = (bench.start(&[]).await?, Arc::new(RunStats::default()));
    let started = server.process().usage()?.cpu;
    if !bench.send(&server, SendRate::Unlimited, 0.0, &stats).await?.ledger.unknown.is_empty() {
        return Err(LoadtestError::Server("it did not accept all spans".to_owned()));
    }
    server.flush().await?;
    let flushed = server.process().usage()?.cpu;
    deps.clock.sleep(COMPACTOR_DELAY).await;
    bench.wait_until_idle(&server).await?;
    let clew_load = LoadCost {
        insert_cpu_seconds: flushed.saturating_sub(started).as_secs_f64(),
        merge_cpu_seconds: server.process().usage()?.cpu.saturating_sub(flushed).as_secs_f64(),
        bytes: server.bucket_bytes()? as f64,
    };
    progress("loading ClickHouse");
    let clickhouse_load = otel_traces::load_table(&mut session, &data_set, &deps.tasks).await?;
    progress("choosing the queries");
    let exact_matches = ExactMatches::load(&mut session).await?;
    let repeats = usize::try_from(options.repeats.queries).unwrap_or(usize::MAX).max(1);
    let sampled = data_set.clone();
    let compared = deps.tasks.compute(move || build_classes(&sampled, repeats.saturating_add(1)));
    let compared = compared.await?;
    bench.wait_until_idle(&server).await?;

    let last_start = data_set.base_unix_nanos + data_set.traces * data_set.interval_nanos;
    let starts = SecondsRange::around(&(data_set.base_unix_nanos..last_start));
    let mut runner = ComparisonRunner {
        session,
        exact_matches,
        tempo: bench.tempo(&server)?,
        process: server.process(),
        clock: &deps.clock,
        range: SecondsRange { end: starts.end + RANGE_MARGIN_SECONDS, ..starts },
    };
    let mut classes = Vec::new();
    for class in compared {
        progress(&format!("querying: {}", class.name));
        classes.push(runner.compare_class(class).await?);
    }
    server.kill().await;
    let (label, spans) = (options.label.clone(), stats.totals().spans_acked);
    Ok(ClickHouseReport {
        label,
        clickhouse_version,
        data_set,
        spans,
        clickhouse_load,
        clew_load,
        classes,
    })
}
