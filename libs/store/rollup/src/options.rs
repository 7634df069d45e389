//! The settings that decide how spans are counted.

use std::sync::Arc;

use clew_model::semconv::{CountingRules, PeerNaming};
use clew_model::wire::put_varint;

use crate::codec::input::{
    RollupDecodeError, RollupInput, put_text, put_texts, read_texts, reader,
};

/// The bits above the flags have the version of the rules, counted from V1.
const RULES_SHIFT: u32 = 2;

/// The generation of the encoding.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum RollupFormat {
    /// Version 3. It has no dimensions, no exact thresholds and fewer kinds of calls.
    Legacy,
    #[default]
    Current,
}

/// A stored rollup records its options, because a trace can only be subtracted from it if it is
/// counted the same way again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct RollupOptions {
    pub rules: CountingRules,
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
        rules: CountingRules::LATEST,
        replace_ids: false,
        dimensions: Vec::new(),
        weight_attribute: None,
        prefers_address: false,
    };

    /// How a rollup of version 3 was counted.
    pub fn legacy(replace_ids: bool) -> RollupOptions {
        RollupOptions { rules: CountingRules::V0, replace_ids, ..RollupOptions::DEFAULT }
    }

    /// These settings under some rules, as far as those know them.
    #[must_use]
    pub fn with_rules(&self, rules: CountingRules) -> RollupOptions {
        match rules {
            CountingRules::V0 => RollupOptions::legacy(self.replace_ids),
            _ => RollupOptions { rules, ..self.clone() },
        }
    }

    #[inline]
    pub const fn is_legacy(&self) -> bool {
        matches!(self.rules, CountingRules::V0)
    }

    pub const fn format(&self) -> RollupFormat {
        if self.is_legacy() { RollupFormat::Legacy } else { RollupFormat::Current }
    }

    #[inline]
    pub const fn peer_naming(&self) -> PeerNaming {
        PeerNaming { rules: self.rules, prefers_address: self.prefers_address }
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

    /// Appends the options. Legacy options are never encoded.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let flags = u64::from(self.replace_ids) | u64::from(self.prefers_address) << 1;
        put_varint(out, flags | u64::from(self.rules.number().saturating_sub(1)) << RULES_SHIFT);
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
            rules: decode_rules((flags >> RULES_SHIFT) + 1)?,
            replace_ids: flags & 1 != 0,
            prefers_address: flags & 2 != 0,
            dimensions,
            weight_attribute: Some(input.text()?).filter(|name| !name.is_empty()).map(Arc::from),
        })
    }
}

pub(crate) fn decode_rules(number: u64) -> Result<CountingRules, RollupDecodeError> {
    CountingRules::from_number(number)
        .ok_or(RollupDecodeError("it was counted by the rules of a later release"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RollupBuilder, RollupSelection, SpanTrees};

    #[test]
    fn options_and_span_trees_record_their_rules() {
        for (rules, flags, prefix) in
            [(CountingRules::V1, 1, [0, 1]), (CountingRules::V2, 5, [0, 2])]
        {
            let options = RollupOptions { rules, replace_ids: true, ..RollupOptions::DEFAULT };
            let mut bytes = Vec::new();
            options.encode(&mut bytes);
            assert_eq!(bytes, [flags, 0, 0]);
            assert_eq!(RollupOptions::decode(&bytes).unwrap(), options);
            let builder = RollupBuilder::new(RollupSelection::STORED).with_options(options);
            let trees = SpanTrees::new(builder, Vec::new());
            assert!(trees.encode().starts_with(&prefix));
            assert_eq!(SpanTrees::decode(&trees.encode()).unwrap(), trees);
        }
    }

    #[test]
    fn later_rules_are_refused() {
        let latest = CountingRules::LATEST.number();
        assert!(RollupOptions::decode(&[latest << RULES_SHIFT, 0, 0]).is_err());
        assert!(SpanTrees::decode(&[0, latest + 1, 0, 0, 0]).is_err());
    }
}
