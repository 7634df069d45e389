//! An entry of Tempo's map `serviceStats`.
//!
//! A large search response has hundreds of thousands of entries, with few distinct names. Generated
//! code would allocate a tree for each trace and a string for each entry.

use std::sync::Arc;

use bytes::{Buf, BufMut};
use prost::encoding::{DecodeContext, WireType, message, skip_field, string};
use prost::{DecodeError, Message};

use crate::tempopb::ServiceStats;

const KEY: u32 = 1;
const VALUE: u32 = 2;

/// The spans of one service in a trace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct ServiceStatsEntry {
    pub name: Arc<str>,
    pub stats: ServiceStats,
}

impl Message for ServiceStatsEntry {
    fn encode_raw(&self, buf: &mut impl BufMut) {
        prost::encoding::encode_key(KEY, WireType::LengthDelimited, buf);
        prost::encoding::encode_varint(self.name.len() as u64, buf);
        buf.put_slice(self.name.as_bytes());
        message::encode(VALUE, &self.stats, buf);
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        ctx: DecodeContext,
    ) -> Result<(), DecodeError> {
        match tag {
            KEY => {
                let mut name = String::new();
                string::merge(wire_type, &mut name, buf, ctx)?;
                self.name = name.into();
                Ok(())
            }
            VALUE => message::merge(wire_type, &mut self.stats, buf, ctx),
            _ => skip_field(wire_type, tag, buf, ctx),
        }
    }

    fn encoded_len(&self) -> usize {
        let name = prost::length_delimiter_len(self.name.len()) + self.name.len();
        prost::encoding::key_len(KEY) + name + message::encoded_len(VALUE, &self.stats)
    }

    fn clear(&mut self) {
        *self = ServiceStatsEntry::default();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::tempopb::TraceSearchMetadata;

    /// The field as Tempo and earlier releases declare it.
    #[derive(PartialEq, Message)]
    struct MetadataWithMap {
        #[prost(btree_map = "string, message", tag = "8")]
        service_stats: BTreeMap<String, ServiceStats>,
    }

    #[test]
    fn entries_are_a_map_on_the_wire() {
        let long = "é".repeat(200);
        let services = [("", 1, 0), ("cart", 0, 0), ("shop", u32::MAX, 7), (&long, 3, 3)].map(
            |(name, span_count, error_count)| (name, ServiceStats { span_count, error_count }),
        );
        let entries = services.map(|(name, stats)| ServiceStatsEntry { name: name.into(), stats });
        let listed = TraceSearchMetadata { service_stats: entries.into(), ..Default::default() };
        let service_stats = services.map(|(name, stats)| (name.to_owned(), stats)).into();
        let mapped = MetadataWithMap { service_stats };

        let bytes = listed.encode_to_vec();
        assert_eq!(bytes.len(), listed.encoded_len());
        assert_eq!(MetadataWithMap::decode(&*bytes).unwrap(), mapped);
        assert_eq!(TraceSearchMetadata::decode(&*mapped.encode_to_vec()).unwrap(), listed);
    }

    #[test]
    fn a_name_that_is_not_utf8_is_refused() {
        assert!(ServiceStatsEntry::decode(&b"\x0a\x01\xff"[..]).is_err());
    }
}
