//! Reads the rollup of a block, in either format.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use clew_rollup::{
    Rollup, RollupDecodeError, RollupDirectory, RollupOptions, RollupSelection, SeriesFamily,
    ServiceOverflow,
};

use super::Block;
use crate::error::BlockError;
use crate::format::footer::SectionKind;

impl From<RollupDecodeError> for BlockError {
    fn from(error: RollupDecodeError) -> BlockError {
        BlockError::corrupt("rollup", error.reason())
    }
}

impl Block {
    /// The byte range of the section that [`Block::read_rollup`] takes, or `None` if the block has no
    /// rollup.
    pub fn rollup_range(&self) -> Option<Range<u64>> {
        self.partitioned_rollup_range()
            .or_else(|| self.footer().section_range(SectionKind::Rollup).ok())
    }

    /// The same, if the rollup begins with a [`RollupDirectory`], so that parts of it can be read.
    pub fn partitioned_rollup_range(&self) -> Option<Range<u64>> {
        self.footer().section_range(SectionKind::PartitionedRollup).ok()
    }

    /// Decodes the selected part of the rollup from its whole section, and tells how it was counted.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn read_rollup(
        &self,
        section: &Bytes,
        selection: &RollupSelection,
    ) -> Result<(Rollup, RollupOptions), BlockError> {
        if self.partitioned_rollup_range().is_some() {
            let stored = self.verify_section(SectionKind::PartitionedRollup, section)?;
            let directory = RollupDirectory::parse(&stored)?;
            return Ok((directory.decode(&stored, selection)?, directory.options));
        }
        let rollup =
            Rollup::decode(&self.verify_section(SectionKind::Rollup, section)?, selection)?;
        let options = RollupOptions::legacy(rollup.is_without_ids());
        Ok((rollup, options))
    }

    /// The count of the series that have lost their name or their service to the limits on
    /// cardinality, and some of the services that have too many names. `block` is all of its bytes.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn rollup_overflow(
        &self,
        block: &Bytes,
    ) -> Result<(u64, BTreeMap<Arc<str>, ServiceOverflow>), BlockError> {
        let Some(range) = self.rollup_range() else { return Ok(Default::default()) };
        let [start, end] =
            [range.start, range.end].map(|at| usize::try_from(at).unwrap_or(usize::MAX));
        let section = block.slice_ref(block.get(start..end).unwrap_or_default());
        if self.partitioned_rollup_range().is_some() {
            let directory = RollupDirectory::parse(&section)?;
            return Ok((directory.overflow, directory.overflowing_services));
        }
        let (rollup, _) = self.read_rollup(&section, &RollupSelection::ALL)?;
        let counts = SeriesFamily::ALL.map(|family| rollup.unattributed(family));
        Ok((counts.into_iter().fold(0, u64::saturating_add), BTreeMap::new()))
    }
}
