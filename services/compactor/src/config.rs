//! Settings of the compactor.

use std::time::Duration;

use clew_engine::SearchPlan;
use clew_model::TenantId;
use clew_model::logs::TraceLogCap;
use clew_model::time::HOUR_SECONDS;
use clew_proto::metastore::v1::{CompactionOptions, SamplingAges};
use clew_rollup::RollupOptions;
use clew_runtime::units::{ByteSize, HumanDuration};
use clew_sampling::SamplingRuleSet;
use serde::{Deserialize, Serialize};

/// Settings of the compactor.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CompactorConfig {
    /// Maximum number of jobs at the same time.
    pub jobs_max: usize,
    /// Share of a core that a job may use.
    pub cpu_share: f64,
    /// How often to look for work when there is none.
    pub poll_interval: HumanDuration,
    /// How long a compactor may be silent before its job is given to another one.
    pub lease: HumanDuration,
    /// Number of blocks that triggers a merge.
    pub fan_in: u32,
    /// Maximum total size of the blocks that one job merges. Blocks larger than
    /// `input_bytes_max` divided by `fan_in` are usually not merged. A large flush still is if one
    /// of its tenants has a small block, many split traces, or sampling rules.
    pub input_bytes_max: ByteSize,
    /// Maximum number of times that a span is merged.
    pub levels: u32,
    /// Length of the time windows. Only blocks of the same window are merged.
    pub window: HumanDuration,
    /// How long after the end of a window its remaining blocks are merged.
    pub settle: HumanDuration,
    /// Tenants whose merged block is at least this large get an object of their own. Smaller blocks
    /// share objects.
    pub own_object_bytes: ByteSize,
    /// Size above which a shared object is finished and the next one started.
    pub object_bytes_max: ByteSize,
    /// Number of spans above which a block is finished and the next one started. Limits memory.
    pub block_spans_max: u32,
    /// Uncompressed size above which a block is finished and the next one started. Limits memory.
    pub block_bytes_max: ByteSize,
    /// zstd compression level of spans in blocks.
    pub zstd_level: i32,
    /// How long spans are kept.
    pub retention: RetentionConfig,
    /// Which traces are kept as they age.
    pub sampling: SamplingConfig,
    /// How long after a deletion is requested the data is removed from the bucket.
    pub deletion_delay: HumanDuration,
    /// How long replaced blocks stay in the bucket for queries that started before.
    pub grace: HumanDuration,
    /// How often to search the bucket for objects that are not in the catalog.
    pub orphan_interval: HumanDuration,
    /// Parts of a trace that are further apart than this may be searched like separate traces. Same
    /// as the setting of the ingester.
    #[serde(skip, default = "hour")]
    pub trace_horizon: HumanDuration,
    /// From `trace_logs_max`.
    #[serde(skip)]
    pub log_cap: TraceLogCap,
    /// How spans are counted in rollups. Same as in the ingester.
    #[serde(skip)]
    pub rollups: RollupOptions,
}

/// How long spans are kept.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RetentionConfig {
    /// Spans are deleted this long after they arrived. 0: never.
    pub age: HumanDuration,
    /// Maximum bytes per tenant. The oldest blocks are deleted first. 0: no limit.
    pub bytes: ByteSize,
    /// Rates, errors and durations of services are deleted this long after their spans arrived, but
    /// never before the spans. 0: never.
    pub rollups: HumanDuration,
}

/// Which traces are kept as they age.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SamplingConfig {
    /// Rules like `keep 10% after 6h`. For each trace, the first rule that applies decides. Empty:
    /// all traces stay until they expire. See [sampling](../guides/sampling.md).
    pub rules: Vec<String>,
    /// Bytes per day and tenant that may stay in the bucket. Rules like `keep some after 6h` remove
    /// as many traces as that takes. 0: no budget.
    pub bytes_per_day: ByteSize,
    /// Number of traces that each shard keeps per hour and kind of request, even if the rules keep
    /// a smaller share. A kind has the same root service, root operation and outcome.
    pub traces_per_hour_min: usize,
    /// Maximum number of kinds of requests per service and hour for which `traces_per_hour_min`
    /// keeps more than the rules. Limits what stays if span names contain IDs.
    pub rare_kinds_max: usize,
}

fn hour() -> HumanDuration {
    HumanDuration::seconds(HOUR_SECONDS)
}

impl Default for CompactorConfig {
    fn default() -> Self {
        CompactorConfig {
            jobs_max: 1,
            cpu_share: 0.5,
            poll_interval: HumanDuration::seconds(5),
            lease: HumanDuration::seconds(60),
            fan_in: 24,
            input_bytes_max: ByteSize::mebi(336),
            levels: 2,
            window: HumanDuration::seconds(24 * HOUR_SECONDS),
            settle: HumanDuration::seconds(600),
            own_object_bytes: ByteSize::mebi(64),
            object_bytes_max: ByteSize::mebi(128),
            block_spans_max: 1_000_000,
            block_bytes_max: ByteSize::mebi(768),
            zstd_level: 6,
            retention: RetentionConfig {
                age: HumanDuration::seconds(14 * 24 * HOUR_SECONDS),
                bytes: ByteSize(0),
                rollups: HumanDuration::seconds(90 * 24 * HOUR_SECONDS),
            },
            sampling: SamplingConfig::default(),
            deletion_delay: HumanDuration::seconds(600),
            grace: HumanDuration::seconds(2_400),
            orphan_interval: HumanDuration::seconds(HOUR_SECONDS),
            log_cap: TraceLogCap::default(),
            trace_horizon: hour(),
            rollups: RollupOptions::DEFAULT,
        }
    }
}

impl Default for SamplingConfig {
    fn default() -> Self {
        SamplingConfig {
            rules: Vec::new(),
            bytes_per_day: ByteSize(0),
            traces_per_hour_min: 1,
            rare_kinds_max: 256,
        }
    }
}

impl CompactorConfig {
    /// The first invalid setting, with its key.
    pub fn validation_error(&self) -> Option<String> {
        let invalid = |key: &str, value: String, allowed: &str| {
            Some(format!("compactor.{key}: invalid value {value}: use {allowed}"))
        };
        let SamplingConfig { traces_per_hour_min: traces_min, rare_kinds_max: kinds_max, .. } =
            self.sampling;
        let spans_max = self.block_spans_max;
        let numbers: [(&str, &dyn ToString, bool, &str); 8] = [
            ("jobs_max", &self.jobs_max, (1..=64).contains(&self.jobs_max), "1 to 64"),
            ("cpu_share", &self.cpu_share, (0.01..=1.0).contains(&self.cpu_share), "0.01 to 1"),
            ("fan_in", &self.fan_in, (2..=256).contains(&self.fan_in), "2 to 256"),
            ("levels", &self.levels, (1..=8).contains(&self.levels), "1 to 8"),
            ("zstd_level", &self.zstd_level, (1..=19).contains(&self.zstd_level), "1 to 19"),
            ("block_spans_max", &spans_max, (1..=1 << 28).contains(&spans_max), "1 to 268435456"),
            ("sampling.traces_per_hour_min", &traces_min, traces_min <= 1_000, "0 to 1000"),
            ("sampling.rare_kinds_max", &kinds_max, kinds_max > 0, "1 or more"),
        ];
        for (key, value, is_valid, allowed) in numbers {
            if !is_valid {
                return invalid(key, value.to_string(), allowed);
            }
        }
        if let Err(reason) = self.rules() {
            return Some(format!("compactor.sampling.rules: {reason}"));
        }
        let object_max = ByteSize::mebi(1024);
        let sizes = [
            ("object_bytes_max", self.object_bytes_max, ByteSize(1), object_max),
            ("block_bytes_max", self.block_bytes_max, ByteSize::mebi(1), object_max),
            ("input_bytes_max", self.input_bytes_max, ByteSize(1), ByteSize(u64::MAX)),
        ];
        for (key, value, low, high) in sizes {
            if value < low || value > high {
                return invalid(key, value.to_string(), &format!("{low} to {high}"));
            }
        }
        let times = [
            ("poll_interval", self.poll_interval),
            ("lease", self.lease),
            ("window", self.window),
            ("orphan_interval", self.orphan_interval),
        ];
        let (key, span) = times.iter().find(|(_, span)| span.0.is_zero())?;
        invalid(key, span.to_string(), "more than 0s")
    }

    /// Parses the sampling rules.
    ///
    /// # Errors
    /// A message about the first invalid rule.
    pub fn rules(&self) -> Result<SamplingRuleSet, String> {
        let rules =
            SamplingRuleSet::parse(&self.sampling.rules).map_err(|error| error.to_string())?;
        for rule in rules.iter() {
            let Some(query) = &rule.when else { continue };
            SearchPlan::for_single_traces(query)
                .map_err(|error| format!("invalid rule {:?}: {error}", rule.text()))?;
        }
        Ok(rules)
    }

    /// Warnings about valid but suspicious settings, with their keys.
    pub fn warnings(&self) -> Vec<String> {
        let rules = self.rules().unwrap_or_default();
        let warnings = rules.warnings().iter();
        warnings.map(|warning| format!("compactor.sampling.rules: {warning}")).collect()
    }

    /// The settings that the metastore plans jobs with.
    pub(crate) fn options(&self) -> CompactionOptions {
        let rules = self.rules().unwrap_or_default();
        let ages = |tenant: Option<&TenantId>| SamplingAges {
            tenant: tenant.map(ToString::to_string).unwrap_or_default(),
            ages: rules.declared_for(tenant).ages().into_iter().map(nanos).collect(),
        };
        let own = rules.tenants();
        let sampling = std::iter::once(None).chain(own.iter().map(Some)).map(ages);
        CompactionOptions {
            fan_in: self.fan_in,
            input_bytes_max: self.input_bytes_max.0,
            levels: self.levels,
            window: nanos(self.window.0),
            settle: nanos(self.settle.0),
            own_object_bytes: self.own_object_bytes.0,
            retention_age: nanos(self.retention.age.0),
            retention_bytes: self.retention.bytes.0,
            retention_rollups: Some(nanos(self.retention.rollups.0)),
            sampling: sampling.filter(|_| !rules.is_empty()).collect(),
            deletion_delay: nanos(self.deletion_delay.0),
            grace: nanos(self.grace.0),
            horizon: nanos(self.trace_horizon.0),
        }
    }
}

pub(crate) fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_allowed() {
        assert_eq!(CompactorConfig::default().validation_error(), None);
    }

    #[test]
    fn impossible_settings_name_their_key() {
        type Change = fn(&mut CompactorConfig);
        let cases: [(Change, &str); 6] = [
            (|c| c.cpu_share = f64::NAN, "compactor.cpu_share: invalid value NaN"),
            (|c| c.fan_in = 1, "compactor.fan_in: invalid value 1"),
            (|c| c.block_spans_max = 0, "compactor.block_spans_max: invalid value 0"),
            (|c| c.lease = HumanDuration::seconds(0), "compactor.lease: invalid value 0s"),
            (
                |c| c.sampling.rules = vec!["keep 10%".to_owned()],
                "compactor.sampling.rules: invalid rule \"keep 10%\"",
            ),
            (|c| c.zstd_level = 20, "compactor.zstd_level: invalid value 20"),
        ];
        for (change, message) in cases {
            let mut config = CompactorConfig::default();
            change(&mut config);
            let error = config.validation_error().unwrap_or_default();
            assert!(error.starts_with(message), "{error}");
        }
    }
}
