//! Builds the function of a locator, and writes the section.

use clew_model::hash::fmix64;
use clew_model::wire::put_varint;

use super::{LocatorEntry, LocatorLayout, listed_hash, locator_hash, slot_bits, slot_target};
use crate::encoding::codec::to_u32;
use crate::format::footer::FormatVersion;

/// The number of seeds to try before falling back to a list. A seed fails once in thousands.
const ATTEMPTS: u64 = 64;

/// Collects the entries of a locator. They are grouped by hash, so that entries with nearby slots are
/// close in memory, and building the function has fewer cache misses.
pub(crate) struct LocatorWriter {
    version: FormatVersion,
    /// Indexed by the highest byte of the mixed hash. Growing a single list would need a large copy.
    groups: Vec<Vec<PackedEntry>>,
}

/// A [`LocatorEntry`] in 12 bytes instead of 16.
#[derive(Clone, Copy, PartialEq, Eq)]
struct PackedEntry {
    hash: [u8; 8],
    page: u32,
}

impl PackedEntry {
    const fn unpack(&self) -> LocatorEntry {
        (u64::from_ne_bytes(self.hash), self.page)
    }
}

impl LocatorWriter {
    pub(crate) fn new(version: FormatVersion) -> LocatorWriter {
        LocatorWriter { version, groups: vec![Vec::new(); 256] }
    }

    /// Takes the hashes of a key and its value. A value may occur on several pages.
    pub(crate) fn add(&mut self, key: u64, value: u64, page: u32) {
        let hash = locator_hash(self.version, key, value);
        let group = usize::from(fmix64(hash).to_be_bytes()[0]);
        self.groups[group].push(PackedEntry { hash: hash.to_ne_bytes(), page });
    }

    /// The section. All page numbers are below `pages`.
    pub(crate) fn finish(self, pages: u32) -> Vec<u8> {
        let mut single = Vec::with_capacity(self.groups.iter().map(Vec::len).sum());
        let mut listed = Vec::new();
        for mut group in self.groups {
            group.sort_unstable_by_key(|entry| {
                let (hash, page) = entry.unpack();
                u128::from(hash) << 32 | u128::from(page)
            });
            group.dedup();
            for same in group.chunk_by(|a, b| a.hash == b.hash) {
                match same {
                    [only] => single.push(*only),
                    _ => listed.extend(same.iter().map(PackedEntry::unpack)),
                }
            }
        }
        put_locator(self.version, single, listed, pages)
    }
}

/// `single` has the values that occur on one page, and `listed` the others.
fn put_locator(
    version: FormatVersion,
    mut single: Vec<PackedEntry>,
    mut listed: Vec<LocatorEntry>,
    pages: u32,
) -> Vec<u8> {
    let function = LocatorFunctionBuilder::build(version, &single);
    if function.is_none() {
        listed.extend(single.drain(..).map(|entry| entry.unpack()));
    }
    listed.iter_mut().for_each(|(hash, _)| *hash = listed_hash(version, *hash));
    listed.sort_unstable();
    let mut out = Vec::new();
    put_varint(&mut out, listed.len() as u64);
    let mut before = 0;
    for (hash, page) in &listed {
        match version >= FormatVersion::V4 {
            true => put_varint(&mut out, hash - std::mem::replace(&mut before, *hash)),
            false => out.extend_from_slice(&hash.to_le_bytes()),
        }
        put_varint(&mut out, u64::from(*page));
    }
    put_varint(&mut out, u64::from(pages));
    put_varint(&mut out, single.len() as u64);
    if let (false, Some(LocatorFunctionBuilder { layout, slots })) = (single.is_empty(), function) {
        out.extend_from_slice(&layout.seed.to_le_bytes());
        out.push(layout.segment_bits.to_le_bytes()[0]);
        put_varint(&mut out, u64::from(layout.segments));
        put_slots(&mut out, &slots, slot_bits(version, pages));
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
    fn build(version: FormatVersion, values: &[PackedEntry]) -> Option<LocatorFunctionBuilder> {
        let layout = LocatorLayout::for_values(values.len());
        (0..ATTEMPTS).find_map(|seed| {
            LocatorFunctionBuilder::peel(version, values, LocatorLayout { seed, ..layout })
        })
    }

    /// Repeatedly removes a value that is alone in a slot, then fills the slots in reverse order.
    fn peel(
        version: FormatVersion,
        values: &[PackedEntry],
        layout: LocatorLayout,
    ) -> Option<LocatorFunctionBuilder> {
        let with_seed = |entry: PackedEntry| {
            let (hash, page) = entry.unpack();
            (fmix64(hash.wrapping_add(layout.seed)), page)
        };
        let slot_count = layout.slot_count();
        // For each slot, the number of remaining values and the XOR of their indexes.
        let mut counts = vec![0u8; slot_count];
        let mut entry_indexes = vec![0u32; slot_count];
        for (entry_index, (hash, _)) in (0u32..).zip(values.iter().copied().map(with_seed)) {
            for slot in layout.slots(hash) {
                counts[slot] = counts[slot].checked_add(1)?;
                entry_indexes[slot] ^= entry_index;
            }
        }
        let mut singleton_slots: Vec<u32> =
            (0..slot_count).filter(|slot| counts[*slot] == 1).map(to_u32).collect();
        let mut order: Vec<u32> = Vec::with_capacity(values.len());
        while let Some(slot) = singleton_slots.pop() {
            if counts[slot as usize] != 1 {
                continue;
            }
            let entry_index = entry_indexes[slot as usize];
            order.push(slot);
            for other in layout.slots(with_seed(values[entry_index as usize]).0) {
                counts[other] -= 1;
                entry_indexes[other] ^= entry_index;
                if counts[other] == 1 {
                    singleton_slots.push(to_u32(other));
                }
            }
            // No remaining value has this slot, so it can remember the removed one.
            entry_indexes[slot as usize] = entry_index;
        }
        if order.len() < values.len() {
            return None;
        }
        drop((counts, singleton_slots));
        let mut slots = vec![0u64; slot_count];
        for slot in order.into_iter().rev() {
            let (hash, page) = with_seed(values[entry_indexes[slot as usize] as usize]);
            // The slot itself is still zero.
            let others = layout.slots(hash).into_iter().fold(0, |sum, slot| sum ^ slots[slot]);
            slots[slot as usize] = others ^ slot_target(version, hash, page);
        }
        Some(LocatorFunctionBuilder { layout, slots })
    }
}
