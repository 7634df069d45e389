//! The records of SLOs in a snapshot: each with its tenant and key, as in the command.

use std::collections::BTreeMap;

use clew_model::TenantId;

use super::adapters::{fixed, sorted_map};
use super::{MessageFields, MessageWriter, Result, WireMessage};
use crate::state::SloRecord;

type SloRecordMap = BTreeMap<(TenantId, u64), SloRecord>;

pub(super) fn put(out: &mut MessageWriter, number: u32, records: &SloRecordMap) {
    for ((tenant, key), record) in records {
        out.nested(number, |out| {
            super::put(out, 1, tenant);
            fixed::put(out, 2, key);
            record.write(out);
        });
    }
}

pub(super) fn get(fields: MessageFields<'_>, number: u32) -> Result<SloRecordMap> {
    let read = |entry: MessageFields<'_>| {
        Ok(((super::get(entry, 1)?, fixed::get(entry, 2)?), SloRecord::read(entry)?))
    };
    let entries = fields.field(number).occurrences().map(|entry| entry.nested(read));
    sorted_map(entries.collect::<Result<_>>()?)
}
