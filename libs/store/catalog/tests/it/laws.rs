//! Property tests of the catalog under arbitrary command sequences.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clew_catalog::*;
use clew_model::{TenantId, UnixNanos};
use proptest::prelude::*;

use crate::fixtures::*;

/// A flush with a block for each tenant whose bit is set in `tenants`.
fn flush(key: ObjectKey, from: u64, term: u64, tenants: u8) -> ObjectMeta {
    let members = (0..TENANTS.len()).filter(|at| tenants & (1 << at) != 0);
    let blocks = members.zip(0..).map(|(owner, at)| TenantBlock {
        offset: at * 100,
        spans: 10,
        traces: 2,
        splits: 1,
        ..block(tenant(owner), 1_000 + at, 2_000 + at)
    });
    let object = object(key, from, blocks.collect());
    ObjectMeta { size: 1_000, through: LogPosition { term, ..object.through }, ..object }
}

fn any_command() -> impl Strategy<Value = CatalogCommand> {
    let node = (0..3u8).prop_map(|n| NodeId::parse(&format!("node-{n}")).unwrap());
    let key = (0..3u32, 0..6u64, 1..12u64, 0..3u64)
        .prop_map(|(s, i, t, r)| ObjectKey::flush(ShardId(s), Incarnation(i), t, r));
    prop_oneof![
        1 => (0..2u8, 0..4u32).prop_map(|(c, shard_count)| {
            CatalogCommand::CreateCluster(CreateCluster { cluster: ClusterId([c; 16]), shard_count })
        }),
        2 => (node.clone(), 0..3u32).prop_map(|(node, capacity)| {
            RegisterNode { capacity, ..registration(node.as_str(), RoleSet::ALL) }.into_command()
        }),
        2 => (0..4u8, node.clone()).prop_map(|(disk, node)| {
            CatalogCommand::IssueReplicaId(IssueReplicaId { disk: DiskId([disk; 16]), node, holds: None })
        }),
        3 => (0..4u32, prop::collection::vec(1..4u64, 0..3), prop::option::of(1..6u64), 0..5u8)
            .prop_map(|(shard, replicas, replaces, request)| {
                CatalogCommand::OpenShardLog(OpenShardLog {
                    shard: ShardId(shard),
                    replicas: replicas.into_iter().map(ReplicaId).collect(),
                    replaces: replaces.map(Incarnation),
                    request: RequestId([request; 16]),
                })
            }),
        20 => (key.clone(), 0..12u64, 0..3u64, 0..8u8).prop_map(|(key, from, term, tenants)| {
            CatalogCommand::CommitFlush(CommitFlush { object: flush(key, from, term, tenants) })
        }),
        3 => (0..3u32, 0..6u64, 0..4u64, 0..4u64, prop::collection::vec(1..5u64, 0..4)).prop_map(
            |(shard, incarnation, term, members_index, voters)| {
                CatalogCommand::ReportLeadership(ReportLeadership {
                    shard: ShardId(shard),
                    incarnation: Incarnation(incarnation),
                    lead: ShardLeadership {
                        term,
                        leader: ReplicaId(1),
                        members_index,
                        voters: voters.into_iter().map(ReplicaId).collect(),
                        learners: vec![],
                    },
                    flushed: LogPosition { term, leader: 1, index: members_index * 4 },
                })
            }
        ),
        3 => (0..3u32, 0..6u64, prop::collection::vec(1..5u64, 0..4), prop::collection::vec(1..5u64, 0..4))
            .prop_map(|(shard, incarnation, from, to)| {
                CatalogCommand::PlaceShard(PlaceShard {
                    shard: ShardId(shard),
                    incarnation: Incarnation(incarnation),
                    from: from.into_iter().map(ReplicaId).collect(),
                    to: to.into_iter().map(ReplicaId).collect(),
                })
            }),
        1 => (node, any::<bool>()).prop_map(|(node, drains)| {
            let state = if drains { NodeState::Draining } else { NodeState::Active };
            CatalogCommand::SetNodeState(SetNodeState { node, state })
        }),
        1 => (0..4u64, 0..6u32).prop_map(|(after, shard_count)| {
            CatalogCommand::AddGeneration(AddGeneration { after, shard_count })
        }),
        2 => (0..4u32, 0..6u64, 0..4u64).prop_map(|(shard, incarnation, replica)| {
            let (shard, incarnation) = (ShardId(shard), Incarnation(incarnation));
            match replica {
                0 => CatalogCommand::AcceptGap(AcceptGap { shard, incarnation }),
                1 => CatalogCommand::ForgetGaps(ForgetGaps { shard: Some(shard) }),
                _ => {
                    let replica = ReplicaId(replica);
                    CatalogCommand::ClaimLog(ClaimLog { shard, incarnation, replica })
                }
            }
        }),
        1 => (0..3u8, 0..2u8, 0..400u64, 0..9u64).prop_map(|(lease, node, nanos, progress)| {
            CatalogCommand::AcquireLease(AcquireLease {
                name: format!("duty-{lease}"),
                node: NodeId::parse(&format!("node-{node}")).unwrap(),
                time: std::time::Duration::from_nanos(nanos),
                progress,
            })
        }),
        1 => (0..3usize, prop::option::of(0..3u64)).prop_map(|(owner, burst_spans)| {
            let limits = TenantLimits { burst_spans, ..TenantLimits::default() };
            CatalogCommand::SetTenantLimits(SetTenantLimits { tenant: tenant(owner), limits })
        }),
        1 => (0..3usize, "[ab]", "[{}]{0,2}").prop_map(|(owner, name, document)| {
            CatalogCommand::SetDocument(crate::fixtures::set_slo(tenant(owner), &name, &document))
        }),
        1 => (0..3usize, prop::option::of(0..40u64)).prop_map(|(owner, hours)| {
            let rules = |hours| TenantSampling {
                rules: vec![format!("keep 10% after {hours}h")],
                ages: vec![Duration::from_secs(3_600 * hours)],
                bytes_per_day: None,
            };
            CatalogCommand::SetSampling(SetSampling { tenant: tenant(owner), sampling: hours.map(rules), replaces: None })
        }),
        2 => (key.clone(), 0..3usize).prop_map(|(object, owner)| {
            CatalogCommand::LiftQuarantine(LiftQuarantine { object, tenant: tenant(owner) })
        }),
        3 => (key, 0..3usize).prop_map(|(object, owner)| {
            CatalogCommand::QuarantineBlock(QuarantineBlock {
                object,
                tenant: tenant(owner),
                reason: "checksum".to_owned(),
            })
        }),
    ]
}

/// A catalog with three open shard logs, so that most generated commands mean something.
fn catalog() -> CatalogState {
    let mut state = catalog_with_open_logs(3);
    apply(&mut state, &RaiseFeatureLevel { to: FeatureLevel::OLDEST }.into_command(), 7);
    state
}

/// Lets every other flush start at the watermark of the open log, so that sequences get somewhere.
fn align_with_watermark(state: &CatalogState, command: &CatalogCommand, at: u64) -> CatalogCommand {
    let CatalogCommand::CommitFlush(CommitFlush { object }) = command else {
        return command.clone();
    };
    let (ObjectKey::Flush(key), Some(log)) = (object.key, state.shard_log(object.shard())) else {
        return command.clone();
    };
    if at.is_multiple_of(2) {
        return command.clone();
    }
    let through = log.watermark.index + key.through;
    let term = log.watermark.term + at % 2;
    CatalogCommand::CommitFlush(CommitFlush {
        object: ObjectMeta {
            key: ObjectKey::flush(key.shard, log.incarnation, through, key.random),
            from: log.watermark.index,
            through: LogPosition { term, leader: 1, index: through },
            ..object.clone()
        },
    })
}

fn apply(state: &mut CatalogState, command: &CatalogCommand, at: u64) -> CommandOutcome {
    apply_at(state, command, UnixNanos(at))
}

fn state_after(mut state: CatalogState, commands: &[(CatalogCommand, u64)]) -> CatalogState {
    for (command, at) in commands {
        let aligned = align_with_watermark(&state, command, *at);
        apply(&mut state, &aligned, *at);
    }
    state
}

fn all_tenants() -> Vec<TenantId> {
    (0..TENANTS.len()).map(tenant).collect()
}

fn commands(most: usize) -> impl Strategy<Value = Vec<(CatalogCommand, u64)>> {
    prop::collection::vec((any_command(), 0..1_000u64), 0..most)
}

proptest! {
    #[test]
    fn flushes_cover_each_log_without_gap_or_overlap(commands in commands(150)) {
        let mut state = catalog();
        let mut applied: BTreeMap<(ShardId, Incarnation), Vec<(u64, u64)>> = BTreeMap::new();
        let is_gap = |command: &CatalogCommand| matches!(command, CatalogCommand::AcceptGap(_));
        for (command, at) in commands.iter().filter(|(command, _)| !is_gap(command)) {
            let before: BTreeMap<_, _> = state
                .shard_logs()
                .map(|(shard, log)| ((shard, log.incarnation), log.watermark.index))
                .collect();
            let now = state.now();
            let command = align_with_watermark(&state, command, *at);
            let outcome = apply(&mut state, &command, *at);
            prop_assert!(state.now() >= now);
            if let (CatalogCommand::CommitFlush(c), CommandOutcome::Flush(FlushOutcome::Applied)) =
                (&command, &outcome)
            {
                let log = (c.object.shard(), c.object.incarnation());
                applied.entry((log.0, log.1.unwrap())).or_default().push((c.object.from, c.object.through.index));
            }
            for (shard, log) in state.shard_logs() {
                let known = before.get(&(shard, log.incarnation));
                prop_assert!(log.watermark.index >= known.copied().unwrap_or(0));
            }
        }
        let mut open = BTreeSet::new();
        for (shard, log) in state.shard_logs() {
            prop_assert!(open.insert(log.incarnation), "an incarnation is issued once");
            let ranges = applied.get(&(shard, log.incarnation)).cloned().unwrap_or_default();
            let end = ranges.iter().try_fold(0, |border, (from, through)| {
                (border == *from).then_some(*through)
            });
            prop_assert_eq!(end, Some(log.watermark.index));
            let is_own = |key: ObjectKey| (key.shard(), key.incarnation()) == (shard, Some(log.incarnation));
            let flushes = state.objects().filter(|object| is_own(object.key));
            let listed: Vec<_> = flushes.map(|o| (o.from, o.through.index)).collect();
            prop_assert_eq!(listed, ranges);
        }
    }

    #[test]
    fn a_repeated_command_changes_nothing(commands in commands(80)) {
        let mut once = catalog();
        let mut twice = catalog();
        for (index, (command, at)) in commands.iter().enumerate() {
            let index = 100 + 2 * index as u64;
            let bytes = align_with_watermark(&once, command, *at).encode(UnixNanos(*at));
            let first = once.apply(index, &bytes);
            once.apply(index + 1, b"");
            prop_assert_eq!(&twice.apply(index, &bytes), &first);
            let hash = twice.state_hash();
            let again = twice.apply(index, &bytes);
            prop_assert_eq!(again, CommandOutcome::Refused(CommandError::Replayed { revision: index }));
            prop_assert_eq!(twice.state_hash(), hash);
            let second = twice.apply(index + 1, &bytes);
            match (&first, &second) {
                (CommandOutcome::Flush(FlushOutcome::Applied), second) => {
                    prop_assert_eq!(second, &CommandOutcome::Flush(FlushOutcome::AlreadyApplied));
                }
                (CommandOutcome::Open(OpenLogOutcome::Opened { incarnation }), second) => {
                    let incarnation = *incarnation;
                    prop_assert_eq!(second, &CommandOutcome::Open(OpenLogOutcome::AlreadyOpened { incarnation }));
                }
                (CommandOutcome::Cluster(ClusterOutcome::Created), second) => {
                    prop_assert_eq!(second, &CommandOutcome::Cluster(ClusterOutcome::AlreadyCreated));
                }
                (CommandOutcome::Quarantine(QuarantineOutcome::Quarantined), second) => {
                    let again = QuarantineOutcome::AlreadyQuarantined;
                    prop_assert_eq!(second, &CommandOutcome::Quarantine(again));
                }
                (CommandOutcome::Lift(LiftQuarantineOutcome::Lifted), second) => {
                    prop_assert_eq!(second, &CommandOutcome::Lift(LiftQuarantineOutcome::NotQuarantined));
                }
                (CommandOutcome::Gap(GapOutcome::Done), second) => {
                    prop_assert_eq!(second, &CommandOutcome::Gap(GapOutcome::None));
                }
                (CommandOutcome::Generation(GenerationOutcome::Added { generation }), second) => {
                    let generation = *generation;
                    let again = GenerationOutcome::AlreadyAdded { generation };
                    prop_assert_eq!(second, &CommandOutcome::Generation(again));
                }
                (first, second) => prop_assert_eq!(first, second),
            }
            prop_assert_eq!(&once, &twice);
        }
    }

    #[test]
    fn a_decoded_snapshot_behaves_like_the_original(before in commands(60), after in commands(60)) {
        let mut state = state_after(catalog(), &before);
        let bytes = state.encode();
        let mut restored = CatalogState::decode(&bytes).unwrap();
        prop_assert_eq!(restored.encode(), bytes);
        prop_assert_eq!(restored.view(&[]), state.view(&[]));
        for (command, at) in &after {
            let command = align_with_watermark(&state, command, *at);
            let outcome = apply(&mut state, &command, *at);
            prop_assert_eq!(apply(&mut restored, &command, *at), outcome);
        }
        prop_assert_eq!(restored.state_hash(), state.state_hash());
        prop_assert_eq!(restored.view(&[tenant(1)]), state.view(&[tenant(1)]));
    }

    #[test]
    fn a_followed_view_equals_a_fresh_one(
        before in commands(60),
        after in commands(60),
        scope in 0..4usize,
    ) {
        let scope = &all_tenants()[..scope.min(2)];
        let state = state_after(catalog(), &before);
        let view = state.view(scope);
        let state = state_after(state, &after);
        let delta = state.view_delta(scope, None, view.revision, usize::MAX).unwrap();
        if scope.is_empty() {
            prop_assert_eq!(&ViewDelta::decode(&delta.encode()).unwrap(), &delta);
        }
        let followed = view.with_delta(delta.clone());
        prop_assert_eq!(&followed, &state.view(scope));
        prop_assert_eq!(followed.with_delta(delta), followed);
    }

    #[test]
    fn views_show_exactly_the_readable_blocks(commands in commands(120)) {
        let state = state_after(catalog(), &commands);
        for tenant in all_tenants() {
            let view = state.view(std::slice::from_ref(&tenant));
            let shown: BTreeSet<ObjectKey> = view.blocks(&tenant).map(|(o, _)| o.key).collect();
            let damaged: BTreeSet<ObjectKey> =
                view.quarantined(&tenant).map(|q| q.object).collect();
            prop_assert!(shown.is_disjoint(&damaged));
            let held: BTreeSet<ObjectKey> = state
                .objects()
                .filter(|object| object.block(&tenant).is_some())
                .map(|object| object.key)
                .collect();
            prop_assert_eq!(shown.union(&damaged).copied().collect::<BTreeSet<_>>(), held);
            let sent = CatalogView::decode(&view.encode()).unwrap();
            let received: BTreeSet<ObjectKey> = sent.blocks(&tenant).map(|(o, _)| o.key).collect();
            prop_assert_eq!(received, shown);
            prop_assert!(sent.tenants().all(|other| *other == tenant));
        }
        let whole = state.view(&[]);
        prop_assert_eq!(CatalogView::decode(&whole.encode()).unwrap(), whole);
    }

    #[test]
    fn a_dead_key_is_never_registered(
        before in commands(80),
        after in commands(80),
    ) {
        let state = state_after(catalog(), &before);
        let dead: BTreeSet<ObjectKey> = after
            .iter()
            .filter_map(|(command, _)| match command {
                CatalogCommand::CommitFlush(flush) => Some(flush.object.key),
                _ => None,
            })
            .filter(|key| state.liveness(key) == ObjectLiveness::Dead)
            .collect();
        let state = state_after(state, &after);
        for key in dead {
            prop_assert_eq!(state.object(&key), None);
            prop_assert_eq!(state.liveness(&key), ObjectLiveness::Dead);
        }
        for object in state.objects() {
            prop_assert_eq!(state.liveness(&object.key), ObjectLiveness::Registered);
        }
    }

    #[test]
    fn arbitrary_bytes_never_panic(
        bytes in prop::collection::vec(any::<u8>(), 0..120),
        flips in prop::collection::vec((0..1_000usize, any::<u8>()), 1..4),
        (command, at) in (any_command(), any::<u64>()),
    ) {
        let mut state = catalog();
        apply(&mut state, &CatalogCommand::CommitFlush(CommitFlush {
            object: flush(ObjectKey::flush(ShardId(0), Incarnation(1), 5, 1), 0, 1, 7),
        }), 1);
        state.apply(1_000, &bytes);
        let mut damaged = command.encode(UnixNanos(at));
        let mut snapshot = state.encode();
        let mut view = state.view(&[]).encode();
        for encoded in [&mut damaged, &mut snapshot, &mut view] {
            for (position, value) in &flips {
                let length = encoded.len();
                encoded[position % length] = *value;
            }
        }
        state.apply(1_001, &damaged);
        prop_assert_eq!(state.revision(), 1_001);
        if let Ok(mut odd) = CatalogState::decode(&snapshot) {
            let next = odd.revision().saturating_add(1);
            odd.apply(next, &command.encode(UnixNanos(at)));
        }
        let _ = CatalogView::decode(&view);
        let _ = CatalogView::decode(&bytes);
        let _ = CatalogState::decode(&bytes);
        let _ = ViewDelta::decode(&bytes);
        let _ = CommandOutcome::decode(&bytes);
    }
}
