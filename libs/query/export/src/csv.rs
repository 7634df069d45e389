//! Writes rows as CSV that is safe to open in a spreadsheet.

use std::borrow::Cow;

use csv::{QuoteStyle, WriterBuilder};

use crate::table::{ExportColumn, ExportValue, format_timestamp};
use crate::writer::ExportError;

/// What a formula starts with. Spreadsheets for East Asian languages also take the full-width forms.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

pub(crate) fn write_header(columns: &[ExportColumn], out: &mut Vec<u8>) -> Result<(), ExportError> {
    write_row(
        &Vec::from_iter(columns.iter().map(|c| ExportValue::Text(c.name.as_str().into()))),
        out,
    )
}

pub(crate) fn write_row(cells: &[ExportValue<'_>], out: &mut Vec<u8>) -> Result<(), ExportError> {
    // Unquoted text could be divided into cells at a semicolon or a tab, with a formula after it.
    let mut writer = WriterBuilder::new()
        .quote_style(QuoteStyle::NonNumeric)
        .buffer_capacity(512)
        .from_writer(out);
    for cell in cells {
        let field = match cell {
            ExportValue::Null => "".into(),
            ExportValue::Text(text) => escape_formula(text),
            ExportValue::Timestamp(nanos, unit) => format_timestamp(*nanos, *unit).into(),
            ExportValue::Double(number) if !number.is_finite() => {
                escape_formula(&number.to_string()).into_owned().into()
            }
            // JSON cells start with a bracket, a brace or a quote.
            ExportValue::Json(_)
            | ExportValue::Int(_)
            | ExportValue::Double(_)
            | ExportValue::Bool(_) => cell.to_json(),
        };
        writer.write_field(field.as_bytes())?;
    }
    writer.write_record(None::<&[u8]>)?;
    Ok(writer.flush().map_err(csv::Error::from)?)
}

/// Puts an apostrophe before text that a spreadsheet might run. Text that starts with an apostrophe
/// gets one too, so that removing the first one always restores the original.
fn escape_formula(text: &str) -> Cow<'_, str> {
    // Spreadsheets may skip such characters before they look for a formula.
    let is_invisible = |c: char| c.is_whitespace() || c.is_control() || c == '\u{feff}';
    let is_formula = text.trim_start_matches(is_invisible).starts_with(FORMULA_STARTS);
    if is_formula && !is_negative_number(text) || text.starts_with(['\'', '\t', '\r', '\n']) {
        return format!("'{text}").into();
    }
    text.into()
}

fn is_negative_number(text: &str) -> bool {
    text.starts_with('-') && text.parse::<f64>().is_ok_and(f64::is_finite)
}
