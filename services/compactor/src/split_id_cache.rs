//! Caches the IDs of the split traces of blocks, since many jobs need the same ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_bucket::Bucket;
use clew_catalog::{ObjectKey, TenantBlock};
use clew_model::{TenantId, TraceId};
use parking_lot::Mutex;

use crate::CompactorError;
use crate::pages::InputBlock;

/// The capacity of the cache, in IDs.
const CACHED_IDS_MAX: usize = 1 << 21;

type TenantBlockKey = (ObjectKey, TenantId);

/// The IDs of the split traces of recently read blocks.
#[derive(Default)]
pub(crate) struct SplitIdCache(Mutex<BTreeMap<TenantBlockKey, Arc<[TraceId]>>>);

impl SplitIdCache {
    pub(crate) async fn split_ids(
        &self,
        bucket: &Bucket,
        object: ObjectKey,
        entry: &TenantBlock,
    ) -> Result<Arc<[TraceId]>, CompactorError> {
        let name = (object, entry.tenant.clone());
        if let Some(known) = self.0.lock().get(&name) {
            return Ok(Arc::clone(known));
        }
        let opened = InputBlock::open(bucket, object, entry.clone()).await?;
        let ids: Arc<[TraceId]> = Arc::from(opened.block.split_ids().ids());
        let mut lists = self.0.lock();
        if lists.values().map(|ids| ids.len()).sum::<usize>() + ids.len() > CACHED_IDS_MAX {
            lists.clear();
        }
        lists.insert(name, Arc::clone(&ids));
        Ok(ids)
    }
}
