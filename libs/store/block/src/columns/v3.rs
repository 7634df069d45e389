//! Writes the columns of a page in format 3, which a cluster does until its feature level has risen.

use super::times::encode_times;
use super::{CallColumn, ColumnsWriter};
use crate::encoding::bitpacking::put_compressed_column;
use crate::encoding::codec::put_bytes;
use crate::error::BlockError;

impl ColumnsWriter {
    pub(super) fn put_v3_columns(&mut self, out: &mut Vec<u8>) -> Result<(), BlockError> {
        for (times, ascend) in [(&self.starts, true), (&self.durations, false)] {
            let (codes, bits) = encode_times(times, ascend, None);
            put_compressed_column(out, &codes, &mut self.zstd)?;
            put_bytes(out, &bits);
        }
        use CallColumn::{Kinds, Parents, Resources, Statuses};
        for column in [Resources, Kinds, Statuses, Parents] {
            put_compressed_column(out, &self.call_column(column), &mut self.zstd)?;
        }
        self.external_parents.finish(out);
        self.sizes.iter().try_for_each(|sizes| put_compressed_column(out, sizes, &mut self.zstd))
    }
}
