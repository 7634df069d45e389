//! A deletion is done once everybody who may have a copy has erased it.

use clew_catalog::*;

use crate::data_safety::{FLUSHED, apply, catalog, delete_only_object};
use crate::fixtures::{ADDR, registration, trace_deletion};

const HOLDERS: [CopyHolder<'_>; 4] = [
    CopyHolder::Ingester(ADDR),
    CopyHolder::Metastore(ADDR),
    CopyHolder::Querier(ADDR),
    CopyHolder::Shard(ShardId(0)),
];

/// Deletes a trace and all objects, and returns the revision of the erasure, if there is one.
fn delete(state: &mut CatalogState, request: u8) -> Option<u64> {
    apply(state, FLUSHED, trace_deletion(request)).unwrap();
    delete_only_object(state);
    Topology::decode(&state.topology().encode()).unwrap().erasures.after(0)
}

/// Returns which deletions are done afterwards.
fn confirm(state: &mut CatalogState, holders: &[CopyHolder<'_>], revision: u64) -> Vec<bool> {
    apply(state, FLUSHED, ConfirmErased::new(holders.iter().copied(), revision)).unwrap();
    state.deletions().map(|deletion| deletion.done_at.is_some()).collect()
}

#[test]
fn a_confirmation_holds_for_earlier_erasures_but_not_for_later_ones() {
    let mut state = catalog(9);
    let (first, second) = (delete(&mut state, 2).unwrap(), delete(&mut state, 3).unwrap());
    assert_eq!(state.view(&[]).deletions().count(), 0, "readers have nothing to hide");
    assert_eq!(confirm(&mut state, &HOLDERS, first - 1), [false, false]);
    assert_eq!(confirm(&mut state, &HOLDERS[..3], second), [false, false]);
    assert_eq!(confirm(&mut state, &HOLDERS, first), [true, false]);
    assert_eq!(confirm(&mut state, &HOLDERS[3..], second), [true, true]);
    assert_eq!(state.topology().erasures, PendingErasures::default());
}

#[test]
fn a_node_that_is_down_counts_until_it_is_forgotten() {
    let (mut state, register) = (catalog(9), registration("querier", RoleSet::QUERIER));
    let (node, addr) = (register.node.clone(), "127.0.0.2:9095".to_owned());
    apply(&mut state, FLUSHED, RegisterNode { addr, ..register }).unwrap();
    let revision = delete(&mut state, 2).unwrap();
    assert_eq!(confirm(&mut state, &HOLDERS, revision), [false]);
    apply(&mut state, FLUSHED, ForgetNode { node }).unwrap();
    assert!(state.deletions().all(|deletion| deletion.done_at.is_some()));
}

#[test]
fn there_are_no_erasures_below_their_feature_level() {
    let mut state = catalog(8);
    assert_eq!(delete(&mut state, 2), None);
    assert!(state.deletions().all(|it| it.done_at.is_some() && it.erasure.is_none()));
    let refused = apply(&mut state, FLUSHED, ConfirmErased::new(HOLDERS, 1));
    assert!(matches!(refused, Err(CommandError::NotYet { .. })));
}
