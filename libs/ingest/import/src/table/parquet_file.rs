//! A table in Parquet. Its schema is at the end, so the whole file is held in memory.

use std::io::Read;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use parquet::basic::Compression;
use parquet::errors::ParquetError;
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::Field;
use serde_json::Value;

use super::{TableLayout, TableRow};
use crate::collector::SpanCollector;
use crate::error::ReadError;
use crate::json::plain::to_text;

pub(crate) fn read_parquet(
    input: &mut dyn Read,
    collector: &mut SpanCollector<'_>,
) -> Result<(), ReadError> {
    if !collector.limits.allows_parquet {
        return Err(ReadError::UnknownFormat("only the command `clew import` reads Parquet"));
    }
    let mut bytes = Vec::new();
    input.read_to_end(&mut bytes)?;
    if !bytes.ends_with(b"PAR1") {
        return Err(ReadError::Truncated);
    }
    let file = contain(|| SerializedFileReader::new(Bytes::from(bytes)))?;
    let fields = file.metadata().file_metadata().schema().get_fields();
    let names = Vec::from_iter(fields.iter().map(|field| field.name()));
    let Some((layout, _)) = TableLayout::closest(&names) else {
        let message = format!("a table with the columns {} has no spans", names.join(", "));
        return Err(ReadError::Malformed(message));
    };
    layout.check_columns(&names, collector).map_err(ReadError::Malformed)?;
    let mut chunks = file.metadata().row_groups().iter().flat_map(|group| group.columns());
    if !chunks.all(|it| matches!(it.compression(), Compression::SNAPPY | Compression::UNCOMPRESSED))
    {
        return Err(ReadError::UnknownFormat(
            "Parquet has to be compressed with Snappy, or not at all",
        ));
    }
    let mut rows = contain(|| file.get_row_iter(None))?;
    while let Some(row) = contain(|| rows.next().transpose())? {
        collector.check_cancelled()?;
        let cells = row.get_column_iter().map(|(name, field)| match (name.as_str(), field) {
            // With fewer digits, a time would be taken for one in a longer unit.
            ("start", Field::Long(nanos)) => ("start", Value::from(format!("{nanos:019}"))),
            (name, field) => (name, to_value(field)),
        });
        layout.add_row(Ok(TableRow::new(layout, cells)), collector)?;
    }
    Ok(())
}

/// The crate panics at some kinds of damage, and at types that it does not support.
fn contain<T>(read: impl FnOnce() -> Result<T, ParquetError>) -> Result<T, ReadError> {
    let result = catch_unwind(AssertUnwindSafe(read))
        .unwrap_or_else(|_| Err(ParquetError::General("it is damaged".to_owned())));
    result.map_err(|error| ReadError::Malformed(error.to_string()))
}

fn to_value(field: &Field) -> Value {
    let time = |nanos: i64| Value::from(format!("{nanos:019}"));
    match field {
        Field::Null => Value::Null,
        Field::Str(text) => text.as_str().into(),
        Field::Bytes(bytes) => String::from_utf8_lossy(bytes.data()).into(),
        Field::Bool(truth) => (*truth).into(),
        Field::Int(number) => (*number).into(),
        Field::Long(number) => (*number).into(),
        Field::ULong(number) => (*number).into(),
        Field::Double(number) => (*number).into(),
        Field::TimestampMillis(millis) => time(millis.saturating_mul(1_000_000)),
        Field::TimestampMicros(micros) => time(micros.saturating_mul(1_000)),
        Field::ListInternal(list) => list.elements().iter().map(to_value).collect(),
        Field::Group(row) => {
            row.get_column_iter().map(|(name, field)| (name.clone(), to_value(field))).collect()
        }
        Field::MapInternal(map) => map
            .entries()
            .iter()
            .map(|(key, value)| (to_text(&to_value(key)), to_value(value)))
            .collect(),
        other => other.to_string().into(),
    }
}
