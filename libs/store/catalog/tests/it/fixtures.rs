//! Catalogs, commands and objects that tests start from.

use std::time::Duration;

use clew_catalog::*;
use clew_model::{TenantId, TraceId, UnixNanos};

/// The address of every node that [`registration`] describes.
pub(crate) const ADDR: &str = "127.0.0.1:9095";

/// Sorted by name.
pub(crate) const TENANTS: [&str; 3] = ["anvil", "bellows", "crucible"];

pub(crate) fn tenant(at: usize) -> TenantId {
    TenantId::parse(TENANTS[at % TENANTS.len()]).unwrap()
}

/// Applies a command at the next revision.
pub(crate) fn apply_at(
    state: &mut CatalogState,
    command: &CatalogCommand,
    at: UnixNanos,
) -> CommandOutcome {
    state.apply(state.revision() + 1, &command.encode(at))
}

/// A catalog of the first level, in which `node-0` has replica 1 and the logs of all shards.
pub(crate) fn catalog_with_open_logs(shard_count: u32) -> CatalogState {
    let register = registration("node-0", RoleSet::ALL);
    let issue = IssueReplicaId { disk: DiskId([0; 16]), node: register.node.clone(), holds: None };
    let mut commands = vec![
        CreateCluster { cluster: ClusterId([0; 16]), shard_count }.into_command(),
        register.into_command(),
        issue.into_command(),
    ];
    commands.extend((0..shard_count).map(|shard| {
        // Tests choose lower IDs for their own requests.
        let request = RequestId([u8::MAX - u8::try_from(shard).unwrap(); 16]);
        let (shard, replicas) = (ShardId(shard), vec![ReplicaId(1)]);
        OpenShardLog { shard, replicas, replaces: None, request }.into_command()
    }));
    let mut state = CatalogState::new();
    for (command, at) in commands.iter().zip(1..) {
        let outcome = apply_at(&mut state, command, UnixNanos(at));
        assert!(!matches!(outcome, CommandOutcome::Refused(_)), "{outcome:?}");
    }
    state
}

/// The catalog after a restart from its snapshot.
pub(crate) fn reopened(state: &CatalogState) -> CatalogState {
    CatalogState::decode(&state.encode()).unwrap()
}

/// Brings a view of the tenants in `scope` up to date, as a reader does.
pub(crate) fn follow(view: &CatalogView, state: &CatalogState, scope: &[TenantId]) -> CatalogView {
    view.with_delta(state.view_delta(scope, None, view.revision, usize::MAX).unwrap())
}

pub(crate) fn registration(node: &str, roles: RoleSet) -> RegisterNode {
    RegisterNode {
        node: NodeId::parse(node).unwrap(),
        addr: ADDR.to_owned(),
        zone: String::new(),
        capacity: 1,
        roles,
        features: FeatureRange::SUPPORTED,
    }
}

/// Deletes the trace `[1; 16]` of the first tenant.
pub(crate) fn trace_deletion(request: u8) -> DeleteTraces {
    DeleteTraces {
        tenant: tenant(0),
        ids: vec![TraceId([1; 16])],
        query: String::new(),
        request: RequestId([request; 16]),
        keeps_texts: false,
        spared_texts: Vec::new(),
    }
}

pub(crate) fn job_begin(plan: PlannedJob, request: u8, expires_at: UnixNanos) -> BeginJob {
    let (worker, request) = ("w".to_owned(), RequestId([request; 16]));
    BeginJob { inputs: plan.inputs, level: plan.level, worker, request, expires_at }
}

/// Replaces all inputs of a job.
pub(crate) fn job_commit(job: JobId, outputs: Vec<ObjectMeta>) -> CommitJob {
    let (kept, removed) = (Vec::new(), Vec::new());
    CommitJob { job, outputs, kept, removed, sampled: Duration::ZERO, orphan_check: None }
}

/// The first 100 bytes of an object, with one span.
pub(crate) fn block(tenant: TenantId, min_time: u64, max_time: u64) -> TenantBlock {
    TenantBlock {
        tenant,
        offset: 0,
        length: 100,
        tail_length: 10,
        min_time: UnixNanos(min_time),
        max_time: UnixNanos(max_time),
        spans: 1,
        traces: 1,
        splits: 0,
        ids: None,
        logs: None,
    }
}

/// A flush of the entries after `from`, or the output of a first merge, with 100 bytes per block.
pub(crate) fn object(key: ObjectKey, from: u64, tenants: Vec<TenantBlock>) -> ObjectMeta {
    let through = key.flushed().map(|(_, index)| LogPosition { term: 1, leader: 1, index });
    ObjectMeta {
        key,
        size: 100 * tenants.len().max(1) as u64,
        from,
        through: through.unwrap_or_default(),
        level: u32::from(through.is_none()),
        created_at: UnixNanos(0),
        data_at: UnixNanos(0),
        revision: 0,
        tenants,
    }
}

/// Options under which nothing is ever removed.
pub(crate) fn keep_all() -> CompactionOptions {
    CompactionOptions {
        fan_in: 3,
        input_bytes_max: 10_000,
        levels: 2,
        window: Duration::from_secs(60),
        settle: Duration::from_secs(5),
        own_object_bytes: 5_000,
        retention: Retention::default(),
        rollups: None,
        sampling: SamplingAges::default(),
        lease: Duration::from_secs(30),
        deletion_delay: Duration::ZERO,
        grace: Duration::ZERO,
        horizon: Duration::from_secs(60),
    }
}

pub(crate) fn expire_after(age: Duration) -> CompactionOptions {
    CompactionOptions { retention: Retention { age: Some(age), bytes: None }, ..keep_all() }
}

/// The command for an SLO that every feature level with SLOs takes.
pub(crate) fn set_slo(
    tenant: clew_model::TenantId,
    name: &str,
    content: &str,
) -> clew_catalog::SetDocument {
    let kind = clew_catalog::DocumentKind::Slo;
    let key = clew_catalog::DocumentKey { tenant, kind, name: name.to_owned() };
    clew_catalog::SetDocument {
        key,
        content: content.to_owned(),
        author: String::new(),
        replaces: None,
    }
}
