//! Sends the metrics of the Prometheus API to a receiver by remote write. For each tenant, one
//! querier at a time does this. See `docs/design/remote-write.md`.

mod counters;
mod examples;
mod message;
mod outbox;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_model::TenantId;
use clew_node::{Backoff, Problem, Stop};
use clew_promql::{Grid, Row, Value};
use clew_rollup::{Families, Family, Minute, Wanted};
use futures::future::join_all;
use http::{HeaderMap, HeaderValue, header};

use self::counters::{Counters, RECENT};
use self::message::{Sample, TimeSeries, labels_of};
use self::outbox::Outbox;
use crate::config::RemoteWriteConfig;
use crate::http::{Api, evaluated};
use crate::outside::Outside;

/// A querier that is silent for this long loses the duty.
const HELD_FOR: Duration = Duration::from_secs(45);

/// How often a querier renews its duty.
const HELD_AGAIN: Duration = Duration::from_secs(15);

/// How long after the end of a minute it is sent. Most spans have arrived by then.
const SETTLED: Duration = Duration::from_secs(30);

/// Delays after failures.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), HELD_AGAIN);

/// How long a receiver may take to respond.
const ANSWERED_WITHIN: Duration = Duration::from_secs(20);

/// How many times an incomplete minute is read again before it is sent as it is.
const PARTIAL_MAX: u32 = 8;

const MINUTE_SECONDS: u64 = 60;
const MINUTE_MILLIS: i64 = 60_000;

/// Selects all series of SLOs.
const SLO_SERIES: &str = "{__name__=~\"slo:.+|sloth_slo_info\"}";

/// Sends metrics until `stop`, if there is a receiver.
pub(crate) async fn run(api: &Arc<Api>, outside: Option<Arc<dyn Outside>>, stop: &Stop) {
    let config = &api.config.remote_write;
    let Some(outside) = outside.filter(|_| !config.url.is_empty()) else { return };
    let tenants = match api.config.multitenancy_enabled {
        false => vec![TenantId::single()],
        // The names were validated with the settings.
        true => config.tenants.iter().filter_map(|name| TenantId::parse(name).ok()).collect(),
    };
    let senders = tenants.into_iter().map(|tenant| {
        let sender = Sender {
            api: Arc::clone(api),
            outside: Arc::clone(&outside),
            headers: headers(config, api.config.multitenancy_enabled.then_some(&tenant)),
            duty: format!("remote-write/{tenant}"),
            tenant,
            turn: None,
            failures: 0,
        };
        sender.run(stop)
    });
    join_all(senders).await;
}

fn headers(config: &RemoteWriteConfig, tenant: Option<&TenantId>) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf"));
    headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("snappy"));
    let version = HeaderValue::from_static("0.1.0");
    headers.insert("x-prometheus-remote-write-version", version);
    if let Ok(mut value) = HeaderValue::from_str(config.authorization.reveal())
        && !value.is_empty()
    {
        value.set_sensitive(true);
        headers.insert(header::AUTHORIZATION, value);
    }
    if let Some(tenant) = tenant.and_then(|tenant| HeaderValue::from_str(tenant.as_str()).ok()) {
        headers.insert("x-scope-orgid", tenant);
    }
    headers
}

/// Sends the metrics of one tenant while it has the duty.
struct Sender {
    api: Arc<Api>,
    outside: Arc<dyn Outside>,
    tenant: TenantId,
    headers: HeaderMap,
    duty: String,
    turn: Option<Turn>,
    /// In a row.
    failures: u32,
}

/// The state while this querier has the duty.
struct Turn {
    /// The first minute that is counted.
    first: Minute,
    /// The next minute to send.
    next: Minute,
    counters: Counters,
    /// What is left of that minute, once it has been read.
    outbox: Option<Outbox>,
    /// When the duty was last renewed, on the monotonic clock.
    held_at: Duration,
    /// Whether the catalog knows the next minute.
    is_told: bool,
}

/// The receiver's response.
enum Answer {
    /// The request was accepted, or will never be.
    Done,
    /// The receiver already has samples for this time.
    Known,
}

impl Sender {
    async fn run(mut self, stop: &Stop) {
        while !stop.is_stopped() {
            let pause = match self.step().await {
                Ok(pause) => {
                    self.failures = 0;
                    pause
                }
                Err(problem) => self.note(&problem),
            };
            if stop.or(self.api.deps.clock.sleep(pause)).await.is_none() {
                break;
            }
        }
        if let Some(turn) = &self.turn {
            // Release the duty, so that another querier can continue immediately.
            let _ = self.api.root.hold_duty(&self.duty, Duration::ZERO, progress(turn)).await;
        }
    }

    /// Logs a failure, and returns how long to wait.
    fn note(&mut self, problem: &Problem) -> Duration {
        let (tenant, failures) = (&self.tenant, self.failures);
        if failures.is_power_of_two() || failures == 0 {
            tracing::warn!(%tenant, failures, reason = %problem.message, "remote write failed, trying again later");
        }
        let pause = BACKOFF.delay(failures);
        self.failures = failures.saturating_add(1);
        pause
    }

    /// Takes the next step, and returns how long to wait after it.
    async fn step(&mut self) -> Result<Duration, Problem> {
        if !self.has_duty().await? {
            return Ok(HELD_AGAIN);
        }
        let Some(mut turn) = self.turn.take() else { return Ok(HELD_AGAIN) };
        let step = self.send(&mut turn).await;
        self.turn = Some(turn);
        step
    }

    /// Takes or renews the duty.
    async fn has_duty(&mut self) -> Result<bool, Problem> {
        let clock = &self.api.deps.clock;
        let now = clock.monotonic();
        let is_held = |turn: &Turn| turn.is_told && now.saturating_sub(turn.held_at) < HELD_AGAIN;
        if self.turn.as_ref().is_some_and(is_held) {
            return Ok(true);
        }
        let known = self.turn.as_ref().map_or(0, progress);
        let Some(known) = self.api.root.hold_duty(&self.duty, HELD_FOR, known).await? else {
            self.turn = None;
            return Ok(false);
        };
        // While this querier was paused, another one may have sent further minutes.
        self.turn.take_if(|turn| progress(turn) < known);
        match &mut self.turn {
            Some(turn) => (turn.held_at, turn.is_told) = (now, true),
            None => {
                let this_minute = clock.now_unix().as_seconds() / MINUTE_SECONDS;
                let next = if known == 0 { this_minute } else { known };
                let next = Minute::try_from(next).unwrap_or(Minute::MAX);
                tracing::info!(tenant = %self.tenant, "this node now sends the tenant's metrics by remote write");
                let counters = Counters::default();
                // If nobody has sent metrics before, the catalog does not know the first minute
                // yet.
                let (outbox, held_at, is_told) = (None, now, known != 0);
                self.turn = Some(Turn { first: next, next, counters, outbox, held_at, is_told });
            }
        }
        Ok(true)
    }

    /// Sends one request, or waits for the end of the next minute.
    async fn send(&mut self, turn: &mut Turn) -> Result<Duration, Problem> {
        let now = Duration::from_nanos(self.api.deps.clock.now_unix().0);
        let due = Duration::from_secs((u64::from(turn.next) + 1) * MINUTE_SECONDS) + SETTLED;
        if now < due {
            return Ok((due - now).min(HELD_AGAIN));
        }
        let outbox = match turn.outbox.take() {
            Some(outbox) => outbox,
            None => self.read(turn).await?,
        };
        let outbox = turn.outbox.insert(outbox);
        if let Some(series) = outbox.request() {
            match self.post(message::body(series)).await? {
                // The previous querier sent some of the minute, and stopped before it reported
                // that.
                Answer::Known if turn.next == turn.first => outbox.known(),
                Answer::Known | Answer::Done => outbox.done(),
            }
            return Ok(Duration::ZERO);
        }
        turn.next = turn.next.saturating_add(1);
        if turn.outbox.take().is_some_and(|outbox| outbox.overlaps()) {
            // Some series still end with the counters of the previous querier, and need their zero.
            (turn.first, turn.counters) = (turn.next, Counters::default());
        }
        // The catalog has to know the progress before another querier takes over.
        turn.is_told = false;
        let lag = now.saturating_sub(due).as_secs();
        self.api.metrics.remote_write_lag.set(i64::try_from(lag).unwrap_or(i64::MAX));
        Ok(Duration::ZERO)
    }

    /// Reads the next minute.
    async fn read(&self, turn: &mut Turn) -> Result<Outbox, Problem> {
        let minutes = turn.first.max((turn.next + 1).saturating_sub(RECENT))..turn.next + 1;
        let families = Families::of(&[Family::Operations, Family::Calls]);
        let wanted = Wanted { minutes, families, ..Wanted::ALL };
        let tenants = std::slice::from_ref(&self.tenant);
        let read = self.api.deps.reads.root(self.tenant.as_str(), async {
            let answer = self.api.root.rollups(tenants, &wanted).await?;
            match answer.missing.message() {
                Some(message) if self.failures < PARTIAL_MAX => {
                    Err(Problem::new(clew_model::ErrorKind::Unavailable, "partial", message))
                }
                _ => Ok(answer.value),
            }
        });
        let read = Box::pin(read).await?;
        let slos = self.api.deps.reads.root(self.tenant.as_str(), self.slos(turn.next));
        let slos = Box::pin(slos).await?;
        // Nothing may fail from here on, because the first sample of a counter is only created
        // once.
        turn.counters.connector_names = self.api.config.remote_write.connector_names;
        let mut series = turn.counters.count(turn.next, &read.rollup);
        examples::add(&self.api, tenants, turn.next, &mut series).await;
        let series = series.into_iter().map(|(_, series)| series);
        Ok(Outbox::new(series.chain(slos).collect()))
    }

    /// The series of SLOs at the end of a minute.
    async fn slos(&self, minute: Minute) -> Result<Vec<TimeSeries>, Problem> {
        let tenants = std::slice::from_ref(&self.tenant);
        if self.api.objectives(tenants).await.is_empty() {
            return Ok(Vec::new());
        }
        let timestamp = (i64::from(minute) + 1) * MINUTE_MILLIS;
        let grid = Grid::instant(timestamp);
        let query = SLO_SERIES.to_owned();
        let evaluated =
            evaluated(&self.api, tenants, &self.api.config.query, query, grid, |_| Ok(()));
        let evaluated = evaluated.await;
        let evaluated = evaluated.map_err(|fault| {
            Problem::new(clew_model::ErrorKind::Unavailable, "slo_series", fault.message)
        })?;
        let Value::Vector(rows) = evaluated.value else { return Ok(Vec::new()) };
        let series = |row: Row| {
            let value = row.values.first().copied().flatten()?;
            let samples = vec![Sample { value, timestamp }];
            Some(TimeSeries { labels: labels_of(&row.labels), samples, exemplars: Vec::new() })
        };
        Ok(rows.into_iter().filter_map(series).collect())
    }

    async fn post(&self, body: Bytes) -> Result<Answer, Problem> {
        let unavailable =
            |message: String| Problem::new(clew_model::ErrorKind::Unavailable, "receiver", message);
        let (url, clock) = (&self.api.config.remote_write.url, &self.api.deps.clock);
        let post = self.outside.post(url, self.headers.clone(), body);
        let count = |result: &str| {
            self.api.metrics.remote_write.with_label_values(&[result]).inc();
        };
        let posted = clock.timeout(ANSWERED_WITHIN, post).await;
        let posted = match posted.unwrap_or_else(|| Err("no answer".to_owned())) {
            Ok(posted) => posted,
            Err(reason) => {
                count("failed");
                return Err(unavailable(reason));
            }
        };
        if posted.status.is_success() {
            count("sent");
            return Ok(Answer::Done);
        }
        let why = format!("{}: {}", posted.status, posted.text);
        if posted.is_temporary() {
            count("failed");
            return Err(unavailable(why));
        }
        count("refused");
        let is_known = ["out of order", "out-of-order", "duplicate"];
        if is_known.iter().any(|words| posted.text.contains(words)) {
            return Ok(Answer::Known);
        }
        tracing::warn!(tenant = %self.tenant, reason = why, "the receiver rejected metrics, which are now lost");
        Ok(Answer::Done)
    }
}

/// The first minute that has not been sent. 0 means that nobody has had the duty yet.
fn progress(turn: &Turn) -> u64 {
    u64::from(turn.next)
}
