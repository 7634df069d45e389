//! Each event lists the alerts that are active after it. So any node can tell from the timeline alone
//! what a receiver has to be told.

use clew_api::incidents::AlertSeverity;
use clew_diagnose::Symptom;
use serde::{Deserialize, Serialize};

use crate::fault::TrackedFault;
use crate::incident::{Incident, IncidentEvent, IncidentEventKind};

/// An open fault, with all that it is routed by.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FaultAlert {
    /// The service to blame. Empty for a silence.
    pub service: String,
    pub namespace: String,
    pub environment: String,
    pub symptom: Symptom,
    /// `None` if it concerns every owner.
    pub owner: Option<String>,
    pub severity: AlertSeverity,
    pub is_muted: bool,
    /// The last event in which it was news.
    pub sequence: u32,
    /// The first event with an alert about its service.
    pub first_sequence: u32,
}

/// What one receiver is told of an event.
#[derive(Debug, Clone, Copy)]
pub struct IncidentNotification<'a> {
    pub event: &'a IncidentEvent,
    /// As this receiver sees it: the incident opens and ends with the faults that it takes.
    pub kind: IncidentEventKind,
    pub alert: &'a FaultAlert,
}

impl FaultAlert {
    /// An alert that is in no event yet.
    pub(crate) fn of(fault: &TrackedFault) -> FaultAlert {
        FaultAlert {
            service: fault.description.service.clone(),
            namespace: fault.description.namespace.clone(),
            environment: fault.environment.clone(),
            symptom: fault.description.symptom,
            owner: fault.owner.clone(),
            severity: fault.severity,
            is_muted: fault.mute.is_some(),
            sequence: 0,
            first_sequence: 0,
        }
    }

    pub(crate) fn has_service_of(&self, other: &FaultAlert) -> bool {
        (&self.service, &self.namespace, &self.environment)
            == (&other.service, &other.namespace, &other.environment)
    }

    pub(crate) fn has_subject_of(&self, other: &FaultAlert) -> bool {
        self.has_service_of(other) && self.symptom == other.symptom
    }
}

/// Of equally urgent alerts, the first.
fn most_urgent<'a>(alerts: impl Iterator<Item = &'a FaultAlert>) -> Option<&'a FaultAlert> {
    alerts.min_by_key(|alert| std::cmp::Reverse(alert.severity))
}

impl Incident {
    /// The latest fault that an alert may be about.
    pub fn fault_of(&self, alert: &FaultAlert) -> Option<&TrackedFault> {
        let faults = self.faults.iter().filter(|of| FaultAlert::of(of).has_subject_of(alert));
        faults.max_by_key(|fault| fault.urgency())
    }

    /// What a receiver lacks, if it has the events up to `delivered`. Whoever was told of a fault is
    /// also told of its end, even if it was muted or has got another owner since.
    pub fn undelivered_notifications(
        &self,
        delivered: u32,
        takes: impl Fn(&FaultAlert) -> bool,
    ) -> Vec<IncidentNotification<'_>> {
        let mut notifications = self.notifications(delivered, takes);
        notifications.retain(|of| of.event.sequence > delivered);
        notifications
    }

    /// The severity at which the incident is open for a receiver that has the events up to `delivered`.
    pub fn delivered_severity(
        &self,
        delivered: u32,
        takes: impl Fn(&FaultAlert) -> bool,
    ) -> Option<AlertSeverity> {
        let notifications = self.notifications(delivered, takes);
        let last = notifications.iter().rfind(|of| of.event.sequence <= delivered);
        last.filter(|of| !of.kind.is_end()).map(|of| of.alert.severity)
    }

    /// What a receiver has been told, and what it lacks.
    fn notifications(
        &self,
        delivered: u32,
        takes: impl Fn(&FaultAlert) -> bool,
    ) -> Vec<IncidentNotification<'_>> {
        let (mut told, mut notifications) = (Vec::<&FaultAlert>::new(), Vec::new());
        let mut previous = 0;
        for (position, event) in self.timeline.iter().enumerate() {
            // What a receiver had not taken before a mute is dropped.
            let is_dropped = |alert: &FaultAlert| {
                let mut later = self.timeline[position..].iter().flat_map(|of| &of.alerts);
                event.sequence > delivered
                    && later.any(|of| of.is_muted && of.has_subject_of(alert))
            };
            let wanted = event.alerts.iter().filter(|of| !of.is_muted && takes(of));
            let wanted = Vec::from_iter(wanted.filter(|alert| !is_dropped(alert)));
            let before = most_urgent(told.iter().copied());
            told.retain(|known| {
                let goes_on = |of: &FaultAlert| of.severity >= known.severity;
                event.alerts.iter().any(|of| of.has_subject_of(known) && goes_on(of))
            });
            let remaining = told.iter().map(|alert| alert.severity).max();
            let has_eased = remaining < before.map(|alert| alert.severity);
            let is_news = |alert: &&FaultAlert| {
                alert.sequence > previous || !told.iter().any(|of| of.has_subject_of(alert))
            };
            // A ticket beside a page would read as if the page were over.
            let news = most_urgent(wanted.iter().copied().filter(is_news))
                .filter(|alert| Some(alert.severity) >= remaining)
                .or_else(|| most_urgent(wanted.iter().copied()).filter(|_| has_eased));
            told.retain(|known| !wanted.iter().any(|alert| alert.has_subject_of(known)));
            told.extend(&wanted);
            let notification = match (news, before) {
                (Some(alert), _) => Some((firing_kind(event, before.is_none()), alert)),
                (None, Some(alert)) if has_eased => {
                    told.clear();
                    let own = Some(event.kind).filter(|kind| kind.is_end());
                    Some((own.unwrap_or(IncidentEventKind::Ended), alert))
                }
                _ => None,
            };
            if let Some((kind, alert)) = notification {
                notifications.push(IncidentNotification { event, kind, alert });
            }
            previous = event.sequence;
        }
        notifications
    }
}

const fn firing_kind(event: &IncidentEvent, is_first: bool) -> IncidentEventKind {
    match event.kind {
        IncidentEventKind::CauseChanged | IncidentEventKind::Muted if is_first => {
            IncidentEventKind::Opened
        }
        IncidentEventKind::Muted => IncidentEventKind::CauseChanged,
        kind => kind,
    }
}
