//! Text tables whose columns are as wide as their contents.

use console::{Alignment, measure_text_width, pad_str};

/// The header and the rows, one per line, with two spaces between columns.
pub fn format_table<const N: usize>(header: [&str; N], rows: &[[String; N]]) -> String {
    let header = header.map(str::to_owned);
    format_rows(&std::iter::once(&header).chain(rows).collect::<Vec<_>>())
}

/// The same for columns that are only known at run time. The first row is the header.
pub fn format_rows(rows: &[impl AsRef<[String]>]) -> String {
    let mut widths = vec![0; rows.first().map_or(0, |header| header.as_ref().len())];
    for (column, cell) in rows.iter().flat_map(|row| row.as_ref().iter().enumerate()) {
        if let Some(width) = widths.get_mut(column) {
            *width = measure_text_width(cell).max(*width);
        }
    }
    let format_line = |cells: &[String]| {
        let cells = cells.iter().zip(&widths);
        let padded = cells.map(|(cell, width)| pad_str(cell, *width, Alignment::Left, None));
        padded.collect::<Vec<_>>().join("  ").trim_end().to_owned() + "\n"
    };
    rows.iter().map(|row| format_line(row.as_ref())).collect()
}
