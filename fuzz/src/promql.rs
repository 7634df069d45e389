//! PromQL: parsing and compilation.

use clew_promql::{EvalGrid, PromqlPlan, SeriesSelector};

use crate::seeds::from_texts;

pub(crate) fn check(data: &[u8]) {
    let Ok(query) = std::str::from_utf8(data) else { return };
    let now = 1_700_000_000_000;
    let _ = SeriesSelector::parse(query);
    let _ = PromqlPlan::new(query, EvalGrid::instant(now));
    let _ = PromqlPlan::new(query, EvalGrid::range(now - 3_600_000, now, 15_000).unwrap());
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    from_texts(&[
        r#"sum by (client, server) (rate(traces_service_graph_request_total{server=~"a|b"}[5m]))"#,
        "histogram_quantile(0.9, sum(rate(traces_spanmetrics_latency_bucket[1h30m])) by (le))",
        "topk(5, increase(a[1d] offset -1w)) / on (x) group_left (y) b @ 1700000000.5",
        "max_over_time((a + b)[1d:1m] @ end()) > bool -1e3 ^ 0x1f % Inf",
        r#"label_replace({__name__="a", b!~'c\x41', "d.e"!=`f`}, "x", "$1", "y", "(.*)") # note"#,
        "clamp(vector(time()), 0, scalar(a)) or absent(b) unless ignoring (c) count without (d) (e)",
    ])
}
