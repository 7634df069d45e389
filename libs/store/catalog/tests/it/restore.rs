//! Restores a lost catalog from a backup and the bucket, or from the bucket alone. Every span must
//! be read exactly once, or be reported as missing.

mod model;

use clew_catalog::*;
use clew_model::{TenantId, UnixNanos};
use proptest::prelude::*;

use self::model::*;
use crate::fixtures::follow;

/// Every entry that the lost catalog had is read, and once unless the report says otherwise. What
/// it had not registered may be read, too: it was committed to a log and uploaded.
fn check_reads(model: &RestoreModel, restored: &RestoredCatalog) -> Result<(), TestCaseError> {
    let (before, after) = (model.read(&model.state), model.read(&restored.state));
    prop_assert_eq!(&restored.report.gaps, &[]);
    for (entry, count) in &after {
        prop_assert!(*count == 1 || !restored.report.doubtful.is_empty(), "{:?} twice", entry);
    }
    for entry in before.keys() {
        prop_assert!(after.contains_key(entry), "{:?} is lost", entry);
    }
    Ok(())
}

fn check_watermarks(model: &RestoreModel, restored: &RestoredCatalog) -> Result<(), TestCaseError> {
    for (shard, log) in restored.state.shard_logs() {
        let lost = model.state.shard_log(shard).unwrap();
        prop_assert!(log.awaits_leader && log.lead.is_none());
        if log.incarnation == lost.incarnation {
            prop_assert!(log.watermark.index >= lost.watermark.index);
        } else {
            // The new log has flushed nothing yet, so only its leader can report it.
            prop_assert_eq!(lost.watermark.index, 0);
        }
    }
    Ok(())
}

proptest! {
    #[test]
    fn a_backup_and_the_bucket_give_back_every_span_once(
        steps in prop::collection::vec(any_step(), 0..30),
    ) {
        let model = run_steps(&steps);
        let restored = model.restored();
        check_reads(&model, &restored)?;
        check_watermarks(&model, &restored)?;
        // The result is a valid catalog, with counters above everything that was issued.
        let again = CatalogState::decode(&restored.state.encode()).unwrap();
        prop_assert_eq!(&again, &restored.state);
        prop_assert!(again.revision() > model.state.revision());
        prop_assert!(again.incarnation() > model.state.incarnation());
        // Only flushes above the watermark may still be registered.
        for found in model.listing(Some(&again)).found {
            let is_flush = matches!(found.object.key, ObjectKey::Flush(_));
            prop_assert!(is_flush, "{}", found.object.key);
        }
    }

    #[test]
    fn the_bucket_alone_gives_back_every_span_once(
        steps in prop::collection::vec(any_step(), 0..30),
    ) {
        let model = run_steps(&steps);
        let rebuilt = model.rebuilt();
        check_reads(&model, &rebuilt)?;
        check_watermarks(&model, &rebuilt)?;
    }

    #[test]
    fn a_lost_flush_is_reported_as_a_gap(
        lengths in prop::collection::vec(1..9u64, 2..8),
        gone in any::<prop::sample::Index>(),
    ) {
        let mut model = RestoreModel::new();
        for length in &lengths {
            model.flush(ShardId(0), *length, 0);
        }
        let keys: Vec<ObjectKey> = model.bucket.keys().copied().collect();
        // The bucket cannot show that the last flush is missing; only the shard's log can.
        let gone = gone.index(keys.len() - 1);
        let lost = model.bucket.remove(&keys[gone]).unwrap().found.object;
        let restored = model.restored();
        prop_assert_eq!(restored.report.gaps.len(), 1);
        let gap = &restored.report.gaps[0];
        prop_assert_eq!((gap.shard, gap.from, gap.through), (ShardId(0), lost.from, lost.through.index));
        prop_assert_eq!(&restored.state.view(&[]).gaps, &restored.report.gaps);
        prop_assert!(restored.report.needs_consent());
        prop_assert!(restored.state.deletion_blocker().is_some());
    }

    #[test]
    fn hostile_objects_never_panic(
        steps in prop::collection::vec(any_step(), 0..12),
        covers in prop::collection::vec((0..9u64, any::<u64>(), any::<u64>()), 0..4),
        (from, objects) in (any::<u64>(), any::<u32>()),
    ) {
        let mut model = run_steps(&steps);
        model.merge(ShardId(0), 3, 2, MergeStage::Stops);
        for stored in model.bucket.values_mut() {
            stored.found.covers = covers
                .iter()
                .map(|(i, from, through)| LogRange {
                    incarnation: Incarnation(*i),
                    from: *from,
                    through: *through,
                })
                .collect();
            stored.found.merge_output_count = objects;
            let end = stored.found.object.through.index;
            stored.found.object.from = from.min(end.saturating_sub(1));
        }
        let restored = model.restored();
        prop_assert!(CatalogState::decode(&restored.state.encode()).is_ok());
        let rebuilt = model.rebuilt();
        prop_assert!(CatalogState::decode(&rebuilt.state.encode()).is_ok());
        prop_assert!(!rebuilt.report.to_string().is_empty());
    }
}

#[test]
fn a_restore_without_data_loss_needs_no_confirmation() {
    let mut model = RestoreModel::new();
    for round in 0..6 {
        for shard in 0..SHARDS {
            model.flush(ShardId(shard), 3 + round, round);
        }
        model.merge(ShardId(0), 2, 2, MergeStage::Deletes);
        model.merge(ShardId(1), 3, 1, MergeStage::Commits);
        // In each round a worker dies and its job is repeated. Until its outputs are collected, the
        // repeated job shows that they were never committed.
        model.merge(ShardId(1), 2, 2, MergeStage::Dies);
        assert_restore_is_exact(&model);
        model.collect_orphans();
        assert_restore_is_exact(&model);
    }
}

fn assert_restore_is_exact(model: &RestoreModel) {
    for restored in [model.restored(), model.rebuilt()] {
        assert!(!restored.report.needs_consent(), "{}", restored.report);
        let read = model.read(&restored.state);
        assert_eq!(read.keys().max(), model.read(&model.state).keys().max());
        assert!(read.values().all(|count| *count == 1));
    }
}

#[test]
fn an_uncommitted_job_is_doubtful_once_its_inputs_are_deleted() {
    let mut model = RestoreModel::new();
    model.flush(ShardId(0), 4, 0);
    model.merge(ShardId(0), 1, 1, MergeStage::Stops);
    model.merge(ShardId(0), 1, 1, MergeStage::Commits);
    assert_eq!(model.restored().report.doubtful, []);
    model.merge(ShardId(0), 1, 1, MergeStage::Deletes);
    let restored = model.restored();
    assert_eq!(restored.report.doubtful.len(), 1);
    assert!(restored.report.needs_consent());
}

/// A job can be doubtful although nothing was lost: two histories leave the same objects.
#[test]
fn outputs_of_a_failed_job_look_like_partly_remerged_ones() {
    let history = |dies: bool| {
        let mut model = RestoreModel::new();
        model.flush(ShardId(0), 4, 0);
        if dies {
            model.merge(ShardId(0), 1, 2, MergeStage::Dies);
            // A no-op, at the revision at which the other history commits.
            model.apply(ForgetGaps { shard: None });
        } else {
            model.merge(ShardId(0), 1, 2, MergeStage::Commits);
        }
        // Merges the last output of the job, or else its input once more.
        let again = model.last_object();
        model.merge_these(ShardId(0), vec![again], 1, MergeStage::Commits);
        let again = model.last_object();
        model.merge_these(ShardId(0), vec![again], 1, MergeStage::Deletes);
        model
    };
    let (uncommitted, merged_on) = (history(true), history(false));
    let discovered = |model: &RestoreModel| -> Vec<_> {
        let discovered = model.listing(None).found.into_iter();
        discovered
            .map(|f| (f.object.key, f.replaces.len(), f.covers, f.merge_output_count))
            .collect()
    };
    assert_eq!(discovered(&uncommitted), discovered(&merged_on));
    for model in [&uncommitted, &merged_on] {
        for restored in [model.restored(), model.rebuilt()] {
            assert_eq!(restored.report.doubtful.len(), 1);
            assert_eq!(model.read(&restored.state).len(), 4, "a span is lost");
        }
    }
    let once = merged_on.read(&merged_on.restored().state);
    assert!(once.values().all(|count| *count == 1));
    // Collecting the orphan removes the ambiguity.
    let mut collected = uncommitted;
    collected.collect_orphans();
    assert!(!collected.restored().report.needs_consent());
}

/// A history in which an object of the backup was merged through a deleted intermediate.
fn merge_through_deleted_intermediate(outputs: u64) -> RestoreModel {
    let mut model = RestoreModel::new();
    model.flush(ShardId(0), 6, 0);
    model.merge(ShardId(0), 1, outputs, MergeStage::Commits);
    model.backup = model.state.clone();
    model.merge(ShardId(0), 1, 1, MergeStage::Commits);
    let made = model.last_object();
    model.merge_these(ShardId(0), vec![made], 1, MergeStage::Deletes);
    model
}

#[test]
fn a_merge_through_a_deleted_intermediate_is_not_a_gap() {
    for outputs in 1..3 {
        let model = merge_through_deleted_intermediate(outputs);
        let restored = model.restored();
        assert!(!restored.report.needs_consent(), "{}", restored.report);
        assert_eq!(model.read(&restored.state), model.read(&model.state));
    }
}

#[test]
fn a_lost_object_is_a_gap_even_if_its_sibling_was_merged() {
    let mut model = merge_through_deleted_intermediate(2);
    // One of the two outputs of the job was merged again, and the other is lost.
    let backup = model.backup.clone();
    model.bucket.retain(|key, _| backup.object(key).is_none());
    let restored = model.restored();
    // It is unknown which one, so both are reported.
    assert_eq!(restored.report.gaps.len(), 2, "{}", restored.report);
}

#[test]
fn a_lost_object_is_a_gap_even_if_later_ones_were_merged() {
    let mut model = RestoreModel::new();
    model.flush(ShardId(0), 3, 0);
    model.merge(ShardId(0), 1, 1, MergeStage::Commits);
    model.flush(ShardId(0), 3, 0);
    model.backup = model.state.clone();
    let lost = model.last_object();
    // Merges flushes from before and after the backup through a deleted intermediate.
    model.flush(ShardId(0), 5, 0);
    model.merge(ShardId(0), 2, 1, MergeStage::Commits);
    let made = model.last_object();
    assert_ne!(made, lost);
    model.merge_these(ShardId(0), vec![made], 1, MergeStage::Deletes);
    assert!(!model.restored().report.needs_consent());
    model.bucket.remove(&lost).unwrap();
    let restored = model.restored();
    assert_eq!(restored.report.gaps.len(), 1);
    assert_eq!(restored.report.gaps[0].object, Some(lost));
}

#[test]
fn a_partly_lost_merge_is_read_from_both_sides_and_reported() {
    let mut model = RestoreModel::new();
    model.flush(ShardId(0), 5, 0);
    model.flush(ShardId(0), 5, 0);
    model.merge(ShardId(0), 2, 2, MergeStage::Commits);
    let keys: Vec<ObjectKey> = model.bucket.keys().copied().collect();
    let flush = keys.iter().find(|key| matches!(key, ObjectKey::Flush(_))).unwrap();
    let merged = keys.iter().rfind(|key| matches!(key, ObjectKey::Compacted(_))).unwrap();
    model.bucket.remove(flush);
    model.bucket.remove(merged);
    let restored = model.restored();
    assert_eq!(restored.report.doubtful.len(), 1);
    assert!(restored.report.needs_consent());
    assert!(restored.report.to_string().contains("may appear twice"));
}

#[test]
fn an_object_of_the_backup_that_is_gone_is_named_with_its_times() {
    let mut model = RestoreModel::new();
    model.flush(ShardId(1), 5, 0);
    model.backup = model.state.clone();
    let key = *model.bucket.keys().next().unwrap();
    model.bucket.clear();
    let restored = model.restored();
    let gap = &restored.report.gaps[0];
    assert_eq!((gap.object, gap.min_time, gap.max_time), (Some(key), UnixNanos(5), UnixNanos(9)));
    assert_eq!(restored.state.object(&key), None);
    assert_eq!(restored.state.shard_log(ShardId(1)).unwrap().watermark.index, 5);
}

#[test]
fn an_object_that_cannot_be_read_is_a_gap_and_is_not_collected() {
    let mut model = RestoreModel::new();
    model.flush(ShardId(0), 5, 0);
    let base = model.backup.clone();
    let mut listing = model.listing(Some(&base));
    let found = listing.found.remove(0);
    listing.unreadable.push((found.object.key, "checksum mismatch".to_owned()));
    let restored = restore(Ok(base), &listing, UnixNanos(99)).unwrap();
    assert!(restored.report.to_string().contains("checksum mismatch"));
    assert_eq!(restored.report.gaps[0].object, Some(found.object.key));
    let mut state = restored.state;
    for shard in 0..SHARDS {
        report_leadership(&mut state, ShardId(shard), LogPosition::default());
    }
    assert!(state.deletion_blocker().unwrap().contains(&found.object.key.to_string()));
    propose(&mut state, ForgetGaps { shard: None }).unwrap();
    assert_eq!(state.deletion_blocker(), None);
}

#[test]
fn a_bucket_without_objects_needs_the_number_of_shards() {
    let none = RebuildOptions { cluster: ClusterId([2; 16]), shard_count: None };
    assert!(restore(Err(none), &BucketListing::default(), UnixNanos(1)).is_err());
    let two = RebuildOptions { shard_count: Some(2), ..none };
    let rebuilt = restore(Err(two), &BucketListing::default(), UnixNanos(1)).unwrap();
    assert_eq!(rebuilt.state.shard_logs().count(), 2);
    assert_eq!(rebuilt.state.generations().len(), 1);
    let mut model = RestoreModel::new();
    model.flush(ShardId(1), 5, 0);
    let one = RebuildOptions { shard_count: Some(1), ..none };
    assert!(restore(Err(one), &model.listing(None), UnixNanos(1)).is_err());
    // Whether there were always as many shards is not known: nobody may rely on it.
    let guessed = restore(Err(none), &model.listing(None), UnixNanos(1)).unwrap();
    assert_eq!(guessed.state.generations().len(), 2);
    assert!(guessed.state.view(&[]).map_guessed && !rebuilt.state.view(&[]).map_guessed);
    assert!(CatalogView::decode(&guessed.state.view(&[]).encode()).unwrap().map_guessed);
}

fn report_leadership(
    state: &mut CatalogState,
    shard: ShardId,
    flushed: LogPosition,
) -> LeadershipOutcome {
    let incarnation = state.shard_log(shard).unwrap().incarnation;
    let lead = ShardLeadership {
        term: 9,
        leader: ReplicaId(1),
        members_index: 3,
        voters: vec![ReplicaId(1)],
        learners: vec![],
    };
    propose(state, ReportLeadership { shard, incarnation, lead, flushed }).unwrap()
}

#[test]
fn a_log_purged_beyond_the_backup_waits_until_the_gap_is_accepted() {
    let mut model = RestoreModel::new();
    model.flush(ShardId(0), 5, 0);
    model.backup = model.state.clone();
    model.flush(ShardId(0), 7, 0);
    // The object of the second flush is lost with the catalog.
    model.bucket.retain(|_, stored| stored.found.object.from == 0);
    let restored = model.restored();
    assert!(!restored.report.needs_consent(), "nothing in the bucket tells of it");
    let mut state = restored.state;
    let (shard, incarnation) = (ShardId(0), Incarnation(1));
    let flushed = LogPosition { term: 1, leader: 1, index: 12 };
    assert_eq!(report_leadership(&mut state, shard, flushed), LeadershipOutcome::Noted);
    let log = state.shard_log(shard).unwrap();
    assert_eq!((log.ahead, log.watermark.index, log.awaits_leader), (Some(flushed), 5, false));
    assert_eq!(log.placed, [ReplicaId(1)]);
    // Nothing that the catalog does not know may be called dead now.
    assert!(state.deletion_blocker().is_some());
    // A replica that has not heard of the last purge does not hide it.
    report_leadership(&mut state, shard, LogPosition { index: 5, ..flushed });
    assert_eq!(state.shard_log(shard).unwrap().ahead, Some(flushed));
    let accept = AcceptGap { shard, incarnation };
    let view = state.view(&[]);
    assert_eq!(propose(&mut state, accept), Ok(GapOutcome::Done));
    assert_eq!(propose(&mut state, accept), Ok(GapOutcome::None));
    let log = state.shard_log(shard).unwrap();
    assert_eq!((log.ahead, log.watermark), (None, flushed));
    let followed = follow(&view, &state, &[]);
    assert_eq!(followed, state.view(&[]));
    assert_eq!(CatalogView::decode(&followed.encode()).unwrap().gaps, followed.gaps);
    let gap = &followed.gaps[0];
    assert_eq!((gap.shard, gap.incarnation, gap.from, gap.through), (shard, incarnation, 5, 12));
    assert_eq!(gap.to_string(), "shard 0, incarnation 1: entries 6 to 12");
    propose(&mut state, ForgetGaps { shard: Some(ShardId(1)) }).unwrap();
    assert_eq!(state.gaps().len(), 1);
    propose(&mut state, ForgetGaps { shard: Some(shard) }).unwrap();
    assert_eq!(state.gaps(), []);
}

#[test]
fn entries_that_are_flushed_again_are_not_lost() {
    let (shard, incarnation) = (ShardId(0), Incarnation(1));
    let to = FeatureLevel::GAP_FILLING;
    for is_raised_before in [true, false] {
        let mut model = RestoreModel::new();
        if is_raised_before {
            model.apply(RaiseFeatureLevel { to });
        }
        report_leadership(&mut model.state, shard, LogPosition { term: 1, leader: 1, index: 4 });
        model.flush(shard, 3, 0);
        assert!(model.state.deletion_blocker().is_some(), "the last entry is still missing");
        model.flush(shard, 2, 0);
        // Below the level, the catalog must stay the same as that of the earlier release.
        assert_eq!(model.state.deletion_blocker().is_none(), is_raised_before);
        model.apply(RaiseFeatureLevel { to });
        let outcome = model.apply(AcceptGap { shard, incarnation });
        assert_eq!(outcome, GapOutcome::None);
        assert_eq!(model.state.shard_log(shard).unwrap().watermark.index, 5);
        assert_eq!((model.state.gaps(), model.state.deletion_blocker()), (&[][..], None));
    }
}

#[test]
fn logs_disks_and_shards_newer_than_the_backup_are_adopted() {
    let mut model = RestoreModel::new();
    // After the backup: another disk, a shard opened anew, more shards.
    let node = NodeId::parse("node-0").unwrap();
    let disk = DiskId([2; 16]);
    let issue = |disk, holds| {
        let node = node.clone();
        IssueReplicaId { disk, node, holds }
    };
    assert_eq!(model.apply(issue(disk, None)), ReplicaId(2));
    model.apply(AddGeneration { after: 1, shard_count: 4 });
    model.open(ShardId(1));
    model.open(ShardId(3));
    model.flush(ShardId(3), 4, 0);
    let mut state = model.restored().state;
    // The map is as large as the objects show, and nobody relies on its last generation alone.
    assert_eq!(state.shard_map().newest().unwrap().shards().len(), 4);
    assert!(state.view(&[]).map_guessed);
    assert_eq!(state.shard_log(ShardId(3)).unwrap().watermark.index, 4);
    assert_eq!(state.shard_log(ShardId(2)).unwrap().incarnation, Incarnation(0));
    // A disk keeps the ID of its logs; another one does not get it.
    let refused = propose(&mut state, issue(disk, Some(ReplicaId(1))));
    assert!(matches!(refused, Err(CommandError::Invalid { .. })), "{refused:?}");
    let kept = propose(&mut state, issue(disk, Some(ReplicaId(2))));
    assert_eq!(kept, Ok(ReplicaId(2)));
    let fresh = propose(&mut state, issue(DiskId([3; 16]), None)).unwrap();
    assert!(fresh.0 > 1_000, "{fresh} may have been issued after the backup");
    // A later log is accepted. An earlier one and an impossible one are refused.
    let claim = |shard: u32, incarnation: u64| {
        let (shard, incarnation) = (ShardId(shard), Incarnation(incarnation));
        ClaimLog { shard, incarnation, replica: ReplicaId(2) }
    };
    let claimed = Ok(ClaimLogOutcome::Claimed);
    assert_eq!(propose(&mut state, claim(1, 3)), claimed);
    assert_eq!(propose(&mut state, claim(1, 3)), claimed);
    assert_eq!(state.shard_log(ShardId(1)).unwrap().incarnation, Incarnation(3));
    let closed = Ok(ClaimLogOutcome::Closed { current: Incarnation(3) });
    assert_eq!(propose(&mut state, claim(1, 2)), closed);
    let unknown = Ok(ClaimLogOutcome::UnknownShard);
    assert_eq!(propose(&mut state, claim(1, u64::MAX)), unknown);
    assert_eq!(propose(&mut state, claim(9, 1)), unknown);
    // Once the shard has a leader, its log can no longer be replaced by a claim.
    report_leadership(&mut state, ShardId(1), LogPosition::default());
    let closed = propose(&mut state, claim(1, 5));
    assert!(matches!(closed, Ok(ClaimLogOutcome::Closed { .. })), "{closed:?}");
    // New incarnations are beyond all that the lost catalog can have issued.
    let replaces = Some(Incarnation(3));
    let (shard, replicas, request) = (ShardId(1), vec![ReplicaId(2)], RequestId([77; 16]));
    let open = OpenShardLog { shard, replicas, replaces, request };
    let Ok(OpenLogOutcome::Opened { incarnation }) = propose(&mut state, open) else {
        panic!("not opened")
    };
    assert!(incarnation.0 > 1_000);
}

#[test]
fn a_tenant_that_was_removed_does_not_come_back_with_a_merge_that_began_before() {
    let mut model = RestoreModel::new();
    model.flush(ShardId(0), 5, 0);
    let tenant = TenantId::parse("anvil").unwrap();
    model.backup = model.state.clone();
    model.merge(ShardId(0), 1, 1, MergeStage::Stops);
    // The backup knows of the removal, the job began before it.
    let job = model.state.jobs().next().unwrap().job;
    let mut base = model.state.clone();
    let remove = RemoveTenant { tenant: tenant.clone(), request: RequestId([9; 16]) };
    propose(&mut base, remove).unwrap();
    assert!(base.deletions().next_back().unwrap().id.0 > job.0);
    model.backup = base;
    let restored = model.restored();
    assert_eq!(restored.state.view(&[]).blocks(&tenant).count(), 0);
}
