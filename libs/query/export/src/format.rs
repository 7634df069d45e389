//! The formats of exports, and their names.

use std::str::FromStr;

/// Ends the data of an export that failed, followed by the reason. Readers of every format refuse
/// it: it opens a string that JSON and CSV never see closed, a length that OTLP never reaches, and
/// it is not a Parquet footer.
pub const INCOMPLETE_MARKER: &str = "\"clew: the export is incomplete: ";

/// A file format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExportFormat {
    Parquet,
    /// One object per span and line.
    JsonLines,
    Csv,
    /// One `TracesData` per line.
    OtlpJson,
    /// `TracesData` messages, each after its length in four bytes, big-endian.
    OtlpProtobuf,
}

/// A name that stands for no format.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a format; use parquet, jsonl, csv, otlp-json or otlp-proto")]
pub struct UnknownFormat(String);

impl ExportFormat {
    const ALL: [ExportFormat; 5] =
        [Self::OtlpJson, Self::OtlpProtobuf, Self::Parquet, Self::JsonLines, Self::Csv];

    /// The name in requests and on the command line.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Parquet => "parquet",
            Self::JsonLines => "jsonl",
            Self::Csv => "csv",
            Self::OtlpJson => "otlp-json",
            Self::OtlpProtobuf => "otlp-proto",
        }
    }

    pub const fn content_type(self) -> &'static str {
        match self {
            Self::Parquet => "application/vnd.apache.parquet",
            Self::JsonLines | Self::OtlpJson => "application/x-ndjson",
            Self::Csv => "text/csv; charset=utf-8",
            Self::OtlpProtobuf => "application/octet-stream",
        }
    }

    pub const fn is_text(self) -> bool {
        matches!(self, Self::JsonLines | Self::Csv | Self::OtlpJson)
    }

    /// The usual extension of a file, without the leading dot.
    pub const fn extension(self) -> &'static str {
        self.extensions()[0]
    }

    const fn extensions(self) -> &'static [&'static str] {
        match self {
            Self::Parquet => &["parquet", "parq", "pq"],
            Self::JsonLines => &["jsonl", "ndjson", "json"],
            Self::Csv => &["csv"],
            Self::OtlpJson => &["otlp.jsonl", "otlp.ndjson", "otlp.json"],
            Self::OtlpProtobuf => &["otlp.pb", "pb", "binpb", "otlp"],
        }
    }

    /// The format that the extension of a file stands for, in any case.
    pub fn from_file_name(name: &str) -> Option<ExportFormat> {
        let name = name.to_ascii_lowercase();
        let has = |extension: &&str| name.strip_suffix(extension).is_some_and(|s| s.ends_with('.'));
        // OTLP comes first, because its extensions end in those of JSON lines.
        Self::ALL.into_iter().find(|format| format.extensions().iter().any(has))
    }
}

impl FromStr for ExportFormat {
    type Err = UnknownFormat;

    fn from_str(name: &str) -> Result<ExportFormat, UnknownFormat> {
        Ok(match name.trim().to_ascii_lowercase().replace('_', "-").as_str() {
            "parquet" => Self::Parquet,
            "jsonl" | "ndjson" | "json" => Self::JsonLines,
            "csv" => Self::Csv,
            "otlp-json" | "otlp" => Self::OtlpJson,
            "otlp-proto" | "otlp-protobuf" => Self::OtlpProtobuf,
            _ => return Err(UnknownFormat(name.to_owned())),
        })
    }
}
