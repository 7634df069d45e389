//! Settings of the ingester.

use clew_model::logs::TraceLogCap;
use clew_raft::GroupOptions;
use clew_rollup::RollupOptions;
use clew_runtime::units::{ByteSize, HumanDuration};
use serde::{Deserialize, Serialize};

/// A flush of this uncompressed size is worth a block, however few spans it has.
pub(crate) const SMALL_FLUSH_BYTES: ByteSize = ByteSize::mebi(16);

/// Settings of the ingester.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IngesterConfig {
    /// When the head is sealed and written to the bucket.
    pub flush: FlushConfig,
    /// Maximum memory for spans that are not flushed yet, over all shards of this process. Above
    /// it, spans are refused and clients told to retry.
    pub head_bytes_max: ByteSize,
    /// Maximum size of a log entry. Batches that are waiting are combined into entries of up to
    /// this size.
    pub entry_bytes_max: ByteSize,
    /// Maximum size of the compressed batches that wait for a shard's log. Above it, spans are
    /// refused and clients told to retry.
    pub append_queue_bytes_max: ByteSize,
    /// How often the leader of a shard sends a heartbeat. If none arrives for three to five times
    /// as long, another replica takes over. Use the same value on all nodes, and a higher one on
    /// slow networks.
    pub raft_heartbeat: HumanDuration,
    /// How long a write may wait until a majority of the replicas has stored it.
    pub append_timeout: HumanDuration,
    /// How long a read may wait for spans that were acknowledged just before.
    pub read_timeout: HumanDuration,
    /// From `trace_horizon`.
    #[serde(skip, default = "default_trace_horizon")]
    pub trace_horizon: HumanDuration,
    /// From `trace_logs_max`.
    #[serde(skip)]
    pub log_cap: TraceLogCap,
    /// How long clients are told to wait before they retry when `head_bytes_max` is reached.
    pub retry_after: HumanDuration,
    /// A span that is sent again within about this time is not stored twice. Later copies count once
    /// as well, but cost queries time until they are merged. 0: store all copies.
    pub retry_window: HumanDuration,
    /// In metrics from spans, replace IDs in span names by `*`: `GET /user/8123` counts as
    /// `GET /user/*`. Use the same value on all nodes.
    pub replace_ids: bool,
    /// How spans are counted in rollups. Made from `replace_ids` and the settings of other sections.
    #[serde(skip)]
    pub rollups: RollupOptions,
}

/// When the head is sealed and written to the bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FlushConfig {
    /// Flush a shard when it has this many spans in memory.
    pub spans_max: u32,
    /// Flush a shard when its spans in memory reach this uncompressed size, or half of
    /// `ingester.head_bytes_max`.
    pub bytes_max: ByteSize,
    /// Flush a shard when its oldest span has been in memory for this long, if there are at least
    /// `spans_min` spans per tenant.
    pub age_target: HumanDuration,
    /// Shards with fewer spans, and less than both 16 MiB and a fifth of `bytes_max`, are not flushed
    /// before `age_max`. With several tenants, these sizes apply to their average.
    pub spans_min: u32,
    /// Flush a shard when its oldest span has been in memory for this long, however few spans there
    /// are.
    pub age_max: HumanDuration,
    /// How long a flush that is due may wait for the rest of its traces, so that it does not split
    /// them. It grows to at most twice `spans_max` and `bytes_max`, and never waits beyond `age_max`.
    pub drain_max: HumanDuration,
    /// zstd compression level of spans in flushed blocks.
    pub zstd_level: i32,
}

impl Default for IngesterConfig {
    fn default() -> Self {
        IngesterConfig {
            flush: FlushConfig::default(),
            head_bytes_max: ByteSize::mebi(1024),
            entry_bytes_max: ByteSize::mebi(2),
            append_queue_bytes_max: ByteSize::mebi(32),
            raft_heartbeat: HumanDuration(GroupOptions::default().heartbeat),
            append_timeout: HumanDuration::seconds(10),
            read_timeout: HumanDuration::seconds(10),
            log_cap: TraceLogCap::default(),
            trace_horizon: default_trace_horizon(),
            retry_after: HumanDuration::seconds(2),
            retry_window: HumanDuration::seconds(60),
            replace_ids: false,
            rollups: RollupOptions::DEFAULT,
        }
    }
}

fn default_trace_horizon() -> HumanDuration {
    HumanDuration::seconds(3_600)
}

impl Default for FlushConfig {
    fn default() -> Self {
        FlushConfig {
            spans_max: 400_000,
            bytes_max: ByteSize::mebi(384),
            age_target: HumanDuration::seconds(90),
            spans_min: 50_000,
            age_max: HumanDuration::seconds(600),
            drain_max: HumanDuration::seconds(15),
            zstd_level: 1,
        }
    }
}

impl IngesterConfig {
    /// The limits of a flush, which leave room for the spans that arrive while it is written.
    pub(crate) fn flush_limits(&self) -> FlushConfig {
        let bytes_max = self.flush.bytes_max.min(ByteSize(self.head_bytes_max.0 / 2));
        FlushConfig { bytes_max, ..self.flush.clone() }
    }

    /// The first invalid setting, with its key.
    pub fn validation_error(&self) -> Option<String> {
        let entry_max = ByteSize::mebi(4);
        if self.flush.spans_max == 0 {
            return Some("ingester.flush.spans_max: invalid value 0: use 1 or more".to_owned());
        }
        if self.entry_bytes_max < ByteSize(64 << 10) || self.entry_bytes_max > entry_max {
            let given = self.entry_bytes_max;
            return Some(format!(
                "ingester.entry_bytes_max: invalid value {given}: use 64KiB to {entry_max}"
            ));
        }
        if self.head_bytes_max.0 / 2 < self.flush.bytes_max.min(SMALL_FLUSH_BYTES).0 {
            return Some(format!(
                "ingester.head_bytes_max: invalid value {}: it must be at least {}, or twice ingester.flush.bytes_max",
                self.head_bytes_max,
                ByteSize(2 * SMALL_FLUSH_BYTES.0)
            ));
        }
        if !(1..=19).contains(&self.flush.zstd_level) {
            let given = self.flush.zstd_level;
            return Some(format!("ingester.flush.zstd_level: invalid value {given}: use 1 to 19"));
        }
        GroupOptions::heartbeat_error(self.raft_heartbeat.0)
            .map(|error| format!("ingester.raft_heartbeat: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_allowed() {
        assert_eq!(IngesterConfig::default().validation_error(), None);
    }

    #[test]
    fn a_small_budget_makes_flushes_smaller() {
        let config =
            IngesterConfig { head_bytes_max: ByteSize::mebi(160), ..IngesterConfig::default() };
        assert_eq!(config.validation_error(), None);
        assert_eq!(config.flush_limits().bytes_max, ByteSize::mebi(80));
    }

    #[test]
    fn impossible_settings_name_their_key() {
        let mut config = IngesterConfig::default();
        config.flush.spans_max = 0;
        assert!(config.validation_error().unwrap().starts_with("ingester.flush.spans_max"));
        let config = IngesterConfig {
            raft_heartbeat: HumanDuration::millis(501),
            ..IngesterConfig::default()
        };
        assert_eq!(
            config.validation_error().unwrap(),
            "ingester.raft_heartbeat: invalid value 501ms: use 20ms to 500ms"
        );
        let config = IngesterConfig { head_bytes_max: ByteSize(1), ..IngesterConfig::default() };
        assert!(config.validation_error().unwrap().starts_with("ingester.head_bytes_max"));
    }
}
