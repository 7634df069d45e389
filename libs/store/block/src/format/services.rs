//! The services of the resources of a block. Most metrics queries group by service, so the
//! resources are parsed once, not for every query.

use std::sync::Arc;

use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::resource_attributes;
use clew_model::semconv::SERVICE_NAME;
use clew_model::trace::ResourceRecord;
use clew_rollup::Interner;

#[derive(Debug, Clone)]
pub struct ServiceDictionary {
    /// Without duplicates.
    pub names: Vec<Arc<str>>,
    /// For each resource, the position of its name.
    pub per_resource: Vec<u32>,
}

impl ServiceDictionary {
    /// `None` unless every resource has a string as its name. If a key is repeated, the first value
    /// counts.
    pub(crate) fn from_resources(resources: &[Arc<ResourceRecord>]) -> Option<ServiceDictionary> {
        let mut names = Interner::default();
        let number = |resource: &Arc<ResourceRecord>| {
            let mut pairs = resource_attributes(&resource.bytes).filter_map(Result::ok);
            match pairs.find(|pair| pair.key == SERVICE_NAME)?.value {
                AnyValueView::String(name) => Some(names.intern(Arc::from(name))),
                _ => None,
            }
        };
        let per_resource = resources.iter().map(number).collect::<Option<_>>()?;
        Some(ServiceDictionary { names: names.into_all(), per_resource })
    }

    pub fn service_name(&self, resource: u32) -> Option<&Arc<str>> {
        self.names.get(*self.per_resource.get(resource as usize)? as usize)
    }
}
