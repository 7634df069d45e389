//! A restored catalog removes nothing until an operator resumes it, and deletions leave neither
//! names nor values behind.

use std::time::Duration;

use clew_catalog::*;
use clew_model::{TenantId, UnixNanos};

use crate::fixtures::*;

const HOUR: Duration = Duration::from_secs(3_600);

/// When the only object is flushed.
pub(crate) const FLUSHED: UnixNanos = hours(1_000);

const fn hours(count: u64) -> UnixNanos {
    UnixNanos(count * 3_600_000_000_000)
}

fn sample_after(age: Duration) -> CompactionOptions {
    let sampling = SamplingAges { common: vec![age], ..SamplingAges::default() };
    CompactionOptions { sampling, ..keep_all() }
}

pub(crate) fn apply<R: CatalogRequest>(
    state: &mut CatalogState,
    at: UnixNanos,
    request: R,
) -> Result<R::Response, CommandError> {
    let outcome = apply_at(state, &request.into_command(), at);
    // Whatever matters has to survive a snapshot.
    let reopened = reopened(state);
    assert_eq!(reopened.retention_pause(), state.retention_pause());
    assert!(reopened.deletions().eq(state.deletions()));
    R::response(outcome)
}

pub(crate) fn only_object() -> ObjectMeta {
    let key = ObjectKey::flush(ShardId(0), Incarnation(1), 5, 1);
    let blocks = vec![block(tenant(0), FLUSHED.0, FLUSHED.0)];
    ObjectMeta { created_at: FLUSHED, data_at: FLUSHED, ..object(key, 0, blocks) }
}

/// A catalog of that level with one object.
pub(crate) fn catalog(level: u32) -> CatalogState {
    let mut state = catalog_with_open_logs(1);
    apply(&mut state, FLUSHED, CommitFlush { object: only_object() }).unwrap();
    apply(&mut state, FLUSHED, RaiseFeatureLevel { to: FeatureLevel(level) }).unwrap();
    assert_eq!(state.objects().len(), 1);
    state
}

pub(crate) fn listing() -> BucketListing {
    BucketListing { present: [only_object().key].into(), ..BucketListing::default() }
}

/// Drops the only object, and confirms that its bytes are gone.
pub(crate) fn delete_only_object(state: &mut CatalogState) {
    let objects = vec![only_object().key];
    apply(state, FLUSHED, DropBlocks { objects: objects.clone(), blocks: Vec::new() }).unwrap();
    apply(state, FLUSHED, ConfirmDeleted { objects }).unwrap();
}

fn restored(level: u32) -> CatalogState {
    restore(Ok(catalog(level)), &listing(), FLUSHED).unwrap().state
}

fn rebuilt() -> CatalogState {
    let (replaces, covers) = Default::default();
    let found =
        vec![DiscoveredObject { object: only_object(), replaces, covers, merge_output_count: 0 }];
    let base = RebuildOptions { cluster: ClusterId([0; 16]), shard_count: Some(1) };
    restore(Err(base), &BucketListing { found, ..listing() }, FLUSHED).unwrap().state
}

#[test]
fn nothing_is_removed_by_age_or_size_until_an_operator_resumes() {
    let by_size = Retention { age: None, bytes: Some(1) };
    let removals = [
        expire_after(HOUR),
        CompactionOptions { retention: by_size, ..keep_all() },
        CompactionOptions { rollups: Some(100 * HOUR), ..expire_after(2 * HOUR) },
        sample_after(HOUR),
    ];
    let now = hours(1_002);
    for mut state in [restored(1), restored(4), restored(5), rebuilt()] {
        let removes = |state: &CatalogState| {
            removals.each_ref().map(|options| {
                state.plan_drops(options, now).is_some() || state.plan_job(options, now).is_some()
            })
        };
        assert_eq!(removes(&state), [false; 4]);
        apply(&mut state, now, RaiseFeatureLevel { to: FeatureLevel(4) }).unwrap();
        assert_eq!(removes(&state), [false; 4]);
        apply(&mut state, now, ResumeRetention).unwrap();
        assert_eq!(removes(&state), [true; 4]);
    }
}

#[test]
fn a_deletion_is_carried_out_during_the_pause_and_samples_nothing() {
    let (mut state, now, options) = (restored(5), hours(1_002), sample_after(HOUR));
    apply(&mut state, now, trace_deletion(2)).unwrap();
    let begin = job_begin(state.plan_job(&options, now).unwrap(), 2, hours(1_003));
    let Ok(JobOutcome::Begun { job }) = apply(&mut state, now, begin) else { panic!("no job") };
    let spec = state.job_spec(job, &options, now).unwrap();
    assert_eq!((spec.deletions.len(), spec.age), (1, Duration::ZERO));
}

#[test]
fn spans_that_expired_during_a_long_pause_leave_their_rollups() {
    let (mut state, now) = (restored(5), hours(1_050));
    let options = CompactionOptions { rollups: Some(100 * HOUR), ..expire_after(HOUR) };
    apply(&mut state, now, ResumeRetention).unwrap();
    let state = reopened(&state);
    assert_eq!(state.plan_drops(&options, now), None);
    assert_eq!(state.plan_job(&options, now).unwrap().level, ROLLUP_LEVEL);
    assert!(state.plan_drops(&options, hours(1_100)).is_some(), "the rollups have expired, too");
}

#[test]
fn spans_that_are_long_overdue_wait_for_their_rollup_job_unless_it_is_given_up() {
    let (mut state, now) = (catalog(5), hours(1_050));
    let options = CompactionOptions { rollups: Some(100 * HOUR), ..expire_after(HOUR) };
    assert_eq!(state.plan_drops(&options, now), None);
    let plan = state.plan_job(&options, now).unwrap();
    assert_eq!(plan.level, ROLLUP_LEVEL);
    let (object, begin) = (plan.inputs[0], job_begin(plan, 2, hours(1_051)));
    let Ok(JobOutcome::Begun { job }) = apply(&mut state, now, begin) else { panic!("no job") };
    let failure = InputFailure { object, count: FAILURE_COUNT_MAX, reason: String::new() };
    apply(&mut state, now, AbandonJob { job, failures: vec![failure] }).unwrap();
    assert_eq!(state.plan_drops(&options, now).unwrap().objects, [object]);
}

#[test]
fn below_level_5_only_a_paused_catalog_is_resumed() {
    let refused = apply(&mut catalog(4), FLUSHED, ResumeRetention);
    assert_eq!(
        refused,
        Err(CommandError::NotYet { needs: FeatureLevel(5), level: FeatureLevel(4) })
    );
    assert_eq!(apply(&mut restored(1), FLUSHED, ResumeRetention), Ok(()));
}

#[test]
fn a_restored_catalog_is_newer_than_every_backup() {
    let newest_backup = restored(5).revision() + 500;
    let again =
        restore(Ok(catalog(5)), &BucketListing { newest_backup, ..listing() }, FLUSHED).unwrap();
    assert!(again.state.revision() > newest_backup);
}

#[test]
fn only_a_setting_that_changes_asks_for_a_backup() {
    let settings = TenantSettings { age: Some(HOUR), bytes: None };
    let limits = TenantLimits { rate_spans: Some(5), ..TenantLimits::default() };
    let slo = |content: &str| crate::fixtures::set_slo(tenant(0), "a", content);
    let sampling = |sampling| SetSampling { tenant: tenant(0), sampling, replaces: None };
    let mut state = catalog(5);
    for command in [
        SetTenant { tenant: tenant(0), settings }.into_command(),
        SetTenant { tenant: tenant(0), settings: TenantSettings::default() }.into_command(),
        sampling(Some(TenantSampling::default())).into_command(),
        sampling(None).into_command(),
        SetTenantLimits { tenant: tenant(0), limits }.into_command(),
        SetTenantLimits { tenant: tenant(0), limits: TenantLimits::default() }.into_command(),
        slo("{}").into_command(),
        slo("").into_command(),
    ] {
        let first = state.revision() + 1;
        for index in [first, first + 1] {
            state.apply(index, &command.encode(FLUSHED));
            assert_eq!(state.settings_revision(), first, "{command:?}");
        }
    }
}

#[test]
fn level_5_erases_the_queries_of_earlier_deletions() {
    let mut state = catalog(4);
    let query = "{ .user = `jo@example.org` }".to_owned();
    apply(&mut state, FLUSHED, DeleteTraces { query, ..trace_deletion(2) }).unwrap();
    let has_query =
        |state: &CatalogState| state.encode().windows(6).any(|bytes| bytes == b"jo@exa");
    assert!(has_query(&state));
    let view = state.view(&[]);
    apply(&mut state, FLUSHED, RaiseFeatureLevel { to: FeatureLevel(5) }).unwrap();
    assert!(!has_query(&state));
    assert_eq!(follow(&view, &state, &[]), state.view(&[]));
}

#[test]
fn deleted_names_are_hidden_in_older_objects_until_these_are_gone() {
    let delete = DeleteSeries {
        tenant: tenant(0),
        name_hashes: vec![9, 0, 9],
        request: RequestId([2; 16]),
        keeps_texts: false,
    };
    assert!(matches!(
        apply(&mut catalog(4), FLUSHED, delete.clone()),
        Err(CommandError::NotYet { .. })
    ));
    let mut state = catalog(5);
    let accepted = apply(&mut state, FLUSHED, delete.clone());
    assert_eq!(apply(&mut state, FLUSHED, delete), accepted);
    let (view, older) = (state.view(&[]), state.objects().next().unwrap().revision);
    assert_eq!(view.deleted_names(&tenant(0), older), [0, 9]);
    assert_eq!(view.deleted_names(&tenant(0), state.revision()), [0u64; 0]);
    assert_eq!(view.deleted_names(&TenantId::single(), older), [0u64; 0]);
    delete_only_object(&mut state);
    let record = state.deletions().next().unwrap();
    assert_eq!((record.done_at, record.named, record.name_hashes()), (Some(FLUSHED), 2, &[][..]));
}
