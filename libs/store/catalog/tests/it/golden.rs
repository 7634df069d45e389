//! Golden files: what earlier releases wrote must stay readable, and be written identically.
//!
//! `CLEW_UPDATE_GOLDEN=1` writes the files anew. A file of a released version must not change.

use std::path::PathBuf;
use std::time::Duration;

use clew_catalog::*;
use clew_model::{TenantId, TraceId, UnixNanos};

/// Gives each command a time, a nanosecond after the one before.
fn stamped(start: u64, commands: Vec<CatalogCommand>) -> Vec<(UnixNanos, CatalogCommand)> {
    (start..).map(UnixNanos).zip(commands).collect()
}

fn issue_replica_id(disk: u8, holds: Option<ReplicaId>) -> CatalogCommand {
    let node = NodeId::parse("ingester-0").unwrap();
    IssueReplicaId { disk: DiskId([disk; 16]), node, holds }.into_command()
}

fn register(name: &str, roles: RoleSet, features: FeatureRange) -> CatalogCommand {
    let (addr, zone) = ("10.0.0.7:9095".to_owned(), "eu-1a".to_owned());
    let node = NodeId::parse(name).unwrap();
    RegisterNode { node, addr, zone, capacity: 4, roles, features }.into_command()
}

fn raise(to: FeatureLevel) -> CatalogCommand {
    RaiseFeatureLevel { to }.into_command()
}

fn history() -> Vec<(UnixNanos, CatalogCommand)> {
    let node = NodeId::parse("ingester-0").unwrap();
    let block = |tenant: &str, offset, length| TenantBlock {
        tenant: TenantId::parse(tenant).unwrap(),
        offset,
        length,
        tail_length: 64,
        min_time: UnixNanos(1_700_000_000_000_000_001),
        max_time: UnixNanos(1_700_000_060_000_000_002),
        spans: 300,
        traces: 20,
        splits: 3,
        ids: None,
        logs: None,
    };
    let object = |from, through, random| ObjectMeta {
        key: ObjectKey::flush(ShardId(1), Incarnation(1), through, random),
        size: 5_000,
        from,
        through: LogPosition { term: 2, leader: 1, index: through },
        level: 0,
        created_at: UnixNanos(0),
        data_at: UnixNanos(0),
        revision: 0,
        tenants: vec![block("anvil", 0, 2_000), block("bellows", 2_000, 3_000)],
    };
    let commands = vec![
        CatalogCommand::CreateCluster(CreateCluster {
            cluster: ClusterId([0xc1; 16]),
            shard_count: 2,
        }),
        register("ingester-0", RoleSet::ALL, FeatureRange::default()),
        issue_replica_id(0xd1, None),
        CatalogCommand::OpenShardLog(OpenShardLog {
            shard: ShardId(1),
            replicas: vec![ReplicaId(1)],
            replaces: None,
            request: RequestId([0xe1; 16]),
        }),
        CatalogCommand::CommitFlush(CommitFlush { object: object(0, 900, 0xfeed) }),
        CatalogCommand::CommitFlush(CommitFlush { object: object(900, 1_800, 0xbeef) }),
        CatalogCommand::QuarantineBlock(QuarantineBlock {
            object: ObjectKey::flush(ShardId(1), Incarnation(1), 900, 0xfeed),
            tenant: TenantId::parse("bellows").unwrap(),
            reason: "footer checksum differs".to_owned(),
        }),
        CatalogCommand::ReportLeadership(ReportLeadership {
            shard: ShardId(1),
            incarnation: Incarnation(1),
            lead: ShardLeadership {
                term: 3,
                leader: ReplicaId(1),
                members_index: 7,
                voters: vec![ReplicaId(1)],
                learners: vec![ReplicaId(2)],
            },
            flushed: LogPosition::default(),
        }),
        issue_replica_id(0xd2, None),
        CatalogCommand::PlaceShard(PlaceShard {
            shard: ShardId(1),
            incarnation: Incarnation(1),
            from: vec![ReplicaId(1)],
            to: vec![ReplicaId(2), ReplicaId(1)],
        }),
        CatalogCommand::SetNodeState(SetNodeState { node, state: NodeState::Draining }),
        CatalogCommand::AddGeneration(AddGeneration { after: 1, shard_count: 3 }),
    ];
    stamped(1_700_000_100_000_000_000, [commands, object_lifecycle(&object)].concat())
}

/// Commands for the life cycle of objects. Job IDs are the revisions at which the jobs begin.
fn object_lifecycle(object: &dyn Fn(u64, u64, u64) -> ObjectMeta) -> Vec<CatalogCommand> {
    let (anvil, bellows) = (TenantId::parse("anvil").unwrap(), TenantId::parse("bellows").unwrap());
    let second = ObjectKey::flush(ShardId(1), Incarnation(1), 1_800, 0xbeef);
    let expires_at = UnixNanos(1_700_000_200_000_000_000);
    let begin = |inputs: Vec<ObjectKey>, request: u8| {
        CatalogCommand::BeginJob(BeginJob {
            inputs,
            level: 1,
            worker: "compactor-0".to_owned(),
            request: RequestId([request; 16]),
            expires_at,
        })
    };
    let made = |job: u64, random: u64| {
        let blocks = object(1_800, 2_700, 1).tenants;
        let ids = Some((TraceId([0x10; 16]), TraceId([0x1f; 16])));
        ObjectMeta {
            key: ObjectKey::compacted(ShardId(1), JobId(job), random),
            from: 0,
            through: LogPosition::default(),
            level: 1,
            tenants: blocks.into_iter().map(|block| TenantBlock { ids, ..block }).collect(),
            ..object(1_800, 2_700, 1)
        }
    };
    let third = ObjectKey::flush(ShardId(1), Incarnation(1), 2_700, 0xcafe);
    vec![
        begin(vec![second], 0xf1),
        CatalogCommand::RenewJob(RenewJob { job: JobId(13), expires_at }),
        CatalogCommand::DeleteTraces(DeleteTraces {
            tenant: anvil.clone(),
            ids: vec![TraceId([0x11; 16]), TraceId([0x12; 16])],
            query: "{ span.secret != nil }".to_owned(),
            request: RequestId([0xf2; 16]),
            keeps_texts: false,
            spared_texts: Vec::new(),
        }),
        CatalogCommand::CommitJob(CommitJob {
            job: JobId(13),
            outputs: vec![made(13, 0xabba)],
            kept: vec![],
            removed: vec![DeletionCounts { deletion: DeletionId(15), traces: 1, spans: 4 }],
            sampled: Duration::ZERO,
            orphan_check: None,
        }),
        CatalogCommand::ConfirmDeleted(ConfirmDeleted { objects: vec![second] }),
        CatalogCommand::CommitFlush(CommitFlush { object: object(1_800, 2_700, 0xcafe) }),
        begin(vec![third], 0xf3),
        CatalogCommand::AbandonJob(AbandonJob {
            job: JobId(19),
            failures: vec![InputFailure {
                object: third,
                count: FAILURE_WEIGHT_ERROR,
                reason: "checksum mismatch".to_owned(),
            }],
        }),
        begin(vec![third], 0xf4),
        CatalogCommand::SetTenant(SetTenant {
            tenant: anvil.clone(),
            settings: TenantSettings { age: Some(Duration::from_secs(72 * 3_600)), bytes: Some(9) },
        }),
        CatalogCommand::DropBlocks(DropBlocks {
            objects: vec![ObjectKey::flush(ShardId(1), Incarnation(1), 900, 0xfeed)],
            blocks: vec![(made(13, 0xabba).key, anvil)],
        }),
        CatalogCommand::RemoveTenant(RemoveTenant {
            tenant: bellows,
            request: RequestId([0xf5; 16]),
        }),
        issue_replica_id(0xd3, Some(ReplicaId(77))),
        CatalogCommand::ReportLeadership(ReportLeadership {
            shard: ShardId(1),
            incarnation: Incarnation(1),
            lead: ShardLeadership {
                term: 4,
                leader: ReplicaId(1),
                members_index: 8,
                voters: vec![ReplicaId(1)],
                learners: vec![],
            },
            flushed: LogPosition { term: 3, leader: 1, index: 3_600 },
        }),
        CatalogCommand::AcceptGap(AcceptGap { shard: ShardId(1), incarnation: Incarnation(1) }),
        CatalogCommand::ForgetGaps(ForgetGaps { shard: Some(ShardId(0)) }),
        CatalogCommand::ClaimLog(ClaimLog {
            shard: ShardId(1),
            incarnation: Incarnation(1),
            replica: ReplicaId(77),
        }),
    ]
}

/// The commands of feature level 2.
fn since_level_2() -> Vec<(UnixNanos, CatalogCommand)> {
    let (kept, gone) = ("ingester-0", "querier-9");
    let features =
        FeatureRange { oldest: FeatureLevel::FIRST, newest: FeatureLevel::LEVEL_ENFORCEMENT };
    let commands = vec![
        register(kept, RoleSet::ALL, features),
        raise(FeatureLevel::LEVEL_ENFORCEMENT),
        register(gone, RoleSet::QUERIER, features),
        CatalogCommand::ForgetNode(ForgetNode { node: NodeId::parse(gone).unwrap() }),
        CatalogCommand::Unpark(Unpark {
            objects: vec![ObjectKey::flush(ShardId(1), Incarnation(1), 1_800, 0xbeef)],
        }),
    ];
    stamped(1_700_000_200_000_000_000, commands)
}

/// The commands of feature level 3.
fn since_level_3() -> Vec<(UnixNanos, CatalogCommand)> {
    let damaged = ObjectKey::flush(ShardId(1), Incarnation(1), 1_800, 0xbeef);
    let tenant = TenantId::parse("anvil").unwrap();
    let commands = vec![
        raise(FeatureLevel::QUARANTINE_LIFTING),
        CatalogCommand::QuarantineBlock(QuarantineBlock {
            object: damaged,
            tenant: tenant.clone(),
            reason: "checksum mismatch".to_owned(),
        }),
        CatalogCommand::LiftQuarantine(LiftQuarantine { object: damaged, tenant }),
    ];
    stamped(1_700_000_300_000_000_000, commands)
}

/// The commands of feature level 4.
fn since_level_4() -> Vec<(UnixNanos, CatalogCommand)> {
    let commands = vec![
        raise(FeatureLevel(4)),
        CatalogCommand::AcquireLease(AcquireLease {
            name: "remote-write/anvil".to_owned(),
            node: NodeId::parse("querier-1").unwrap(),
            time: Duration::from_secs(45),
            progress: 29_000_000,
        }),
        CatalogCommand::SetTenantLimits(SetTenantLimits {
            tenant: TenantId::parse("anvil").unwrap(),
            limits: TenantLimits {
                rate_bytes: Some(5 << 20),
                burst_bytes: Some(64 << 20),
                rate_spans: Some(10_000),
                burst_spans: Some(50_000),
                search_range_max: Some(Duration::from_secs(86_400)),
                metrics_range_max: Some(Duration::ZERO),
                series_max: Some(500),
                queries_percent: Some(25),
            },
        }),
        CatalogCommand::SetDocument(crate::fixtures::set_slo(
            TenantId::parse("anvil").unwrap(),
            "errors",
            r#"{"service":"shop","target":99.9}"#,
        )),
        CatalogCommand::SetSampling(SetSampling {
            tenant: TenantId::parse("anvil").unwrap(),
            sampling: Some(TenantSampling {
                rules: ["keep all when { status = error }", "keep some after 6h"]
                    .map(str::to_owned)
                    .to_vec(),
                ages: vec![Duration::from_secs(6 * 3_600)],
                bytes_per_day: Some(50 << 30),
            }),
            replaces: None,
        }),
        CatalogCommand::RecordSlo(RecordSlo {
            tenant: TenantId::parse("anvil").unwrap(),
            key: 7,
            record: vec![8, 1],
            revision: 1_000,
        }),
    ];
    stamped(1_700_000_400_000_000_000, commands)
}

/// The commands of feature level 5.
fn since_level_5() -> Vec<(UnixNanos, CatalogCommand)> {
    let commands = vec![
        raise(FeatureLevel::SERIES_DELETION),
        CatalogCommand::DeleteSeries(DeleteSeries {
            tenant: TenantId::parse("anvil").unwrap(),
            name_hashes: vec![u64::MAX, 0, 7],
            request: RequestId([55; 16]),
            keeps_texts: false,
        }),
        CatalogCommand::ResumeRetention(ResumeRetention),
    ];
    stamped(1_700_000_500_000_000_000, commands)
}

fn since_level_6() -> Vec<(UnixNanos, CatalogCommand)> {
    let earlier = [history(), since_level_2(), since_level_3(), since_level_4(), since_level_5()];
    let revision = state_after(&earlier.concat()).revision();
    let (tenant, trace) = (TenantId::parse("anvil").unwrap(), TraceId([6; 16]));
    let record = IncidentRecord {
        tenant: tenant.clone(),
        id: 7,
        bytes: b"opaque".to_vec(),
        is_open: true,
        sequence: 2,
        name_hashes: vec![11, 12],
    };
    let mut commands = vec![
        raise(FeatureLevel::INCIDENTS),
        CatalogCommand::PutIncident(PutIncident { record, revision }),
    ];
    let keys = [
        EvidenceSubject::Example { trace, incident: 7 },
        EvidenceSubject::Texts(7),
        EvidenceSubject::IncidentPin(7),
        EvidenceSubject::TracePin(trace),
    ]
    .map(|subject| EvidenceKey { tenant: tenant.clone(), subject, revision, random: 0xfeed });
    for key in keys.clone() {
        commands.push(CatalogCommand::BeginEvidence(BeginEvidence { key: key.clone() }));
        commands.push(CatalogCommand::CommitEvidence(CommitEvidence { key, size: 9, quota: 99 }));
    }
    commands.extend([
        CatalogCommand::DropEvidence(DropEvidence {
            keys: keys[..2].to_vec(),
            uploads_of: Some(tenant),
        }),
        CatalogCommand::ForgetEvidence(ForgetEvidence { keys: keys[..1].to_vec() }),
        CatalogCommand::ConfirmBackupsPruned(ConfirmBackupsPruned { before: DeletionId(revision) }),
    ]);
    stamped(1_700_000_600_000_000_000, commands)
}

fn since_level_7() -> Vec<(UnixNanos, CatalogCommand)> {
    let start = 1_700_000_700_000_000_000;
    let mute = clew_catalog::SetMute {
        tenant: TenantId::parse("anvil").unwrap(),
        id: 9,
        document: "{}".to_owned(),
        expires_at: UnixNanos(2 * start),
    };
    stamped(start, vec![raise(FeatureLevel::MUTES), CatalogCommand::SetMute(mute)])
}

/// The state after applying `history`.
fn state_after(history: &[(UnixNanos, CatalogCommand)]) -> CatalogState {
    let mut state = CatalogState::new();
    for ((at, command), index) in history.iter().zip(1..) {
        let outcome = state.apply(index, &command.encode(*at));
        assert!(!matches!(outcome, CommandOutcome::Refused(_)), "{outcome:?}");
    }
    state
}

fn golden(name: &str, written: &[u8]) -> Vec<u8> {
    let path = PathBuf::from("tests/golden").join(name);
    let hex = |bytes: &[u8]| {
        let lines = bytes.chunks(32).map(clew_model::id::to_hex).collect::<Vec<_>>();
        lines.join("\n") + "\n"
    };
    if std::env::var_os("CLEW_UPDATE_GOLDEN").is_some() {
        std::fs::write(&path, hex(written)).unwrap();
    }
    let text = std::fs::read_to_string(&path).unwrap();
    clew_model::id::from_hex(&text.replace('\n', "")).unwrap()
}

#[test]
fn commands_match_the_golden_files() {
    for (name, history) in [
        ("commands-v1.hex", history()),
        ("commands-level-2.hex", since_level_2()),
        ("commands-level-3.hex", since_level_3()),
        ("commands-level-4.hex", since_level_4()),
        ("commands-level-5.hex", since_level_5()),
        ("commands-level-6.hex", since_level_6()),
        ("commands-level-7.hex", since_level_7()),
    ] {
        assert_golden_commands(name, history);
    }
}

fn assert_golden_commands(name: &str, history: Vec<(UnixNanos, CatalogCommand)>) {
    let mut log = Vec::new();
    for (at, command) in history {
        let bytes = command.encode(at);
        assert_eq!(CatalogCommand::decode(&bytes), Ok((at, command)));
        log.extend(u32::try_from(bytes.len()).unwrap().to_le_bytes());
        log.extend(bytes);
    }
    assert_eq!(golden(name, &log), log);
}

#[test]
fn snapshots_of_each_level_open() {
    let level_2 = [history(), since_level_2()].concat();
    let level_3 = [level_2.clone(), since_level_3()].concat();
    let level_4 = [level_3.clone(), since_level_4()].concat();
    let level_5 = [level_4.clone(), since_level_5()].concat();
    let level_6 = [level_5.clone(), since_level_6()].concat();
    assert_eq!(state_after(&level_6).evidence().objects().count(), 2);
    let level_7 = [level_6.clone(), since_level_7()].concat();
    assert_eq!(state_after(&level_7).mutes(&TenantId::parse("anvil").unwrap()).count(), 1);
    for (name, history) in [
        ("snapshot-v1.hex", history()),
        ("snapshot-level-2.hex", level_2),
        ("snapshot-level-3.hex", level_3),
        ("snapshot-level-4.hex", level_4),
        ("snapshot-level-5.hex", level_5),
        ("snapshot-level-6.hex", level_6),
        ("snapshot-level-7.hex", level_7),
    ] {
        assert_golden_snapshot(name, &state_after(&history));
    }
}

fn assert_golden_snapshot(name: &str, state: &CatalogState) {
    let stored = golden(name, &state.encode());
    let opened = CatalogState::decode(&stored).unwrap();
    assert_eq!(opened, *state);
    assert_eq!(opened.encode(), stored);
    assert_eq!(opened.view(&[]), state.view(&[]));
}

/// What the metastore sends to other nodes and to the bucket.
#[test]
fn responses_match_the_golden_file() {
    let (mut state, mut responses) = (CatalogState::new(), Vec::new());
    let history = [history(), since_level_2(), since_level_3()].concat();
    for ((at, command), index) in history.iter().zip(1..) {
        responses.extend(state.apply(index, &command.encode(*at)).encode());
    }
    responses.extend(state.topology().encode());
    responses.extend(state.view(&[]).encode());
    responses.extend(CatalogBackup::encode(&state, UnixNanos(7)).unwrap());
    assert_eq!(golden("answers-level-3.hex", &responses), responses);
}

/// Adds unknown fields to a message and to the nested messages at `paths` (`10.1` is field 1 of
/// field 10).
fn with_unknown_fields(message: &[u8], paths: &[&str]) -> Vec<u8> {
    use clew_model::wire::{
        ProtobufReader, WireValue, put_bytes_field, put_fixed32_field, put_fixed64_field,
        put_varint_field,
    };
    let mut out = Vec::new();
    for field in ProtobufReader::new(message) {
        let field = field.unwrap();
        let number = field.number.to_string();
        match field.value {
            WireValue::Varint(value) => put_varint_field(&mut out, field.number, value),
            WireValue::Fixed64(value) => put_fixed64_field(&mut out, field.number, value),
            WireValue::Fixed32(value) => put_fixed32_field(&mut out, field.number, value),
            WireValue::Bytes(bytes) if paths.contains(&&*number) => {
                let within: Vec<&str> = paths
                    .iter()
                    .filter_map(|path| path.strip_prefix(&*number)?.strip_prefix('.'))
                    .collect();
                put_bytes_field(&mut out, field.number, &with_unknown_fields(bytes, &within));
            }
            WireValue::Bytes(bytes) => put_bytes_field(&mut out, field.number, bytes),
        }
    }
    put_varint_field(&mut out, 1_000, 7);
    put_bytes_field(&mut out, 1_001, b"of a later release");
    put_fixed64_field(&mut out, 1_002, u64::MAX);
    put_fixed32_field(&mut out, 1_003, 1);
    out
}

#[test]
fn unknown_fields_are_ignored() {
    let all = [history(), since_level_2(), since_level_3(), since_level_4()].concat();
    let state = state_after(&all);
    let snapshot = with_unknown_fields(
        &state.encode(),
        &[
            "7", "7.2", "8", "9", "10", "10.1", "10.1.3", "10.5", "12", "12.1", "12.4", "12.7",
            "13", "13.1", "14", "14.6", "16", "16.1", "16.1.1", "16.1.4", "16.1.7", "17", "17.1",
            "18", "19", "25", "27", "28", "29",
        ],
    );
    assert!(snapshot.len() > state.encode().len() + 1_000, "little was added");
    assert_eq!(CatalogState::decode(&snapshot).unwrap().encode(), state.encode());
    let topology = state.topology();
    let more = ["4", "5", "6", "6.2", "7", "7.5", "9"];
    assert_eq!(
        Topology::decode(&with_unknown_fields(&topology.encode(), &more)).unwrap(),
        topology
    );
    let view = state.view(&[]);
    let more = ["5", "5.2", "6", "6.3", "9", "10", "11", "11.1"];
    assert_eq!(CatalogView::decode(&with_unknown_fields(&view.encode(), &more)).unwrap(), view);
    let mut replayed = CatalogState::new();
    for ((at, command), index) in all.iter().zip(1..) {
        let more = [
            "10", "11", "11.6", "12", "13", "14", "14.1", "14.1.1", "14.1.4", "14.1.7", "15",
            "15.1", "16", "16.3", "17", "18", "19", "20", "20.1", "21", "22", "22.2", "22.2.1",
            "22.2.7", "22.3", "22.4", "23", "23.2", "23.2.1", "24", "24.1", "24.2", "24.2.1", "25",
            "25.1", "26", "27", "28", "28.1", "29", "30", "35", "35.1", "36", "37", "38", "39",
        ];
        let bytes = with_unknown_fields(&command.encode(*at), &more);
        assert_eq!(CatalogCommand::decode(&bytes), Ok((*at, command.clone())));
        let outcome = replayed.apply(index, &bytes);
        assert_eq!(
            CommandOutcome::decode(&with_unknown_fields(&outcome.encode(), &["3"])),
            Ok(outcome)
        );
    }
    assert_eq!(replayed.state_hash(), state.state_hash());
}
