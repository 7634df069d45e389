//! Judges the new minutes of a tenant: [follows](tracking) its open incidents, and [looks](opening)
//! for new ones. All that it keeps in memory can be read again, so any node can take over.

mod baseline;
mod opening;
mod screening;
mod silence;
mod tracking;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_diagnose::{Diagnosis, DiagnosisQuery};
use clew_model::inject_bug;
use clew_rollup::{Minute, ServiceScope};

use self::opening::DismissedFault;
use self::silence::LiveTraffic;
use self::tracking::FrozenBaseline;
use crate::description::{IncidentTexts, is_same_cause};
use crate::incident::{Incident, IncidentId};
use crate::source::WatchSource;
use crate::sums::RecentSums;

/// History is judged this many minutes at a time.
const STRIDE_MINUTES: u32 = 10;

/// Nobody is told of an incident whose last bad minute was already this old when it was found.
const HISTORICAL_MINUTES: u32 = 10;

const OPEN_INCIDENTS_MAX: usize = 20;

/// A busier tenant has too many operations and endpoints to try keeping them apart.
const NAMED_SPANS_PER_MINUTE_MAX: u64 = 50_000;

/// An incident that has changed.
#[derive(Debug, Clone, Default)]
pub struct IncidentUpdate {
    pub incident: Incident,
    /// Only if it was diagnosed, like `upstream`.
    pub texts: Option<IncidentTexts>,
    /// The services of its causes, and those that depend on them.
    pub upstream: BTreeSet<Arc<str>>,
}

impl IncidentUpdate {
    /// Returns whether another cause now leads. A diagnosis that misses the incident changes nothing.
    fn describe(&mut self, (diagnosis, partial): &(Diagnosis, bool)) -> bool {
        let causes = self.incident.own_causes(diagnosis);
        let Some(lead) = causes.first() else { return false };
        let has_changed =
            self.incident.causes.first().is_some_and(|known| !is_same_cause(known, lead));
        self.upstream = causes.iter().flat_map(|cause| cause.extent.upstream.clone()).collect();
        self.texts = Some(self.incident.describe(Diagnosis { causes, ..diagnosis.clone() }));
        self.incident.partial = *partial;
        has_changed
    }
}

#[derive(Debug)]
pub struct TenantWatcher {
    sums: RecentSums,
    baselines: BTreeMap<IncidentId, FrozenBaseline>,
    /// When each open incident was last diagnosed again, whatever the result.
    refreshed_at: BTreeMap<IncidentId, Minute>,
    dismissed: Vec<DismissedFault>,
    live: LiveTraffic,
}

/// The judgement of one minute, or of a stride of history.
struct WatchStep<'a, S> {
    watcher: &'a mut TenantWatcher,
    source: &'a S,
    incidents: &'a mut Vec<IncidentUpdate>,
    minutes: Range<Minute>,
    /// Whether these are the latest minutes.
    is_live: bool,
}

impl TenantWatcher {
    /// `bytes_max` limits its recent sums.
    pub fn new(spans_per_minute: u64, bytes_max: usize) -> TenantWatcher {
        TenantWatcher {
            sums: RecentSums::new(spans_per_minute <= NAMED_SPANS_PER_MINUTE_MAX, bytes_max),
            baselines: BTreeMap::new(),
            refreshed_at: BTreeMap::new(),
            dismissed: Vec::new(),
            live: LiveTraffic::default(),
        }
    }

    /// Judges `minutes`, which reach up to the present, and returns the incidents that differ from
    /// the `stored` ones. Judging a minute again changes nothing, unless it has got more spans.
    ///
    /// # Errors
    /// Those of the source.
    pub async fn judge<S: WatchSource>(
        &mut self,
        source: &S,
        stored: &[Incident],
        minutes: Range<Minute>,
    ) -> Result<Vec<IncidentUpdate>, S::Error> {
        let known = stored;
        inject_bug!("bug::watcher_forgets", let known = if self.sums.minutes.is_empty() { &[] } else { known });
        let unchanged = |incident: &Incident| IncidentUpdate {
            incident: incident.clone(),
            ..IncidentUpdate::default()
        };
        let mut incidents = Vec::from_iter(known.iter().map(unchanged));
        self.dismissed.retain(|dismissed| dismissed.still_holds(&minutes));
        self.baselines.retain(|_, baseline| baseline.minutes.end <= minutes.start);
        for start in minutes.clone().step_by(STRIDE_MINUTES as usize) {
            let end = minutes.end.min(start + STRIDE_MINUTES);
            self.sums.advance(source, start..end).await?;
            let is_live = end == minutes.end;
            let mut step = WatchStep {
                watcher: self,
                source,
                incidents: &mut incidents,
                minutes: start..end,
                is_live,
            };
            step.follow_incidents().await?;
            step.look_for_faults().await?;
            if is_live {
                step.look_for_silence(minutes.clone()).await?;
            }
        }
        let mut open = BTreeSet::new();
        for IncidentUpdate { incident, .. } in &mut incidents {
            // The faults of an incident mostly hit the same requests.
            let hit = incident.faults.iter().map(|fault| fault.requests_hit);
            incident.requests_hit = hit.fold(incident.requests_hit, u64::max);
            incident.is_historical &= incident.bad_until() + HISTORICAL_MINUTES <= minutes.end;
            open.extend(incident.is_open().then_some(incident.id));
        }
        self.baselines.retain(|id, _| open.contains(id));
        self.refreshed_at.retain(|id, _| open.contains(id));
        incidents.retain(|update| !stored.contains(&update.incident));
        Ok(incidents)
    }

    /// Whether spans have been arriving, so that minutes without any have to be judged as well.
    pub fn expects_spans(&self) -> bool {
        !self.live.is_empty()
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        self.sums.rollup.bytes()
            + self.baselines.values().map(|of| of.rollup.bytes()).sum::<usize>()
    }

    /// Frees its memory. The next judgement reads all sums again.
    pub fn forget_sums(&mut self) {
        self.sums.take();
        self.baselines.clear();
    }
}

impl<S> WatchStep<'_, S> {
    fn has_room(&self) -> bool {
        self.incidents.iter().filter(|of| of.incident.is_open()).count() < OPEN_INCIDENTS_MAX
    }
}

fn environment_query(
    environment: &str,
    window: Range<Minute>,
    baseline: Option<Range<Minute>>,
) -> DiagnosisQuery {
    let scope = ServiceScope { environment: Some(environment.into()), namespace: None };
    DiagnosisQuery { baseline, scope, ..DiagnosisQuery::new(window) }
}
