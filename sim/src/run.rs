//! One run: a cluster, its clients and what goes wrong, from one seed to a report.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use clew_bucket::simulated::SimulatedStore;
use clew_catalog::{CatalogState, ObjectKey};
use clew_distributor::PayloadMode;
use clew_net::rpc::Channel;
use clew_raft::GroupOptions;
use clew_runtime::units::HumanDuration;
use clew_runtime::{Process, Rng, StopToken};
use clew_wiring::Role;

use crate::actors::{ActorStats, ClientActors, QUERY_KINDS, SpeedUpFlag};
use crate::chaos::FaultInjector;
use crate::cluster::SimCluster;
use crate::counts::CountQuery;
use crate::documents::has_documents;
use crate::head_sums::has_head_sums;
use crate::http_client::SimHttpClient;
use crate::incidents::has_incident;
use crate::injected_bugs::triggering_fault;
use crate::invariants::InvariantChecker;
use crate::journal::{EventJournal, PollCounter};
use crate::layout::{ClusterLayout, settings};
use crate::ledger::{SAMPLED_TENANT, SPANS_PER_TRACE, SimLedger};
use crate::log_records::{self, LogLedger, has_logs};
use crate::network::{HostName, SimNetwork};
use crate::node::{NodeEnvironment, SimNode};
use crate::payloads::PayloadScenario;
use crate::pins::{PinLedger, has_pins};
use crate::quiet_period::QuietPeriod;
use crate::restore::{RestoreScenario, has_restore};
use crate::sampled_calls::has_sampled_calls;
use crate::skip_indexes::{find_unused_index, has_value_search};
use crate::slo::has_slo;
use crate::time::{self, ClockSkew, retry};

/// Without faults, all spans are flushed and their rollups merged after this time.
const ROLLUPS_MERGED: Duration = Duration::from_secs(35);

/// Tenants that write.
const TENANTS: usize = 2;

/// How long a writer waits after a batch at most, in milliseconds. Writing costs most of the time
/// of a run, because everything is read at the end. Bugs show because of faults, and there is
/// always enough in progress when one happens.
const WRITE_PAUSE_MAX: u64 = 4_800;

/// How often the rules are checked, and a final query is attempted.
const STEP: Duration = Duration::from_millis(500);

/// How long a new cluster may take to become ready.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);

/// How long the cluster has to settle after the last fault. The last traces are sampled after 100
/// seconds, and the replaced objects are deleted a minute later.
const HEAL_DURATION: Duration = Duration::from_secs(190);

/// How much longer dead objects may stay. After faults, the last merges can come late, and their
/// inputs still get the whole grace period.
const SWEEP_TIMEOUT: Duration = Duration::from_secs(120);

/// Every nth seed uses the production heartbeat interval.
const USUAL_HEARTBEAT: u64 = 10;

/// The heartbeat interval of the other seeds. Most events are heartbeats, which cost time and
/// reveal little.
const SLOW_HEARTBEAT: HumanDuration = HumanDuration(GroupOptions::HEARTBEAT_MAX);

fn heartbeat(options: &SimOptions) -> HumanDuration {
    // Some injected bugs need elections to be noticed.
    if options.seed.is_multiple_of(USUAL_HEARTBEAT) || options.injected_bug.is_some() {
        clew_ingester::IngesterConfig::default().raft_heartbeat
    } else {
        SLOW_HEARTBEAT
    }
}

/// How many times a final query is attempted before it counts as failed.
const FINAL_QUERY_ATTEMPTS: usize = 20;

/// Log entries that a replica may hold when nothing is left to flush: what the group writes for
/// itself.
const ENTRIES_LEFT_MAX: usize = 24;

/// What to run.
#[derive(Debug, Clone)]
pub struct SimOptions {
    /// The source of all randomness.
    pub seed: u64,
    /// How long things go wrong, in virtual time.
    pub chaos: Duration,
    pub layout: ClusterLayout,
    /// With fewer shards, more happens to each.
    pub shards: u32,
    /// Whether writers send each span in a request of its own, all at once, so that distributors
    /// combine them.
    pub bursts: bool,
    /// Whether every event is printed.
    pub print_events: bool,
    /// An injected bug that should be found.
    pub injected_bug: Option<String>,
    /// The faults that happen, by number; all of them if `None`.
    pub only: Option<BTreeSet<u64>>,
}

impl SimOptions {
    /// The usual run of a seed.
    pub fn for_seed(seed: u64) -> SimOptions {
        let chaos = Duration::from_secs(180);
        SimOptions {
            seed,
            chaos,
            layout: ClusterLayout::for_seed(seed),
            shards: 16,
            bursts: seed % 7 == 6,
            print_events: false,
            injected_bug: None,
            only: None,
        }
    }
}

/// The result of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SimReport {
    pub seed: u64,
    /// The hash of all events in order, each with how often tasks had run by then.
    pub hash: u64,
    /// How many events there were.
    pub events: u64,
    /// The next random number.
    pub next_random: u64,
    /// How long it took, in virtual time.
    pub clock: Duration,
    /// How many faults there were, with those that were left out.
    pub faults: u64,
    /// How many requests distributors have combined with others.
    pub combined_requests: u64,
    /// The promises that were broken.
    pub violations: Vec<String>,
    /// The last events.
    pub last: Vec<String>,
    /// A summary of the work done, for the console.
    pub done: String,
}

/// Runs a simulation on this thread.
///
/// # Errors
/// When it could not begin.
pub fn run(options: &SimOptions) -> std::io::Result<SimReport> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_time().start_paused(true);
    let polls = PollCounter::default();
    #[cfg(tokio_unstable)]
    {
        let polls = polls.clone();
        builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&options.seed.to_le_bytes()));
        builder.on_before_task_poll(move |_| polls.count());
    }
    let runtime = builder.build()?;
    if let Some(name) = &options.injected_bug {
        fail::cfg(name.as_str(), "return").map_err(std::io::Error::other)?;
    }
    let report = runtime.block_on(Box::pin(simulate(options, polls)));
    if let Some(name) = &options.injected_bug {
        fail::remove(name.as_str());
    }
    report
}

async fn simulate(options: &SimOptions, polls: PollCounter) -> std::io::Result<SimReport> {
    #[allow(clippy::disallowed_methods, reason = "the beginning of virtual time")]
    let began = tokio::time::Instant::now();
    let clock = time::clock(began, ClockSkew::default());
    let rng = Rng::seeded(options.seed);
    let fork = || Rng::seeded(rng.next_u64());
    let journal = EventJournal::new(clock.clone(), polls, options.print_events);
    let network = SimNetwork::new(clock.clone(), fork(), journal.clone());
    let mut settings = settings(options.layout, options.shards, heartbeat(options));
    // In the other runs, queries and merges have to deal with every retry.
    let drops_retries = !options.seed.is_multiple_of(4) && options.injected_bug.is_none();
    settings.ingester.retry_window = HumanDuration::seconds(if drops_retries { 10 } else { 0 });
    if has_payloads(options) {
        settings.distributor.payloads = PayloadMode::Bucket;
    }
    let env = NodeEnvironment {
        began,
        network: network.clone(),
        store: SimulatedStore::default(),
        settings,
    };
    let cluster = SimCluster::new(options.layout, env, clock.clone(), journal.clone(), fork())?;
    let cluster = Arc::new(cluster);
    let name: HostName = "client".into();
    let actors = ClientActors {
        client: SimHttpClient { name, network, clock: clock.clone() },
        ledger: SimLedger::default(),
        journal: journal.clone(),
        rng: fork(),
        distributors: cluster.nodes_with_role(Role::Distributor).map(SimNode::otlp_addr).collect(),
        queriers: cluster.nodes_with_role(Role::Querier).map(SimNode::http_addr).collect(),
        stats: Arc::default(),
        speed_up: SpeedUpFlag::default(),
        bursts: options.bursts,
    };
    let metastore = cluster.metastore(&actors.client.name).map_err(std::io::Error::other)?;
    let mut simulation = Simulation {
        cluster,
        actors,
        journal,
        metastore,
        invariants: InvariantChecker::default(),
        clock,
    };
    let faults = simulation.execute(options, &fork).await;
    let done = simulation.summary();
    simulation.cluster.end_all().await;
    let (hash, events) = simulation.journal.hash();
    Ok(SimReport {
        seed: options.seed,
        hash,
        events,
        next_random: rng.next_u64(),
        clock: simulation.clock.monotonic(),
        faults,
        combined_requests: *simulation.cluster.combined_requests.lock(),
        violations: simulation.journal.violations(),
        last: simulation.journal.recent_events(),
        done,
    })
}

/// A run under way.
struct Simulation {
    cluster: Arc<SimCluster>,
    actors: ClientActors,
    journal: EventJournal,
    metastore: Channel,
    invariants: InvariantChecker,
    clock: clew_runtime::Clock,
}

impl Simulation {
    /// Returns the number of faults.
    async fn execute(&mut self, options: &SimOptions, fork: &impl Fn() -> Rng) -> u64 {
        for node in self.cluster.present_nodes() {
            self.cluster.start(node);
        }
        if !self.advance(STARTUP_TIMEOUT, |cluster| cluster.unhealthy_nodes().is_empty()).await {
            let late = self.cluster.unhealthy_nodes().join(",");
            self.journal.violation("start", format_args!("not there: {late}"));
            return 0;
        }
        self.journal.record(format_args!("the cluster has come together"));
        if has_slo(options.seed) {
            self.actors.set_slo().await;
        }
        let (clients, stop) = (Process::new(fork()), StopToken::new());
        let with = |rng| ClientActors { rng, ..self.actors.clone() };
        for tenant in 0..TENANTS {
            clients.spawn(with(fork()).write(tenant, WRITE_PAUSE_MAX, stop.clone()));
            clients.spawn(with(fork()).read(stop.clone()));
            clients.spawn(with(fork()).search(stop.clone()));
            clients.spawn(with(fork()).delete(tenant, stop.clone()));
        }
        clients.spawn(with(fork()).stall(0, stop.clone()));
        clients.spawn(with(fork()).watch_dashboard(0, stop.clone()));
        let chaos = FaultInjector {
            cluster: self.cluster.clone(),
            journal: self.journal.clone(),
            rng: fork(),
            process: Process::new(fork()),
            wipes: Arc::default(),
            disk_loss_lock: Arc::default(),
            metastore: self.metastore.clone(),
            has_added_shards: Arc::default(),
            speed_up: self.actors.speed_up.clone(),
            begun: Arc::default(),
            favoured: options.injected_bug.as_deref().and_then(triggering_fault),
        };
        let injection = Box::pin(chaos.clone().run(options.only.clone()));
        drop(chaos.process.spawn(injection));
        clients.spawn(with(fork()).write(SAMPLED_TENANT, 2 * WRITE_PAUSE_MAX, stop.clone()));
        let logs = has_logs(options).then(LogLedger::default);
        if let Some(logs) = &logs {
            clients.spawn(with(fork()).write_logs(logs.clone(), options.chaos, stop.clone()));
        }
        let pins = PinLedger::default();
        if has_pins(options) {
            clients.spawn(with(fork()).pin_traces(pins.clone(), options.chaos));
        }
        self.advance(options.chaos, |_| false).await;
        chaos.heal().await;
        chaos.end_drains().await;
        let faults = chaos.begun.load(Ordering::Relaxed);
        if !self.journal.is_clean() {
            return faults;
        }
        // Clients go on for a while in a healthy cluster.
        self.advance(Duration::from_secs(20), |_| false).await;
        stop.stop();
        let continued = self.actors.find_open_traces();
        self.actors.send_remaining_halves().await;
        self.advance(HEAL_DURATION, |_| false).await;
        clients.kill().await;
        if let Some(logs) = &logs {
            self.advance(log_records::LAST_CHECK, |_| false).await;
            if self.journal.is_clean() {
                self.actors.check_final_logs(logs).await;
            }
        }
        if self.journal.is_clean() {
            self.actors.check_sampled_traces(&continued).await;
            self.actors.check_sampled_counts().await;
            self.actors.check_pins(&pins, &self.cluster).await;
        }
        if let Some(panic) = clients.panicked() {
            self.journal.violation("harness", format_args!("a client panicked: {panic}"));
        }
        if self.journal.is_clean() {
            self.check_final_state(options, &chaos).await;
        }
        if self.journal.is_clean() && has_restore(options.seed, options.layout) {
            let Simulation { cluster, actors, metastore, .. } = &*self;
            Box::pin(RestoreScenario { cluster, actors, metastore }.check()).await;
        } else if self.journal.is_clean() && options.seed.is_multiple_of(2) {
            Box::pin(self.actors.check_busy_flushes(&self.cluster)).await;
            Box::pin(self.actors.check_added_shards(&self.cluster, &self.metastore)).await;
            if has_head_sums(options.seed) {
                Box::pin(self.actors.check_head_sums(&self.cluster)).await;
            }
        }
        if self.journal.is_clean() && has_documents(options.seed) {
            Box::pin(self.actors.check_documents(&self.cluster)).await;
        }
        faults
    }

    /// Advances time and checks all invariants at each step, until a violation, `is_enough` or the
    /// end of `time`. Returns whether `is_enough` was met.
    async fn advance(&mut self, time: Duration, is_enough: impl Fn(&SimCluster) -> bool) -> bool {
        let until = self.clock.monotonic() + time;
        while self.clock.monotonic() < until && self.journal.is_clean() {
            self.clock.sleep(STEP).await;
            self.invariants.check(&self.cluster);
            self.cluster.supervise().await;
            if is_enough(&self.cluster) {
                return true;
            }
        }
        false
    }

    /// The final checks, after the cluster has healed.
    async fn check_final_state(&mut self, options: &SimOptions, chaos: &FaultInjector) {
        let late = self.cluster.unhealthy_nodes();
        if !late.is_empty() {
            self.journal.violation("heal", format_args!("not well: {}", late.join(",")));
            return;
        }
        self.check_all_queries().await;
        let is_swept = |cluster: &SimCluster| {
            cluster.with_newest_catalog(|state| state.dead().next().is_some()) != Some(true)
        };
        if !is_swept(&self.cluster) {
            self.advance(SWEEP_TIMEOUT, is_swept).await;
        }
        self.check_bucket();
        self.check_logs();
        self.check_members();
        if has_slo(options.seed) {
            self.actors.check_slo().await;
        }
        self.check_merged_rollups().await;
        self.check_deletions().await;
        self.actors.check_resent_counts_once().await;
        // Without calls to other nodes, searches take no virtual time, so none of them waits.
        if self.cluster.nodes.len() > 1 {
            for querier in &self.actors.queriers {
                self.actors.check_noisy_tenant(querier).await;
            }
        }
        // Later scenarios restart the nodes, which would hide what they have leaked.
        Box::pin(QuietPeriod { cluster: &self.cluster, actors: &self.actors, chaos }.check()).await;
        if has_payloads(options) {
            let Simulation { cluster, actors, metastore, .. } = &*self;
            Box::pin(PayloadScenario { cluster, actors, metastore }.check()).await;
        }
        Box::pin(self.actors.check_span_parts(&self.cluster)).await;
        Box::pin(self.actors.check_long_outage(&self.cluster)).await;
        if has_sampled_calls(options.seed) {
            Box::pin(self.actors.check_sampled_calls(&self.cluster)).await;
        }
        if has_value_search(options.seed) {
            Box::pin(self.actors.check_value_search(&self.cluster)).await;
        }
        if has_incident(options.seed) {
            Box::pin(self.actors.check_incident(&self.cluster)).await;
            Box::pin(self.actors.check_muted_neighbour(&self.cluster)).await;
            Box::pin(self.actors.check_bucket_outage(&self.cluster)).await;
        }
    }

    /// A new span counts at once, although the rollups of its hour have been merged. Those of the
    /// other tenants stay merged for the next check.
    async fn check_merged_rollups(&self) {
        self.clock.sleep(ROLLUPS_MERGED).await;
        let trace = self.actors.new_trace(0);
        self.actors.send_spans(0, &[trace], 0..SPANS_PER_TRACE).await;
        let (group, querier) =
            (self.actors.ledger.trace_group(trace), self.actors.pick(&self.actors.queriers));
        self.actors.check_count(group, CountQuery::Promql, querier).await;
    }

    /// Deleted traces are no longer counted, although their blocks still contain them.
    async fn check_deletions(&self) {
        for tenant in 0..TENANTS {
            self.actors.delete_settled_traces(tenant).await;
            let mut groups = 0..self.actors.ledger.groups();
            if let Some(group) = groups.find(|at| self.actors.ledger.group_tenant(*at) == tenant) {
                let querier = self.actors.pick(&self.actors.queriers);
                for how in [CountQuery::Tenant, CountQuery::Promql] {
                    self.actors.check_count(group, how, querier).await;
                }
            }
        }
    }

    /// Every acknowledged span is found once, by every way there is.
    async fn check_all_queries(&self) {
        let Simulation { actors, journal, clock, .. } = self;
        let querier = |at: usize| actors.queriers[at % actors.queriers.len()].as_str();
        for index in 0..actors.ledger.len() {
            let read = |attempt| async move {
                actors.check_read(index, querier(index + attempt)).await.then_some(())
            };
            if retry(clock, FINAL_QUERY_ATTEMPTS, STEP, read).await.is_none() {
                let id = actors.ledger.trace(index).hex();
                return journal.violation("heal", format_args!("no complete answer for {id}"));
            }
        }
        for group in 0..actors.ledger.groups() {
            if actors.ledger.group_tenant(group) == SAMPLED_TENANT {
                continue;
            }
            for kind in 0..QUERY_KINDS {
                let ask = |attempt| async move {
                    actors.query_group(group, kind, querier(group + attempt)).await.then_some(())
                };
                if retry(clock, FINAL_QUERY_ATTEMPTS, STEP, ask).await.is_none() {
                    let query = (group, kind);
                    return journal
                        .violation("heal", format_args!("no complete answer to {query:?}"));
                }
            }
        }
    }

    /// The bucket holds what the catalog lists and nothing else.
    fn check_bucket(&self) {
        let there = self.cluster.env.store.sizes();
        let listed = self.cluster.with_newest_catalog(|state| {
            let live = state.objects().map(|object| object.key.to_string());
            let dead = state.dead().map(|dead| dead.object.key.to_string());
            (live.collect::<Vec<_>>(), dead.collect::<Vec<_>>())
        });
        let Some((live, dead)) = listed else { return };
        if let Some(key) = dead.first() {
            let count = dead.len();
            self.journal.violation("P5", format_args!("{count} dead objects are left, as {key}"));
        }
        let unused = |state: &CatalogState| find_unused_index(state, there.keys());
        if let Some(key) = self.cluster.with_newest_catalog(unused).flatten() {
            self.journal.violation("X1", format_args!("{key} has outlived its blocks"));
        }
        let is_block = |key: &&String| {
            let prefixes = [ObjectKey::FLUSH_PREFIX, ObjectKey::COMPACTED_PREFIX];
            prefixes.iter().any(|prefix| key.starts_with(prefix))
        };
        let mut blocks = there.keys().filter(is_block);
        if let Some(key) = blocks.find(|key| !live.contains(key) && !dead.contains(key)) {
            self.journal.violation("P5", format_args!("{key} is in the bucket, unknown"));
        }
        if let Some(key) = live.iter().find(|key| !there.contains_key(*key)) {
            self.journal.violation("P5", format_args!("{key} is not in the bucket"));
        }
    }

    /// Logs have been purged of flushed entries.
    fn check_logs(&self) {
        for node in self.cluster.nodes_with_role(Role::Ingester) {
            let groups = self.cluster.running(node).and_then(|running| {
                let groups = running.server()?.log()?.groups_on_disk().ok()?;
                Some(groups.len().saturating_sub(node.runs(Role::Metastore).into()))
            });
            let (groups, entries) = (groups.unwrap_or(0), node.disk.shard_entries());
            if entries > groups * ENTRIES_LEFT_MAX {
                self.journal.violation(
                    "heal",
                    format_args!("{} has {entries} entries of {groups} groups", node.name),
                );
            }
        }
    }

    /// Every member has the same catalog.
    fn check_members(&self) {
        let members = self.cluster.members();
        let states = members.iter().map(|(_, member)| member.inspect(CatalogState::revision));
        let revisions: Vec<u64> = states.collect();
        let (least, most) = (revisions.iter().min(), revisions.iter().max());
        // A command may be on its way.
        if members.len() < self.cluster.nodes_with_role(Role::Metastore).count()
            || most.zip(least).is_some_and(|(most, least)| most - least > 5)
        {
            self.journal.violation("heal", format_args!("members are at {revisions:?}"));
        }
    }

    fn summary(&self) -> String {
        let ActorStats {
            batches_acked,
            batches_given_up,
            reads_complete,
            reads_partial,
            reads_failed,
            searches_complete,
            searches_partial,
            searches_failed,
            counts_complete,
            counts_partial,
            counts_failed,
            deleted,
            sampled,
        } = *self.actors.stats.lock();
        let catalog =
            self.cluster.with_newest_catalog(|state| (state.revision(), state.objects().len()));
        let (traces, spans) = (self.actors.ledger.len(), self.actors.ledger.acked_spans());
        format!(
            "{batches_acked} batches acked, {batches_given_up} given up, {traces} traces, {spans} spans acked; \
             reads {reads_complete}/{reads_partial}/{reads_failed}, \
             searches {searches_complete}/{searches_partial}/{searches_failed}, \
             counts {counts_complete}/{counts_partial}/{counts_failed} \
             (complete/partial/failed); {deleted} traces deleted, {sampled} found sampled away; catalog {catalog:?}"
        )
    }
}

/// Whether distributors use the bucket whenever it works. Runs have far too few spans for `auto`.
fn has_payloads(options: &SimOptions) -> bool {
    match &options.injected_bug {
        Some(name) => name.contains("payload"),
        None => options.seed % 3 == 1,
    }
}
