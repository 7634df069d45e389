//! Writes rows as JSON objects, one per line.

use crate::table::{ExportColumn, ExportValue};

pub(crate) struct JsonLinesWriter {
    /// The names of the columns, as JSON strings.
    keys: Vec<String>,
}

impl JsonLinesWriter {
    pub(crate) fn new(columns: &[ExportColumn]) -> JsonLinesWriter {
        let quote =
            |column: &ExportColumn| serde_json::Value::from(column.name.as_str()).to_string();
        JsonLinesWriter { keys: columns.iter().map(quote).collect() }
    }

    pub(crate) fn write_row(&self, cells: &[ExportValue<'_>], out: &mut Vec<u8>) {
        for (at, (key, cell)) in self.keys.iter().zip(cells).enumerate() {
            out.push(if at == 0 { b'{' } else { b',' });
            out.extend_from_slice(key.as_bytes());
            out.push(b':');
            out.extend_from_slice(cell.to_json().as_bytes());
        }
        out.extend_from_slice(b"}\n");
    }
}
