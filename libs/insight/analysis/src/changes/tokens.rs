//! Compares the tokens of releases with those of the versions before them. Rollups have none, so these
//! come from spans.

use std::ops::Range;

use clew_api::changes::ComparedUsage;
use clew_api::llm_usage::VersionUsage;
use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::changes::{ChangeTimeline, ServiceRelease, has_more_tokens};
use clew_diagnose::{Cause, DiagnosisQuery};
use clew_rollup::{Minute, ServiceSet};
use clew_runtime::ServiceError;

use super::{ChangeReader, ChangesRequest, RELEASES_MAX};
use crate::llm_usage::{LlmUsageReader, calls_of, reports_usage};
use crate::minutes::time_range;
use crate::reader::TenantReader;

/// Only so many of the last minutes of a version are read.
const COMPARED_MINUTES: u32 = 60;

/// Among many spans, a tenant is taken to call no models if it did not in so many last minutes.
const PROBED_MINUTES: u32 = 10;

/// The releases that run in the window of a query, and use far more tokens.
///
/// # Errors
/// [`ServiceError`] if a limit is exceeded, or if nothing can be read.
pub async fn find_token_causes(
    reader: TenantReader<'_>,
    query: &DiagnosisQuery,
) -> Result<PartialResult<Vec<Cause>>, ServiceError> {
    let timeline = ChangeTimeline::new(query.window.clone(), query.baseline.clone());
    let (mut changes, mut causes) =
        (ChangeReader::new(reader, &timeline, &query.scope), Vec::new());
    if changes.has_model_calls().await? {
        let request = ChangesRequest {
            window: query.window.clone(),
            baseline: query.baseline.clone(),
            service: query.service.clone(),
            scope: query.scope.clone(),
            has_only_releases: true,
            is_hourly: false,
        };
        let versions = changes.read_versions(&request, ServiceSet::All).await?;
        for release in changes.find_releases(versions).await?.0.into_iter().take(RELEASES_MAX) {
            if let Some(usage) =
                changes.compare_usage(&release, true).await?.filter(has_more_tokens)
            {
                let requests = changes.requests(&release, &release.version).unwrap_or_default();
                let calls = format!("{{ {requests} }} && {}", calls_of(None));
                causes.push(Cause::more_tokens(release, &usage, calls, query.window.end));
            }
        }
    }
    Ok(PartialResult { value: causes, missing: changes.missing })
}

impl ChangeReader<'_> {
    fn usage_reader(&mut self, minutes: &Range<Minute>, last: u32) -> LlmUsageReader<'_> {
        let range = time_range(&(minutes.start.max(minutes.end.saturating_sub(last))..minutes.end));
        let (reader, missing) = (self.reader, &mut self.missing);
        LlmUsageReader { reader, range, hints: "with(sample=true)", is_brief: false, missing }
    }

    /// Most tenants have none, and are spared all further queries by this one.
    pub(super) async fn has_model_calls(&mut self) -> Result<bool, ServiceError> {
        let window = self.timeline.window.clone();
        let last =
            if self.reader.has_many_spans(&window).await? { PROBED_MINUTES } else { u32::MAX };
        let query = format!("{{ {} }} | count_over_time()", reports_usage());
        let missing = &mut MissingSources::default();
        Ok(LlmUsageReader { missing, ..self.usage_reader(&window, last) }.count(&query).await? > 0)
    }

    /// `None` if the new version calls no model.
    pub(super) async fn compare_usage(
        &mut self,
        release: &ServiceRelease,
        is_brief: bool,
    ) -> Result<Option<ComparedUsage>, ServiceError> {
        let mut sides = [VersionUsage::default(); 2];
        for (side, (version, minutes)) in sides.iter_mut().zip(release.compared_versions()).rev() {
            let Some(requests) = self.requests(release, version).filter(|_| !minutes.is_empty())
            else {
                break;
            };
            let (calls, mut reader) =
                (calls_of(Some(&requests)), self.usage_reader(minutes, COMPARED_MINUTES));
            reader.is_brief = is_brief;
            side.usage = Box::pin(reader.read(&calls, &[])).await?.total;
            if side.usage.calls == 0 {
                break;
            }
            side.call_tokens_max =
                reader.count(&format!("{calls} | max_over_time(genai:tokens)")).await?;
            // Health checks and other endpoints would dilute the tokens, by a share that varies.
            let calling = format!("{} << {{ {requests} }} | count_over_time()", calls_of(None));
            let calling = if release.has_entry_spans { reader.count(&calling).await? } else { 0 };
            side.requests = if calling > 0 { calling } else { side.usage.calls };
        }
        let [old, new] = sides;
        Ok((new.usage.calls > 0).then_some(ComparedUsage { old, new }))
    }
}
