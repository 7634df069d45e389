//! The encoding of the records of SLOs, in commands and snapshots.

use clew_model::{TenantId, UnixNanos};
use prost::Message;

use crate::error::DecodeError;
use crate::state::{RecordSlo, SloRecord};

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SloRecordMessage {
    #[prost(string, tag = "1")]
    pub(crate) tenant: String,
    #[prost(fixed64, tag = "2")]
    pub(crate) key: u64,
    #[prost(bytes = "vec", tag = "3")]
    record: Vec<u8>,
    /// Only in commands.
    #[prost(uint64, tag = "4")]
    revision: u64,
    /// Only in snapshots.
    #[prost(fixed64, tag = "5")]
    written_at: u64,
}

impl SloRecordMessage {
    pub(crate) fn of_command(command: &RecordSlo) -> Self {
        let RecordSlo { tenant, key, record, revision } = command.clone();
        SloRecordMessage { tenant: tenant.to_string(), key, record, revision, written_at: 0 }
    }

    pub(crate) fn into_command(self) -> Result<RecordSlo, DecodeError> {
        let SloRecordMessage { tenant, key, record, revision, .. } = self;
        Ok(RecordSlo { tenant: super::tenant(&tenant)?, key, record, revision })
    }

    pub(crate) fn of_entry(((tenant, key), record): (&(TenantId, u64), &SloRecord)) -> Self {
        SloRecordMessage {
            tenant: tenant.to_string(),
            key: *key,
            record: record.bytes.clone(),
            revision: 0,
            written_at: record.written_at.0,
        }
    }

    pub(crate) fn entry(&self) -> Result<((TenantId, u64), SloRecord), DecodeError> {
        let record =
            SloRecord { bytes: self.record.clone(), written_at: UnixNanos(self.written_at) };
        Ok(((super::tenant(&self.tenant)?, self.key), record))
    }
}
