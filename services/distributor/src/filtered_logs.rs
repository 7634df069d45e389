//! Counts the log records that Clew filters out, for usage. They cause no write of their own, so
//! their counts travel with the next batch of spans of their tenant.

use std::collections::BTreeMap;

use clew_model::TenantId;
use clew_model::logs::copied_name;
use clew_model::otlp::envelope::{MESSAGE, RESOURCES};
use clew_model::otlp::view::{last_field, messages};
use clew_model::semconv::ResourceAttributes;
use clew_proto::shard::v1::FilteredLogs;
use parking_lot::Mutex;

/// Tenants that send no spans would otherwise take ever more memory. The metric still counts all.
const TENANTS_MAX: usize = 256;
const SERVICES_MAX: usize = 1_024;

/// By name, namespace and environment: records and bytes.
type ServiceCounts = BTreeMap<[String; 3], (u64, u64)>;

#[derive(Debug, Default)]
pub(crate) struct FilteredLogCounter(Mutex<BTreeMap<TenantId, ServiceCounts>>);

impl FilteredLogCounter {
    /// Adds the records and bytes that each resource of a translated and redacted request has lost.
    pub(crate) fn add(&self, tenant: &TenantId, carriers: &[u8], sizes: &[(u64, u64)]) {
        let resources = messages(carriers, RESOURCES).flatten().zip(sizes);
        for (resource, (records, bytes)) in resources.filter(|(_, (records, _))| *records > 0) {
            let resource = ResourceAttributes::read(last_field(resource, MESSAGE));
            let names =
                [resource.service(), resource.namespace(), resource.environment().unwrap_or("")];
            let key = names
                .map(|name| String::from_utf8_lossy(copied_name(name.as_bytes())).into_owned());
            let mut tenants = self.0.lock();
            if tenants.len() >= TENANTS_MAX && !tenants.contains_key(tenant) {
                tenants.pop_first();
            }
            let services = tenants.entry(tenant.clone()).or_default();
            if services.len() < SERVICES_MAX || services.contains_key(&key) {
                let sums = services.entry(key).or_default();
                *sums = (sums.0 + records, sums.1 + bytes);
            }
        }
    }

    /// The counts of a tenant since the last call.
    pub(crate) fn take(&self, tenant: &TenantId) -> Vec<FilteredLogs> {
        let services = self.0.lock().remove(tenant).unwrap_or_default();
        let to_message =
            |([service, namespace, environment], (records, bytes)): ([String; 3], _)| {
                FilteredLogs { service, namespace, environment, records, bytes }
            };
        services.into_iter().map(to_message).collect()
    }
}
