//! Finds an exact match with as many results as a text search has, to compare their costs.

use super::answers::parse_rows;
use super::session::ClickHouseSession;
use crate::error::LoadtestError;
use crate::expect::quote_traceql;

/// Attributes whose values are in anything from one trace to all of them.
const KEYS: [&str; 7] = [
    "user.id",
    "db.sql.table",
    "http.route",
    "code.function",
    "server.address",
    "thread.name",
    "url.scheme",
];
/// Values in fewer traces are used only once, because Clew caches the rows of rare values. There
/// are too few of the others for that.
const REUSED_TRACES_MIN: u64 = 500;

/// Conditions for equality, each with the number of its traces.
pub(super) struct ExactMatches {
    /// In ascending order of traces.
    conditions: Vec<(String, u64)>,
    absent_values: u64,
}

impl ExactMatches {
    pub(super) async fn load(session: &mut ClickHouseSession) -> Result<Self, LoadtestError> {
        let mut conditions = Vec::new();
        for key in KEYS {
            let sql = format!(
                "SELECT SpanAttributes['{key}'] AS value, uniqExact(TraceId) FROM otel_traces \
                 WHERE value != '' GROUP BY value ORDER BY value"
            );
            let values = parse_rows(session.execute(&sql).await?.rows).into_iter().flatten();
            let condition = |value: &str| format!("span.{key} = {}", quote_traceql(value));
            conditions.extend(values.map(|(value, traces)| (condition(&value), traces)));
        }
        conditions.sort_by_key(|(_, traces)| *traces);
        Ok(ExactMatches { conditions, absent_values: 0 })
    }

    /// The query with the fewest traces that has at least `traces`, or else the one with the most.
    pub(super) fn next_query(&mut self, traces: u64) -> String {
        let position = self.conditions.partition_point(|(_, found)| *found < traces);
        let position = position.min(self.conditions.len().saturating_sub(1));
        let condition = match self.conditions.get(position).filter(|_| traces > 0) {
            Some((condition, REUSED_TRACES_MIN..)) => condition.clone(),
            Some(_) => self.conditions.remove(position).0,
            None => {
                self.absent_values += 1;
                format!("span.request.id = \"absent{:04}\"", self.absent_values)
            }
        };
        format!("{{ {condition} }}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_closest_value_is_used_and_rare_ones_only_once() {
        let conditions = [("a", 1), ("b", 3), ("c", 4), ("d", 900), ("e", 2000)];
        let conditions = conditions.map(|(name, traces)| (name.to_owned(), traces)).to_vec();
        let mut matches = ExactMatches { conditions, absent_values: 0 };
        let queries = [2, 2, 900, 900, 5000].map(|traces| matches.next_query(traces));
        assert_eq!(queries, ["{ b }", "{ c }", "{ d }", "{ d }", "{ e }"]);
        let absent = [0, 0].map(|traces| matches.next_query(traces));
        assert!(absent[0].contains("absent") && absent[0] != absent[1]);
    }
}
