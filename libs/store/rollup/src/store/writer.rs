//! Divides a rollup into chunks, and chooses the tables to store.

use std::collections::BTreeMap;
use std::io;

use super::chunk::ChunkWriter;
use super::directory::{ChunkEntry, RollupDirectory};
use super::table::RollupTable;
use crate::codec::RollupCell;
use crate::codec::layout::SeriesLayout;
use crate::families::{FamilySet, SeriesFamily};
use crate::minute::Minute;
use crate::options::RollupOptions;
use crate::rollup::Rollup;
use crate::selection::service_hash;

/// A chunk ends with the service that brings it to this many cells, unless that has more itself.
const CHUNK_CELLS: usize = 4096;

/// In a block, a further table is only stored if it is this many times smaller than the plain one.
const SAVING_MIN: usize = 4;

/// In a sum, a longer step is stored if it has this many times fewer cells than the step before.
const SUM_SAVING_MIN: usize = 2;

/// A block with fewer cells of operations is read quickly enough without a table of totals.
const TOTALS_CELLS_MIN: usize = 16 * CHUNK_CELLS;

const OVERFLOWING_SERVICES_MAX: usize = 16;

/// Writes a stored rollup. It may be added in [partitions](crate::ServiceSet::partition), so that it
/// never has to be in memory as a whole.
pub struct RollupWriter {
    directory: RollupDirectory,
    steps: Vec<u32>,
    /// Whether the [further tables](RollupTable::reductions) of a sum are written.
    is_exhaustive: bool,
    /// The families that are added with their names.
    named: FamilySet,
    /// Whether each table is stored. The first partition decides that for all.
    is_stored: BTreeMap<RollupTable, bool>,
    chunks: BTreeMap<(RollupTable, Minute), Vec<u8>>,
    chunk_writer: ChunkWriter,
}

/// Chunks that may be added to the rollup, each with the start of its period.
type TableChunks = Vec<(Minute, ChunkEntry, Vec<u8>)>;

/// How much a rollup has of one family.
#[derive(Default)]
struct FamilyExtent {
    /// Distinct and ascending.
    minutes: Vec<Minute>,
    series: usize,
    cells: usize,
}

impl FamilyExtent {
    fn measure(rollup: &Rollup, family: SeriesFamily) -> FamilyExtent {
        let mut extent = FamilyExtent::default();
        let mut is_counted = vec![false; rollup.keys.all().len()];
        for (minute, series, _) in rollup.family_cells(family) {
            if extent.minutes.last() != Some(&minute) {
                extent.minutes.push(minute);
            }
            let was_counted = std::mem::replace(&mut is_counted[series as usize], true);
            extent.series += usize::from(!was_counted);
            extent.cells += 1;
        }
        extent
    }
}

/// The number of cells that a family would have in steps of this many minutes.
fn count_cells(rollup: &Rollup, family: SeriesFamily, step: u32) -> usize {
    let mut last_steps = vec![None; rollup.keys.all().len()];
    let is_first = |(minute, series, _): &RollupCell<'_>| {
        let at = minute / step.max(1);
        last_steps[*series as usize].replace(at) != Some(at)
    };
    rollup.family_cells(family).filter(is_first).count()
}

impl RollupWriter {
    /// Each of `steps` is a number of minutes that are combined into one. The first is always
    /// written, and longer ones if they make long ranges much quicker to read.
    ///
    /// # Errors
    /// If the compressor cannot be created.
    pub fn new(options: RollupOptions, steps: &[u32]) -> io::Result<RollupWriter> {
        Ok(RollupWriter {
            chunk_writer: ChunkWriter::new(SeriesLayout::for_rules(options.rules))?,
            directory: RollupDirectory { options, ..RollupDirectory::default() },
            steps: steps.to_vec(),
            is_exhaustive: false,
            named: FamilySet::ALL,
            is_stored: BTreeMap::new(),
            chunks: BTreeMap::new(),
        })
    }

    /// Writes tables for all common queries. This is for a sum, which exists only to make them cheap.
    #[must_use]
    pub fn with_all_tables(self) -> RollupWriter {
        RollupWriter { is_exhaustive: true, ..self }
    }

    /// Declares that all other families are added without [names](crate::RollupSelection::names).
    #[must_use]
    pub fn with_names_in(self, named: FamilySet) -> RollupWriter {
        RollupWriter { named, ..self }
    }

    /// Adds a partition of the services.
    ///
    /// # Errors
    /// If the compressor fails.
    pub fn add(&mut self, rollup: &Rollup) -> io::Result<()> {
        self.record_overflow(rollup);
        for family in SeriesFamily::ALL {
            let plain = RollupTable::plain(family, self.named.contains(family));
            if self.is_exhaustive {
                self.add_sum_tables(rollup, plain)?;
            } else if let Some(plain_bytes) = self.add_steps(rollup, plain, None)?
                && family == SeriesFamily::Operations
            {
                let table = RollupTable { has_names: false, ..plain };
                let is_large = rollup.family_cells(family).count() >= TOTALS_CELLS_MIN;
                if self.may_store(RollupTable { step: self.first_step(), ..table }, is_large) {
                    self.add_steps(&rollup.select(&table.selection()), table, Some(plain_bytes))?;
                }
            }
        }
        Ok(())
    }

    fn add_sum_tables(&mut self, rollup: &Rollup, plain: RollupTable) -> io::Result<()> {
        if rollup.family_cells(plain.family).next().is_none() {
            return Ok(());
        }
        self.add_sum_steps(rollup, plain)?;
        let mut previous: Option<(RollupTable, Rollup)> = None;
        for table in plain.reductions(self.directory.options.rules) {
            if table.by_server {
                self.add_sum_steps(rollup, table)?;
            } else if self.steps.iter().any(|step| table.suits_step(*step)) {
                let selection = table.selection();
                let smaller = previous.as_ref().filter(|(of, _)| of.has_details_for(&selection));
                let reduced = smaller.map_or(rollup, |(_, rollup)| rollup).select(&selection);
                self.add_sum_steps(&reduced, table)?;
                previous = Some((table, reduced));
            }
        }
        Ok(())
    }

    /// Adds a table of a sum in the steps that suit it. Each is computed from the one before.
    fn add_sum_steps(&mut self, rollup: &Rollup, table: RollupTable) -> io::Result<()> {
        let (mut coarser, mut cells_before) = (None, usize::MAX);
        for step in self.steps.clone().into_iter().filter(|step| table.suits_step(*step)) {
            let (table, finer) =
                (RollupTable { step, ..table }, coarser.as_ref().unwrap_or(rollup));
            let cells = count_cells(finer, table.family, step);
            if !*self.is_stored.entry(table).or_insert(cells <= cells_before / SUM_SAVING_MIN) {
                continue;
            }
            cells_before = cells;
            coarser = (step > 1).then(|| finer.downsample(table.family, step));
            let chunks = self.encode_table(coarser.as_ref().unwrap_or(rollup), table)?;
            self.store(table, chunks);
        }
        Ok(())
    }

    fn store(&mut self, table: RollupTable, chunks: TableChunks) {
        for (start, entry, bytes) in chunks {
            self.directory.groups.entry((table, start)).or_default().push(entry);
            self.chunks.entry((table, start)).or_default().extend(bytes);
        }
    }

    /// The size of the chunks so far.
    pub fn bytes(&self) -> u64 {
        self.chunks.values().map(|chunks| chunks.len() as u64).sum()
    }

    /// The directory and the chunks.
    pub fn finish(self) -> Vec<u8> {
        let mut out = self.directory.encode();
        out.reserve_exact(self.chunks.values().map(Vec::len).sum());
        self.chunks.into_values().for_each(|chunks| out.extend(chunks));
        out
    }

    fn first_step(&self) -> u32 {
        self.steps.first().copied().unwrap_or(1)
    }

    fn record_overflow(&mut self, rollup: &Rollup) {
        let directory = &mut self.directory;
        let unattributed = SeriesFamily::ALL.map(|family| rollup.unattributed(family));
        directory.has_family_sums |= unattributed.iter().any(|count| *count > 0);
        let services = rollup.overflowing_services();
        let counts = services.values().map(|overflow| overflow.dropped).chain(unattributed);
        directory.overflow = counts.fold(directory.overflow, u64::saturating_add);
        let room = OVERFLOWING_SERVICES_MAX.saturating_sub(directory.overflowing_services.len());
        directory.overflowing_services.extend(services.into_iter().take(room));
    }

    /// Whether a table is worth encoding. If it is not, that holds for later partitions as well.
    fn may_store(&mut self, table: RollupTable, is_promising: bool) -> bool {
        if !is_promising {
            self.is_stored.entry(table).or_insert(false);
        }
        self.is_stored.get(&table) != Some(&false)
    }

    /// Adds a table of a block in all steps that are worth it. `plain_bytes` is the size of the table that makes
    /// this one optional, if there is one. Returns the size in the first step, unless there are no
    /// cells.
    fn add_steps(
        &mut self,
        rollup: &Rollup,
        table: RollupTable,
        plain_bytes: Option<usize>,
    ) -> io::Result<Option<usize>> {
        let extent = FamilyExtent::measure(rollup, table.family);
        if extent.cells == 0 {
            return Ok(None);
        }
        let (mut first_bytes, mut shorter_steps) = (None, usize::MAX);
        for step in self.steps.clone() {
            let table = RollupTable { step, ..table };
            let steps = extent.minutes.chunk_by(|a, b| a / step.max(1) == b / step.max(1)).count();
            // Every series keeps at least one cell, however long the step.
            let may_shrink = first_bytes.is_none()
                || table.family == SeriesFamily::Calls
                || extent.series * SAVING_MIN <= extent.cells;
            if !self.may_store(table, may_shrink && steps * SAVING_MIN <= shorter_steps) {
                continue;
            }
            shorter_steps = steps;
            let coarser = (step > 1).then(|| rollup.downsample(table.family, step));
            let chunks = self.encode_table(coarser.as_ref().unwrap_or(rollup), table)?;
            let bytes: usize = chunks.iter().map(|(.., bytes)| bytes.len()).sum();
            // Calls are a small part of a rollup, and maps read them for days at a time.
            let is_worth_it = table.family == SeriesFamily::Calls
                || first_bytes.or(plain_bytes).is_none_or(|larger| bytes * SAVING_MIN <= larger);
            first_bytes.get_or_insert(bytes);
            if *self.is_stored.entry(table).or_insert(is_worth_it) {
                self.store(table, chunks);
            } else if step == self.first_step() {
                break;
            }
        }
        Ok(first_bytes)
    }

    fn encode_table(&mut self, rollup: &Rollup, table: RollupTable) -> io::Result<TableChunks> {
        let mut hashes = vec![None; rollup.keys.names().len()];
        let mut hash = |series: u32| {
            let key = &rollup.keys.all()[series as usize];
            let Some(name) = (if table.by_server { key.server() } else { key.service() }) else {
                return 0;
            };
            *hashes[name as usize]
                .get_or_insert_with(|| service_hash(&rollup.keys.names()[name as usize]))
        };
        let mut cells: Vec<(Minute, u32, RollupCell<'_>)> = rollup
            .family_cells(table.family)
            .map(|cell| (cell.0 - cell.0 % table.period(), hash(cell.1), cell))
            .collect();
        cells.sort_unstable_by_key(|(start, hash, _)| u64::from(*start) << 32 | u64::from(*hash));
        let layout = self.chunk_writer.layout;
        let mut chunks = Vec::new();
        for of_period in cells.chunk_by_mut(|a, b| a.0 == b.0) {
            let (start, mut pending, mut hashes) = (of_period[0].0, Vec::new(), (0, 0));
            let mut services = of_period.chunk_by_mut(|a, b| a.1 == b.1).peekable();
            while let Some(of_service) = services.next() {
                if of_service.len() > CHUNK_CELLS {
                    // Chunks end within this service, so its order must not depend on the numbering.
                    of_service.sort_unstable_by(|(.., a), (.., b)| {
                        rollup.keys.compare(a.1, b.1).then(a.0.cmp(&b.0))
                    });
                }
                let mut slices = of_service.chunks(CHUNK_CELLS).peekable();
                while let Some(slice) = slices.next() {
                    hashes = (if pending.is_empty() { slice[0].1 } else { hashes.0 }, slice[0].1);
                    pending.extend(slice.iter().map(|(.., cell)| *cell));
                    if pending.len() >= CHUNK_CELLS
                        || slices.peek().is_none() && services.peek().is_none()
                    {
                        let content =
                            rollup.encode_cells(&pending, table.family, table.step, layout);
                        let bytes = self.chunk_writer.write(&content)?;
                        let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
                        chunks.push((start, ChunkEntry { hashes, length }, bytes));
                        pending.clear();
                    }
                }
            }
        }
        Ok(chunks)
    }
}
