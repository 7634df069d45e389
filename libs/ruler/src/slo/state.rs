//! What this querier caches about SLOs: their definitions and their histories.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::DeletionId;
use clew_coordinator::{MissingSources, RecountBounds};
use clew_model::TenantId;
use clew_slo::{Slo, SloFileDiagnostic, SloHistory};
use parking_lot::Mutex;

use super::files::SloFiles;

/// The state of SLOs in this querier.
#[derive(Debug, Default)]
pub(crate) struct SloState {
    pub(super) loaded: Mutex<LoadedSlos>,
    pub(super) histories: Mutex<HashMap<TenantId, CachedSloHistories>>,
}

/// The cached history of a tenant's SLOs.
#[derive(Debug, Default, Clone)]
pub(super) struct CachedSloHistories {
    pub(super) histories: Vec<(Slo, SloHistory)>,
    /// Sources that could not be read.
    pub(super) missing: MissingSources,
    /// Since when sources have been missing, on the monotonic clock.
    missing_since: Duration,
    /// The latest deletion that was in progress when the histories were counted.
    deletion: Option<DeletionId>,
}

/// If data was missing, the cached histories are discarded after this time.
const INCOMPLETE_CACHE_TTL: Duration = Duration::from_secs(600);

impl SloState {
    /// The cached histories of a tenant's SLOs. New and changed SLOs start with an empty one.
    pub(super) fn cached_histories(
        &self,
        tenant: &TenantId,
        slos: Vec<Slo>,
        bounds: RecountBounds,
        now: Duration,
    ) -> CachedSloHistories {
        let mut cached = self.histories.lock().get(tenant).cloned().unwrap_or_default();
        if bounds.is_small || bounds.deletion > cached.deletion {
            cached = CachedSloHistories::default();
        }
        if cached.missing.is_empty() {
            cached.missing_since = now;
        } else if now.saturating_sub(cached.missing_since) >= INCOMPLETE_CACHE_TTL {
            cached = CachedSloHistories { missing_since: now, ..CachedSloHistories::default() };
        }
        let with_history = |slo: Slo| {
            let found = cached.histories.iter().find(|(cached, _)| *cached == slo);
            let history = found.map(|(_, history)| history.clone()).unwrap_or_default();
            (slo, history)
        };
        let histories = slos.into_iter().map(with_history).collect();
        CachedSloHistories { histories, deletion: bounds.deletion, ..cached }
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
    /// When they were read, on the monotonic clock.
    pub(super) read_at: Option<Duration>,
    /// Number of times that this querier has set an SLO.
    pub(super) changes: u64,
}
