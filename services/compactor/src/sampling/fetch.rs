//! Reads the spans of some traces from a block, without going through all of its pages.

use clew_block::BlockError;
use clew_model::{Trace, TraceId};

use crate::CompactorError;
use crate::context::MergeContext;
use crate::pages::{InputBlock, damaged};

/// Pages that are read with one call.
const PAGES_AT_ONCE: usize = 16;

/// For more traces of a page than this, it is cheaper to decode all of them.
const LOOKUPS_MAX: usize = 8;

/// The fragments in a block of the traces with these ascending IDs. A large trace has one per page.
pub(crate) async fn fetch_fragments(
    context: &MergeContext<'_>,
    input: &InputBlock,
    ids: &[TraceId],
) -> Result<Vec<Trace>, CompactorError> {
    let directory = input.block.pages();
    let mut wanted: Vec<(usize, Vec<TraceId>)> = Vec::new();
    for id in ids.iter().filter(|id| input.may_hold(id)) {
        for page in directory.pages_for_trace(id) {
            match wanted.last_mut() {
                Some((last, ids)) if *last == page => ids.push(*id),
                _ => wanted.push((page, vec![*id])),
            }
        }
    }
    let mut parts = Vec::new();
    for pages in wanted.chunks(PAGES_AT_ONCE) {
        let entries = pages.iter().filter_map(|(page, _)| directory.entries().get(*page));
        let stored = input.read_pages(context.bucket, &Vec::from_iter(entries)).await?;
        let (block, pages) = (input.block.clone(), pages.to_vec());
        let decode = move || {
            let mut parts = Vec::new();
            for ((page, ids), stored) in pages.iter().zip(&stored) {
                let page = block.page(*page, &stored.packed, &stored.columns)?;
                if ids.len() > LOOKUPS_MAX {
                    let all = page.all_traces(block.records())?.into_iter();
                    parts.extend(all.filter(|part| ids.binary_search(&part.id).is_ok()));
                    continue;
                }
                for id in ids {
                    parts.extend(block.trace(id, [&page])?);
                }
            }
            Ok::<_, BlockError>(parts)
        };
        let decoded = context.throttle.compute(decode).await?;
        parts.extend(decoded.map_err(|error| damaged(input.object, error))?);
    }
    Ok(parts)
}
