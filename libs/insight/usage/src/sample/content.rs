//! Inspects single spans: the sizes of their attributes, their secrets and their status.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_model::hash::hash;
use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::{
    KeyValueView, array_elements, list_entries, resource_attributes, status,
};
use clew_model::semconv::ErrorRole;
use clew_model::semconv::FAILURE_RULE;
use clew_redaction::{SecretKind, find_masked_secret, find_secret};
use clew_rollup::AttributeOwner;

use super::{InspectedSpan, ServiceSample, entry};
use crate::totals::AttributeKey;

/// The resources of a service are much alike, so only this many are read.
const RESOURCES_MAX: usize = 32;

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct AttributeSizes {
    pub(crate) count: usize,
    pub(crate) bytes: usize,
    /// The length of the strings under its key, whatever their owner.
    pub(crate) text_bytes: usize,
}

/// The attributes of the typical spans of a service.
#[derive(Debug, Default)]
pub(crate) struct AttributeSample {
    pub(crate) spans: usize,
    resources: usize,
    /// The size of these resources, each with one scope.
    pub(crate) envelope_bytes: usize,
    sizes: BTreeMap<Arc<str>, BTreeMap<AttributeOwner, AttributeSizes>>,
}

impl AttributeSample {
    fn add(&mut self, owner: AttributeOwner, message: &[u8]) {
        owner.visit_sizes(message, &mut |owner, key, bytes| {
            if let Some(owners) = entry(&mut self.sizes, str::from_utf8(key).unwrap_or_default()) {
                let sizes = owners.entry(owner).or_default();
                (sizes.count, sizes.bytes) = (sizes.count + 1, sizes.bytes + bytes);
            }
        });
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (AttributeKey, AttributeSizes)> {
        self.sizes.iter().flat_map(|(key, owners)| {
            owners.iter().map(move |(owner, sizes)| ((*owner, Arc::clone(key)), *sizes))
        })
    }

    /// How often a key occurs.
    pub(crate) fn count(&self, key: &str) -> usize {
        self.sizes.get(key).map_or(0, |owners| owners.values().map(|sizes| sizes.count).sum())
    }

    pub(super) fn key_count(&self) -> usize {
        self.sizes.len()
    }
}

/// A secret in a value, with its innermost key.
struct FoundSecret<'a> {
    key: &'a str,
    kind: SecretKind,
    is_masked: bool,
}

/// The hashes of attributes without a secret. Most values repeat, and the search for secrets takes
/// longer than everything else in a sample.
#[derive(Debug, Default)]
pub(super) struct HarmlessValues(BTreeSet<u64>);

impl HarmlessValues {
    const COUNT_MAX: usize = 1 << 15;

    fn find_secret<'a>(
        &mut self,
        key: &'a str,
        value: AnyValueView<'a>,
    ) -> Option<FoundSecret<'a>> {
        let AnyValueView::String(text) = value else { return secret_in(key, value) };
        let pair = hash(hash(0, key.as_bytes()), text.as_bytes());
        if self.0.contains(&pair) {
            return None;
        }
        if self.0.len() == Self::COUNT_MAX {
            self.0.clear();
        }
        secret_in(key, value).or_else(|| {
            self.0.insert(pair);
            None
        })
    }
}

impl ServiceSample {
    pub(super) fn inspect_content(
        &mut self,
        span: &InspectedSpan<'_>,
        is_typical: bool,
        harmless: &mut HarmlessValues,
    ) {
        let InspectedSpan { record, view, .. } = span;
        let mut pairs = Vec::from_iter(view.attributes().map_while(Result::ok));
        if pairs.iter().any(is_server_error) && pairs.iter().all(|pair| pair.key != FAILURE_RULE) {
            self.missing_statuses.add(span, view.status_code != status::ERROR);
        }
        pairs.extend(
            view.events()
                .map_while(Result::ok)
                .flat_map(|it| it.attributes().map_while(Result::ok)),
        );
        pairs.extend(
            view.links().map_while(Result::ok).flat_map(|it| it.attributes().map_while(Result::ok)),
        );
        if is_typical {
            self.attributes.spans += 1;
            self.attributes.add(AttributeOwner::Span, &record.bytes);
        }
        if span.has_new_resource && self.attributes.resources < RESOURCES_MAX {
            self.attributes.resources += 1;
            self.attributes.envelope_bytes +=
                record.resource.bytes.len() + record.scope.bytes.len();
            self.attributes.add(AttributeOwner::Resource, &record.resource.bytes);
            pairs.extend(resource_attributes(&record.resource.bytes).map_while(Result::ok));
        }
        let texts = [view.name, view.status_message].map(|text| ("", AnyValueView::String(text)));
        for (key, value) in pairs.into_iter().map(|pair| (pair.key, pair.value)).chain(texts) {
            if let (AnyValueView::String(text), Some(owners)) =
                (value, self.attributes.sizes.get_mut(key))
            {
                owners.values_mut().for_each(|sizes| sizes.text_bytes += text.len());
            }
            let Some(FoundSecret { key, kind, is_masked }) = harmless.find_secret(key, value)
            else {
                continue;
            };
            let secrets = if is_masked { &mut self.masked_secrets } else { &mut self.secrets };
            if let Some((known, count)) = entry(secrets, key) {
                // A card number is the weakest sign.
                *known = known.filter(|known| *known != SecretKind::CardNumber).or(Some(kind));
                count.add(span, true);
            }
        }
    }
}

fn is_server_error(pair: &KeyValueView<'_>) -> bool {
    let code = match pair.value {
        AnyValueView::Int(code) => code,
        AnyValueView::String(text) => text.parse().unwrap_or(0),
        _ => 0,
    };
    (500..600).contains(&code) && ErrorRole::HttpCode.attributes().any(|name| name == pair.key)
}

/// A secret in a value, and if possible one that is not masked. The depth of stored values is limited.
fn secret_in<'a>(key: &'a str, value: AnyValueView<'a>) -> Option<FoundSecret<'a>> {
    let in_text = |text: &str| {
        let found = |kind, is_masked| FoundSecret { key, kind, is_masked };
        find_secret(key, text)
            .map(|kind| found(kind, false))
            .or_else(|| find_masked_secret(key, text).map(|kind| found(kind, true)))
    };
    match value {
        AnyValueView::String(text) => in_text(text),
        AnyValueView::Bytes(bytes) => in_text(str::from_utf8(bytes).ok()?),
        AnyValueView::Array(raw) => array_elements(raw)
            .map_while(Result::ok)
            .filter_map(|it| secret_in(key, it))
            .min_by_key(|found| found.is_masked),
        AnyValueView::KeyValueList(raw) => list_entries(raw)
            .map_while(Result::ok)
            .filter_map(|it| secret_in(it.key, it.value))
            .min_by_key(|found| found.is_masked),
        _ => None,
    }
}
