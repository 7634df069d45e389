//! `clew demo`: sends the traffic of a simulated shop, and prints the incidents that Clew finds in it.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::time::Duration;

use clew_api::cluster::ClusterStatus;
use clew_api::documents::DocumentKind;
use clew_api::incidents::{IncidentsQuery, IncidentsResponse};
use clew_api::{ApiQuery as _, variant_name};
use clew_client::import::{BatchSender, import_file};
use clew_import::TimeShift;
use clew_runtime::{Clock, TaskSpawner};
use clew_workload::scenario::demo::DemoTraffic;
use reqwest::Method;
use serde_json::json;

use crate::api_client::{ApiClient, NO_PARAMETERS, ui_link};
use crate::cli::{ApiArgs, DemoArgs, ServerArgs};
use crate::import::{HttpTransport, LIMITS, RETRY_LIMITS, describe_failure, print_problems};
use crate::query::QueryCommandError;
use crate::terminal::{escape, print_note};

/// How often live traffic is sent, and incidents are listed.
const EXPORT_INTERVAL: Duration = Duration::from_secs(2);

const STARTUP_POLL_INTERVAL: Duration = Duration::from_millis(100);
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);

/// The name, the endpoint and the latency threshold of each SLO.
const SLOS: [(&str, &str, &str); 2] =
    [("demo-checkout", "POST /checkout", "2s"), ("demo-search", "GET /search", "500ms")];

/// Sends to the server that `args` name, until the process is stopped.
pub async fn run(args: DemoArgs, out: &mut dyn FnMut(&str)) -> Result<(), QueryCommandError> {
    let (api, clock, tasks) = (api_args(&args), Clock::system(), TaskSpawner::new(1));
    let transport = HttpTransport::new(&api, args.otlp_url.as_deref())?;
    let mut client = args.url.as_ref().map(|_| ApiClient::new(&api)).transpose()?;
    let mut sender = BatchSender::new(transport, clock.clone(), RETRY_LIMITS);
    let mut traffic = DemoTraffic::new(args.seed, clock.now_unix());
    let mut send = async || {
        for request in traffic.export(clock.now_unix()).into_iter().filter(|of| !of.is_empty()) {
            let (file, shift) = (Cursor::new(request), TimeShift::default());
            let (report, result) = import_file(&tasks, file, LIMITS, shift, &mut sender).await;
            print_problems("demo", &report);
            result.map_err(|failure| describe_failure(&failure, &api, args.otlp_url.is_some()))?;
        }
        Ok::<_, String>((sender.summary().spans, sender.summary().log_records))
    };
    out("Loading the last hour of a web shop…\n");
    let (spans, logs) = send().await.map_err(|error| {
        format!("{error}\nWithout --url and --otlp-url, `clew demo` starts a server of its own.")
    })?;
    out(&format!("Loaded {spans} spans and {logs} log records.\n"));
    if let Some(client) = &client {
        if let Err(error) = add_documents(client).await {
            print_note(&format!("going on without SLOs and other documents: {error}"));
        }
        out(&format!("Open {}\n", ui_link(&api, "", &[])));
    }
    if args.once {
        return Ok(());
    }
    out("The shop keeps running until you press Ctrl-C. Its incidents appear within seconds.\n\n");
    let mut states = BTreeMap::new();
    loop {
        clock.sleep(EXPORT_INTERVAL).await;
        send().await?;
        if let Some(reader) = &client
            && let Err(error) = print_incidents(reader, &mut states, out).await
        {
            print_note(&format!("no longer listing incidents: {error}"));
            client = None;
        }
    }
}

/// Waits until a new server is ready, and has placed its shards.
pub async fn wait_for_server(args: &DemoArgs) -> Result<(), String> {
    let (api, clock) = (api_args(args), Clock::system());
    let (client, deadline) = (ApiClient::new(&api)?, clock.monotonic() + STARTUP_TIMEOUT);
    let get = |path| client.request(Method::GET, path, NO_PARAMETERS);
    let check = async || {
        client.fetch_text(get("/ready")).await?;
        let ClusterStatus { shards, .. } = client.fetch(get("/status/cluster")).await?;
        let is_formed = shards.iter().all(|shard| shard.healthy) && !shards.is_empty();
        is_formed.then_some(()).ok_or("the server has not placed its shards".to_owned())
    };
    loop {
        match check().await {
            Err(_) if clock.monotonic() < deadline => clock.sleep(STARTUP_POLL_INTERVAL).await,
            result => return result,
        }
    }
}

fn api_args(args: &DemoArgs) -> ApiArgs {
    let server = ServerArgs { url: args.url.clone().unwrap_or_default() };
    ApiArgs { server, caller: args.caller.clone() }
}

/// Adds what a team would have written: SLOs, a board, an alert rule and a marker.
async fn add_documents(client: &ApiClient<'_>) -> Result<(), String> {
    let slos = SLOS.map(|(name, operation, faster_than)| {
        let slo = json!({"service": "frontend", "environment": "production", "operation": operation,
                         "faster_than": faster_than, "target": 99});
        (DocumentKind::Slo, name, slo)
    });
    let failures =
        "{ status = error && kind = server } | count_over_time() by (resource.service.name)";
    let checkout = r#"{ resource.service.name = "frontend" && name = "POST /checkout" }"#;
    let board = json!({"description": "What the shop's team looks at first", "panels": [
        {"title": "Failed requests", "query": failures},
        {"title": "Latency of checkouts", "query": format!("{checkout} | quantile_over_time(duration, .5, .99)")},
        {"title": "Slow traces", "query": "{ kind = server && duration > 1s }"},
    ]});
    let rule = json!({"query": format!("{failures} > 5"), "window": "10m"});
    let marker = json!({"text": "free shipping is on", "type": "flag", "time": "now-40m"});
    let others = [
        (DocumentKind::Board, "demo-shop", board),
        (DocumentKind::AlertRule, "demo-failures", rule),
        (DocumentKind::Marker, "demo-flag", marker),
    ];
    for (kind, name, content) in slos.into_iter().chain(others) {
        let request = client.request(Method::PUT, &kind.path(name), &[("author", "demo")]);
        client.fetch_text(request.body(content.to_string())).await?;
    }
    Ok(())
}

/// Prints the incidents whose state differs from that in `states`.
async fn print_incidents(
    client: &ApiClient<'_>,
    states: &mut BTreeMap<String, String>,
    out: &mut dyn FnMut(&str),
) -> Result<(), String> {
    let request = client.request(Method::GET, IncidentsQuery::PATH, &[("since", "1h")]);
    // A server that is busy or restarts is asked again in the next round.
    let response = client.send(request).await.ok().filter(|of| of.status < 500 && of.status != 429);
    let Some(response) = response else { return Ok(()) };
    let IncidentsResponse { incidents, .. } = client.decode(&response)?;
    let known = std::mem::take(states);
    for incident in incidents {
        let state = variant_name(incident.state);
        if known.get(&incident.id) != Some(&state) {
            out(&format!("  {state:6} {}\n", escape(crate::incidents::headline(&incident))));
        }
        states.insert(incident.id, state);
    }
    Ok(())
}
