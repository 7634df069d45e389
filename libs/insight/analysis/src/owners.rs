//! Looks up who owns services, in a resource attribute of their latest spans.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use clew_coordinator::request::SearchRequest;
use clew_model::time::HOUR_MINUTES;
use clew_rollup::{Minute, ServiceIdentity};
use clew_runtime::ServiceError;
use clew_traceql::conditions::{any_of, service_equals};
use clew_traceql::{AttributeScope, FieldRef};

use crate::TenantReader;
use crate::minutes::time_range;
use crate::requests::trace_search;
use crate::span_counts::count_by_service;

/// The last minutes of a range that are searched in turn. So only quiet services are searched for long.
const LOOKBACK_MINUTES: [u32; 3] = [2, HOUR_MINUTES, 24 * HOUR_MINUTES];

/// The lengths of time that are tried for having many spans.
const BUSY_MINUTES: [u32; 3] = [4, 30, 3 * HOUR_MINUTES];

/// Maximum number of services that one query names.
const NAMES_MAX: usize = 50;

/// The owners of those `services` that have one. If their spans disagree, most of them decide.
///
/// # Errors
/// If a limit is exceeded, or if nothing can be read.
pub async fn find_owners(
    reader: TenantReader<'_>,
    attribute: &str,
    mut services: BTreeSet<ServiceIdentity>,
    minutes: Range<Minute>,
) -> Result<BTreeMap<ServiceIdentity, String>, ServiceError> {
    let field = FieldRef::attribute(Some(AttributeScope::Resource), attribute).to_string();
    let (has_owner, mut owners) = (format!("{field} != nil"), BTreeMap::new());
    let starts = LOOKBACK_MINUTES.map(|back| minutes.end.saturating_sub(back).max(minutes.start));
    // Among many spans, some recent ones would have an owner. Its absence shows only in every block.
    let [latest, .., mut earliest] = starts;
    for recent in BUSY_MINUTES.map(|back| latest.saturating_sub(back)).into_iter().rev() {
        if recent > earliest && reader.has_many_spans(&(recent..minutes.end)).await? {
            earliest = recent;
        }
    }
    let any = trace_search(&format!("{{ {has_owner} }}"), time_range(&(earliest..minutes.end)), 1);
    let any = SearchRequest { exemplars_only: true, ..any };
    if reader.search(&any).await?.value.response.traces.is_empty() {
        return Ok(owners);
    }
    let mut end = minutes.end;
    for start in starts {
        let names = Vec::from_iter(BTreeSet::from_iter(services.iter().map(|of| of.name.clone())));
        for names in names.chunks(NAMES_MAX).filter(|_| start < end) {
            let is_named = any_of(names.iter().map(|name| service_equals(name)));
            let condition = format!("{has_owner} && {is_named}");
            let counts = count_by_service(reader, &condition, start..end, &field).await?;
            let mut counts = Vec::from_iter(counts);
            counts.sort_by(|a, b| b.1.total_cmp(&a.1));
            for ((service, owner), _) in counts {
                if !owner.is_empty() && services.remove(&service) {
                    owners.insert(service, owner);
                }
            }
        }
        end = start;
    }
    Ok(owners)
}
