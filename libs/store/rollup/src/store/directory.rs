//! The directory of a stored rollup, which lists its chunks and finds those that a query needs.
//!
//! It consists of its length, a checksum, a version, the options, the overflowing services, and the
//! groups of chunks. Chunks follow in the order in which they are listed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_model::wire::put_varint;

use super::chunk::{checksum, decode_chunks};
use super::table::RollupTable;
use crate::cardinality::ServiceOverflow;
use crate::codec::input::{OUT_OF_RANGE, RollupDecodeError, RollupInput, SHORT, put_text, reader};
use crate::families::{FamilySet, SeriesFamily};
use crate::minute::Minute;
use crate::options::RollupOptions;
use crate::rollup::Rollup;
use crate::selection::{RollupSelection, ServiceSet};

const VERSION: u8 = 1;

/// The length and the checksum.
const PREFIX_BYTES: usize = 8;

/// How much to read first. Few directories are longer, and small rollups fit entirely.
pub const DIRECTORY_READ_BYTES: u64 = 32 << 10;

/// Adjacent chunks are read together up to this size.
const READ_BYTES_MAX: u64 = 1 << 20;

#[derive(Debug, Clone, Copy)]
pub(super) struct ChunkEntry {
    /// The lowest and the highest hash of its services.
    pub(super) hashes: (u32, u32),
    pub(super) length: u32,
}

/// The chunks of each table, by the first minute of their period.
pub(super) type ChunkGroups = BTreeMap<(RollupTable, Minute), Vec<ChunkEntry>>;

#[derive(Debug, Clone, Default)]
pub struct RollupDirectory {
    pub options: RollupOptions,
    /// Services that have lost span names, or some of them if they are many.
    pub overflowing_services: BTreeMap<Arc<str>, ServiceOverflow>,
    /// The count of all series that have lost their name or their service.
    pub overflow: u64,
    /// Whether there are series without a service, which every query has to see.
    pub(super) has_family_sums: bool,
    pub(super) groups: ChunkGroups,
    /// Where the first chunk starts.
    pub(super) length: u64,
}

impl RollupDirectory {
    /// The length of the directory with which these bytes begin.
    ///
    /// # Errors
    /// If they are too few to tell.
    pub fn length(start: &[u8]) -> Result<u64, RollupDecodeError> {
        Ok(u64::from(reader(start).u32()?) + PREFIX_BYTES as u64)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = vec![VERSION, u8::from(self.has_family_sums)];
        self.options.encode(&mut out);
        put_varint(&mut out, self.overflow);
        put_varint(&mut out, self.overflowing_services.len() as u64);
        for (service, ServiceOverflow { replaced, dropped }) in &self.overflowing_services {
            put_text(&mut out, service);
            [*replaced, *dropped].into_iter().for_each(|spans| put_varint(&mut out, spans));
        }
        for ((table, start), chunks) in &self.groups {
            out.extend([table.family.number(), table.flags()]);
            let mut put = |number: u32| put_varint(&mut out, number.into());
            [table.step, *start, u32::try_from(chunks.len()).unwrap_or(u32::MAX)]
                .into_iter()
                .for_each(&mut put);
            let mut before = 0;
            for ChunkEntry { hashes: (first, last), length } in chunks {
                [first.wrapping_sub(before), last.wrapping_sub(*first), *length]
                    .into_iter()
                    .for_each(&mut put);
                before = *last;
            }
        }
        let length = u32::try_from(out.len()).unwrap_or(u32::MAX);
        [&length.to_le_bytes(), &checksum(&out).to_le_bytes(), &*out].concat()
    }

    /// Reads the directory with which these bytes begin.
    ///
    /// # Errors
    /// If they are damaged, or end within the directory.
    pub fn parse(start: &[u8]) -> Result<RollupDirectory, RollupDecodeError> {
        let mut prefix = reader(start);
        let (length, expected) = (prefix.u32()? as usize, prefix.u32()?);
        let input = &mut reader(prefix.take(length)?);
        if checksum(input.rest()) != expected {
            return Err(RollupDecodeError("the checksum of its directory is wrong"));
        }
        let [VERSION, has_family_sums] = input.array()? else {
            return Err(RollupDecodeError("unknown version"));
        };
        let mut directory = RollupDirectory {
            options: RollupOptions::read(input)?,
            overflow: input.varint()?,
            has_family_sums: has_family_sums != 0,
            length: (length + PREFIX_BYTES) as u64,
            ..RollupDirectory::default()
        };
        for _ in 0..input.count(3)? {
            let (service, replaced, dropped) = (input.text()?, input.varint()?, input.varint()?);
            directory
                .overflowing_services
                .insert(service.into(), ServiceOverflow { replaced, dropped });
        }
        while input.remaining() > 0 {
            let (group, chunks) = read_group(input)?;
            if directory.groups.last_key_value().is_some_and(|(last, _)| *last >= group) {
                return Err(RollupDecodeError("its directory is out of order"));
            }
            directory.groups.insert(group, chunks);
        }
        Ok(directory)
    }

    /// The byte ranges that have the selected cells, from the start of the directory. Each goes to
    /// [`decode_chunks`], and the results are added.
    pub fn ranges(&self, selection: &RollupSelection) -> Vec<Range<u64>> {
        let mut tables: BTreeMap<RollupTable, Vec<Range<u64>>> = BTreeMap::new();
        let hashes = |set: &ServiceSet| match set {
            ServiceSet::Named(_) if self.has_family_sums => ServiceSet::All.hashes(),
            _ => set.hashes(),
        };
        let (services, servers) = (hashes(&selection.services), hashes(&selection.servers));
        let mut offset = self.length;
        for ((table, start), chunks) in &self.groups {
            let is_usable =
                selection.families.contains(table.family) && table.has_details_for(selection);
            let is_in_time = *start < selection.minutes.end
                && start.saturating_add(table.period()) > selection.minutes.start;
            let (mut ranges, selected) = (
                is_usable.then(|| tables.entry(*table).or_default()),
                if table.by_server { &servers } else { &services },
            );
            for ChunkEntry { hashes: (first, last), length } in chunks {
                let range = offset..offset + u64::from(*length);
                offset = range.end;
                let Some(ranges) = ranges.as_mut().filter(|_| is_in_time) else { continue };
                if selected.iter().any(|hashes| hashes.start() <= last && first <= hashes.end()) {
                    match ranges.last_mut() {
                        Some(before)
                            if before.end == range.start
                                && range.end - before.start <= READ_BYTES_MAX =>
                        {
                            before.end = range.end
                        }
                        _ => ranges.push(range),
                    }
                }
            }
        }
        // The smallest table whose steps fit or, if minutes were dropped, the one with the shortest.
        let cost = |(table, ranges): &(&RollupTable, &Vec<Range<u64>>)| {
            let misfit = if selection.fits_step(table.step.into()) { 0 } else { table.step };
            (misfit, ranges.iter().map(|range| range.end - range.start).sum::<u64>())
        };
        let best =
            |family| tables.iter().filter(|(table, _)| table.family == family).min_by_key(cost);
        selection.families.iter().filter_map(best).flat_map(|(_, ranges)| ranges.clone()).collect()
    }

    /// Like [`Self::ranges`], but a range of minutes may be divided, so that its middle comes from longer
    /// steps than its ends. Each range is decoded with the selection beside it.
    pub fn reads(&self, selection: &RollupSelection) -> Vec<(RollupSelection, Vec<Range<u64>>)> {
        let read = |part: RollupSelection| {
            let ranges = self.ranges(&part);
            (part, ranges)
        };
        let bytes = |reads: &Vec<(RollupSelection, Vec<Range<u64>>)>| -> u64 {
            reads.iter().flat_map(|(_, ranges)| ranges).map(|range| range.end - range.start).sum()
        };
        let mut reads = Vec::new();
        for family in selection.families.iter() {
            let whole =
                RollupSelection { families: FamilySet::NONE.with(family), ..selection.clone() };
            let tables = self.groups.keys().map(|(table, _)| table);
            let tables = tables.filter(|of| of.family == family && of.has_details_for(selection));
            let steps = Vec::from_iter(BTreeSet::from_iter(tables.map(|table| table.step)));
            // If minutes were dropped, a part with an unaligned end would get a whole step.
            let divisions = 1..=if steps.first() == Some(&1) { steps.len() } else { 1 };
            let divide = |count: usize| {
                let parts = whole.divide_by_steps(steps.get(1..count).unwrap_or_default());
                Vec::from_iter(parts.into_iter().map(read))
            };
            reads.extend(divisions.map(divide).min_by_key(bytes).into_iter().flatten());
        }
        reads.retain(|(_, ranges)| !ranges.is_empty());
        reads
    }

    /// The shortest step in which it has all details.
    pub fn resolution(&self) -> u32 {
        self.groups.keys().map(|(table, _)| table.step).min().unwrap_or(1)
    }

    /// Decodes the selected part of a rollup that is entirely in memory.
    ///
    /// # Errors
    /// If the bytes are damaged.
    pub fn decode(
        &self,
        stored: &[u8],
        selection: &RollupSelection,
    ) -> Result<Rollup, RollupDecodeError> {
        let mut sum = Rollup { without_ids: self.options.replace_ids, ..Rollup::default() };
        for (part, ranges) in self.reads(selection) {
            for range in ranges {
                let [start, end] =
                    [range.start, range.end].map(|at| usize::try_from(at).unwrap_or(usize::MAX));
                sum.merge(decode_chunks(stored.get(start..end).ok_or(SHORT)?, &part)?);
            }
        }
        Ok(sum)
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        self.groups.values().map(|chunks| 64 + size_of_val(&**chunks)).sum::<usize>() + 1024
    }
}

fn read_group(
    input: &mut RollupInput<'_>,
) -> Result<((RollupTable, Minute), Vec<ChunkEntry>), RollupDecodeError> {
    let [family, flags] = input.array()?;
    let family = *SeriesFamily::ALL.get(usize::from(family)).ok_or(OUT_OF_RANGE)?;
    let table = RollupTable::from_flags(family, flags, input.varint_u32()?);
    let (start, mut chunks, mut last) = (input.varint_u32()?, Vec::new(), 0u32);
    for _ in 0..input.count(3)? {
        let first = last.wrapping_add(input.varint_u32()?);
        last = first.wrapping_add(input.varint_u32()?);
        chunks.push(ChunkEntry { hashes: (first, last), length: input.varint_u32()? });
    }
    Ok(((table, start), chunks))
}
