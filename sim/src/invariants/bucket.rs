//! P5: what the catalog lists is in the bucket, whole. That nothing else is there can only hold in
//! the end, and is checked then.

use clew_catalog::CatalogState;

use super::invariant::Invariant;
use crate::cluster::SimCluster;
use crate::network::HostName;

pub(super) struct ListedObjectsExist;

impl Invariant for ListedObjectsExist {
    fn id(&self) -> &'static str {
        "P5"
    }

    fn sees_catalog_only(&self) -> bool {
        false
    }

    fn check(
        &mut self,
        _: &HostName,
        state: &CatalogState,
        is_newest: bool,
        cluster: &SimCluster,
    ) -> Result<(), String> {
        // A lagging member lists objects that may have been compacted and deleted since.
        if !is_newest {
            return Ok(());
        }
        let store = &cluster.env.store;
        let blocks = state.objects().map(|object| (object.key.to_string(), object.size));
        let evidence = state.evidence().objects().map(|kept| (kept.key.to_string(), kept.size));
        for (key, wanted) in blocks.chain(evidence) {
            let size = store.object_size(&key);
            if size != Some(wanted) {
                return Err(format!("{key} has {wanted} bytes, in the bucket {size:?}"));
            }
        }
        Ok(())
    }
}
