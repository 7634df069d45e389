//! Options that adapt a table to the program that reads it.

use std::str::FromStr;

use crate::ExportFormat;
use crate::table::{ColumnType, ExtraColumns};

/// How the rows of a table are written.
#[derive(Debug, Clone, Default)]
pub struct TableOptions {
    pub timestamp_unit: TimestampUnit,
    /// Without a byte order mark, Excel reads CSV in the code page of the system.
    pub has_byte_order_mark: bool,
    pub column_types: Vec<ColumnTypeRule>,
}

/// The precision of the column `start`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum TimestampUnit {
    Millis,
    Micros,
    #[default]
    Nanos,
}

/// The type of one selected field (`FIELD=TYPE`), or of all the others (`TYPE`).
#[derive(Debug, Clone)]
pub struct ColumnTypeRule {
    field: Option<String>,
    column_type: ColumnType,
}

/// An option that is unknown, or does not fit the export.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidExportOption(String);

impl TableOptions {
    /// Refuses options that would have no effect.
    pub(crate) fn check(
        &self,
        format: ExportFormat,
        extra: &ExtraColumns,
    ) -> Result<(), InvalidExportOption> {
        let name = format.as_str();
        if self.has_byte_order_mark && format != ExportFormat::Csv {
            return Err(InvalidExportOption(format!("only csv has a byte order mark, not {name}")));
        }
        if matches!(format, ExportFormat::OtlpJson | ExportFormat::OtlpProtobuf)
            && (self.timestamp_unit != TimestampUnit::Nanos || !self.column_types.is_empty())
        {
            return Err(InvalidExportOption(format!(
                "{name} has no timestamp unit and no column types: use parquet, jsonl or csv"
            )));
        }
        let mut fields = self.column_types.iter().filter_map(|rule| rule.field.as_ref());
        match fields.find(|field| !extra.selected.contains(field)) {
            Some(field) => Err(InvalidExportOption(format!(
                "{field:?} has a column type, but the selected fields are {:?}",
                extra.selected
            ))),
            None => Ok(()),
        }
    }

    /// The type of a selected field, unless its values decide.
    pub(crate) fn column_type(&self, field: &str) -> Option<ColumnType> {
        let find = |field| self.column_types.iter().rfind(|rule| rule.field.as_deref() == field);
        find(Some(field)).or_else(|| find(None)).map(|rule| rule.column_type)
    }
}

impl TimestampUnit {
    /// The number of decimals of a second.
    pub(crate) const fn decimals(self) -> u32 {
        match self {
            TimestampUnit::Millis => 3,
            TimestampUnit::Micros => 6,
            TimestampUnit::Nanos => 9,
        }
    }

    /// The whole units in `nanos`.
    pub(crate) const fn truncate(self, nanos: i64) -> i64 {
        nanos / 10_i64.pow(9 - self.decimals())
    }
}

impl FromStr for TimestampUnit {
    type Err = InvalidExportOption;

    fn from_str(name: &str) -> Result<TimestampUnit, InvalidExportOption> {
        match name.trim().to_ascii_lowercase().as_str() {
            "ms" | "millis" | "milliseconds" => Ok(TimestampUnit::Millis),
            "us" | "µs" | "micros" | "microseconds" => Ok(TimestampUnit::Micros),
            "ns" | "nanos" | "nanoseconds" => Ok(TimestampUnit::Nanos),
            _ => Err(InvalidExportOption(format!(
                "{name:?} is not a timestamp unit; use ns, us or ms"
            ))),
        }
    }
}

impl FromStr for ColumnTypeRule {
    type Err = InvalidExportOption;

    fn from_str(rule: &str) -> Result<ColumnTypeRule, InvalidExportOption> {
        let (field, name) = match rule.rsplit_once('=') {
            Some((field, name)) => (Some(field.trim().to_owned()), name),
            None => (None, rule),
        };
        let column_type = match name.trim().to_ascii_lowercase().as_str() {
            "string" | "text" => ColumnType::Text,
            "int" | "integer" => ColumnType::Int,
            "double" | "float" => ColumnType::Double,
            "bool" | "boolean" => ColumnType::Bool,
            "json" => ColumnType::Json,
            _ => {
                return Err(InvalidExportOption(format!(
                    "{name:?} is not a column type; use string, int, double, bool or json"
                )));
            }
        };
        Ok(ColumnTypeRule { field, column_type })
    }
}
