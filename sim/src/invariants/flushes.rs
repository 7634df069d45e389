//! I3: the flushes of a log do not overlap, and none goes beyond its watermark: an entry is in one
//! flushed object, or in none yet.

use std::collections::BTreeMap;

use clew_catalog::{CatalogState, ObjectKey};

use super::invariant::Invariant;
use crate::cluster::SimCluster;
use crate::network::HostName;

pub(super) struct ContiguousFlushes;

impl Invariant for ContiguousFlushes {
    fn id(&self) -> &'static str {
        "I3"
    }

    fn sees_catalog_only(&self) -> bool {
        true
    }

    fn check(
        &mut self,
        _: &HostName,
        state: &CatalogState,
        _: bool,
        _: &SimCluster,
    ) -> Result<(), String> {
        let mut borders: BTreeMap<(u32, u64), u64> = BTreeMap::new();
        for object in state.objects() {
            let ObjectKey::Flush(key) = &object.key else { continue };
            let log = (key.shard.0, key.incarnation.0);
            let border = borders.entry(log).or_default();
            if object.from < *border {
                return Err(format!("{} begins at {} before {border}", object.key, object.from));
            }
            *border = object.through.index;
            let open =
                state.shard_log(key.shard).filter(|open| open.incarnation == key.incarnation);
            if let Some(open) = open
                && object.through.index > open.watermark.index
            {
                return Err(format!("{} is beyond the watermark", object.key));
            }
        }
        Ok(())
    }
}
