//! Recognises what a file is by its first bytes, and removes compression, framing and text
//! encodings, layer by layer.

use std::cell::Cell;
use std::io::{self, Read};

use clew_model::utf8;
use flate2::read::MultiGzDecoder;

use crate::collector::{FilePosition, SpanCollector};
use crate::error::ReadError;
use crate::{json, protobuf, table};

/// The bytes by which a format is recognised.
const HEAD_BYTES: u64 = 1_024;

/// Enough for a compressed file of length-prefixed, compressed messages, which was compressed
/// again.
const LAYERS_MAX: u32 = 5;

/// The windows of zstd that its own command accepts by default, as powers of two.
const ZSTD_WINDOW_LOGS: (u32, u32) = (23, 27);

pub(crate) const UNKNOWN_FORMAT: &str = "the format is unknown: use OTLP in JSON or protobuf, the \
    output of the console exporters of Python and Go, a download from Tempo, Grafana, Jaeger or Zipkin, \
    or a table of `clew export` or ClickHouse with the names of its columns";

/// Begins the colours in a log.
const ESCAPE: u8 = 0x1b;

enum FileLayer {
    Gzip,
    Zstd,
    LengthPrefixed,
    Json,
    Csv,
    Parquet,
    Protobuf,
}

pub(crate) fn read_file(
    input: &mut dyn Read,
    collector: &mut SpanCollector<'_>,
) -> Result<(), ReadError> {
    let decompressed = Cell::new(0);
    read_layer(input, 0, &decompressed, collector)
}

fn read_layer(
    input: &mut dyn Read,
    depth: u32,
    decompressed: &Cell<u64>,
    collector: &mut SpanCollector<'_>,
) -> Result<(), ReadError> {
    if depth > LAYERS_MAX {
        return Err(ReadError::UnknownFormat("it is compressed or framed too many times"));
    }
    let input = CancellableReader { input, is_cancelled: collector.is_cancelled };
    let mut input = utf8::decode_stream(input);
    let mut head = Vec::new();
    input.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
    if head.is_empty() {
        return Ok(());
    }
    let layer = detect_layer(&head).map_err(ReadError::UnknownFormat)?;
    let mut input = head.as_slice().chain(input);
    let bytes_max = collector.limits.decompressed_bytes_max;
    match layer {
        FileLayer::Gzip => {
            let decoder = &mut MultiGzDecoder::new(input);
            let mut input = LimitedDecoder { decoder, decompressed, bytes_max };
            read_layer(&mut input, depth + 1, decompressed, collector)
        }
        FileLayer::Zstd => {
            let decoder = &mut zstd::Decoder::new(input)?;
            let window_log = collector.limits.record_bytes_max.max(1).ilog2();
            decoder.window_log_max(window_log.clamp(ZSTD_WINDOW_LOGS.0, ZSTD_WINDOW_LOGS.1))?;
            let mut input = LimitedDecoder { decoder, decompressed, bytes_max };
            read_layer(&mut input, depth + 1, decompressed, collector)
        }
        FileLayer::LengthPrefixed => read_messages(&mut input, depth + 1, decompressed, collector),
        FileLayer::Json => json::read_documents(&mut input, collector),
        FileLayer::Csv => table::read_csv(&mut input, collector),
        FileLayer::Parquet => table::read_parquet(&mut input, collector),
        FileLayer::Protobuf => protobuf::read_request(&mut input, collector),
    }
}

fn detect_layer(head: &[u8]) -> Result<FileLayer, &'static str> {
    // Protobuf also starts with a line feed, but soon has a tag that is a control character.
    let is_text =
        head.iter().all(|byte| matches!(*byte, ESCAPE | b' '..) || byte.is_ascii_whitespace());
    let text = head.trim_ascii_start();
    match head {
        [0x1f, 0x8b, ..] => Ok(FileLayer::Gzip),
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Ok(FileLayer::Zstd),
        [b'P', b'A', b'R', b'1', ..] => Ok(FileLayer::Parquet),
        [b'P', b'K', 3, 4, ..] => Err("it is a ZIP archive: extract its files first"),
        [b'B', b'Z', b'h', ..] | [0xfd, b'7', b'z', b'X', b'Z', ..] => {
            Err("only gzip and zstd are supported: decompress it first")
        }
        _ if !is_text && head.get(257..262) == Some(b"ustar") && head[99] == 0 => {
            Err("it is a tar archive: extract its files first")
        }
        [0..=8, _, _, _, b'\n' | b'{' | b'[' | 0x28, ..] | [0, 0, 0, 0, ..] => {
            Ok(FileLayer::LengthPrefixed)
        }
        [b'\n', ..] if !is_text => Ok(FileLayer::Protobuf),
        // The NULs of UTF-32 and of unmarked UTF-16.
        [9..=126, 0, _, 0, ..] | [0, _, 0, 9..=126, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            Err(utf8::UNKNOWN_ENCODING)
        }
        _ if json::is_json(text) => Ok(FileLayer::Json),
        _ if table::is_csv(text) => Ok(FileLayer::Csv),
        _ if text.starts_with(b"<") => Err("it is a web page or XML, such as a login page"),
        // A log, or a file that was cut in the middle of a line.
        _ if is_text => Ok(FileLayer::Json),
        _ => Err(UNKNOWN_FORMAT),
    }
}

/// Reads messages that each follow their length, in four bytes, big-endian.
fn read_messages(
    input: &mut dyn Read,
    depth: u32,
    decompressed: &Cell<u64>,
    collector: &mut SpanCollector<'_>,
) -> Result<(), ReadError> {
    for number in 1.. {
        collector.position = FilePosition { message: number, line: 0 };
        let mut length = [0; 4];
        if !read_first_byte(input, &mut length[0])? {
            break;
        }
        input.read_exact(&mut length[1..])?;
        let mut message = (&mut *input).take(u32::from_be_bytes(length).into());
        let result = match read_layer(&mut message, depth, decompressed, collector) {
            Err(ReadError::Stopped) => return Err(ReadError::Stopped),
            Err(error) if decompressed.get() > collector.limits.decompressed_bytes_max => {
                return Err(error);
            }
            result => result,
        };
        io::copy(&mut message, &mut io::sink())?;
        if message.limit() > 0 {
            return Err(ReadError::Truncated);
        }
        if let Err(error) = result {
            collector.skip(error.reason(), 0, error);
        }
    }
    Ok(())
}

/// Reads the first byte of a record, and returns whether there is one.
pub(crate) fn read_first_byte(input: &mut dyn Read, byte: &mut u8) -> io::Result<bool> {
    loop {
        match input.read(std::slice::from_mut(byte)) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            read => return read.map(|count| count > 0),
        }
    }
}

/// Fails once the import is cancelled. Every layer has one, because a few compressed bytes can be
/// the work of seconds.
struct CancellableReader<'a> {
    input: &'a mut dyn Read,
    is_cancelled: &'a dyn Fn() -> bool,
}

impl Read for CancellableReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if (self.is_cancelled)() {
            return Err(io::Error::other(ReadError::Stopped));
        }
        self.input.read(buffer)
    }
}

/// Fails once all decoders of a file together have produced too much.
struct LimitedDecoder<'a> {
    decoder: &'a mut dyn Read,
    decompressed: &'a Cell<u64>,
    bytes_max: u64,
}

impl Read for LimitedDecoder<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.decoder.read(buffer)?;
        self.decompressed.set(self.decompressed.get().saturating_add(count as u64));
        if self.decompressed.get() > self.bytes_max {
            let message = format!("it has more than {} bytes after decompression", self.bytes_max);
            return Err(io::Error::other(message));
        }
        Ok(count)
    }
}
