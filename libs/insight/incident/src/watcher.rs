//! Judges the new minutes of a tenant: [follows](tracking) its open faults and its [routines], and
//! [looks](opening) for new ones. All that it keeps in memory can be read again, so any node can take over.

mod baseline;
mod candidate;
mod creep;
mod opening;
mod routines;
mod screening;
mod silence;
mod tokens;
mod tracking;
mod traffic;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_api::incidents::AlertSeverity;
use clew_diagnose::{Diagnosis, DiagnosisQuery};
use clew_model::inject_bug;
use clew_rollup::{Minute, ServiceScope};

use self::candidate::DismissedFault;
use self::screening::FrozenBaseline;
use self::silence::LiveTraffic;
use self::traffic::TrafficReview;
use crate::description::IncidentTexts;
use crate::fault::TrackedFault;
use crate::incident::{Incident, IncidentId};
use crate::routine::RoutineLog;
use crate::source::WatchSource;
use crate::sums::{READ_MINUTES, RecentSums};
use crate::triage::TriagePolicy;

/// Nobody is told of an incident whose last bad minute was already this old when it was found.
const HISTORICAL_MINUTES: u32 = 10;

/// A fault opens no incident while so many are open: if it is muted, a ticket, or may page. So neither of
/// the first two can crowd out a page. The catalog keeps 200.
const OPEN_INCIDENTS_MAX: [usize; 3] = [50, 100, 180];

/// A busier tenant has too many operations and endpoints to try keeping them apart.
const NAMED_SPANS_PER_MINUTE_MAX: u64 = 50_000;

/// An incident that has changed.
#[derive(Debug, Clone, Default)]
pub struct IncidentUpdate {
    pub incident: Incident,
    /// Only if it was diagnosed, like `upstream`.
    pub texts: Option<IncidentTexts>,
    /// For the service of each cause: itself, and those that depend on it.
    pub upstream: BTreeMap<Arc<str>, Vec<Arc<str>>>,
}

impl From<Incident> for IncidentUpdate {
    fn from(incident: Incident) -> IncidentUpdate {
        IncidentUpdate { incident, ..IncidentUpdate::default() }
    }
}

impl IncidentUpdate {
    /// A diagnosis that misses the incident changes nothing.
    fn describe(&mut self, (diagnosis, partial): &(Diagnosis, bool), has_names: bool) {
        let mut diagnosis = diagnosis.clone();
        diagnosis.overview.compared_days_ago = creep::compared_days_ago(&self.incident);
        diagnosis.causes = self.incident.describe_faults(&diagnosis, has_names);
        if !diagnosis.causes.is_empty() {
            let causes = diagnosis.causes.iter();
            self.upstream.extend(causes.map(|of| (of.service.clone(), of.extent.upstream.clone())));
            self.texts = Some(self.incident.describe(diagnosis));
            self.incident.partial = *partial;
        }
    }
}

/// What is stored for a tenant.
#[derive(Debug)]
pub struct WatchedRecords<'a> {
    pub incidents: &'a [Incident],
    /// The watcher changes it. After an error, it must not be stored.
    pub routines: &'a mut RoutineLog,
    pub policy: TriagePolicy<'a>,
}

#[derive(Debug, Default)]
pub struct TenantWatcher {
    sums: RecentSums,
    /// By incident and first minute.
    baselines: BTreeMap<(IncidentId, Minute), FrozenBaseline>,
    /// When each open incident was last diagnosed again, whatever the result.
    refreshed_at: BTreeMap<IncidentId, Minute>,
    /// By incident and position of the fault.
    traffic_reviews: BTreeMap<(IncidentId, usize), TrafficReview>,
    dismissed: Vec<DismissedFault>,
    live: LiveTraffic,
    /// When the tenant was last compared with earlier days.
    compared_at: Minute,
    tokens_compared_at: Minute,
    judged_until: Minute,
}

/// The judgement of one minute, or of a stride of history.
struct WatchStep<'a, S> {
    watcher: &'a mut TenantWatcher,
    source: &'a S,
    incidents: &'a mut Vec<IncidentUpdate>,
    routines: &'a mut RoutineLog,
    policy: TriagePolicy<'a>,
    minutes: Range<Minute>,
    /// Whether these are the latest minutes.
    is_live: bool,
}

impl TenantWatcher {
    /// `bytes_max` limits its recent sums.
    pub fn new(spans_per_minute: u64, bytes_max: usize) -> TenantWatcher {
        let sums = RecentSums::new(spans_per_minute <= NAMED_SPANS_PER_MINUTE_MAX, bytes_max);
        TenantWatcher { sums, ..TenantWatcher::default() }
    }

    /// Tells a new watcher in which minutes the tenant's spans arrived in real time under the previous
    /// one, so that it notices a silence that began around the failover.
    pub fn inherit_live_minutes(&mut self, minutes: BTreeSet<Minute>) {
        self.live.inherited = minutes;
    }

    /// Judges `minutes`, which reach up to the present, and returns the incidents that differ from
    /// the stored ones. They still need their [triage](Incident::triage). Judging a minute again
    /// changes nothing, unless it has got more spans.
    ///
    /// # Errors
    /// Those of the source.
    pub async fn judge<S: WatchSource>(
        &mut self,
        source: &S,
        WatchedRecords { incidents: stored, routines, policy }: WatchedRecords<'_>,
        minutes: Range<Minute>,
    ) -> Result<Vec<IncidentUpdate>, S::Error> {
        let known = stored;
        inject_bug!("bug::watcher_forgets", let known = if self.sums.minutes.is_empty() { &[] } else { known });
        let mut incidents = Vec::from_iter(known.iter().cloned().map(IncidentUpdate::from));
        self.dismissed.retain(|dismissed| dismissed.still_holds(&minutes));
        self.baselines.retain(|_, baseline| baseline.minutes.end <= minutes.start);
        if minutes.start < self.judged_until {
            traffic::retract_late_traffic(source, &mut incidents, minutes.start).await;
        }
        for start in minutes.clone().step_by(READ_MINUTES as usize) {
            let end = minutes.end.min(start + READ_MINUTES);
            self.sums.advance(source, start..end).await?;
            let is_live = end == minutes.end;
            let mut step = WatchStep {
                watcher: self,
                source,
                incidents: &mut incidents,
                routines,
                policy,
                minutes: start..end,
                is_live,
            };
            step.follow_incidents().await?;
            if is_live {
                step.look_for_silence(minutes.clone()).await?;
            }
            Box::pin(step.look_for_faults()).await?;
            if is_live {
                Box::pin(step.watch_tokens()).await;
            }
        }
        self.judged_until = minutes.end;
        let mut open = BTreeSet::new();
        for IncidentUpdate { incident, .. } in &mut incidents {
            incident.sum_up_faults();
            incident.is_historical &= incident.bad_until() + HISTORICAL_MINUTES <= minutes.end;
            open.extend(incident.is_open().then_some(incident.id));
        }
        self.baselines.retain(|(id, _), _| open.contains(id));
        self.traffic_reviews.retain(|(id, _), _| open.contains(id));
        self.refreshed_at.retain(|id, _| open.contains(id));
        incidents.retain(|update| !stored.contains(&update.incident));
        Ok(incidents)
    }

    /// Whether spans have been arriving, so that minutes without any have to be judged as well.
    pub fn expects_spans(&self) -> bool {
        self.live.expects_spans()
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        self.sums.rollup.bytes()
            + self.baselines.values().map(|of| of.rollup.bytes()).sum::<usize>()
    }

    /// Frees its memory. The next judgement reads all sums again.
    pub fn forget_sums(&mut self) {
        self.sums.incomplete = self.sums.take().incomplete;
        self.baselines.clear();
    }
}

impl<S: WatchSource> WatchStep<'_, S> {
    fn faults(&self) -> impl Iterator<Item = &TrackedFault> + Clone {
        self.incidents.iter().flat_map(|update| &update.incident.faults)
    }

    /// Runs CPU-heavy work on the recent sums. If that fails, they have to be read again.
    async fn compute_on_sums<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut RecentSums) -> T + Send + 'static,
    ) -> Result<T, S::Error> {
        let mut sums = self.watcher.sums.take();
        let (result, sums) = self.source.compute(move || (work(&mut sums), sums)).await?;
        self.watcher.sums = sums;
        Ok(result)
    }

    /// How a new fault would probably be triaged: `None` if it would be muted.
    fn expected_severity(&self, fault: &TrackedFault, is_harmful: bool) -> Option<AlertSeverity> {
        let may_page = is_harmful && self.policy.may_page(&fault.environment);
        let severity = if may_page { AlertSeverity::Page } else { AlertSeverity::Ticket };
        self.policy.find_mute(None, fault, self.source.now()).is_none().then_some(severity)
    }

    fn may_open_incident(&self, severity: Option<AlertSeverity>) -> bool {
        let [muted, ticket, page] = OPEN_INCIDENTS_MAX;
        let open = self.incidents.iter().filter(|of| of.incident.is_open()).count();
        open < match severity {
            None => muted,
            Some(AlertSeverity::Ticket) => ticket,
            Some(AlertSeverity::Page) => page,
        }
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
