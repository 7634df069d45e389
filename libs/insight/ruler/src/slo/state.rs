//! What this querier caches about SLOs: their definitions and their histories.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::DeletionId;
use clew_coordinator::{MissingSources, RecountBounds};
use clew_model::TenantId;
use clew_slo::{Slo, SloFileDiagnostic, SloHistory};
use parking_lot::Mutex;

use super::files::SloFiles;
use crate::documents::DocumentCache;

/// The state of SLOs in this querier.
#[derive(Debug, Default)]
pub(crate) struct SloState {
    pub(super) documents: DocumentCache<Slo>,
    pub(super) loaded: Mutex<LoadedSlos>,
    /// By tenant, and by the key of the SLO.
    histories: Mutex<HashMap<TenantId, HashMap<u64, CachedSloHistory>>>,
}

/// Histories from rollups, by the keys of their SLOs.
pub(super) type SloHistories = BTreeMap<u64, SloHistory>;

#[derive(Debug, Default, Clone)]
pub(super) struct CachedSloHistory {
    pub(super) history: SloHistory,
    /// The window of the SLO, in minutes.
    window: u32,
    /// Sources that could not be read.
    pub(super) missing: MissingSources,
    /// Since when sources have been missing, on the monotonic clock.
    missing_since: Duration,
    /// The latest deletion that was in progress when the history was counted.
    deletion: Option<DeletionId>,
    /// When it was updated, on the monotonic clock.
    updated_at: Duration,
}

/// If data was missing, a cached history is discarded after this time.
const INCOMPLETE_CACHE_TTL: Duration = Duration::from_secs(600);

/// A history that was not updated for this long would have to be read anew anyway.
const UNUSED_CACHE_TTL: Duration = Duration::from_secs(7 * 3_600);

impl SloState {
    /// The cached history of an SLO. New and changed SLOs start with an empty one.
    pub(super) fn cached_history(
        &self,
        tenant: &TenantId,
        key: u64,
        window: u32,
        bounds: RecountBounds,
        now: Duration,
    ) -> CachedSloHistory {
        let is_valid = |cached: &CachedSloHistory| {
            let is_expired = !cached.missing.is_empty()
                && now.saturating_sub(cached.missing_since) >= INCOMPLETE_CACHE_TTL;
            let is_outdated = bounds.is_small || bounds.deletion > cached.deletion;
            !is_expired && !is_outdated && cached.window == window
        };
        let found = self.histories.lock().get(tenant).and_then(|own| own.get(&key)).cloned();
        let mut cached = found.filter(is_valid).unwrap_or_default();
        if cached.missing.is_empty() {
            cached.missing_since = now;
        }
        CachedSloHistory { window, deletion: bounds.deletion, updated_at: now, ..cached }
    }

    pub(super) fn cache(
        &self,
        tenant: &TenantId,
        updated: impl Iterator<Item = (u64, CachedSloHistory)>,
        now: Duration,
    ) {
        let mut histories = self.histories.lock();
        let own = histories.entry(tenant.clone()).or_default();
        own.extend(updated);
        own.retain(|_, cached| now.saturating_sub(cached.updated_at) < UNUSED_CACHE_TTL);
    }
}

/// The SLOs as of the last reload.
#[derive(Debug, Default, Clone)]
pub(super) struct LoadedSlos {
    pub(super) slos: Arc<[Slo]>,
    /// Why some SLOs cannot be read.
    pub(super) errors: Arc<BTreeSet<SloFileDiagnostic>>,
    /// Definitions that were skipped, or interpreted differently than written.
    pub(super) warnings: Arc<BTreeSet<SloFileDiagnostic>>,
    pub(super) in_files: Arc<SloFiles>,
    pub(super) stored: Arc<[Slo]>,
    /// Whether the last reload has reached the files and the metastore.
    pub(super) is_current: bool,
    /// When they were read, on the monotonic clock.
    pub(super) read_at: Option<Duration>,
    /// Number of times that this querier has set an SLO.
    pub(super) changes: u64,
}
