//! The services of the resources of a block or a head. Most queries filter or group by service, so the
//! resources are parsed once, not for every query.

use std::collections::HashMap;
use std::sync::Arc;

use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::resource_attributes;
use clew_model::semconv::SERVICE_NAME;
use clew_model::trace::ResourceRecord;

use crate::encoding::codec::to_u32;

#[derive(Debug, Clone, Default)]
pub struct ServiceDictionary {
    /// Without duplicates.
    pub names: Vec<Arc<str>>,
    /// For each resource, the position of its name.
    pub per_resource: Vec<u32>,
}

impl ServiceDictionary {
    pub(crate) fn from_resources(resources: &[Arc<ResourceRecord>]) -> Option<ServiceDictionary> {
        let mut builder = ServiceDictionaryBuilder::default();
        resources.iter().for_each(|resource| builder.push(resource));
        builder.dictionary().is_some().then_some(builder.dictionary)
    }

    pub fn service_name(&self, resource: u32) -> Option<&Arc<str>> {
        self.names.get(*self.per_resource.get(resource as usize)? as usize)
    }
}

/// Builds the dictionary while resources are added.
#[derive(Debug, Clone, Default)]
pub(crate) struct ServiceDictionaryBuilder {
    dictionary: ServiceDictionary,
    positions: HashMap<Arc<str>, u32>,
    resources: usize,
    name_bytes: usize,
}

impl ServiceDictionaryBuilder {
    /// The number of resources that were pushed.
    pub(crate) const fn len(&self) -> usize {
        self.resources
    }

    /// If a key is repeated, the first value counts.
    pub(crate) fn push(&mut self, resource: &ResourceRecord) {
        self.resources += 1;
        let mut pairs = resource_attributes(&resource.bytes).filter_map(Result::ok);
        let name = pairs.find(|pair| pair.key == SERVICE_NAME).map(|pair| pair.value);
        let Some(AnyValueView::String(name)) = name else { return };
        let ServiceDictionary { names, per_resource } = &mut self.dictionary;
        per_resource.push(*self.positions.entry(name.into()).or_insert_with_key(|name| {
            self.name_bytes += name.len() + 3 * size_of::<Arc<str>>();
            names.push(Arc::clone(name));
            to_u32(names.len() - 1)
        }));
    }

    /// `None` unless every resource has a string as its name.
    pub(crate) fn dictionary(&self) -> Option<&ServiceDictionary> {
        (self.dictionary.per_resource.len() == self.resources).then_some(&self.dictionary)
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.name_bytes + self.dictionary.per_resource.len() * size_of::<u32>()
    }
}
