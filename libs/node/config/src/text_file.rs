//! Reads the files that users save: settings, SLOs, rules, credentials and keys.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use clew_model::utf8;
use clew_runtime::units::ByteSize;

/// Anything larger is the wrong file.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The text of a file, in one of the encodings of [`utf8::decode`].
///
/// # Errors
/// If it cannot be read, is too large, or is in another encoding.
pub fn read_text_file(path: impl AsRef<Path>) -> io::Result<String> {
    read_text(File::open(path)?)
}

/// Like [`read_text_file`], for standard input.
///
/// # Errors
/// Those of [`read_text_file`].
pub fn read_text(input: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    if input.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
        let message = format!("larger than {}", ByteSize(FILE_BYTES_MAX));
        return Err(io::Error::new(ErrorKind::FileTooLarge, message));
    }
    let text =
        utf8::decode(&bytes).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
    Ok(text.into_owned())
}
