//! The head holds every entry once, whatever is sealed, flushed or read meanwhile.

use clew_model::TraceId;
use clew_model::otlp::writer::{SpanWriter, encode_request};
use clew_proto::shard::v1::{Batch, LogEntry};
use clew_raft::ReplicaId;
use proptest::prelude::*;
use prost::Message as _;

use super::*;
use crate::replay::flushed_trace_entries;

fn span(trace: u8, span: u8) -> Vec<u8> {
    SpanWriter::new([trace; 16], [span; 8]).name("name").times(1_000, 2_000).finish()
}

/// An entry with one batch of spans (trace, span).
fn entry(index: u64, tenant: &str, spans: &[(u8, u8)]) -> CommittedEntry {
    batch_entry(index, tenant, spans, false)
}

fn batch_entry(index: u64, tenant: &str, spans: &[(u8, u8)], logs: bool) -> CommittedEntry {
    let traces = encode_request(&[], spans.iter().map(|(trace, id)| span(*trace, *id)));
    let batch = Batch {
        tenant: tenant.to_owned(),
        raw_bytes: traces.len() as u64,
        traces: Bytes::from(zstd::bulk::compress(&traces, 1).unwrap()),
        logs,
        ..Batch::default()
    };
    let entry = LogEntry { batches: vec![batch], ..LogEntry::default() };
    CommittedEntry { log_id: log_id(index), data: Some(entry.encode_to_vec().into()) }
}

fn log_id(index: u64) -> LogId {
    LogId { term: 1, replica: ReplicaId(1), index }
}

struct Fixture {
    head: Head,
    epoch: HeadEpoch,
    intake: IntakeContext,
}

impl Fixture {
    fn new() -> Fixture {
        let recent = RecentFlushes::new(Duration::from_secs(3600));
        recent.load(Vec::new(), &[], None);
        let head = Head::new(Arc::new(HeadMemory::new(1 << 30)), 7);
        let epoch = head.reset(0);
        let intake =
            IntakeContext { recent: Arc::new(recent), ..IntakeContext::standalone(Duration::ZERO) };
        Fixture { head, epoch, intake }
    }

    fn consume(&self, entries: Vec<CommittedEntry>) {
        self.head.consume(self.epoch, entries, &self.intake, |_| false);
    }

    fn rows(&self, tenant: &str, watermark: u64, upto: u64) -> Option<u32> {
        match self.head.slice(&TenantId::parse(tenant).unwrap(), watermark, upto) {
            HeadSlice::Tables(tables) => {
                Some(tables.iter().map(|(_, rows)| rows.spans + rows.logs).sum())
            }
            HeadSlice::FlushedThrough(_) => None,
            HeadSlice::Behind => panic!("{upto} is not consumed"),
            HeadSlice::Unconfirmed => panic!("the flush up to {watermark} has not ended"),
            HeadSlice::Misaligned => panic!("watermark {watermark} is no border"),
        }
    }
}

#[test]
fn a_read_is_cut_at_any_index() {
    let fixture = Fixture::new();
    fixture.consume(vec![
        entry(3, "a", &[(1, 1), (1, 2)]),
        CommittedEntry { log_id: log_id(4), data: None },
        entry(5, "b", &[(1, 1)]),
        entry(6, "a", &[(1, 3)]),
    ]);
    assert_eq!(*fixture.head.consumed().borrow(), 6);
    assert_eq!(fixture.rows("a", 0, 2), Some(0));
    assert_eq!(fixture.rows("a", 0, 3), Some(2));
    assert_eq!(fixture.rows("a", 0, 5), Some(2));
    assert_eq!(fixture.rows("a", 0, 6), Some(3));
    assert_eq!(fixture.rows("b", 0, 6), Some(1));
    assert_eq!(fixture.rows("c", 0, 6), Some(0));
}

#[test]
fn the_totals_of_a_segment_follow_the_tables_of_its_tenants() {
    let fixture = Fixture::new();
    // Concatenated entries are one entry with all their batches.
    let parts = [entry(2, "a", &[(1, 2)]), entry(2, "b", &[(2, 1)]), entry(2, "a", &[(1, 3)])];
    let data = Some(parts.into_iter().flat_map(|part| part.data.unwrap()).collect());
    let combined = CommittedEntry { log_id: log_id(2), data };
    fixture.consume(vec![entry(1, "a", &[(1, 1)]), combined, batch_entry(3, "b", &[(2, 7)], true)]);
    assert_eq!([1, 2, 3].map(|upto| fixture.rows("a", 0, upto).unwrap()), [1, 3, 3]);
    assert_eq!([1, 2, 3].map(|upto| fixture.rows("b", 0, upto).unwrap()), [0, 1, 2]);
    let segment = fixture.head.active();
    assert_eq!((segment.rows(), segment.size().0, segment.mean_tenant_size().0), (5, 4, 2));
    let tenants = segment.tables();
    let tables = tenants.iter().flat_map(|(_, of)| of.logs.get().into_iter().chain([&of.table]));
    assert_eq!(segment.memory_bytes(), tables.map(|of| of.read().memory_bytes()).sum::<usize>());
}

#[test]
fn a_table_is_minor_while_it_is_small_and_among_many() {
    let fixture = Fixture::new();
    let is_minor_after = |index, spans: &[(u8, u8)]| {
        fixture.consume(vec![entry(index, "a", spans)]);
        fixture.head.active().tenant(&TenantId::parse("a").unwrap()).unwrap().is_minor()
    };
    assert!(!is_minor_after(1, &[(1, 1)]));
    fixture.consume((2..20).map(|index| entry(index, &format!("t{index}"), &[(1, 1)])).collect());
    assert!(is_minor_after(20, &[(1, 2)]));
    let many = Vec::from_iter((2..100).flat_map(|trace| (1..200).map(move |span| (trace, span))));
    assert!(!is_minor_after(21, &many));
}

#[test]
fn a_retry_is_dropped_while_its_original_is_known_to_be_stored() {
    let mut fixture = Fixture::new();
    fixture.intake.retry_window = Duration::from_secs(60);
    let mut indexes = 1..;
    let mut stored = |fixture: &Fixture, tenant, spans: &[(u8, u8)]| {
        let index = indexes.next().unwrap();
        fixture.consume(vec![entry(index, tenant, spans)]);
        fixture.rows(tenant, 0, index).unwrap() - fixture.rows(tenant, 0, index - 1).unwrap()
    };
    assert_eq!(stored(&fixture, "a", &[(1, 1), (1, 2)]), 2);
    assert_eq!(stored(&fixture, "a", &[(1, 2), (1, 3)]), 1);
    assert_eq!(stored(&fixture, "b", &[(1, 1)]), 1, "another tenant");
    let limits = DrainLimits { deadline: Duration::ZERO, spans_max: 0, bytes_max: 0 };
    fixture.head.seal_and_drain(Some(limits));
    fixture.head.end_due_drains(Duration::ZERO);
    assert_eq!(stored(&fixture, "a", &[(1, 1)]), 1, "no flush would free this entry");
    fixture.intake.now = Duration::from_secs(119);
    assert_eq!(stored(&fixture, "a", &[(1, 2)]), 0, "in an earlier segment");
    fixture.intake.now = Duration::from_secs(120);
    assert_eq!(stored(&fixture, "a", &[(1, 2)]), 1, "after two windows");
    fixture.head.seal();
    assert_eq!(stored(&fixture, "a", &[(2, 1)]), 1);
    assert_eq!(stored(&fixture, "a", &[(1, 2)]), 1, "it may have been deleted");
    assert_eq!(fixture.intake.metrics.duplicate_spans.get(), 2);
}

#[test]
fn a_stale_epoch_consumes_nothing() {
    let fixture = Fixture::new();
    let entries = || (3..6).map(|index| entry(index, "a", &[(1, 1)])).collect::<Vec<_>>();
    let rebuilt = fixture.head.reset(2);
    // A consumer of the earlier epoch continues from its old position.
    fixture.head.consume(fixture.epoch, entries().split_off(1), &fixture.intake, |_| false);
    assert_eq!(*fixture.head.consumed().borrow(), 2, "entry 3 would be skipped");
    assert_eq!(fixture.head.active().rows(), 0);
    fixture.head.consume(rebuilt, entries(), &fixture.intake, |_| false);
    assert_eq!(fixture.rows("a", 2, 5), Some(3));
}

#[test]
fn a_rebuild_in_the_middle_of_other_work_leaves_no_trace_of_it() {
    let fixture = Fixture::new();
    // Rebuilt between the second entry and the third.
    let rebuilt = std::cell::Cell::new(None);
    let rebuild = |segment: &HeadSegment| {
        if segment.rows() == 2 {
            rebuilt.set(Some(fixture.head.reset(0)));
        }
        false
    };
    let entries = (1..5).map(|index| entry(index, "a", &[(1, 1)])).collect::<Vec<_>>();
    fixture.head.consume(fixture.epoch, entries.clone(), &fixture.intake, rebuild);
    assert_eq!(*fixture.head.consumed().borrow(), 0);
    fixture.head.consume(rebuilt.get().unwrap(), entries, &fixture.intake, |_| false);
    assert_eq!(fixture.rows("a", 0, 4), Some(4));
}

#[test]
fn a_rebuilt_head_reports_that_it_is_behind() {
    let fixture = Fixture::new();
    fixture.consume(vec![entry(3, "a", &[(1, 1)])]);
    fixture.head.reset(0);
    let slice = fixture.head.slice(&TenantId::parse("a").unwrap(), 0, 3);
    assert!(matches!(slice, HeadSlice::Behind), "{slice:?}");
}

#[test]
fn a_segment_that_is_sealed_takes_nothing_more() {
    let fixture = Fixture::new();
    // Sealed concurrently between the first entry and the second.
    let seal = |segment: &HeadSegment| {
        if segment.from == 0 {
            fixture.head.seal();
        }
        false
    };
    let entries = vec![entry(3, "a", &[(1, 1)]), entry(4, "a", &[(2, 1)])];
    fixture.head.consume(fixture.epoch, entries, &fixture.intake, seal);
    assert_eq!(fixture.head.oldest_sealed().unwrap().last_entry(), Some(log_id(3)));
    assert_eq!(fixture.rows("a", 3, 4), Some(1), "a border between the two");
}

#[test]
fn a_full_segment_takes_nothing_more() {
    let fixture = Fixture::new();
    let entries = (3..9).map(|index| entry(index, "a", &[(1, 1)])).collect();
    fixture.head.consume(fixture.epoch, entries, &fixture.intake, |active| active.rows() >= 2);
    assert_eq!(*fixture.head.consumed().borrow(), 4);
}

#[test]
fn a_watermark_inside_a_segment_is_misaligned() {
    let fixture = Fixture::new();
    fixture.consume(vec![entry(3, "a", &[(1, 1)]), entry(4, "a", &[(1, 2)])]);
    let slice = fixture.head.slice(&TenantId::parse("a").unwrap(), 3, 4);
    assert!(matches!(slice, HeadSlice::Misaligned), "{slice:?}");
    assert_eq!(fixture.rows("a", 4, 4), Some(0));
}

#[test]
fn a_trace_over_two_segments_is_split_in_the_later_one() {
    let fixture = Fixture::new();
    fixture.consume(vec![entry(3, "a", &[(1, 1), (2, 1)])]);
    assert_eq!(fixture.head.seal(), Some(log_id(3)));
    assert_eq!(fixture.head.seal(), None, "an empty segment is not sealed");
    fixture.consume(vec![entry(4, "a", &[(2, 2), (3, 1)]), entry(5, "b", &[(1, 1)])]);
    let active = fixture.head.active();
    let split = |tenant: &str, trace: u8| {
        let table = active.tenant(&TenantId::parse(tenant).unwrap()).unwrap();
        let table = table.table.read();
        table.is_split(table.find(&TraceId([trace; 16])).unwrap())
    };
    assert!(split("a", 2));
    assert!(!split("a", 3));
    assert!(!split("b", 1), "another tenant's trace with the same id is another trace");
}

#[test]
fn a_fallback_batch_is_marked_as_split() {
    let fixture = Fixture::new();
    let mut fallen = entry(3, "a", &[(1, 1)]);
    let mut decoded = LogEntry::decode(fallen.data.unwrap()).unwrap();
    decoded.batches[0].fallback = true;
    fallen.data = Some(Bytes::from(decoded.encode_to_vec()));
    fixture.consume(vec![fallen]);
    let table = fixture.head.active().tenant(&TenantId::parse("a").unwrap()).unwrap();
    assert!(table.table.read().is_split(0));
}

#[test]
fn a_damaged_entry_is_noted_and_passed() {
    let fixture = Fixture::new();
    let mut damaged = entry(4, "a", &[(1, 2)]);
    damaged.data = Some(Bytes::from_static(b"\x0a\xff\xff"));
    fixture.consume(vec![entry(3, "a", &[(1, 1)]), damaged, entry(5, "a", &[(1, 3)])]);
    assert_eq!(fixture.rows("a", 0, 5), Some(2));
    assert_eq!(fixture.intake.metrics.damaged_batches.get(), 1);
    assert_eq!(Vec::from_iter(fixture.head.damaged.lock().clone()), [4]);
}

#[test]
fn dropping_gives_the_memory_back() {
    let fixture = Fixture::new();
    fixture.consume(vec![entry(3, "a", &[(1, 1)])]);
    assert!(fixture.head.budget.used() > 0);
    fixture.head.seal();
    fixture.head.drop_through(3);
    let empty = fixture.head.budget.used();
    fixture.head.reset(3);
    assert_eq!(fixture.head.budget.used(), empty);
    assert_eq!(*fixture.head.flushed().borrow(), 3);
}

#[test]
fn a_flushed_segment_stays_while_it_is_leased_and_fits() {
    fn lease(querier: u64, sequence: u64, watermark: u64) -> CutLease {
        CutLease { querier, sequence, watermark, timeout_millis: 60_000 }
    }
    let stays_after = |event: fn(&Head)| {
        let fixture = Fixture::new();
        fixture.consume(vec![entry(3, "a", &[(1, 1)]), entry(4, "a", &[(1, 2)])]);
        fixture.head.renew_lease(&lease(1, 5, 0), 3, Duration::ZERO);
        fixture.head.seal();
        fixture.head.drop_through(4);
        event(&fixture.head);
        fixture.head.evict_flushed(Duration::from_secs(59));
        let stays = fixture.head.budget.leased() > 0;
        assert_eq!(fixture.rows("a", 0, 3), stays.then_some(1));
        stays
    };
    assert!(stays_after(|head| head.renew_lease(&lease(2, 9, 4), 4, Duration::ZERO)));
    assert!(stays_after(|head| head.renew_lease(&lease(1, 4, 4), 4, Duration::ZERO)));
    assert!(!stays_after(|head| head.renew_lease(&lease(1, 6, 4), 4, Duration::ZERO)));
    assert!(!stays_after(|head| head.evict_flushed(Duration::from_secs(60))));
    assert!(!stays_after(|head| head.budget.used.store(1 << 30, Ordering::Relaxed)));
}

const DRAIN: DrainLimits =
    DrainLimits { deadline: Duration::from_secs(15), spans_max: 16, bytes_max: usize::MAX };

/// A head whose only segment drains, with one span each of the traces 1 to 8 in entry 1.
fn draining() -> Fixture {
    let fixture = Fixture::new();
    fixture.consume(vec![entry(1, "a", &Vec::from_iter((1..=8).map(|trace| (trace, 1))))]);
    fixture.head.seal_and_drain(Some(DRAIN));
    fixture
}

#[test]
fn a_draining_segment_takes_the_rest_of_its_traces() {
    let fixture = draining();
    fixture.consume(vec![
        entry(2, "a", &[(1, 2)]),
        entry(3, "a", &[(2, 2), (9, 1)]),
        entry(4, "b", &[(1, 1)]),
    ]);
    assert_eq!([1, 2, 3].map(|upto| fixture.rows("a", 0, upto).unwrap()), [8, 9, 11]);
    assert_eq!(fixture.intake.metrics.split_traces.get(), 0);
    assert!(fixture.head.oldest_sealed().is_none());
    // Another leader's flush may end at the same entry, without the later span of trace 2.
    let after_a_flush = || fixture.head.slice(&TenantId::parse("a").unwrap(), 2, 4);
    assert!(matches!(after_a_flush(), HeadSlice::Misaligned));
    fixture.head.seal();
    assert!(matches!(after_a_flush(), HeadSlice::Unconfirmed));
    let drained = fixture.head.oldest_sealed().unwrap();
    assert_eq!((drained.rows(), drained.through(), drained.drained_through()), (10, 2, 3));
}

#[test]
fn log_records_draw_their_spans_into_a_drain_and_split_nothing() {
    let fixture = Fixture::new();
    let records = Vec::from_iter((1..=8).map(|trace| (trace, 1)));
    fixture.consume(vec![batch_entry(1, "a", &records, true)]);
    fixture.head.seal_and_drain(Some(DRAIN));
    fixture.consume(vec![entry(2, "a", &[(1, 1)]), batch_entry(3, "a", &[(1, 1), (1, 2)], true)]);
    assert_eq!((fixture.rows("a", 0, 3), fixture.head.active().rows()), (Some(10), 0));
    fixture.head.seal();
    fixture.consume(vec![entry(4, "a", &[(2, 1)]), batch_entry(5, "a", &[(1, 3)], true)]);
    assert_eq!((fixture.head.active().rows(), fixture.intake.metrics.split_traces.get()), (2, 0));
}

#[test]
fn a_drain_is_bounded() {
    let ends_after = |spans: &[(u8, u8)], seconds| {
        let fixture = draining();
        fixture.consume(vec![entry(2, "a", spans)]);
        fixture.head.end_due_drains(Duration::from_secs(seconds))
    };
    assert!(!ends_after(&[(1, 2), (9, 1), (9, 2), (9, 3)], 14));
    assert!(ends_after(&[(1, 2)], 15), "time");
    assert!(ends_after(&[(9, 1), (9, 2), (9, 3)], 0), "idle");
    assert!(ends_after(&[(1, 2); 8], 0), "size");
    let fixture = draining();
    fixture.head.budget.used.fetch_add(3 << 28, Ordering::Relaxed);
    assert!(fixture.head.end_due_drains(Duration::ZERO), "memory");
}

proptest! {
    /// With any order of entries, drains, flushes and replays, each row is flushed or in the head.
    #[test]
    fn a_replay_neither_loses_nor_repeats_drained_spans(
        steps in prop::collection::vec((0u8..9, 1u8..7, 1u8..7), 1..80),
    ) {
        let mut fixture = Fixture::new();
        let mut log: Vec<Bytes> = Vec::new();
        let (mut sent, mut flushed, mut watermark) = (0, 0, 0);
        for (step, one, other) in steps {
            match step {
                0..=3 => {
                    let rows = [(one, sent + 1), (other, sent + 2)];
                    log.extend(batch_entry(0, "a", &rows, step == 0).data);
                    sent += 2;
                }
                4 | 5 => drop(fixture.head.seal_and_drain((one > 1).then_some(DRAIN))),
                6 | 7 => {
                    fixture.head.end_due_drains(Duration::from_secs(4) * one.into());
                    if let Some(segment) = fixture.head.oldest_sealed() {
                        (flushed, watermark) = (flushed + segment.rows(), segment.through());
                        log.extend(flushed_trace_entries(&segment, 1 << 16));
                        fixture.head.drop_through(watermark);
                    }
                }
                _ => {
                    let mut filter = ReplayFilter::default();
                    for data in &log[usize::try_from(watermark).unwrap()..] {
                        filter.add_entry(data.clone());
                    }
                    fixture.intake.replay_filter = Arc::new(filter);
                    fixture.epoch = fixture.head.reset(watermark);
                }
            }
            let consumed = *fixture.head.consumed().borrow();
            for (index, data) in (1..).zip(&log).filter(|(index, _)| *index > consumed) {
                let data = Some(data.clone());
                fixture.consume(vec![CommittedEntry { log_id: log_id(index), data }]);
            }
            let in_head = fixture.rows("a", watermark, log.len() as u64).unwrap();
            prop_assert_eq!(flushed + u64::from(in_head), u64::from(sent));
        }
    }

    /// For any interleaving of entries, seals and drops, a reader that holds a watermark W the head
    /// has announced sees every entry in (W, U] once, or is told that the head has moved on.
    #[test]
    fn every_entry_is_seen_once(steps in prop::collection::vec(0u8..6, 1..60)) {
        let fixture = Fixture::new();
        let mut entries = Vec::new();
        let mut boundaries = vec![0u64];
        let mut next = 1u64;
        for step in steps {
            match step {
                0..=3 => {
                    let number = u8::try_from(next % 250).unwrap() + 1;
                    fixture.consume(vec![entry(next, "a", &[(number, 1)])]);
                    entries.push(next);
                    next += 1;
                }
                4 => {
                    if let Some(through) = fixture.head.seal() {
                        boundaries.push(through.index);
                    }
                }
                _ => {
                    if let Some(oldest) = fixture.head.oldest_sealed() {
                        fixture.head.drop_through(oldest.last_entry().unwrap().index);
                    }
                }
            }
            let from = *fixture.head.flushed().borrow();
            for watermark in &boundaries {
                let upto = next - 1;
                let expected = entries.iter().filter(|i| *i > watermark && **i <= upto).count();
                let seen = fixture.rows("a", *watermark, upto);
                if *watermark < from {
                    prop_assert_eq!(seen, None);
                } else {
                    prop_assert_eq!(seen, Some(u32::try_from(expected).unwrap()));
                }
            }
        }
    }
}

#[test]
fn a_backlog_of_flushes_does_not_end_drains() {
    let head = Head::new(Arc::new(HeadMemory::new(1)), 7);
    let fixture = Fixture { epoch: head.reset(0), head, ..Fixture::new() };
    fixture.consume(vec![entry(1, "a", &[(1, 1)])]);
    fixture.head.seal();
    fixture.consume(vec![entry(2, "a", &[(2, 1)])]);
    fixture.head.seal_and_drain(Some(DRAIN));
    assert!(!fixture.head.end_due_drains(Duration::ZERO));
    fixture.head.drop_through(1);
    assert!(fixture.head.end_due_drains(Duration::ZERO));
}

#[test]
fn the_larger_heads_make_room_before_the_budget_is_used_up() {
    let intake = Fixture::new().intake;
    let fill = |budget: &Arc<HeadMemory>| {
        [1, 1, 200].map(|traces| {
            let head = Head::new(budget.clone(), 7);
            let spans: Vec<_> = (1..=traces).map(|trace| (trace, 1)).collect();
            head.consume(head.reset(0), vec![entry(1, "a", &spans)], &intake, |_| false);
            head
        })
    };
    let roomy = Arc::new(HeadMemory::new(1 << 30));
    let heads = fill(&roomy);
    assert_eq!(heads.each_ref().map(Head::should_make_room), [false; 3]);
    let tight = Arc::new(HeadMemory::new(roomy.used() + 1));
    let heads = fill(&tight);
    assert_eq!(tight.exceeded(), None);
    assert_eq!(heads.each_ref().map(Head::should_make_room), [false, false, true]);
    heads[2].seal().unwrap();
    assert_eq!(heads.each_ref().map(Head::should_make_room), [false; 3]);
    drop(heads);
    assert_eq!(tight.active.lock().count, 0);
}
