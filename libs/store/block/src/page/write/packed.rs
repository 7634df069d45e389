//! Compresses the streams of pages, and strings the pages together.

use clew_model::wire::put_varint;

use crate::error::BlockError;
use crate::page::values::PageStreams;

/// The pages section.
pub(super) struct PackedPages {
    level: i32,
    codes: zstd::bulk::Compressor<'static>,
    /// Compresses the text, if that has a dictionary.
    text: Option<zstd::bulk::Compressor<'static>>,
    pub(super) bytes: Vec<u8>,
    /// Where each page ends.
    pub(super) ends: Vec<usize>,
}

impl PackedPages {
    pub(super) fn new(level: i32) -> Result<PackedPages, BlockError> {
        let codes = zstd::bulk::Compressor::new(level);
        let codes = codes.map_err(BlockError::engine("starting a compressor"))?;
        Ok(PackedPages { level, codes, text: None, bytes: Vec::new(), ends: Vec::new() })
    }

    /// Lets the codes and the text of all pages refer to a dictionary each.
    pub(super) fn set_dictionaries(
        &mut self,
        [codes, text]: &[Vec<u8>; 2],
    ) -> Result<(), BlockError> {
        let failed = BlockError::engine("starting a compressor");
        self.codes.set_dictionary(self.level, codes).map_err(&failed)?;
        self.text =
            Some(zstd::bulk::Compressor::with_dictionary(self.level, text).map_err(failed)?);
        Ok(())
    }

    /// Appends the lengths of the three streams, then the streams, the first two compressed.
    pub(super) fn push(&mut self, streams: &PageStreams) -> Result<(), BlockError> {
        let failed = BlockError::engine("compression");
        let codes = self.codes.compress(&streams.codes).map_err(&failed)?;
        let compressor = self.text.as_mut().unwrap_or(&mut self.codes);
        let text = compressor.compress(&streams.text).map_err(failed)?;
        for length in [streams.codes.len(), codes.len(), streams.text.len(), text.len()] {
            put_varint(&mut self.bytes, length as u64);
        }
        for stream in [&codes, &text, &streams.plain] {
            self.bytes.extend_from_slice(stream);
        }
        self.ends.push(self.bytes.len());
        Ok(())
    }
}
