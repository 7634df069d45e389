//! Tables with a row per span, in JSON, CSV or Parquet. The names of the columns tell who wrote them.

mod clickhouse;
mod csv_file;
mod export;
mod parquet_file;
mod row;

pub(crate) use self::csv_file::{is_csv, read_csv};
pub(crate) use self::parquet_file::read_parquet;
pub(crate) use self::row::{TableRow, parse_nested};
use crate::collector::SpanCollector;
use crate::error::ReadError;
use crate::grafana;
use crate::signature::SpanSignature;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TableLayout {
    /// That of `clew export`.
    Export,
    /// `otel_traces`, as the collector's exporter for ClickHouse writes it.
    ClickHouse,
    Grafana,
}

impl TableLayout {
    /// The layout that has most of these columns, and their number.
    pub(crate) fn closest(names: &[&str]) -> Option<(TableLayout, usize)> {
        let all = [TableLayout::Grafana, TableLayout::ClickHouse, TableLayout::Export].into_iter();
        all.filter_map(|layout| Some((layout, layout.signature().resemblance(names)?)))
            .max_by_key(|(_, shared)| *shared)
    }

    pub(crate) const fn signature(self) -> &'static SpanSignature {
        match self {
            TableLayout::Export => &export::SIGNATURE,
            TableLayout::ClickHouse => &clickhouse::SIGNATURE,
            TableLayout::Grafana => &grafana::SIGNATURE,
        }
    }

    /// Refuses a table whose rows are no spans, and warns if they are not whole.
    pub(crate) fn check_columns(
        self,
        names: &[&str],
        collector: &mut SpanCollector<'_>,
    ) -> Result<(), String> {
        self.signature().check(names)?;
        let expected: &[&'static str] = match self {
            TableLayout::Export => &export::EXPECTED_COLUMNS,
            TableLayout::ClickHouse => &clickhouse::EXPECTED_COLUMNS,
            TableLayout::Grafana => &[],
        };
        let absent = self.signature().absent(expected, names);
        if !absent.is_empty() {
            let message = format!("the spans are not whole: the table lacks {}", absent.join(", "));
            collector.warn("missing_columns", message);
        }
        Ok(())
    }

    pub(crate) fn add_row(
        self,
        row: Result<TableRow, String>,
        collector: &mut SpanCollector<'_>,
    ) -> Result<(), ReadError> {
        match self {
            TableLayout::Export => {
                let request = row.and_then(|row| export::to_otlp(&row, collector));
                collector.add_span("Clew table", request)
            }
            TableLayout::ClickHouse => {
                let request = row.and_then(|row| clickhouse::to_otlp(&row, collector));
                collector.add_span("ClickHouse table", request)
            }
            TableLayout::Grafana => grafana::add_row("Grafana CSV", row, collector),
        }
    }
}
