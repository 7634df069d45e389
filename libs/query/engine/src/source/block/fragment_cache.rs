//! Caches data of the split traces in a block. A few percent of the traces are spread over nearly all
//! column chunks, and every metrics query needs them. So they are copied out, and cached on their own.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::TraceId;

use super::cache::{BlockCacheEntry, CachedPart, CachedPartKind};
use super::reader::BlockSource;
use crate::QueryError;

/// An entry that grows beyond this size starts anew.
const BYTES_MAX: usize = 8 << 20;

/// What a block has of one trace.
pub(super) trait CachedFragment: Send + Sync + 'static {
    const PART: CachedPartKind;

    fn id(&self) -> TraceId;

    /// The size of its spans in memory.
    fn span_bytes(&self) -> usize;
}

struct FragmentCache<T> {
    traces: BTreeMap<TraceId, Arc<T>>,
    bytes: usize,
}

impl<T: CachedFragment> FragmentCache<T> {
    fn with(known: Option<&Self>, added: &[Arc<T>]) -> Self {
        let known = known.filter(|known| known.bytes <= BYTES_MAX);
        let (mut traces, mut bytes) =
            known.map(|known| (known.traces.clone(), known.bytes)).unwrap_or_default();
        for trace in added {
            bytes += 2 * size_of::<T>() + trace.span_bytes();
            traces.insert(trace.id(), Arc::clone(trace));
        }
        FragmentCache { traces, bytes }
    }
}

impl BlockSource {
    /// The fragments of traces that are in the block, in the ascending order of `ids`. `read` gets
    /// those that are not cached, so a split set that has grown only costs its new traces.
    pub(super) async fn cached_fragments<T: CachedFragment, F>(
        &self,
        ids: &[TraceId],
        read: impl FnOnce(Vec<TraceId>) -> F,
    ) -> Result<Vec<Arc<T>>, QueryError>
    where
        F: Future<Output = Result<Vec<Arc<T>>, QueryError>>,
    {
        let update = |cached: Option<CachedPart>| async move {
            let known = cached.and_then(|cached| cached.downcast::<FragmentCache<T>>().ok());
            let (mut traces, mut missing) = (Vec::with_capacity(ids.len()), Vec::new());
            for id in ids {
                match known.as_ref().and_then(|known| known.traces.get(id)) {
                    Some(trace) => traces.push(Arc::clone(trace)),
                    None => missing.push(*id),
                }
            }
            if missing.is_empty() {
                return Ok((traces, None));
            }
            let added = read(missing).await?;
            let all = FragmentCache::with(known.as_deref(), &added);
            traces.extend(added);
            traces.sort_by_key(|trace| trace.id());
            let entry = BlockCacheEntry { bytes: all.bytes, cached: Arc::new(all) };
            Ok((traces, Some(entry)))
        };
        Box::pin(self.reader.cache.update(self.key(T::PART), update)).await
    }
}
