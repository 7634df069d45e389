//! Objects by key, in chunks that copies share. With a million objects, a copy has to be cheap, and
//! so does finding the few that a query or a job needs. Within a shard, keys grow with time, so
//! the bounds of a chunk rule out nearly all chunks.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use clew_model::UnixNanos;
use clew_ring::ShardId;

use crate::ids::{Incarnation, JobId};
use crate::key::ObjectKey;
use crate::object::{LEVEL_MAX, ObjectMeta};

/// A larger chunk is halved.
const CHUNK_OBJECTS_MAX: usize = 256;

#[derive(Debug, Clone, Default)]
pub(crate) struct ObjectMap {
    /// In ascending order. None is empty.
    chunks: Vec<Arc<ObjectChunk>>,
    len: usize,
}

#[derive(Debug, Clone, Default)]
struct ObjectChunk {
    objects: Vec<Arc<ObjectMeta>>,
    bounds: OnceLock<ChunkBounds>,
}

/// The extremes of the objects in a chunk.
#[derive(Debug, Clone, Default)]
pub(crate) struct ChunkBounds {
    pub(crate) min_time: Option<UnixNanos>,
    pub(crate) max_time: UnixNanos,
    /// The earliest arrival of objects with spans, and of those with only rollups.
    pub(crate) oldest_spans: Option<UnixNanos>,
    pub(crate) oldest_rollups: Option<UnixNanos>,
    /// The minimum [`ObjectMeta::merge_size`] per compaction level.
    pub(crate) smallest: [Option<u64>; LEVEL_MAX as usize],
    pub(crate) has_dead_bytes: bool,
    pub(crate) has_detached_logs: bool,
    /// The earliest arrival of detached log records without a complete check.
    pub(crate) oldest_unchecked_logs: Option<UnixNanos>,
}

fn lower_to<T: Ord + Copy>(bound: &mut Option<T>, value: T) {
    *bound = Some(bound.map_or(value, |known| known.min(value)));
}

impl ObjectChunk {
    fn new(objects: Vec<Arc<ObjectMeta>>) -> Arc<ObjectChunk> {
        Arc::new(ObjectChunk { objects, bounds: OnceLock::new() })
    }

    fn find(&self, key: &ObjectKey) -> Result<usize, usize> {
        self.objects.binary_search_by(|object| object.key.cmp(key))
    }

    fn objects_mut(chunk: &mut Arc<ObjectChunk>) -> &mut Vec<Arc<ObjectMeta>> {
        let chunk = Arc::make_mut(chunk);
        chunk.bounds.take();
        &mut chunk.objects
    }

    fn bounds(&self) -> &ChunkBounds {
        self.bounds.get_or_init(|| {
            let mut bounds = ChunkBounds::default();
            for object in &self.objects {
                for block in &object.tenants {
                    let (min_time, max_time) = block.times_with_logs();
                    lower_to(&mut bounds.min_time, min_time);
                    bounds.max_time = bounds.max_time.max(max_time).max(block.time_bound());
                    if let Some(logs) = block.logs.as_ref().filter(|logs| logs.detached > 0) {
                        bounds.has_detached_logs = true;
                        if !logs.orphan_check.is_some_and(|check| check.is_complete) {
                            lower_to(&mut bounds.oldest_unchecked_logs, object.data_at);
                        }
                    }
                }
                match object.is_rollup_only() {
                    true => lower_to(&mut bounds.oldest_rollups, object.data_at),
                    false => lower_to(&mut bounds.oldest_spans, object.data_at),
                }
                if let Some(smallest) = bounds.smallest.get_mut(object.level as usize) {
                    lower_to(smallest, object.merge_size());
                }
                bounds.has_dead_bytes |= object.dead_bytes() > 0;
            }
            bounds
        })
    }
}

impl ObjectMap {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The chunk that has the key, or would take it.
    fn chunk_for(&self, key: &ObjectKey) -> usize {
        let begins_before =
            |chunk: &Arc<ObjectChunk>| chunk.objects.first().is_some_and(|first| first.key <= *key);
        self.chunks.partition_point(begins_before).saturating_sub(1)
    }

    pub(crate) fn get(&self, key: &ObjectKey) -> Option<&Arc<ObjectMeta>> {
        let chunk = self.chunks.get(self.chunk_for(key))?;
        chunk.objects.get(chunk.find(key).ok()?)
    }

    pub(crate) fn contains_key(&self, key: &ObjectKey) -> bool {
        self.get(key).is_some()
    }

    /// Adds the object, and returns the one that it replaces.
    pub(crate) fn insert(&mut self, object: Arc<ObjectMeta>) -> Option<Arc<ObjectMeta>> {
        if self.chunks.is_empty() {
            self.chunks.push(ObjectChunk::new(Vec::new()));
        }
        let at = self.chunk_for(&object.key);
        let found = self.chunks[at].find(&object.key);
        let objects = ObjectChunk::objects_mut(&mut self.chunks[at]);
        match found {
            Ok(position) => return Some(std::mem::replace(&mut objects[position], object)),
            Err(position) => objects.insert(position, object),
        }
        self.len += 1;
        if objects.len() > CHUNK_OBJECTS_MAX {
            let upper = objects.split_off(CHUNK_OBJECTS_MAX / 2);
            objects.shrink_to_fit();
            self.chunks.insert(at + 1, ObjectChunk::new(upper));
        }
        None
    }

    pub(crate) fn remove(&mut self, key: &ObjectKey) -> Option<Arc<ObjectMeta>> {
        let at = self.chunk_for(key);
        let position = self.chunks.get(at)?.find(key).ok()?;
        let objects = ObjectChunk::objects_mut(&mut self.chunks[at]);
        let object = objects.remove(position);
        if objects.is_empty() {
            self.chunks.remove(at);
        }
        self.len -= 1;
        Some(object)
    }

    pub(crate) fn values(&self) -> impl ExactSizeIterator<Item = &Arc<ObjectMeta>> {
        KnownLengthIter {
            items: self.chunks.iter().flat_map(|chunk| &chunk.objects),
            left: self.len,
        }
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &ObjectKey> {
        self.values().map(|object| &object.key)
    }

    /// The objects whose key is at least `first`.
    pub(crate) fn starting_at(&self, first: ObjectKey) -> impl Iterator<Item = &Arc<ObjectMeta>> {
        let chunks = self.chunks.iter().skip(self.chunk_for(&first));
        chunks.flat_map(|chunk| &chunk.objects).skip_while(move |object| object.key < first)
    }

    pub(crate) fn between(
        &self,
        first: ObjectKey,
        last: ObjectKey,
    ) -> impl Iterator<Item = &Arc<ObjectMeta>> {
        self.starting_at(first).take_while(move |object| object.key <= last)
    }

    pub(crate) fn in_shard(&self, shard: ShardId) -> impl Iterator<Item = &Arc<ObjectMeta>> {
        let flush = |n| ObjectKey::flush(shard, Incarnation(n), n, n);
        let compacted = |n| ObjectKey::compacted(shard, JobId(n), n);
        let flushed = self.between(flush(0), flush(u64::MAX));
        flushed.chain(self.between(compacted(0), compacted(u64::MAX)))
    }

    /// All objects of the chunks whose bounds are `wanted`.
    pub(crate) fn scan(
        &self,
        wanted: impl Fn(&ChunkBounds) -> bool,
    ) -> impl Iterator<Item = &Arc<ObjectMeta>> {
        let chunks = self.chunks.iter().filter(move |chunk| wanted(chunk.bounds()));
        chunks.flat_map(|chunk| &chunk.objects)
    }

    /// The objects that only one of two maps has. Chunks that both share are not read.
    pub(crate) fn symmetric_difference<'a>(
        &'a self,
        other: &'a ObjectMap,
    ) -> Vec<&'a Arc<ObjectMeta>> {
        let only_in = |one: &'a ObjectMap, other: &'a ObjectMap| {
            let shared = BTreeSet::from_iter(other.chunks.iter().map(Arc::as_ptr));
            let chunks =
                one.chunks.iter().filter(move |chunk| !shared.contains(&Arc::as_ptr(chunk)));
            let objects = chunks.flat_map(|chunk| &chunk.objects);
            objects.filter(move |object| other.get(&object.key) != Some(object))
        };
        only_in(self, other).chain(only_in(other, self)).collect()
    }

    /// The objects with a block that overlaps this period, and some others.
    pub(crate) fn scan_period(
        &self,
        start: UnixNanos,
        end: UnixNanos,
    ) -> impl Iterator<Item = &Arc<ObjectMeta>> {
        self.scan(move |bounds| {
            bounds.min_time.is_some_and(|min| min <= end) && start <= bounds.max_time
        })
    }
}

impl PartialEq for ObjectMap {
    fn eq(&self, other: &ObjectMap) -> bool {
        self.values().eq(other.values())
    }
}

impl Eq for ObjectMap {}

struct KnownLengthIter<I> {
    items: I,
    left: usize,
}

impl<I: Iterator> Iterator for KnownLengthIter<I> {
    type Item = I::Item;

    fn next(&mut self) -> Option<I::Item> {
        self.left = self.left.saturating_sub(1);
        self.items.next()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl<I: Iterator> ExactSizeIterator for KnownLengthIter<I> {}
