//! Judges the new minutes of one tenant, and stores what has changed.

use std::ops::Range;
use std::time::Duration;

use clew_analysis::diagnose::are_unrelated;
use clew_analysis::services::DetectedSampler;
use clew_api::diagnose::{CauseReport, Symptom};
use clew_api::incidents::AlertSeverity;
use clew_incident::{
    FaultAlert, Incident, IncidentUpdate, RoutineLog, TenantWatcher, TrackedFault, WatchedRecords,
};
use clew_model::{ErrorKind, UnixNanos};
use clew_rollup::Minute;
use clew_runtime::ServiceError;

use super::source::WatcherReader;
use super::store::{IncidentSnapshot, WRITE_ATTEMPTS, conflict_error};
use super::triage::add_owners;
use crate::sampler_wait::SamplerWait;
use crate::slo::{SloStatus, TailWeighting};

/// Maximum number of SLOs that an incident names.
const SLOS_MAX: usize = 20;

/// The notification waits for its SLOs, so no more are examined after this time.
const SLO_TIME_MAX: Duration = Duration::from_secs(15);

/// An SLO is involved if its share of bad requests exceeds its budget, and has grown by this factor.
const SLO_GROWTH_MIN: f64 = 1.5;

/// A fault burns the budget of an SLO if it did in so many of its last minutes.
const BURN_MINUTES: u32 = 15;

/// When the filters of receivers and mute rules are first checked, and how often after that.
const FILTER_CHECKS: (Duration, Duration) = (Duration::from_secs(600), Duration::from_secs(86_400));

/// What is kept of a tenant from one evaluation to the next.
pub(super) struct TenantEvaluator {
    pub(super) watcher: TenantWatcher,
    /// The revision of the last deletion that the watcher's sums reflect.
    last_deletion: u64,
    /// They are only taken from the catalog at first, because earlier feature levels cannot store them.
    routines: Option<RoutineLog>,
    check_filters_at: UnixNanos,
    /// The sampler whose weights the watcher's sums have.
    sampling: Option<DetectedSampler>,
    sampler_wait: SamplerWait,
}

impl TenantEvaluator {
    pub(super) fn new(watcher: TenantWatcher, now: UnixNanos) -> TenantEvaluator {
        let check_filters_at = now.saturating_add(FILTER_CHECKS.0);
        TenantEvaluator {
            watcher,
            last_deletion: 0,
            routines: None,
            check_filters_at,
            sampling: None,
            sampler_wait: SamplerWait::default(),
        }
    }

    /// When the tenant has to be judged, even if no spans arrive.
    pub(super) fn next_due(&self) -> Option<Minute> {
        self.routines.as_ref()?.next_due()
    }

    /// Returns the number of open incidents.
    pub(super) async fn evaluate(
        &mut self,
        source: &WatcherReader<'_>,
        minutes: Range<Minute>,
    ) -> Result<usize, ServiceError> {
        let WatcherReader { ruler, tenant, .. } = *source;
        let mut known = ruler.incident_snapshot(tenant, None).await?;
        if std::mem::replace(&mut self.last_deletion, known.last_deletion) != known.last_deletion {
            self.watcher.forget_sums();
            self.routines = None;
        }
        let (mut updates, routines) = Box::pin(self.judge(source, &known, minutes)).await?;
        // A rule may have begun or ended.
        for incident in known.incidents.iter().filter(|incident| incident.is_open()) {
            if updates.iter().all(|update| update.incident.id != incident.id) {
                updates.push(incident.clone().into());
            }
        }
        // What may page does not wait for the evidence of others.
        updates.sort_by_key(|of| !of.incident.faults.iter().any(|of| of.announced_harm.is_none()));
        for mut update in updates {
            Box::pin(complete(source, &mut update, &known, self.sampling.is_some())).await;
            store(source, &mut known, update.incident).await?;
        }
        let is_changed = routines != known.routines;
        let routines = self.routines.insert(routines);
        if is_changed {
            // After a conflict, the next evaluation tries again.
            ruler.put_routines(tenant, routines, known.revision).await?;
        }
        let now = ruler.deps.clock.now_unix();
        if now >= self.check_filters_at {
            self.check_filters_at = now.saturating_add(FILTER_CHECKS.1);
            Box::pin(ruler.warn_of_unmatched_filters(tenant)).await;
        }
        Ok(known.incidents.iter().filter(|incident| incident.is_open()).count())
    }

    /// A tail sampler only makes faults look worse, so it is not looked for until there is one. The
    /// minutes are then judged again with its weights.
    async fn judge(
        &mut self,
        source: &WatcherReader<'_>,
        known: &IncidentSnapshot,
        minutes: Range<Minute>,
    ) -> Result<(Vec<IncidentUpdate>, RoutineLog), ServiceError> {
        let mut has_looked = self.sampling.is_some();
        if has_looked {
            self.update_sampling(source, minutes.clone()).await?;
        }
        loop {
            let mut routines = self.routines.as_ref().unwrap_or(&known.routines).clone();
            let policy = source.ruler.triage_policy(&known.mutes);
            let records =
                WatchedRecords { incidents: &known.incidents, routines: &mut routines, policy };
            let weighted = WatcherReader { sampling: self.sampling.as_ref(), ..*source };
            let updates = Box::pin(self.watcher.judge(&weighted, records, minutes.clone())).await?;
            if has_looked
                || updates.is_empty()
                || !self.update_sampling(source, minutes.clone()).await?
            {
                return Ok((updates, routines));
            }
            has_looked = true;
        }
    }

    /// Returns whether the sampler has changed. If the search fails, a known sampler stays as it was.
    /// Otherwise the evaluation fails and is repeated for a while, because its faults may be those of a sampler.
    /// A bucket that is down may not be back for hours, so that is not waited for.
    async fn update_sampling(
        &mut self,
        source: &WatcherReader<'_>,
        minutes: Range<Minute>,
    ) -> Result<bool, ServiceError> {
        if source.ruler.coordinator.is_bucket_down().await {
            return Ok(false);
        }
        let found = source.run(Box::pin(DetectedSampler::find(source.reader(), minutes))).await;
        if found.is_ok() {
            self.sampler_wait = SamplerWait::default();
        }
        let now = source.ruler.deps.clock.monotonic();
        let waits = found.is_err()
            && self.sampling.is_none()
            && self.sampler_wait.continues_after_failure(now);
        match found {
            Ok(found) if found != self.sampling => {
                self.sampling = found;
                self.watcher.forget_sums();
                Ok(true)
            }
            Err(error) if waits => {
                let message = format!("cannot look for a tail sampler: {}", error.message);
                Err(ServiceError { message, ..error })
            }
            _ => Ok(false),
        }
    }
}

/// Adds what the watcher cannot tell from sums. People are told even if that fails.
async fn complete(
    source: &WatcherReader<'_>,
    update: &mut IncidentUpdate,
    known: &IncidentSnapshot,
    is_tail_sampled: bool,
) {
    let WatcherReader { ruler, tenant, .. } = *source;
    let mut result = Box::pin(add_owners(source, &mut update.incident)).await;
    if let Some(texts) = update.texts.take() {
        let keep = ruler.keep_evidence(tenant, &update.incident, &texts, known.revision);
        let kept = source.run(Box::pin(keep)).await;
        result =
            result.and(kept).and(add_slos(source, update, &texts.causes, is_tail_sampled).await);
    }
    if let Err(error) = result {
        tracing::warn!(%tenant, incident = %update.incident.id, reason = error.message, "an incident lacks its evidence, its owner or its SLOs");
        update.incident.partial = true;
    }
    Box::pin(ruler.find_error_groups(tenant, &mut update.incident, &known.mutes)).await;
}

/// Fails if anything has changed that the judgement was based on. Deliveries do not count.
async fn store(
    source: &WatcherReader<'_>,
    known: &mut IncidentSnapshot,
    judged: Incident,
) -> Result<(), ServiceError> {
    let (WatcherReader { ruler, tenant, .. }, id) = (source, judged.id);
    let progress = |of: &Incident| (of.id, of.sequence(), of.bad_until());
    let (now, before) =
        (ruler.deps.clock.now_unix(), known.incidents.iter().find(|of| of.id == id));
    let mut triaged = judged.clone();
    triaged.triage(ruler.triage_policy(&known.mutes), now);
    if before == Some(&triaged) {
        return Ok(());
    }
    let before = before.map(Incident::sequence);
    for _ in 0..WRITE_ATTEMPTS {
        // A new incident may duplicate any that another watcher has opened.
        let current = ruler.incident_snapshot(tenant, before.map(|_| id)).await?;
        let is_known =
            |stored: &Incident| known.incidents.iter().any(|of| progress(of) == progress(stored));
        if current.last_deletion != known.last_deletion || !current.incidents.iter().all(is_known) {
            break;
        }
        let mut incident = judged.clone();
        incident.triage(ruler.triage_policy(&current.mutes), now);
        if let Some(stored) = current.incidents.iter().find(|of| of.id == id) {
            incident.deliveries.clone_from(&stored.deliveries);
        }
        if ruler.put_incident(tenant, &incident, current.revision).await? {
            if let Some(event) = incident.timeline.last().filter(|of| Some(of.sequence) != before) {
                tracing::info!(%tenant, incident = %id, event = ?event.kind, "an incident has changed");
                let is_new_page = |of: &&FaultAlert| {
                    of.sequence > before.unwrap_or(0) && of.severity == AlertSeverity::Page
                };
                for alert in event
                    .alerts
                    .iter()
                    .filter(is_new_page)
                    .filter(|of| ruler.is_unrouted(tenant, of))
                {
                    tracing::warn!(%tenant, incident = %id, environment = alert.environment, owner = alert.owner, "no receiver takes a page");
                }
            }
            known.incidents.retain(|of| of.id != id);
            known.incidents.push(incident);
            return Ok(());
        }
    }
    Err(conflict_error())
}

/// Adds the SLOs that an incident involves, and notes which of its open faults burn their budgets.
async fn add_slos(
    source: &WatcherReader<'_>,
    update: &mut IncidentUpdate,
    causes: &[CauseReport],
    is_tail_sampled: bool,
) -> Result<(), ServiceError> {
    let tenants = std::slice::from_ref(source.tenant);
    let (reader, clock) = (source.reader(), &source.ruler.deps.clock);
    let deadline = clock.monotonic() + SLO_TIME_MAX;
    let minutes = update.incident.onset..update.incident.bad_until();
    let mut involved = Vec::new();
    let statuses = source.run(Box::pin(source.ruler.slo_statuses(tenants))).await?.slos;
    // A fault that burns a budget pages.
    if is_tail_sampled && statuses.iter().any(|status| status.weighting == TailWeighting::Unknown) {
        let message = "the weights of a tail sampler are not known";
        return Err(ServiceError::new(ErrorKind::Unavailable, "sampler", message));
    }
    for status in statuses {
        let (Incident { slos, faults, .. }, slo) = (&update.incident, &status.slo);
        let name = format!("{}/{}", slo.service, slo.name);
        let may_be_burnt = |of: &TrackedFault| burns(&status, update, of, of.minutes.clone());
        if !slos.contains(&name) && slos.len() < SLOS_MAX && faults.iter().any(may_be_burnt) {
            if clock.monotonic() > deadline {
                update.incident.partial = true;
                continue;
            }
            // Another fault may burn its budget at the same time.
            if !source.run(Box::pin(are_unrelated(reader, slo, causes, &minutes))).await? {
                update.incident.slos.push(name.clone());
            }
        }
        involved.extend(update.incident.slos.contains(&name).then_some(status));
    }
    for at in 0..update.incident.faults.len() {
        let fault = &update.incident.faults[at];
        let Range { start, end } = fault.minutes;
        let latest = start.max(end.saturating_sub(BURN_MINUTES))..end;
        let burns_slo = involved.iter().any(|status| burns(status, update, fault, latest.clone()));
        update.incident.faults[at].burns_slo = burns_slo;
    }
    Ok(())
}

/// Whether the bad requests of an SLO may be those of a fault, in some of its minutes.
fn burns(
    SloStatus { slo, history, .. }: &SloStatus,
    update: &IncidentUpdate,
    fault: &TrackedFault,
    minutes: Range<Minute>,
) -> bool {
    let bad_share = |minutes: Range<Minute>| {
        let steps = history
            .steps()
            .filter(|(start, length, _)| *start < minutes.end && minutes.start < start + length);
        let (good, total) =
            steps.fold((0.0, 0.0), |(good, total), (.., of)| (good + of.good, total + of.total));
        if total > 0.0 { 1.0 - good / total } else { 0.0 }
    };
    let services = slo.indicator().services();
    let mut upstream =
        update.upstream.get(fault.description.service.as_str()).into_iter().flatten();
    // A service may have been a little slow for hours when its failures begin.
    let is_failing =
        |of: &TrackedFault| of.symptom == Symptom::Errors && minutes.start < of.minutes.end;
    let is_other_symptom =
        fault.symptom != Symptom::Errors && update.incident.faults.iter().any(is_failing);
    slo.total.scope().environment.is_none_or(|environment| *environment == *fault.environment)
        && !is_other_symptom
        && upstream.any(|service| services.contains(service))
        && bad_share(minutes) > slo.budget().max(SLO_GROWTH_MIN * bad_share(fault.baseline.clone()))
}
