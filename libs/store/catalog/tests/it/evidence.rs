//! Evidence expires unless it is pinned, yields to deletions in any order, and survives a restore.

use std::time::Duration;

use clew_catalog::EvidenceSubject::{Example, IncidentPin, Texts, TracePin};
use clew_catalog::*;
use clew_model::{TenantId, TraceId, UnixNanos};

use crate::data_safety::{FLUSHED, apply, catalog, listing, only_object};
use crate::fixtures::{expire_after, keep_all, reopened, tenant, trace_deletion};

const TRACE: TraceId = TraceId([1; 16]);
const OTHER: TraceId = TraceId([2; 16]);
const EXAMPLE: EvidenceSubject = Example { trace: TRACE, incident: 7 };
const SIZE: u64 = 100;

fn after(seconds: u64) -> UnixNanos {
    UnixNanos(FLUSHED.0 + seconds * 1_000_000_000)
}

/// Also checks that a snapshot and a reader that follows the catalog lose nothing.
fn run<R: CatalogRequest>(state: &mut CatalogState, request: R) -> R::Response {
    let view = state.view(&[tenant(0)]);
    let response = apply(state, FLUSHED, request).unwrap();
    let reopened = reopened(state);
    assert_eq!((reopened.evidence(), garbage(&reopened, 0)), (state.evidence(), garbage(state, 0)));
    let delta = state.view_delta(&[tenant(0)], None, view.revision, 10).unwrap().encode();
    assert_eq!(view.with_delta(ViewDelta::decode(&delta).unwrap()).evidence, *state.evidence());
    assert_eq!(state.view(&[TenantId::single()]).evidence.objects().count(), 0);
    response
}

fn garbage(state: &CatalogState, seconds: u64) -> Vec<EvidenceKey> {
    state.evidence_garbage(Duration::ZERO, after(seconds), 10)
}

fn new_key(state: &CatalogState, subject: EvidenceSubject) -> EvidenceKey {
    EvidenceKey { tenant: tenant(0), subject, revision: state.revision(), random: 1 }
}

fn begin(state: &mut CatalogState, subject: EvidenceSubject) -> EvidenceKey {
    let key = new_key(state, subject);
    assert_eq!(run(state, BeginEvidence { key: key.clone() }), EvidenceOutcome::Accepted);
    key
}

fn commit(state: &mut CatalogState, key: &EvidenceKey, quota: u64) -> EvidenceOutcome {
    run(state, CommitEvidence { key: key.clone(), size: SIZE, quota })
}

fn keep(state: &mut CatalogState, subject: EvidenceSubject) -> EvidenceKey {
    let key = begin(state, subject);
    for _ in 0..2 {
        assert_eq!(commit(state, &key, u64::MAX), EvidenceOutcome::Accepted);
    }
    key
}

fn live(state: &CatalogState) -> Vec<EvidenceSubject> {
    state.evidence().objects().map(|object| object.key.subject).collect()
}

#[test]
fn a_deletion_waits_for_copies_and_uploads() {
    let mut state = catalog(6);
    run(&mut state, DropBlocks { objects: vec![only_object().key], blocks: Vec::new() });
    run(&mut state, ConfirmDeleted { objects: vec![only_object().key] });
    for subject in [EXAMPLE, Texts(8), IncidentPin(7), TracePin(OTHER)] {
        keep(&mut state, subject);
    }
    let [slow, abandoned] = [TracePin(TRACE); 2].map(|subject| begin(&mut state, subject));
    let unannounced = new_key(&state, Texts(7));
    run(&mut state, trace_deletion(9));
    assert_eq!(run(&mut state, BeginEvidence { key: unannounced }), EvidenceOutcome::Cancelled);
    assert_eq!(commit(&mut state, &slow, u64::MAX), EvidenceOutcome::Cancelled);
    assert_eq!(live(&state), [TracePin(OTHER), IncidentPin(7)]);
    for (seconds, count, is_done) in [(0, 3, false), (EVIDENCE_UPLOAD_LEASE.as_secs(), 1, true)] {
        let keys = garbage(&state, seconds);
        assert_eq!((keys.len(), keys.contains(&abandoned)), (count, is_done));
        run(&mut state, ForgetEvidence { keys });
        assert_eq!(state.deletions().all(|deletion| deletion.done_at.is_some()), is_done);
    }
}

#[test]
fn a_deletion_spares_only_the_texts_that_its_sender_has_read() {
    let mut state = catalog(9);
    let [read, _concerned, replaced] = [7, 8, 9].map(|incident| keep(&mut state, Texts(incident)));
    keep(&mut state, Texts(9));
    run(&mut state, DeleteTraces { spared_texts: vec![read, replaced], ..trace_deletion(9) });
    assert_eq!(live(&state), [Texts(7)]);
}

#[test]
fn concurrent_pins_stay_within_the_quota() {
    let mut state = catalog(6);
    let [example, trace, incident, again] =
        [EXAMPLE, TracePin(OTHER), IncidentPin(7), TracePin(OTHER)]
            .map(|subject| begin(&mut state, subject));
    assert_eq!(commit(&mut state, &example, 0), EvidenceOutcome::Accepted);
    assert_eq!(commit(&mut state, &trace, 2 * SIZE), EvidenceOutcome::Accepted);
    assert_eq!(
        commit(&mut state, &incident, 2 * SIZE),
        EvidenceOutcome::OverQuota { needed: 3 * SIZE }
    );
    assert_eq!(commit(&mut state, &again, 0), EvidenceOutcome::Accepted);
    assert_eq!(garbage(&state, 0), [trace, incident]);
}

#[test]
fn only_pins_outlive_retention() {
    let mut state = catalog(6);
    let [.., unpinned] = [EXAMPLE, IncidentPin(7), TracePin(OTHER), Texts(8)]
        .map(|subject| keep(&mut state, subject));
    let by_age = expire_after(Duration::from_secs(60));
    let by_size =
        CompactionOptions { retention: Retention { age: None, bytes: Some(1) }, ..keep_all() };
    assert_eq!(state.plan_evidence_drops(&by_age, after(59)), None);
    // In the last case, the incident has never been stored.
    for (options, seconds) in [(by_age, 60), (by_size, 0), (keep_all(), 3_600)] {
        let drops = state.plan_evidence_drops(&options, after(seconds)).unwrap();
        assert_eq!(drops.keys, std::slice::from_ref(&unpinned));
    }
}

#[test]
fn a_restore_adopts_later_evidence_and_nothing_that_was_deleted() {
    let mut state = catalog(6);
    let (deleted, orphan) = (keep(&mut state, TracePin(TRACE)), new_key(&state, EXAMPLE));
    keep(&mut state, IncidentPin(7));
    run(&mut state, trace_deletion(9));
    let backup = state.clone();
    let later = keep(&mut state, TracePin(OTHER));
    let stored = |key| EvidenceObject { key, size: SIZE, kept_at: FLUSHED };
    let listing =
        BucketListing { evidence: [deleted, orphan, later].map(stored).into(), ..listing() };
    assert_eq!(live(&restore(Ok(backup), &listing, FLUSHED).unwrap().state), [TracePin(OTHER)]);
}

#[test]
fn keys_have_one_spelling_and_fit_any_store() {
    let key = EvidenceKey { tenant: tenant(0), subject: Texts(7), revision: 12, random: 255 };
    let text = "evidence/616e76696c/texts-0000000000000007-12-00000000000000ff";
    assert_eq!(key.to_string(), text);
    assert_eq!(EvidenceKey::parse(&text.replace("-12-", "-012-")), None);
    let tenant = TenantId::parse(&"*".repeat(150)).unwrap();
    let longest = EvidenceKey { tenant, subject: EXAMPLE, revision: u64::MAX, ..key };
    let text = longest.to_string();
    assert!(text.len() <= 512 && text.split('/').all(|part| part.len() <= 255));
    assert_eq!(EvidenceKey::parse(&text), Some(longest));
}
