//! Notices if several services got slower on the same host.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_api::diagnose::AttributeOwner;
use clew_model::semconv::HOST_ATTRIBUTES;

use super::observation::SpanObservation;
use super::sample::share;
use crate::diagnosis::{Cause, CauseKind};

/// Spans have a common host if less than this share of them ran on others.
const ELSEWHERE_SHARE_MAX: f64 = 0.25;

/// The host of nearly all of some observations.
pub(super) fn common_host(affected: &[&SpanObservation]) -> Option<Arc<str>> {
    let values = affected.get(affected.len() / 2)?.attributes.iter();
    let hosts = values
        .filter(|of| of.owner == AttributeOwner::Span && HOST_ATTRIBUTES.contains(&&*of.name));
    let mut common = hosts.filter(|host| {
        share(affected.iter().filter(|each| !each.has(host)).count(), affected.len())
            < ELSEWHERE_SHARE_MAX
    });
    common.next().map(|host| Arc::clone(&host.text))
}

/// Marks the services that got slower themselves at the same time as others on their host.
pub fn note_shared_hosts(causes: &mut [Cause]) {
    let is_local = |cause: &Cause| cause.kind == CauseKind::OwnTime || cause.found.waits_for_server;
    for at in 0..causes.len() {
        let cause = &causes[at];
        let Some(host) = cause.found.host.clone().filter(|_| is_local(cause)) else { continue };
        let neighbours = causes.iter().filter(|of| {
            is_local(of)
                && of.found.host.as_ref() == Some(&host)
                && of.minutes.start < cause.minutes.end
                && cause.minutes.start < of.minutes.end
        });
        let services = BTreeSet::from_iter(neighbours.map(|of| (&of.service, &of.namespace))).len();
        causes[at].found.shared_host = (services > 1).then_some((host, services));
    }
}
