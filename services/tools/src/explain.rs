//! `clew explain`: runs a query on a server and shows its plan.

use clew_traceql::ast::QueryBody;
use reqwest::{Method, Url};
use serde_json::Value;

use crate::cli::{ApiArgs, ExplainArgs};
use crate::http_client;

/// Maximum size of a response, in bytes.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// The columns of the table of steps: title, and field in the response.
const COLUMNS: [(&str, &str); 9] = [
    ("places", "places"),
    ("candidates", "candidates"),
    ("kept", "kept"),
    ("traces", "inspectedTraces"),
    ("spans", "inspectedSpans"),
    ("bytes", "inspectedBytes"),
    ("reads", "reads"),
    ("read bytes", "readBytes"),
    ("micros", "micros"),
];

/// Returns the plan and the steps as text.
pub async fn run(explain: ExplainArgs) -> Result<String, String> {
    let url = request_url(&explain)?;
    let ApiArgs { url: addr, caller } = &explain.api;
    let response = http_client::send_request(Method::GET, url, caller, RESPONSE_BYTES_MAX).await;
    let response = response.map_err(|error| format!("{addr}: {error}"))?;
    if response.status != 200 {
        return Err(format!("{addr}: {}", response.describe_error(caller)));
    }
    let response: Value =
        serde_json::from_slice(&response.body).map_err(|error| error.to_string())?;
    format_explanation(&response).ok_or_else(|| "this server cannot explain queries".to_owned())
}

fn request_url(explain: &ExplainArgs) -> Result<Url, String> {
    let limit = explain.limit.to_string();
    let mut parameters = vec![("explain", "true"), ("q", &*explain.query)];
    parameters.extend(explain.since.as_deref().map(|since| ("since", since)));
    // The server says what is wrong with a query.
    let parsed = clew_traceql::parse(&explain.query);
    let path = if parsed.is_ok_and(|query| matches!(query.body, QueryBody::Metrics(_))) {
        "/api/metrics/query_range"
    } else {
        parameters.extend([("spss", "0"), ("limit", &*limit)]);
        "/api/search"
    };
    Ok(http_client::join_path(&http_client::url("--url", &explain.api.url)?, path, &parameters))
}

/// Formats the explanation in a response, if it has one.
fn format_explanation(response: &Value) -> Option<String> {
    let explanation = response.get("explain")?;
    let mut out = format!("{}\n\n", explanation.get("query")?.as_str()?);
    for line in explanation.get("plan")?.as_array()? {
        out.push_str(&format!("- {}\n", line.as_str()?));
    }
    let found = ["series", "traces"].into_iter().find_map(|name| {
        let found = response.get(name)?.as_array()?;
        Some(format!("{} {name}", found.len()))
    });
    out.push_str(&format!("\n{:<22}", "step"));
    for (title, _) in COLUMNS {
        out.push_str(&format!(" {title:>11}"));
    }
    for step in explanation.get("steps")?.as_array()? {
        out.push_str(&format!("\n{:<22}", step.get("step")?.as_str()?));
        for (_, key) in COLUMNS {
            out.push_str(&format!(" {:>11}", step.get(key)?.as_u64()?));
        }
    }
    out.push_str(&format!("\n\n{}\n", found.as_deref().unwrap_or("0 traces")));
    if let Some(message) = response.get("message").and_then(Value::as_str) {
        out.push_str(&format!("PARTIAL: {message}\n"));
    }
    Some(out)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cli::CallerArgs;

    #[test]
    fn an_explanation_becomes_a_table() {
        let mut step = json!({ "step": "search blocks" });
        for (number, (_, key)) in COLUMNS.iter().enumerate() {
            step[*key] = json!(number);
        }
        let response = json!({
            "traces": [{}],
            "explain": { "query": "{ }", "plan": ["look"], "steps": [step] }
        });
        let text = format_explanation(&response).unwrap();
        assert!(text.starts_with("{ }\n\n- look\n\nstep"), "{text}");
        assert!(text.contains("search blocks                    0           1"), "{text}");
        assert!(text.ends_with("\n\n1 traces\n"), "{text}");
        assert_eq!(format_explanation(&json!({ "traces": [] })), None);
        let response = json!({
            "series": [{}, {}],
            "explain": { "query": "{ } | rate()", "plan": [], "steps": [] }
        });
        assert!(format_explanation(&response).unwrap().ends_with("\n\n2 series\n"));
    }

    #[test]
    fn queries_are_escaped() {
        let explain = ExplainArgs {
            query: "{ .a = \"ü\" }".to_owned(),
            api: ApiArgs { url: "http://h:1/".to_owned(), caller: CallerArgs::default() },
            limit: 5,
            since: Some("1h".to_owned()),
        };
        assert_eq!(
            request_url(&explain).unwrap().as_str(),
            "http://h:1/api/search?explain=true&q=%7B+.a+%3D+%22%C3%BC%22+%7D&since=1h&spss=0&limit=5"
        );
        let counts =
            ExplainArgs { query: "{ } | rate()".to_owned(), since: None, ..explain.clone() };
        assert_eq!(
            request_url(&counts).unwrap().as_str(),
            "http://h:1/api/metrics/query_range?explain=true&q=%7B+%7D+%7C+rate%28%29"
        );
        let api = ApiArgs { url: "ftp://h".to_owned(), caller: CallerArgs::default() };
        let wrong = ExplainArgs { api, ..explain };
        assert!(request_url(&wrong).is_err());
    }
}
