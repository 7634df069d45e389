//! The settings that decide how spans are counted.

use std::sync::Arc;

use clew_model::wire::put_varint;

use crate::codec::input::{
    RollupDecodeError, RollupInput, put_text, put_texts, read_texts, reader,
};

/// The generation of the encoding, and of the rules for counting.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum RollupFormat {
    /// Version 3, which nodes below feature level 5 read. It has no dimensions, no exact thresholds
    /// and fewer kinds of calls.
    Legacy,
    #[default]
    Current,
}

/// A stored rollup records its options, because a trace can only be subtracted from it if it is
/// counted the same way again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct RollupOptions {
    pub format: RollupFormat,
    /// Whether IDs in all span names are [replaced](crate::without_ids).
    pub replace_ids: bool,
    /// Attributes of resources or spans that are stored in addition to the
    /// [default ones](crate::DEFAULT_DIMENSIONS).
    pub dimensions: Vec<Arc<str>>,
    /// The span attribute with the sender's sampling weight, apart from the trace state.
    pub weight_attribute: Option<Arc<str>>,
    /// Whether a database is named after its address, even if it has a name.
    pub prefers_address: bool,
}

impl RollupOptions {
    pub const DEFAULT: RollupOptions = RollupOptions {
        format: RollupFormat::Current,
        replace_ids: false,
        dimensions: Vec::new(),
        weight_attribute: None,
        prefers_address: false,
    };

    /// How a rollup of version 3 was counted.
    pub fn legacy(replace_ids: bool) -> RollupOptions {
        RollupOptions { format: RollupFormat::Legacy, replace_ids, ..RollupOptions::DEFAULT }
    }

    /// These options, or the legacy ones if some nodes of the cluster cannot read the current format.
    #[must_use]
    pub fn compatible(&self, is_supported: bool) -> RollupOptions {
        if is_supported { self.clone() } else { RollupOptions::legacy(self.replace_ids) }
    }

    #[inline]
    pub const fn is_legacy(&self) -> bool {
        matches!(self.format, RollupFormat::Legacy)
    }

    /// Whether this attribute of resources is stored.
    pub fn has_dimension(&self, name: &str) -> bool {
        !self.is_legacy()
            && (crate::dimensions::DEFAULT_DIMENSIONS.contains(&name) || self.lists(name))
    }

    /// Whether this attribute of spans is stored.
    pub fn lists(&self, name: &str) -> bool {
        self.dimensions.iter().any(|listed| **listed == *name)
    }

    /// Appends the options. The format is implied: legacy options are never encoded.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_varint(out, u64::from(self.replace_ids) | u64::from(self.prefers_address) << 1);
        put_texts(out, &self.dimensions);
        put_text(out, self.weight_attribute.as_deref().unwrap_or_default());
    }

    /// # Errors
    /// If the bytes are damaged.
    pub fn decode(bytes: &[u8]) -> Result<RollupOptions, RollupDecodeError> {
        RollupOptions::read(&mut reader(bytes))
    }

    pub(crate) fn read(input: &mut RollupInput<'_>) -> Result<RollupOptions, RollupDecodeError> {
        let (flags, dimensions) = (input.varint()?, read_texts(input)?);
        if dimensions.len() > crate::dimensions::DIMENSIONS_MAX {
            return Err(RollupDecodeError("it has too many dimensions"));
        }
        Ok(RollupOptions {
            format: RollupFormat::Current,
            replace_ids: flags & 1 != 0,
            prefers_address: flags & 2 != 0,
            dimensions,
            weight_attribute: Some(input.text()?).filter(|name| !name.is_empty()).map(Arc::from),
        })
    }
}
