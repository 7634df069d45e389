//! Adds the resources and the value dictionary to a block that was opened without them.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use clew_model::trace::ResourceRecord;

use super::{Block, read_records};
use crate::error::BlockError;
use crate::format::footer::{FormatVersion, SectionKind};
use crate::page::{BlockRecords, ValueDictionary};

impl Block {
    pub fn has_resources(&self) -> bool {
        self.records.has_resources
    }

    /// Decodes the stored bytes of [`SectionKind::Resources`]. The resources share one buffer.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn read_resources(
        &self,
        section: &Bytes,
    ) -> Result<(Vec<Arc<ResourceRecord>>, ValueDictionary), BlockError> {
        let raw = self.verify_section(SectionKind::Resources, section)?;
        let (resources, mut rest) = read_records(SectionKind::Resources, &raw)?;
        let values = match self.footer.version {
            FormatVersion::V2 => ValueDictionary::default(),
            FormatVersion::V3 => ValueDictionary::read(&mut rest)?,
        };
        rest.finish()?;
        Ok((resources, values))
    }

    /// Its records with `resources`, which are equal to those of [`Block::read_resources`].
    pub fn records_with(
        &self,
        resources: Vec<Arc<ResourceRecord>>,
        values: ValueDictionary,
    ) -> Arc<BlockRecords> {
        Arc::new(BlockRecords {
            resources,
            has_resources: true,
            values: Arc::new(values),
            scopes: self.records.scopes.clone(),
            shapes: Arc::clone(&self.records.shapes),
            services: OnceLock::new(),
        })
    }

    /// The same block with the result of [`Block::records_with`].
    #[must_use]
    pub fn with_records(&self, records: Arc<BlockRecords>) -> Block {
        Block { records, ..self.clone() }
    }
}
