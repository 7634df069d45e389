//! Marks the groups of ordinary 404s, which the service graph and diagnoses do not take for failures.

use std::collections::BTreeSet;

use clew_diagnose::errors::ErrorTrend;
use clew_runtime::ServiceError;

use super::{ErrorScan, ReportedGroup};
use crate::not_found::clients_with_ordinary_404s;

fn is_not_found(reported: &ReportedGroup) -> bool {
    let error_type = reported.error().and_then(|error| error.error_type.as_deref());
    matches!(error_type, Some("HTTP 404" | "404"))
}

impl ErrorScan<'_> {
    pub(super) async fn mark_ordinary(
        &self,
        groups: &mut [ReportedGroup],
        resolution: u32,
    ) -> Result<(), ServiceError> {
        let clients = groups.iter().filter(|of| is_not_found(of)).map(|of| &of.group.site.service);
        let clients = Vec::from_iter(BTreeSet::from_iter(clients).into_iter().cloned());
        if clients.is_empty() || self.is_late() {
            return Ok(());
        }
        let window = self.request.window.clone();
        let ordinary = clients_with_ordinary_404s(self.reader, clients, window, resolution).await?;
        for reported in groups.iter_mut().filter(|of| is_not_found(of)) {
            if ordinary.contains(&reported.group.site.service) {
                (reported.is_ordinary, reported.trend) = (true, ErrorTrend::Steady);
            }
        }
        Ok(())
    }
}
