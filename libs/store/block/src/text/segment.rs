//! Writes and opens the tantivy segment of a text index.
//!
//! tantivy gives a segment a random ID, which only appears in `meta.json` and in the names of its
//! files. It is replaced by zeros, so that the same spans give the same block.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use tantivy::directory::error::{DeleteError, OpenReadError, OpenWriteError};
use tantivy::directory::footer::Footer;
use tantivy::directory::{
    CompositeFile, FileHandle, FileSlice, RamDirectory, WatchCallback, WatchHandle, WritePtr,
};
use tantivy::indexer::SingleSegmentIndexWriter;
use tantivy::postings::TermInfo;
use tantivy::schema::{Field, IndexRecordOption, Schema, TextFieldIndexing, TextOptions};
use tantivy::store::Compressor;
use tantivy::termdict::TermDictionary;
use tantivy::tokenizer::TokenizerManager;
use tantivy::{
    Directory, Index, IndexSettings, InvertedIndexReader, SegmentReader, TantivyDocument,
    TantivyError,
};

use super::tokenizer::{TemplateTokenizer, key_prefix};

/// The extensions of the files. The first [`RESIDENT_FILES`] are read whole, the others by range.
pub(super) const EXTENSIONS: [&str; 7] =
    ["json", "term", "store", "fast", "fieldnorm", "idx", "pos"];
pub(super) const RESIDENT_FILES: usize = 5;

/// Opening a segment reads at most this much at either end of a file that is read by range.
pub(super) const FILE_EDGE_BYTES: usize = 256;

const META_FILE: &str = "meta.json";
const ZERO_ID: &str = "00000000-0000-0000-0000-000000000000";
const TOKENIZER: &str = "template";
/// The only field.
const TEMPLATE: Field = Field::from_field_id(0);

/// Determines the initial size of the writer's hash table. It is not a limit.
const WRITER_BYTES: usize = 1 << 20;

/// Builds a segment in memory, on the calling thread.
pub(super) struct SegmentBuilder {
    directory: RamDirectory,
    writer: SingleSegmentIndexWriter,
}

impl SegmentBuilder {
    pub(super) fn new() -> tantivy::Result<SegmentBuilder> {
        let indexing = TextFieldIndexing::default()
            .set_tokenizer(TOKENIZER)
            .set_fieldnorms(false)
            .set_index_option(IndexRecordOption::WithFreqsAndPositions);
        let mut schema = Schema::builder();
        schema.add_text_field("template", TextOptions::default().set_indexing_options(indexing));
        let tokenizers = TokenizerManager::new();
        tokenizers.register(TOKENIZER, TemplateTokenizer::default());
        let settings = IndexSettings {
            docstore_compression: Compressor::None,
            docstore_compress_dedicated_thread: false,
            ..IndexSettings::default()
        };
        let directory = RamDirectory::create();
        let writer = Index::builder()
            .schema(schema.build())
            .tokenizers(tokenizers)
            .settings(settings)
            .single_segment_index_writer(directory.clone(), WRITER_BYTES)?;
        Ok(SegmentBuilder { directory, writer })
    }

    /// Adds the next document.
    pub(super) fn add(&mut self, key: u32, template: &str) -> tantivy::Result<()> {
        let mut document = TantivyDocument::default();
        document.add_text(TEMPLATE, key_prefix(key) + template);
        self.writer.add_document(document)
    }

    /// The files, in the order of [`EXTENSIONS`].
    pub(super) fn finish(self) -> tantivy::Result<Vec<Vec<u8>>> {
        let ids = self.writer.finalize()?.searchable_segment_ids()?;
        let id = ids.first().ok_or_else(no_segment)?.uuid_string();
        let hyphenated = [0..8, 8..12, 12..16, 16..20, 20..32].map(|group| &id[group]).join("-");
        let meta = self.directory.atomic_read(Path::new(META_FILE))?;
        let mut files = vec![String::from_utf8_lossy(&meta).replace(&hyphenated, ZERO_ID).into()];
        for extension in &EXTENSIONS[1..] {
            files.push(self.directory.atomic_read(Path::new(&format!("{id}.{extension}")))?);
        }
        Ok(files)
    }
}

fn no_segment() -> TantivyError {
    TantivyError::InternalError("the text index has no segment".to_owned())
}

/// Opens the dictionary alone, which is enough to find out that a word is absent. `files` are in the
/// order of [`EXTENSIONS`].
pub(super) fn open_dictionary(files: &[FileSlice]) -> Option<TermDictionary> {
    let (footer, file) = Footer::extract_footer(files.get(1)?.clone()).ok()?;
    footer.is_compatible().ok()?;
    TermDictionary::open(CompositeFile::open(&file).ok()?.open_read(TEMPLATE)?).ok()
}

/// Opens the posting lists of a segment whose files are in the order of [`EXTENSIONS`].
pub(super) fn open_postings(files: Vec<FileSlice>) -> tantivy::Result<Arc<InvertedIndexReader>> {
    let segments = Index::open(SegmentDirectory(files))?.searchable_segments()?;
    SegmentReader::open(segments.first().ok_or_else(no_segment)?)?.inverted_index(TEMPLATE)
}

/// Where the posting list of a term lies in the file `idx`, which begins with a number of 8 bytes.
pub(super) const fn postings_range(term: &TermInfo) -> Range<usize> {
    term.postings_range.start.saturating_add(8)..term.postings_range.end.saturating_add(8)
}

/// A read-only directory with the files of one segment.
#[derive(Debug, Clone)]
struct SegmentDirectory(Vec<FileSlice>);

impl Directory for SegmentDirectory {
    fn get_file_handle(&self, path: &Path) -> Result<Arc<dyn FileHandle>, OpenReadError> {
        Ok(Arc::new(self.open_read(path)?))
    }

    fn open_read(&self, path: &Path) -> Result<FileSlice, OpenReadError> {
        let is_file = |extension: &&str| match *extension {
            "json" => path == Path::new(META_FILE),
            other => path.extension().is_some_and(|own| own == other),
        };
        let file = EXTENSIONS.iter().position(is_file).and_then(|at| self.0.get(at));
        file.cloned().ok_or_else(|| OpenReadError::FileDoesNotExist(path.to_owned()))
    }

    fn exists(&self, path: &Path) -> Result<bool, OpenReadError> {
        Ok(self.open_read(path).is_ok())
    }

    fn atomic_read(&self, path: &Path) -> Result<Vec<u8>, OpenReadError> {
        let bytes = self.open_read(path)?.read_bytes();
        Ok(bytes.map_err(|error| OpenReadError::wrap_io_error(error, path.to_owned()))?.to_vec())
    }

    fn delete(&self, path: &Path) -> Result<(), DeleteError> {
        Err(DeleteError::IoError { io_error: Arc::new(read_only()), filepath: path.to_owned() })
    }

    fn open_write(&self, path: &Path) -> Result<WritePtr, OpenWriteError> {
        Err(OpenWriteError::wrap_io_error(read_only(), path.to_owned()))
    }

    fn atomic_write(&self, _: &Path, _: &[u8]) -> io::Result<()> {
        Err(read_only())
    }

    fn sync_directory(&self) -> io::Result<()> {
        Ok(())
    }

    fn watch(&self, _: WatchCallback) -> tantivy::Result<WatchHandle> {
        Ok(WatchHandle::empty())
    }
}

fn read_only() -> io::Error {
    io::ErrorKind::ReadOnlyFilesystem.into()
}
