//! Diagnoses a window again with the same time of an earlier day as its baseline. The hour before it
//! does not show a fault that has crept up, or that began with the first request of a morning.

use std::ops::Range;

use clew_coordinator::MissingSources;
use clew_diagnose::{Cause, Diagnosis, DiagnosisQuery, Symptom};
use clew_rollup::Minute;
use futures::FutureExt;

use super::{PreliminaryDiagnosis, find_causes};
use crate::reader::TenantReader;
use crate::services::{DriftFinder, ServiceDrift, ServiceDrifts};

/// A diagnosis that replaces `first`, if that has found nothing that lasts, and an earlier day does
/// show a cause. It never fails: `first` is a good answer, too.
pub(super) async fn diagnose_drift(
    reader: TenantReader<'_>,
    first: &PreliminaryDiagnosis,
) -> Option<PreliminaryDiagnosis> {
    let PreliminaryDiagnosis { diagnosis, query, .. } = first;
    if query.baseline.is_some() || query.about == Some(Symptom::Traffic) || !is_quiet(diagnosis) {
        return None;
    }
    // The service of a query stands for all that it calls, too.
    let finder = DriftFinder { reader, minutes: &query.window, service: None, scope: &query.scope };
    let mut drifts = finder.find().await;
    drifts.retain(|_, drift| query.about.is_none_or(|about| shows(drift, about)));
    let (days_ago, baseline) = choose_baseline(&drifts)?;
    let has = |symptom| drifts.values().any(|drift| shows(drift, symptom));
    let about = query.about.or(match (has(Symptom::Latency), has(Symptom::Errors)) {
        (true, false) => Some(Symptom::Latency),
        (false, true) => Some(Symptom::Errors),
        _ => None,
    });
    let query = DiagnosisQuery { baseline: Some(baseline), about, ..query.clone() };
    let (mut missing, deadline) =
        (MissingSources::default(), reader.monotonic() + reader.timeout() / 4);
    let found = reader.until(deadline, find_causes(reader, &query, &mut missing).boxed()).await;
    let (mut diagnosis, queues) = found?.ok().filter(|_| !missing.is_temporary())?;
    // Two days differ in many small ways, and in their traffic.
    diagnosis.causes.retain(|cause| explains_any(cause, &drifts));
    let explaining = diagnosis.causes.iter().filter(|of| of.about() == diagnosis.changed.about);
    diagnosis.explained =
        diagnosis.explained.min(explaining.fold(0.0, |sum, of| sum + of.exclusive_share));
    diagnosis.overview.compared_days_ago = Some(days_ago);
    (!diagnosis.causes.is_empty()).then_some(PreliminaryDiagnosis { diagnosis, query, queues })
}

fn is_quiet(diagnosis: &Diagnosis) -> bool {
    !diagnosis.overview.is_empty
        && diagnosis.overview.silence.is_none()
        && diagnosis.causes.iter().all(|cause| cause.is_over || cause.is_faint)
}

fn shows(drift: &ServiceDrift, symptom: Symptom) -> bool {
    match symptom {
        Symptom::Latency => drift.slowdown.is_some(),
        Symptom::Errors => drift.has_more_failures,
        _ => false,
    }
}

/// Yesterday is only the baseline if it shows the change of every service.
fn choose_baseline(drifts: &ServiceDrifts) -> Option<(u32, Range<Minute>)> {
    let oldest = drifts.values().max_by_key(|drift| drift.days_ago)?;
    Some((oldest.days_ago, oldest.baseline.clone()))
}

fn explains_any(cause: &Cause, drifts: &ServiceDrifts) -> bool {
    !cause.is_faint
        && drifts.iter().any(|(service, drift)| {
            let is_affected = service.name == cause.service
                || service.name == cause.caller
                || cause.extent.upstream.contains(&service.name);
            is_affected && service.environment == cause.environment && shows(drift, cause.about())
        })
}
