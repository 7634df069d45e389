//! Property tests of compaction, retention and deletion: under any interleaving, the live objects
//! contain everything that was flushed and not dropped, exactly once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clew_catalog::*;
use clew_model::{TenantId, TraceId, UnixNanos};
use clew_test_features::sampled_cases;
use proptest::prelude::*;

use crate::fixtures::*;

const SECOND: u64 = 1_000_000_000;

fn options() -> CompactionOptions {
    CompactionOptions {
        deletion_delay: Duration::from_secs(10),
        grace: Duration::from_secs(20),
        ..expire_after(Duration::from_secs(400))
    }
}

/// The data of one tenant in one flush: the smallest unit that can be lost or duplicated.
type TenantFlush = (u64, TenantId);

/// The catalog, and what is really in each object.
struct CompactionModel {
    /// Overrides the span timestamps, which are otherwise just before their arrival.
    spans_at: Option<u64>,
    state: CatalogState,
    time: u64,
    flushes: u64,
    contents: BTreeMap<ObjectKey, BTreeSet<TenantFlush>>,
    jobs: Vec<JobSpec>,
    /// What must be live.
    expected: BTreeSet<TenantFlush>,
    called_dead: BTreeSet<ObjectKey>,
}

impl CompactionModel {
    fn new() -> CompactionModel {
        CompactionModel {
            state: catalog_with_open_logs(2),
            time: 1_000 * SECOND,
            spans_at: None,
            flushes: 0,
            contents: BTreeMap::new(),
            jobs: Vec::new(),
            expected: BTreeSet::new(),
            called_dead: BTreeSet::new(),
        }
    }

    fn apply<R: CatalogRequest>(&mut self, request: R) -> R::Response {
        let index = self.state.revision() + 1;
        let bytes = request.into_command().encode(UnixNanos(self.time));
        let before = self.state.encode();
        let outcome = self.state.apply(index, &bytes);
        let mut restored = CatalogState::decode(&before).unwrap();
        assert_eq!(restored.apply(index, &bytes), outcome);
        assert_eq!(restored.encode(), self.state.encode(), "a snapshot goes on alike");
        R::response(outcome).unwrap()
    }

    fn flush(&mut self, shard: u32, members: u8) {
        let shard = ShardId(shard % 2);
        let log = self.state.shard_log(shard).unwrap();
        let (from, incarnation) = (log.watermark.index, log.incarnation);
        self.flushes += 1;
        let number = self.flushes;
        let key = ObjectKey::flush(shard, incarnation, from + 1, number);
        let owner = (0..TENANTS.len()).filter(|at| members & (1 << at) != 0);
        let parts: BTreeSet<TenantFlush> = owner.map(|at| (number, tenant(at))).collect();
        let object = self.object(key, from, 0, &parts);
        assert_eq!(self.apply(CommitFlush { object }), FlushOutcome::Applied);
        self.expected.extend(parts.iter().cloned());
        self.contents.insert(key, parts);
    }

    fn object(
        &self,
        key: ObjectKey,
        from: u64,
        level: u32,
        parts: &BTreeSet<TenantFlush>,
    ) -> ObjectMeta {
        let owner: BTreeSet<&TenantId> = parts.iter().map(|(_, tenant)| tenant).collect();
        let (min_time, max_time) =
            self.spans_at.map_or((self.time - SECOND, self.time), |at| (at, at));
        let block = |(at, tenant): (u64, &TenantId)| TenantBlock {
            offset: at * 100,
            spans: parts.iter().filter(|(_, other)| other == tenant).count() as u64,
            ..block(tenant.clone(), min_time, max_time)
        };
        ObjectMeta { level, ..object(key, from, (0..).zip(owner).map(block).collect()) }
    }

    /// Begins a job that has to be accepted.
    fn begin_job(&mut self, plan: PlannedJob, request: u8, expires_at: UnixNanos) -> JobId {
        match self.apply(job_begin(plan, request, expires_at)) {
            JobOutcome::Begun { job } => job,
            other => panic!("the job does not begin: {other:?}"),
        }
    }

    fn after(&self, seconds: u64) -> UnixNanos {
        UnixNanos(self.time + seconds * SECOND)
    }

    /// What a compactor is sent.
    fn spec(&self, job: JobId, options: &CompactionOptions, at: UnixNanos) -> JobSpec {
        let spec = self.state.job_spec(job, options, at).unwrap();
        assert_eq!(JobSpec::decode(&spec.encode()).unwrap(), spec);
        spec
    }

    fn begin(&mut self, request: u8) {
        let Some(plan) = self.state.plan_job(&options(), self.after(0)) else { return };
        if let JobOutcome::Begun { job } = self.apply(job_begin(plan, request, self.after(30))) {
            let spec = self.spec(job, &options(), self.after(0));
            // A repeated request gives the job that runs.
            if self.jobs.iter().all(|known| known.job != job) {
                self.jobs.push(spec);
            }
        }
    }

    /// Commits the correct outputs of a job, whose lease may have expired.
    fn commit(&mut self, which: usize) {
        if self.jobs.is_empty() {
            return;
        }
        let spec = self.jobs.remove(which % self.jobs.len());
        let parts: BTreeSet<TenantFlush> = spec
            .inputs
            .iter()
            .flat_map(|input| {
                let held = self.contents[&input.key].iter();
                held.filter(|(_, tenant)| input.block(tenant).is_some()).cloned()
            })
            .collect();
        let key = ObjectKey::compacted(spec.shard, spec.job, self.time);
        let outputs = match parts.is_empty() {
            true => vec![],
            false => vec![self.object(key, 0, spec.level, &parts)],
        };
        self.contents.insert(key, parts);
        let commit = job_commit(spec.job, outputs);
        let live = spec.inputs.iter().all(|input| self.state.object(&input.key).is_some());
        let runs = self.state.jobs().any(|job| job.job == spec.job);
        let outcome = self.apply(commit.clone());
        assert_eq!(outcome == JobOutcome::Committed, live && runs);
        assert_eq!(self.apply(commit), outcome, "a repeated commit says the same");
    }

    fn abandon(&mut self, which: usize) {
        if self.jobs.is_empty() {
            return;
        }
        let spec = self.jobs.remove(which % self.jobs.len());
        self.apply(AbandonJob { job: spec.job, failures: vec![] });
    }

    fn drop_expired(&mut self) {
        let now = UnixNanos(self.time);
        let Some(drops) = self.state.plan_drops(&options(), now) else { return };
        for key in &drops.objects {
            let object = self.state.object(key).unwrap();
            assert!(object.data_at.0 + 400 * SECOND <= self.time);
            let parts = &self.contents[key];
            self.expected.retain(|part| !parts.contains(part));
        }
        for (key, tenant) in &drops.blocks {
            let parts = &self.contents[key];
            self.expected.retain(|part| part.1 != *tenant || !parts.contains(part));
        }
        self.apply(drops);
        assert_eq!(self.state.plan_drops(&options(), now), None);
    }

    fn remove_tenant(&mut self, owner: usize, request: u8) {
        let tenant = tenant(owner);
        let known = self.state.deletions().any(|d| d.request == RequestId([request; 16]));
        self.apply(RemoveTenant { tenant: tenant.clone(), request: RequestId([request; 16]) });
        if !known {
            self.expected.retain(|part| part.1 != tenant);
        }
    }

    fn collect_garbage(&mut self) {
        let objects = self.state.garbage(options().grace, UnixNanos(self.time), 100);
        for key in &objects {
            assert!(self.state.object(key).is_none(), "a live object is never garbage");
        }
        self.apply(ConfirmDeleted { objects });
        let dead =
            self.contents.keys().filter(|key| self.state.liveness(key) == ObjectLiveness::Dead);
        self.called_dead.extend(dead.copied());
    }

    fn check(&self) {
        assert_eq!(self.state.view(&[]).invariant_violations(), []);
        let mut live = BTreeSet::new();
        for object in self.state.objects() {
            for part in &self.contents[&object.key] {
                if object.block(&part.1).is_some() {
                    assert!(live.insert(part.clone()), "{part:?} is read twice");
                }
            }
            assert!(!self.called_dead.contains(&object.key), "what was called dead lives");
        }
        assert_eq!(live, self.expected);
        let mut held = BTreeSet::new();
        for job in self.state.jobs() {
            assert!(job.inputs.iter().all(|key| held.insert(*key)), "two jobs hold an object");
        }
    }
}

#[derive(Debug, Clone)]
enum CompactionStep {
    Flush(u32, u8),
    Begin(u8),
    Commit(usize),
    Abandon(usize),
    Drop,
    Remove(usize, u8),
    Collect,
    Wait(u64),
    Silent,
}

fn any_step() -> impl Strategy<Value = CompactionStep> {
    prop_oneof![
        8 => (0..2u32, 1..8u8).prop_map(|(shard, members)| CompactionStep::Flush(shard, members)),
        6 => (0..255u8).prop_map(CompactionStep::Begin),
        4 => (0..4usize).prop_map(CompactionStep::Commit),
        1 => (0..4usize).prop_map(CompactionStep::Abandon),
        1 => Just(CompactionStep::Drop),
        1 => (0..3usize, 0..255u8).prop_map(|(owner, request)| CompactionStep::Remove(owner, request)),
        2 => Just(CompactionStep::Collect),
        4 => (1..60u64).prop_map(CompactionStep::Wait),
        1 => Just(CompactionStep::Silent),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(256)))]

    #[test]
    fn nothing_is_lost_or_doubled(steps in prop::collection::vec(any_step(), 0..80)) {
        let mut model = CompactionModel::new();
        let mut view = model.state.view(&[]);
        let mut own = model.state.view(&[tenant(1)]);
        for step in steps {
            match step {
                CompactionStep::Flush(shard, members) => model.flush(shard, members),
                CompactionStep::Begin(request) => model.begin(request),
                CompactionStep::Commit(which) => model.commit(which),
                CompactionStep::Abandon(which) => model.abandon(which),
                CompactionStep::Drop => model.drop_expired(),
                CompactionStep::Remove(owner, request) => model.remove_tenant(owner, request),
                CompactionStep::Collect => model.collect_garbage(),
                CompactionStep::Wait(seconds) => model.time += seconds * SECOND,
                CompactionStep::Silent => {
                    for job in model.state.expired_jobs(&options(), UnixNanos(model.time)) {
                        model.apply(AbandonJob { job, failures: vec![] });
                    }
                }
            }
            model.check();
            for (followed, scope) in [(&mut view, vec![]), (&mut own, vec![tenant(1)])] {
                *followed = follow(followed, &model.state, &scope);
                let fresh = model.state.view(&scope);
                let blocks = |view: &CatalogView| -> Vec<_> {
                    view.tenants()
                        .flat_map(|t| view.blocks(t).map(|(o, b)| (o.key, o.revision, b.clone())))
                        .collect()
                };
                prop_assert_eq!(blocks(followed), blocks(&fresh));
                let deletions =
                    |view: &CatalogView| view.deletions().map(|deletion| deletion.id).collect::<Vec<_>>();
                prop_assert_eq!(deletions(followed), deletions(&fresh));
            }
        }
    }
}

/// A cluster with `count` flushes of all tenants.
fn model_with_flushes(count: u64) -> CompactionModel {
    let mut model = CompactionModel::new();
    for _ in 0..count {
        model.flush(0, 7);
        model.time += SECOND;
    }
    model
}

#[test]
fn a_day_ends_up_in_few_objects() {
    let mut model = CompactionModel::new();
    for _ in 0..200 {
        model.flush(0, 7);
        model.time += SECOND;
        while model.state.plan_job(&options(), UnixNanos(model.time)).is_some() {
            model.begin(u8::try_from(model.time % 251).unwrap());
            model.commit(0);
            model.check();
        }
    }
    model.time += 120 * SECOND;
    for request in 0..50 {
        model.begin(request);
        model.commit(0);
    }
    // Four windows of a minute, each merged to the second level.
    assert!(model.state.objects().len() <= 40, "{} objects", model.state.objects().len());
    assert_eq!(model.state.plan_job(&options(), UnixNanos(model.time)), None);
    model.check();
}

#[test]
fn merges_wait_for_a_checkpoint_but_not_for_ever() {
    let plans_after = |lease_seconds: u64, progress: u64, seconds: u64| {
        let mut model = model_with_flushes(9);
        model.apply(RaiseFeatureLevel { to: FeatureLevel::OLDEST });
        let name = Lease::ROLLUP_CHECKPOINTS.to_owned();
        let (node, time) = (NodeId::parse("querier").unwrap(), Duration::from_secs(lease_seconds));
        model.apply(AcquireLease { name, node, time, progress });
        model.state.plan_job(&options(), model.after(seconds)).is_some()
    };
    assert!(!plans_after(30, 0, 29) && plans_after(30, 0, 31));
    assert!(plans_after(30, model_with_flushes(9).state.revision(), 0));
    assert!(!plans_after(3_600, 0, 280) && plans_after(3_600, 0, 300));
}

#[test]
fn large_merged_objects_are_not_merged_again() {
    let mut model = model_with_flushes(9);
    for request in 0..3 {
        model.begin(request);
        model.commit(0);
    }
    let now = UnixNanos(model.time);
    assert_eq!(model.state.plan_job(&options(), now).unwrap().level, 2);
    // Each of the three has 300 bytes.
    let tight = CompactionOptions { input_bytes_max: 3 * 299, ..options() };
    assert_eq!(model.state.plan_job(&tight, now), None);
}

#[test]
fn large_flushes_are_merged_only_for_a_reason() {
    let is_merged = |change: fn(&mut TenantBlock), ages: &[Duration]| {
        let mut model = CompactionModel::new();
        model.apply(RaiseFeatureLevel { to: FeatureLevel::AGE_SAMPLING });
        let incarnation = model.state.shard_log(ShardId(0)).unwrap().incarnation;
        for from in 0..3 {
            let key = ObjectKey::flush(ShardId(0), incarnation, from + 1, from);
            let mut object =
                model.object(key, from, 0, &[(from, tenant(0)), (from, tenant(1))].into());
            change(&mut object.tenants[1]);
            object.size = object.tenants.iter().map(|block| block.length).sum();
            assert_eq!(model.apply(CommitFlush { object }), FlushOutcome::Applied);
        }
        let sampling = SamplingAges { common: ages.to_vec(), ..SamplingAges::default() };
        // Each block has 100 bytes.
        let options =
            CompactionOptions { fan_in: 5, input_bytes_max: 5 * 99, sampling, ..options() };
        model.state.plan_job(&options, UnixNanos(model.time)).is_some()
    };
    assert!(!is_merged(|_| {}, &[]));
    assert!(!is_merged(|block| (block.traces, block.splits) = (100, 10), &[]));
    assert!(is_merged(|block| (block.traces, block.splits) = (100, 11), &[]));
    assert!(is_merged(|block| block.length = 99, &[]));
    assert!(is_merged(|_| {}, &[Duration::from_secs(300)]));
}

#[test]
fn a_job_whose_lease_ended_is_fenced_off() {
    let mut model = model_with_flushes(3);
    model.begin(1);
    let first = model.jobs[0].clone();
    model.time += 31 * SECOND;
    model.begin(2);
    assert_eq!(model.jobs.len(), 2);
    assert_ne!(model.jobs[1].job, first.job);
    assert_eq!(model.apply(job_commit(first.job, vec![])), JobOutcome::Superseded);
    let orphan = ObjectKey::compacted(first.shard, first.job, 7);
    assert_eq!(model.state.liveness(&orphan), ObjectLiveness::Dead);
    let awaited = ObjectKey::compacted(first.shard, model.jobs[1].job, 7);
    assert_eq!(model.state.liveness(&awaited), ObjectLiveness::MayRegister);
    model.commit(1);
    model.check();
}

#[test]
fn an_object_that_keeps_failing_is_parked() {
    let mut model = model_with_flushes(3);
    let poison = model.state.objects().next().unwrap().key;
    for request in 0..3 {
        model.begin(request);
        let spec = model.jobs.pop().unwrap();
        assert!(spec.inputs.iter().any(|input| input.key == poison));
        let reason = "checksum mismatch".to_owned();
        let strike = InputFailure { object: poison, count: FAILURE_WEIGHT_ERROR, reason };
        let abandon = AbandonJob { job: spec.job, failures: vec![strike] };
        assert_eq!(model.apply(abandon), JobOutcome::Abandoned);
    }
    model.begin(9);
    assert!(model.jobs.is_empty(), "too few are left to merge");
    let (key, failures) = model.state.failure_counts().next().unwrap();
    assert_eq!((*key, failures.is_parked()), (poison, true));
    model.flush(0, 7);
    model.begin(10);
    assert!(model.jobs[0].inputs.iter().all(|input| input.key != poison));
    model.check();
    // After a repair, the object is merged again and its failure count starts at zero.
    model.apply(RaiseFeatureLevel { to: FeatureLevel::LEVEL_ENFORCEMENT });
    let unpark = Unpark { objects: vec![poison] };
    assert_eq!(model.apply(unpark.clone()), 1);
    assert_eq!(model.state.failure_counts().count(), 0);
    assert_eq!(model.apply(unpark), 0, "once is enough");
    let job = model.jobs.remove(0);
    model.apply(AbandonJob { job: job.job, failures: vec![] });
    model.begin(11);
    assert!(model.jobs[0].inputs.iter().any(|input| input.key == poison));
    model.check();
}

#[test]
fn deleted_traces_are_gone_at_once_and_later_from_the_bucket() {
    let mut model = model_with_flushes(3);
    let (a, b) = (TraceId([1; 16]), TraceId([2; 16]));
    let delete = DeleteTraces { ids: vec![b, a, b], query: "{ }".to_owned(), ..trace_deletion(9) };
    let DeletionOutcome::Accepted { deletion } = model.apply(delete.clone());
    assert_eq!(model.apply(delete), DeletionOutcome::Accepted { deletion });
    let view = model.state.view(&[tenant(0)]);
    let view = CatalogView::decode(&view.encode()).unwrap();
    for (object, _) in view.blocks(&tenant(0)) {
        assert_eq!(view.deleted(&tenant(0), object.revision), [a, b]);
    }
    assert_eq!(view.deleted(&tenant(1), 0), []);
    // A flush that is registered later brings new spans of the same trace.
    model.flush(0, 1);
    let later = model.state.objects().last().unwrap().revision;
    assert_eq!(model.state.view(&[]).deleted(&tenant(0), later), []);
    model.time += 11 * SECOND;
    model.begin(1);
    let spec = model.jobs[0].clone();
    assert_eq!(spec.deletions.len(), 1);
    let kept = spec.inputs[0].key;
    let outputs = {
        let rest = &spec.inputs[1..];
        let parts = rest.iter().flat_map(|i| model.contents[&i.key].clone()).collect();
        let key = ObjectKey::compacted(spec.shard, spec.job, 1);
        let object = model.object(key, 0, 1, &parts);
        model.contents.insert(key, parts);
        vec![object]
    };
    let removed = vec![DeletionCounts { deletion, traces: 2, spans: 5 }];
    let commit = CommitJob { kept: vec![kept], removed, ..job_commit(spec.job, outputs) };
    assert_eq!(model.apply(commit), JobOutcome::Committed);
    model.check();
    let record = |model: &CompactionModel| model.state.deletions().next().unwrap().clone();
    assert_eq!(record(&model).done_at, None, "the bytes are still there");
    model.time += 60 * SECOND;
    model.collect_garbage();
    let record = record(&model);
    assert_eq!((record.traces, record.spans, record.named), (2, 5, 2));
    assert_eq!(record.done_at, Some(UnixNanos(model.time)));
    assert!(record.ids().is_empty());
    assert!(model.state.view(&[]).deletions().next().is_none());
}

#[test]
fn a_tenant_removed_during_a_job_does_not_come_back() {
    let mut model = model_with_flushes(3);
    model.begin(1);
    model.remove_tenant(1, 7);
    model.commit(0);
    model.check();
    let removed = tenant(1);
    assert!(model.state.view(std::slice::from_ref(&removed)).blocks(&removed).next().is_none());
}

#[test]
fn tenants_keep_their_spans_as_long_as_they_want() {
    let mut model = model_with_flushes(2);
    let settings = TenantSettings { age: Some(Duration::ZERO), bytes: None };
    model.apply(SetTenant { tenant: tenant(0), settings });
    let settings = TenantSettings { age: None, bytes: Some(100) };
    model.apply(SetTenant { tenant: tenant(1), settings });
    let drops = model.state.plan_drops(&options(), UnixNanos(model.time)).unwrap();
    assert!(drops.objects.is_empty());
    let first = model.state.objects().next().unwrap().key;
    assert_eq!(drops.blocks, [(first, tenant(1))], "the oldest goes first");
    model.time += 500 * SECOND;
    let drops = model.state.plan_drops(&options(), UnixNanos(model.time)).unwrap();
    assert!(drops.blocks.iter().all(|(_, owner)| *owner != tenant(0)));
    assert_eq!(drops.blocks.len(), 4);
    model.drop_expired();
    model.check();
    assert!(model.state.objects().all(|object| object.dead_bytes() > 0));
    model.begin(1);
    assert_eq!(model.jobs[0].inputs.len(), 2, "dead bytes are a reason to write anew");
}

#[test]
fn age_counts_from_arrival_whatever_the_times_of_the_spans() {
    for time in [0, u64::MAX] {
        let mut model = CompactionModel { spans_at: Some(time), ..CompactionModel::new() };
        model.flush(0, 7);
        model.time += 300 * SECOND;
        model.drop_expired();
        assert_eq!(model.state.objects().len(), 1);
        model.time += 200 * SECOND;
        model.drop_expired();
        assert_eq!(model.state.objects().len(), 0);
    }
}

#[test]
fn rollups_replace_expired_spans() {
    let options = CompactionOptions { rollups: Some(Duration::from_secs(9_000)), ..options() };
    let mut model = model_with_flushes(2);
    model.time += 500 * SECOND;
    let drops = |model: &CompactionModel, after: u64| {
        let drops = model.state.plan_drops(&options, model.after(after));
        drops.map_or(0, |drops| drops.objects.len())
    };
    model.apply(RaiseFeatureLevel { to: FeatureLevel::ROLLUP_RETENTION });
    assert_eq!(drops(&model, 0), 0, "a job comes first");
    assert_eq!(drops(&model, 3_700), 0, "however late it comes");
    let plan = model.state.plan_job(&options, UnixNanos(model.time)).unwrap();
    assert_eq!((plan.inputs.len(), plan.level), (2, ROLLUP_LEVEL));
    let job = model.begin_job(plan, 1, model.after(30));
    let key = ObjectKey::compacted(ShardId(0), job, 1);
    let parts: BTreeSet<TenantFlush> = (0..2).map(|at| (1, tenant(at))).collect();
    let mut object = model.object(key, 0, ROLLUP_LEVEL, &parts);
    object.tenants.iter_mut().for_each(|block| (block.spans, block.traces) = (0, 0));
    assert_eq!(model.apply(job_commit(job, vec![object])), JobOutcome::Committed);
    let live: Vec<ObjectKey> = model.state.objects().map(|object| object.key).collect();
    assert_eq!(live, [key]);
    assert_eq!(model.state.plan_job(&options, model.after(5_000)), None);
    assert_eq!((drops(&model, 5_000), drops(&model, 9_000)), (0, 1));
}

#[test]
fn merged_objects_are_sampled_once_for_each_age() {
    let hours = |hours: u64| Duration::from_secs(3_600 * hours);
    let own = BTreeMap::from([(tenant(1), vec![hours(2)])]);
    let retention = Retention::default();
    let sampling = SamplingAges { common: vec![hours(6), hours(72)], own };
    let options = CompactionOptions { sampling, retention, levels: 1, ..options() };
    let mut model = model_with_flushes(3);
    model.time += 60 * SECOND;
    model.begin(1);
    model.commit(0);
    let [merged] = &model.state.objects().cloned().collect::<Vec<_>>()[..] else { panic!() };
    let plan = |model: &CompactionModel, after: u64| {
        model.state.plan_job(&options, model.after(3_600 * after)).map(|plan| plan.inputs)
    };
    model.apply(RaiseFeatureLevel { to: FeatureLevel::AGE_SAMPLING });
    assert_eq!((plan(&model, 1), plan(&model, 3)), (None, Some(vec![merged.key])));
    // Parts of its traces may be in flushes of any shard.
    model.flush(0, 7);
    model.flush(1, 7);
    let later = model.state.objects().find(|o| o.level == 0 && o.shard().0 == 0).unwrap().key;
    let at = model.after(10 * 3_600);
    let job = model.begin_job(PlannedJob { inputs: vec![merged.key], level: 1 }, 7, at);
    let spec = model.spec(job, &options, at);
    assert!(spec.age > hours(9) && spec.age < hours(11), "{:?}", spec.age);
    let around: Vec<ObjectKey> = spec.around.iter().flatten().map(|object| object.key).collect();
    assert!(around.len() == 2 && around.contains(&later), "{around:?}");
    let kept = vec![merged.key];
    let commit = CommitJob { kept, sampled: spec.age, ..job_commit(job, vec![]) };
    assert_eq!(model.apply(commit), JobOutcome::Committed);
    // Flushes that are alone in their time windows will not be merged any more.
    for number in 8..10 {
        let kept = plan(&model, 11).unwrap();
        assert!(matches!(kept[..], [ObjectKey::Flush(_)]), "{kept:?}");
        let job = model.begin_job(PlannedJob { inputs: kept.clone(), level: 1 }, number, at);
        let commit = CommitJob { kept, sampled: hours(11), ..job_commit(job, vec![]) };
        assert_eq!(model.apply(commit), JobOutcome::Committed);
    }
    assert_eq!((plan(&model, 11), plan(&model, 80).is_some()), (None, true));
    // New rules also apply to older traces.
    let sampling = TenantSampling { ages: vec![hours(3)], ..TenantSampling::default() };
    model.apply(SetSampling { tenant: tenant(0), sampling: Some(sampling), replaces: None });
    assert!(plan(&model, 11).is_some());
}

#[test]
fn a_sampling_job_knows_which_other_objects_follow_its_decisions() {
    const HOUR: u64 = 3_600 * SECOND;
    let common = vec![Duration::from_nanos(6 * HOUR)];
    let sampling = SamplingAges { common, ..SamplingAges::default() };
    let options = CompactionOptions { sampling, retention: Retention::default(), ..options() };
    let mut model = CompactionModel::new();
    model.apply(RaiseFeatureLevel { to: FeatureLevel::OLDEST });
    // The first is too long ago. The others are further apart than the horizon.
    for hours in [30, 2, 2, 7] {
        model.flush(0, 1);
        model.time += hours * HOUR;
    }
    let keys: Vec<ObjectKey> = model.state.objects().map(|object| object.key).collect();
    let begin = |model: &mut CompactionModel, at: u8| {
        let plan = PlannedJob { inputs: vec![keys[usize::from(at)]], level: 1 };
        let job = model.begin_job(plan, at + 7, model.after(30));
        model.spec(job, &options, model.after(0))
    };
    let first = begin(&mut model, 1);
    assert_eq!(first.tenants[0].pending.as_deref(), Some(&keys[2..]));
    assert_eq!((first.contended.len(), first.stale_watermark), (0, Some(4)));
    assert_eq!(model.state.plan_job(&options, UnixNanos(model.time)), None, "one job at a time");
    assert_eq!(begin(&mut model, 2).contended, [keys[1]]);
    let (job, kept) = (first.job, vec![keys[1]]);
    model.apply(CommitJob { kept, sampled: first.age, ..job_commit(job, vec![]) });
    model.flush(0, 1);
    let last = begin(&mut model, 3);
    let pending = last.tenants[0].pending.clone().unwrap();
    assert!(pending.contains(&keys[2]) && !pending.contains(&keys[1]), "{pending:?}");
    assert_eq!(last.stale_watermark, None);
}
