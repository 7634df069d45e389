//! Reads a server's `/metrics` page and the CPU time of its threads.

use crate::error::LoadtestError;
use crate::local_server::LocalServer;
use crate::measure::{ValuesByLabel, metric_total, sum_by_label};

/// The server's own measurements after all spans have been flushed.
#[derive(Debug, Clone)]
pub(crate) struct ScrapedMetrics {
    /// CPU seconds by phase, where the server counts them.
    pub(super) phases: ValuesByLabel,
    /// CPU seconds of the threads of the log's database, which no phase covers.
    pub(super) database_seconds: f64,
    /// Stored bytes by section of the blocks.
    pub(super) sections: ValuesByLabel,
    /// Bytes of objects in the bucket.
    pub(super) object_bytes: f64,
    /// Objects in the bucket.
    pub(super) objects: f64,
}

impl ScrapedMetrics {
    /// Reads the metrics page and the threads.
    ///
    /// # Errors
    /// [`LoadtestError::NoResponse`].
    pub(super) async fn read(server: &LocalServer) -> Result<ScrapedMetrics, LoadtestError> {
        let text = server.metrics().await?;
        let threads = server.process().threads()?;
        let database = threads.iter().filter(|(name, _)| name.starts_with("rocksdb:"));
        Ok(ScrapedMetrics {
            phases: sum_by_label(&text, "clew_cpu_seconds_total", Some("phase")),
            database_seconds: database.map(|(_, time)| time.as_secs_f64()).sum(),
            sections: sum_by_label(
                &text,
                "clew_ingester_flushed_section_bytes_total",
                Some("section"),
            ),
            object_bytes: metric_total(&text, "clew_ingester_flushed_bytes_total"),
            objects: metric_total(&text, "clew_ingester_flushes_total"),
        })
    }
}
