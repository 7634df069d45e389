//! Encodes the blocks that a peer should read.

use std::sync::Arc;

use clew_catalog::{OBJECT_BYTES_MAX, ObjectKey, TenantBlock};
use clew_engine::{DeletedNames, decode_ids, encode_ids};
use clew_model::{ErrorKind, LogBlockMeta, TenantId, TraceId, UnixNanos};
use clew_proto::query::v1::BlockSet;
use clew_proto::query::v1::block_set::{Block, NameHashes};
use clew_runtime::ServiceError;

use crate::snapshot::block_ref::BlockRef;

pub(crate) fn encode(blocks: &[BlockRef]) -> BlockSet {
    let mut lists: Vec<&Arc<[TraceId]>> = Vec::new();
    let mut names: Vec<&DeletedNames> = Vec::new();
    let mut set = BlockSet::default();
    for BlockRef { object, block, deleted, deleted_names, is_rollup_only, is_summed } in blocks {
        // Most blocks share their list of deleted traces with others, or have none.
        let known = lists.iter().rposition(|list| Arc::ptr_eq(list, deleted));
        let deleted = match known {
            _ if deleted.is_empty() => 0,
            Some(at) => at + 1,
            None => {
                lists.push(deleted);
                lists.len()
            }
        };
        let deleted_names = match names.iter().rposition(|known| *known == deleted_names) {
            _ if deleted_names.is_empty() => 0,
            Some(at) => at + 1,
            None => {
                names.push(deleted_names);
                names.len()
            }
        };
        set.blocks.push(Block {
            object: object.to_string(),
            offset: block.offset,
            length: block.length,
            tail_length: block.tail_length,
            min_unix_nanos: block.min_time.0,
            max_unix_nanos: block.max_time.0,
            spans: block.spans,
            traces: block.traces,
            splits: block.splits,
            deleted: u32::try_from(deleted).unwrap_or(u32::MAX),
            deleted_names: u32::try_from(deleted_names).unwrap_or(u32::MAX),
            is_rollup_only: *is_rollup_only,
            is_summed: *is_summed,
            logs: block.logs.as_deref().map(encode_logs).map(Box::new),
            id_range: block
                .ids
                .map(|(low, high)| encode_ids([&low, &high]))
                .unwrap_or_default()
                .into(),
        });
    }
    set.deleted = lists.into_iter().map(|list| encode_ids(list.iter()).into()).collect();
    let encode_names = |names: &DeletedNames| NameHashes { hashes: names.hashes().to_vec() };
    set.deleted_names = names.into_iter().map(encode_names).collect();
    set
}

/// The blocks of `tenant` in a message.
///
/// # Errors
/// [`ErrorKind::Invalid`] if the message is malformed.
pub(crate) fn decode(
    tenant: &TenantId,
    set: Option<BlockSet>,
) -> Result<Vec<BlockRef>, ServiceError> {
    let BlockSet { blocks, deleted, deleted_names } = set.ok_or_else(|| invalid("no blocks"))?;
    let mut lists: Vec<Arc<[TraceId]>> = vec![Arc::new([])];
    for list in deleted {
        let mut ids = decode_ids(&list)?;
        // Sorted for binary search.
        ids.sort_unstable();
        lists.push(ids.into());
    }
    let mut names = vec![DeletedNames::default()];
    names.extend(deleted_names.into_iter().map(|list| DeletedNames::from_iter(list.hashes)));
    let to_block_ref = |block: Block| {
        let object = ObjectKey::parse(&block.object).map_err(|error| invalid(error.to_string()))?;
        let end = block.offset.checked_add(block.length);
        let logs = block.logs.as_deref().map(decode_logs);
        let fits = end.is_some_and(|end| end <= OBJECT_BYTES_MAX)
            && u64::from(block.tail_length) <= block.length
            && logs.is_none_or(|logs| logs.fits_into(block.length));
        let list = usize::try_from(block.deleted).ok().and_then(|list| lists.get(list));
        let names = usize::try_from(block.deleted_names).ok().and_then(|list| names.get(list));
        let id_range = decode_ids(&block.id_range)?;
        match list.zip(names) {
            Some((list, names)) if fits => Ok(BlockRef {
                object,
                block: TenantBlock {
                    tenant: tenant.clone(),
                    offset: block.offset,
                    length: block.length,
                    tail_length: block.tail_length,
                    min_time: UnixNanos(block.min_unix_nanos),
                    max_time: UnixNanos(block.max_unix_nanos),
                    spans: block.spans,
                    traces: block.traces,
                    splits: block.splits,
                    ids: id_range.first().copied().zip(id_range.get(1).copied()),
                    logs: logs.map(Box::new),
                },
                deleted: Arc::clone(list),
                deleted_names: names.clone(),
                is_rollup_only: block.is_rollup_only,
                is_summed: block.is_summed,
            }),
            _ => Err(invalid(format!("block {object} is out of bounds"))),
        }
    };
    blocks.into_iter().map(to_block_ref).collect()
}

fn encode_logs(logs: &LogBlockMeta) -> Block {
    Block {
        offset: logs.offset,
        length: logs.length,
        tail_length: logs.tail_length,
        min_unix_nanos: logs.min_time.0,
        max_unix_nanos: logs.max_time.0,
        spans: logs.records,
        traces: logs.traces,
        splits: logs.detached,
        ..Block::default()
    }
}

fn decode_logs(logs: &Block) -> LogBlockMeta {
    LogBlockMeta {
        offset: logs.offset,
        length: logs.length,
        tail_length: logs.tail_length,
        min_time: UnixNanos(logs.min_unix_nanos),
        max_time: UnixNanos(logs.max_unix_nanos),
        records: logs.spans,
        traces: logs.traces,
        detached: logs.splits,
        orphan_check: None,
    }
}

fn invalid(message: impl Into<String>) -> ServiceError {
    ServiceError::new(ErrorKind::Invalid, "block_set", message)
}

#[cfg(test)]
mod tests {
    use clew_catalog::{Incarnation, ShardId};

    use super::*;

    fn block(through: u64, deleted: &Arc<[TraceId]>) -> BlockRef {
        BlockRef {
            is_rollup_only: false,
            is_summed: true,
            object: ObjectKey::flush(ShardId(3), Incarnation(2), through, 77),
            block: TenantBlock {
                tenant: TenantId::single(),
                offset: 8,
                length: 1_000 + through,
                tail_length: 90,
                min_time: UnixNanos(5),
                max_time: UnixNanos(6),
                spans: 7,
                traces: 4,
                splits: 1,
                ids: None,
                logs: None,
            },
            deleted: Arc::clone(deleted),
            deleted_names: (0..through % 3).collect(),
        }
    }

    #[test]
    fn block_sets_round_trip() {
        let none: Arc<[TraceId]> = Arc::new([]);
        let some: Arc<[TraceId]> = Arc::new([TraceId([1; 16]), TraceId([2; 16])]);
        let more: Arc<[TraceId]> = Arc::new([TraceId([3; 16])]);
        let sent = [block(1, &some), block(2, &none), block(3, &more), block(4, &some)];
        let set = encode(&sent);
        assert_eq!(set.deleted.len(), 2, "each list travels once");
        let arrived = decode(&TenantId::single(), Some(set)).unwrap();
        let seen = |blocks: &[BlockRef]| -> Vec<_> {
            blocks
                .iter()
                .map(|b| (b.object, b.block.clone(), b.deleted.to_vec(), b.deleted_names.clone()))
                .collect()
        };
        assert_eq!(seen(&arrived), seen(&sent));
    }

    #[test]
    fn malformed_block_sets_are_refused() {
        let none: Arc<[TraceId]> = Arc::new([]);
        let good = encode(&[block(1, &none)]);
        type Change = fn(&mut BlockSet);
        let changes: [Change; 7] = [
            |set| set.blocks[0].object = "flush/../x".to_owned(),
            |set| set.blocks[0].offset = u64::MAX,
            |set| set.blocks[0].length = u64::MAX - 1_000,
            |set| set.blocks[0].tail_length = u32::MAX,
            |set| set.blocks[0].deleted = 1,
            |set| set.blocks[0].deleted_names = 2,
            |set| set.deleted.push(vec![1, 2, 3].into()),
        ];
        for change in changes {
            let mut set = good.clone();
            change(&mut set);
            let refused = decode(&TenantId::single(), Some(set.clone())).unwrap_err();
            assert_eq!(refused.kind, ErrorKind::Invalid, "{set:?}");
        }
        assert!(decode(&TenantId::single(), None).is_err());
    }
}
