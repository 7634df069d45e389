//! Builds the function of a locator, and writes the section.

use clew_model::wire::put_varint;

use super::{LocatorEntry, LocatorLayout, mix, slot_bits, slot_target};
use crate::encoding::codec::to_u32;

/// The number of seeds to try before falling back to a list. A seed fails once in thousands.
const ATTEMPTS: u64 = 64;

/// Writes the section. Page numbers are below `pages`, and a value may occur on several pages.
pub(crate) fn put_locator(values: Vec<LocatorEntry>, pages: u32) -> Vec<u8> {
    let mut values = sort_by_first_slots(values);
    values.dedup();
    let shared = values.chunk_by(|a, b| a.0 == b.0).filter(|same| same.len() > 1);
    let mut listed = Vec::from_iter(shared.flatten().copied());
    let (mut single, mut to_skip) = (values, listed.iter().peekable());
    single.retain(|entry| to_skip.next_if_eq(&entry).is_none());
    let function = LocatorFunctionBuilder::build(&single);
    if function.is_none() {
        listed.append(&mut single);
    }
    listed.sort_unstable();
    let mut out = Vec::new();
    put_varint(&mut out, listed.len() as u64);
    for (hash, page) in &listed {
        out.extend_from_slice(&hash.to_le_bytes());
        put_varint(&mut out, u64::from(*page));
    }
    put_varint(&mut out, u64::from(pages));
    put_varint(&mut out, single.len() as u64);
    if let (false, Some(LocatorFunctionBuilder { layout, slots })) = (single.is_empty(), function) {
        out.extend_from_slice(&layout.seed.to_le_bytes());
        out.push(layout.segment_bits.to_le_bytes()[0]);
        put_varint(&mut out, u64::from(layout.segments));
        put_slots(&mut out, &slots, slot_bits(pages));
    }
    out
}

fn put_slots(out: &mut Vec<u8>, slots: &[u64], bits: u32) {
    let (mut pending, mut filled) = (0u128, 0);
    for slot in slots {
        pending |= u128::from(*slot) << filled;
        filled += bits;
        while filled >= 8 {
            out.push(pending.to_le_bytes()[0]);
            pending >>= 8;
            filled -= 8;
        }
    }
    out.push(pending.to_le_bytes()[0]);
}

/// The slots of a function under construction.
struct LocatorFunctionBuilder {
    layout: LocatorLayout,
    slots: Vec<u64>,
}

impl LocatorFunctionBuilder {
    /// Returns `None` if no seed works, which is always the case with duplicate hashes.
    fn build(values: &[LocatorEntry]) -> Option<LocatorFunctionBuilder> {
        let layout = LocatorLayout::for_values(values.len());
        (0..ATTEMPTS)
            .find_map(|seed| LocatorFunctionBuilder::peel(values, LocatorLayout { seed, ..layout }))
    }

    /// Repeatedly removes a value that is alone in a slot, then fills the slots in reverse order.
    fn peel(values: &[LocatorEntry], layout: LocatorLayout) -> Option<LocatorFunctionBuilder> {
        let with_seed = |(hash, page): LocatorEntry| (mix(hash.wrapping_add(layout.seed)), page);
        let slot_count = layout.slot_count();
        // For each slot, the number of remaining values and the XOR of their indexes.
        let mut counts = vec![0u32; slot_count];
        let mut entry_indexes = vec![0u32; slot_count];
        for (entry_index, (hash, _)) in (0u32..).zip(values.iter().copied().map(with_seed)) {
            for slot in layout.slots(hash) {
                counts[slot] += 1;
                entry_indexes[slot] ^= entry_index;
            }
        }
        let mut singleton_slots: Vec<usize> =
            (0..slot_count).filter(|slot| counts[*slot] == 1).collect();
        let mut order: Vec<(u32, u32)> = Vec::with_capacity(values.len());
        while let Some(slot) = singleton_slots.pop() {
            if counts[slot] != 1 {
                continue;
            }
            let entry_index = entry_indexes[slot];
            order.push((entry_index, to_u32(slot)));
            for other in layout.slots(with_seed(values[entry_index as usize]).0) {
                counts[other] -= 1;
                entry_indexes[other] ^= entry_index;
                if counts[other] == 1 {
                    singleton_slots.push(other);
                }
            }
        }
        if order.len() < values.len() {
            return None;
        }
        drop((counts, entry_indexes, singleton_slots));
        let mut slots = vec![0u64; slot_count];
        for (entry_index, slot) in order.into_iter().rev() {
            let (hash, page) = with_seed(values[entry_index as usize]);
            // The slot itself is still zero.
            let others = layout.slots(hash).into_iter().fold(0, |sum, slot| sum ^ slots[slot]);
            slots[slot as usize] = others ^ slot_target(hash, page);
        }
        Some(LocatorFunctionBuilder { layout, slots })
    }
}

/// Sorts entries roughly by their first slots under the first seed, so that each step of peeling touches
/// memory near the last. Entries with the same hash become adjacent, in the order of their pages.
fn sort_by_first_slots(entries: Vec<LocatorEntry>) -> Vec<LocatorEntry> {
    let group = |(hash, _): LocatorEntry| usize::from(mix(hash).to_be_bytes()[0]);
    let mut starts = [0; 256];
    entries.iter().for_each(|entry| starts[group(*entry)] += 1);
    let mut total = 0;
    for start in &mut starts {
        total += std::mem::replace(start, total);
    }
    let mut grouped = vec![(0, 0); total];
    for entry in entries {
        let next = &mut starts[group(entry)];
        grouped[*next] = entry;
        *next += 1;
    }
    for same in grouped.chunk_by_mut(|a, b| group(*a) == group(*b)) {
        same.sort_unstable_by_key(|(hash, page)| u128::from(*hash) << 32 | u128::from(*page));
    }
    grouped
}
