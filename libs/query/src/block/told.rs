//! The span IDs that a block has of split traces. They are spread over all of its columns, and are
//! the same for all metrics queries, so they are cached on their own.

use std::hash::BuildHasher;
use std::sync::Arc;

use clew_block::BlockSearch;
use rustc_hash::FxBuildHasher;

use super::cache::{Cached, Entry, Key, Part};
use super::source::BlockSource;
use crate::metrics::{MetricsPlan, Told};

impl BlockSource {
    /// A function that finds in the index what the plan asks about.
    pub(super) fn teller(&self, plan: &MetricsPlan) -> impl Fn(&BlockSearch) -> Told + use<> {
        let (cache, key) = (self.reader.cache.clone(), self.key(Part::Block));
        let (asked, deleted) = (plan.told().clone(), Arc::clone(&self.block.deleted));
        move |index| {
            if asked.is_empty() {
                return Told::default();
            }
            let mut ids = index.traces().among(asked.ids());
            ids.retain(|id| deleted.binary_search(id).is_err());
            let key = Key { part: Part::Told(FxBuildHasher.hash_one(&ids)), ..key.clone() };
            if let Some(Cached::Told(told)) = cache.get(&key)
                && told.ids().eq(&ids)
            {
                return told;
            }
            let told = Told::of(index, &ids);
            if !index.lacks_parts() {
                cache.keep(key, Entry { cached: Cached::Told(told.clone()), bytes: told.bytes() });
            }
            told
        }
    }
}
