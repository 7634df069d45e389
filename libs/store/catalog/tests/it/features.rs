//! Property tests of feature levels: they only rise, commands above the level change nothing, and
//! old and new releases agree until the level is reached.

use std::collections::{BTreeMap, BTreeSet};

use clew_catalog::*;
use clew_model::{ErrorKind, UnixNanos};
use proptest::prelude::*;

use crate::fixtures::*;

fn node(number: u8) -> NodeId {
    NodeId::parse(&format!("node-{number}")).unwrap()
}

fn addr(number: u8) -> String {
    format!("127.0.0.{}:9095", number + 1)
}

fn register(number: u8, features: FeatureRange) -> CatalogCommand {
    let roles = if number == 0 { RoleSet::ALL } else { RoleSet::INGESTER };
    let usual = registration(node(number).as_str(), roles);
    RegisterNode { addr: addr(number), features, ..usual }.into_command()
}

fn raise(to: u32) -> CatalogCommand {
    CatalogCommand::RaiseFeatureLevel(RaiseFeatureLevel { to: FeatureLevel(to) })
}

fn forget(number: u8) -> CatalogCommand {
    CatalogCommand::ForgetNode(ForgetNode { node: node(number) })
}

fn range(oldest: u32, newest: u32) -> FeatureRange {
    FeatureRange { oldest: FeatureLevel(oldest), newest: FeatureLevel(newest) }
}

fn apply(state: &mut CatalogState, command: &CatalogCommand) -> CommandOutcome {
    apply_at(state, command, UnixNanos(state.revision() + 1))
}

/// The error of a command that has to be refused.
#[track_caller]
fn refusal(state: &mut CatalogState, command: &CatalogCommand) -> CommandError {
    match apply(state, command) {
        CommandOutcome::Refused(error) => error,
        accepted => panic!("{accepted:?}"),
    }
}

fn remove_tenant(state: &mut CatalogState) {
    apply(state, &RemoveTenant { tenant: tenant(0), request: RequestId([9; 16]) }.into_command());
}

/// Applies a command that this release does not know.
fn apply_unknown(state: &mut CatalogState) -> CommandOutcome {
    let mut bytes = vec![8, 1, 17];
    bytes.extend(u64::MAX.to_le_bytes());
    // Field 500, a message without content.
    bytes.extend([0xa2, 0x1f, 0]);
    state.apply(state.revision() + 1, &bytes)
}

fn any_range() -> impl Strategy<Value = FeatureRange> {
    (1..5u32, 0..5u32).prop_map(|(oldest, more)| range(oldest, oldest + more))
}

fn any_command() -> impl Strategy<Value = CatalogCommand> {
    prop_oneof![
        4 => (0..4u8, any_range()).prop_map(|(number, features)| register(number, features)),
        1 => (0..4u32).prop_map(raise),
        2 => (0..5u8).prop_map(forget),
    ]
}

proptest! {
    #[test]
    fn the_level_never_falls_and_commands_above_it_are_refused(
        commands in prop::collection::vec(any_command(), 0..40)
    ) {
        let mut state = catalog_with_open_logs(1);
        let mut highest = FeatureLevel::FIRST;
        for command in commands {
            let (before, needs) = (state.clone(), command.feature_level());
            let outcome = apply(&mut state, &command);
            if let CatalogCommand::RaiseFeatureLevel(RaiseFeatureLevel { to }) = &command {
                highest = highest.max(*to);
                prop_assert_eq!(&outcome, &CommandOutcome::FeatureLevel(highest));
            }
            prop_assert_eq!(state.feature_level(), highest);
            let level = before.feature_level();
            if needs > level {
                prop_assert_eq!(outcome, CommandOutcome::Refused(CommandError::NotYet { needs, level }));
                let mut unaware = before;
                apply_unknown(&mut unaware);
                prop_assert_eq!(unaware.encode(), state.encode());
            }
            let reopened = reopened(&state);
            prop_assert_eq!(reopened.feature_level(), highest);
            prop_assert_eq!(reopened.topology(), Topology {
                revision: reopened.topology_revision(),
                ..state.topology()
            });
        }
    }

    #[test]
    fn replicas_that_ignore_what_nodes_support_agree_below_level_2(
        nodes in prop::collection::vec((0..4u8, any_range()), 0..20)
    ) {
        let (mut aware, mut unaware) = (catalog_with_open_logs(1), catalog_with_open_logs(1));
        for (number, features) in nodes {
            let outcome = apply(&mut aware, &register(number, features));
            let old = register(number, FeatureRange::default());
            prop_assert_eq!(outcome, apply(&mut unaware, &old));
            prop_assert_eq!(aware.encode(), unaware.encode());
        }
    }

    #[test]
    fn from_level_2_on_only_nodes_that_support_the_level_are_let_in(
        level in 2..5u32, features in any_range()
    ) {
        let mut state = catalog_with_open_logs(1);
        apply(&mut state, &raise(level));
        let outcome = apply(&mut state, &register(1, features));
        let is_in = state.nodes().any(|info| info.node == node(1));
        prop_assert_eq!(is_in, features.contains(FeatureLevel(level)));
        if let CommandOutcome::Refused(error) = outcome {
            prop_assert_eq!(error.kind(), ErrorKind::Invalid);
            let text = error.to_string();
            prop_assert!(text.contains(&format!("feature level {level}")), "{}", text);
            prop_assert!(text.contains(&format!("supports only {features}")), "{}", text);
        }
    }

    #[test]
    fn a_level_is_planned_that_every_node_supports(
        level in 1..4u32,
        most in 1..7u32,
        ranges in prop::collection::vec(prop::option::of(any_range()), 4),
        alive in prop::collection::btree_set(0..4u8, 0..4),
    ) {
        let mut state = catalog_with_open_logs(1);
        for number in 1..4 {
            apply(&mut state, &register(number, FeatureRange::default()));
        }
        apply(&mut state, &raise(level));
        let topology = state.topology();
        let reported: BTreeMap<NodeId, FeatureRange> =
            (0..4).zip(&ranges).filter_map(|(n, range)| Some((node(n), (*range)?))).collect();
        let alive: BTreeSet<NodeId> = alive.into_iter().map(node).collect();
        let members = [addr(0)];
        let liveness = NodeLiveness { reported: &reported, alive: &alive, members: &members };
        let plan = plan_feature_level(&topology, liveness, FeatureLevel(most));
        prop_assert!(plan.level >= topology.feature_level);
        prop_assert!(plan.level <= topology.feature_level.max(FeatureLevel(most)));
        let newest = |node: &NodeId| reported.get(node).copied().unwrap_or_default().newest;
        // Node 0 counts always: a shard needs it, and it is a member.
        let counted: BTreeSet<NodeId> = alive.iter().cloned().chain([node(0)]).collect();
        if plan.level > topology.feature_level {
            prop_assert!(counted.iter().all(|node| newest(node) >= plan.level));
        }
        let holding: BTreeSet<String> = counted
            .iter()
            .filter(|node| newest(node) < FeatureLevel(most))
            .map(ToString::to_string)
            .collect();
        prop_assert_eq!(&plan.held_by.into_iter().collect::<BTreeSet<_>>(), &holding);
        prop_assert!(!holding.is_empty() || plan.level >= FeatureLevel(most));
    }
}

#[test]
fn an_unregistered_member_blocks_the_next_level() {
    let topology = catalog_with_open_logs(1).topology();
    let reported = BTreeMap::from([(node(0), range(1, 5))]);
    let alive = BTreeSet::from([node(0)]);
    let mut members = vec![addr(0)];
    let most = FeatureLevel(3);
    let plan = |members: &[String]| {
        let liveness = NodeLiveness { reported: &reported, alive: &alive, members };
        plan_feature_level(&topology, liveness, most)
    };
    assert_eq!(plan(&members), FeatureLevelPlan { level: most, held_by: vec![] });
    members.push(addr(9));
    assert_eq!(
        plan(&members),
        FeatureLevelPlan { level: FeatureLevel::FIRST, held_by: vec![addr(9)] }
    );
}

#[test]
fn a_node_is_forgotten_unless_a_shard_needs_it() {
    let mut state = catalog_with_open_logs(1);
    apply(&mut state, &register(1, range(1, 2)));
    let error = refusal(&mut state, &forget(1));
    assert_eq!(error.kind(), ErrorKind::Unavailable);
    assert!(
        error.to_string().contains("this needs feature level 2, but the cluster is at 1"),
        "{error}"
    );
    apply(&mut state, &raise(2));
    assert_eq!(
        apply(&mut state, &forget(0)),
        CommandOutcome::Forget(ForgetNodeOutcome::HoldsReplicas)
    );
    assert_eq!(apply(&mut state, &forget(1)), CommandOutcome::Forget(ForgetNodeOutcome::Forgotten));
    assert_eq!(apply(&mut state, &forget(1)), CommandOutcome::Refused(CommandError::UnknownNode));
    let left: Vec<_> = state.nodes().map(|info| info.node.clone()).collect();
    assert_eq!(left, [node(0)]);
}

#[test]
fn a_lease_has_one_holder_at_a_time() {
    let mut state = catalog_with_open_logs(1);
    apply(&mut state, &raise(4));
    let mut hold = |at: u64, number: u8, seconds: u64, progress: u64| {
        let command = CatalogCommand::AcquireLease(AcquireLease {
            name: "slo".to_owned(),
            node: node(number),
            time: std::time::Duration::from_secs(seconds),
            progress,
        });
        apply_at(&mut state, &command, UnixNanos::from_seconds(at))
    };
    let held = |progress: u64| CommandOutcome::Lease(LeaseOutcome::Held { progress });
    let taken = CommandOutcome::Lease(LeaseOutcome::Taken);
    assert_eq!(hold(100, 1, 45, 7), held(7));
    assert_eq!(hold(120, 2, 45, 0), taken);
    // The holder can renew the lease, and progress never decreases.
    assert_eq!(hold(130, 1, 45, 3), held(7));
    assert_eq!(hold(174, 2, 45, 9), taken);
    assert_eq!(hold(175, 2, 45, 0), held(7));
    // A lease can be released.
    assert_eq!(hold(176, 2, 0, 8), held(8));
    assert_eq!(hold(176, 1, 45, 0), held(8));
    assert!(matches!(hold(177, 1, 9_999, 0), CommandOutcome::Refused(_)));
}

#[test]
fn every_process_learns_the_limits_of_tenants() {
    let mut state = catalog_with_open_logs(1);
    let limit = |limits| SetTenantLimits { tenant: tenant(0), limits }.into_command();
    let limits = TenantLimits { rate_spans: Some(10), ..TenantLimits::default() };
    assert!(matches!(refusal(&mut state, &limit(limits)), CommandError::NotYet { .. }));
    apply(&mut state, &raise(4));
    assert_eq!(apply(&mut state, &limit(limits)), CommandOutcome::TenantSet);
    assert_eq!(state.topology_revision(), state.revision());
    assert_eq!(
        Topology::decode(&state.topology().encode()).unwrap().tenant_limits(&tenant(0)),
        limits
    );
    for wrong in [
        TenantLimits { burst_spans: Some(0), ..limits },
        TenantLimits { burst_bytes: Some(0), ..limits },
        TenantLimits { queries_percent: Some(101), ..limits },
    ] {
        assert!(matches!(refusal(&mut state, &limit(wrong)), CommandError::Invalid { .. }));
    }
    assert_eq!(state.topology().tenant_limits(&tenant(0)), limits);
    apply(&mut state, &limit(TenantLimits::default()));
    assert!(state.topology().limits.is_empty());
    apply(&mut state, &limit(limits));
    remove_tenant(&mut state);
    assert!(state.topology().limits.is_empty());
}

#[test]
fn slos_stay_until_they_or_their_tenant_are_removed() {
    let mut state = catalog_with_open_logs(1);
    let set = |name: &str, content: &str| set_slo(tenant(0), name, content).into_command();
    let limits = DocumentLimits::of(DocumentKind::Slo);
    let names = |state: &CatalogState| -> Vec<String> {
        reopened(state).documents(None, DocumentKind::Slo).map(|of| of.key.name.clone()).collect()
    };
    assert!(matches!(refusal(&mut state, &set("a", "{}")), CommandError::NotYet { .. }));
    apply(&mut state, &raise(4));
    for name in ["a", "b"] {
        assert_eq!(apply(&mut state, &set(name, "{}")), CommandOutcome::TenantSet);
    }
    for (name, document) in [("", "{}".to_owned()), ("c", "x".repeat(limits.bytes + 1))] {
        assert!(matches!(refusal(&mut state, &set(name, &document)), CommandError::Invalid { .. }));
    }
    assert_eq!(names(&state), ["a", "b"]);
    apply(&mut state, &set("a", ""));
    assert_eq!(names(&state), ["b"]);
    for at in 1..limits.per_tenant {
        apply(&mut state, &set(&format!("more {at}"), "{}"));
    }
    assert!(matches!(refusal(&mut state, &set("one too many", "{}")), CommandError::Full { .. }));
    remove_tenant(&mut state);
    assert!(names(&state).is_empty());
}

#[test]
fn other_kinds_of_documents_and_authors_need_their_level() {
    let slo = set_slo(tenant(0), "a", "{}");
    let key = DocumentKey { kind: DocumentKind::Board, ..slo.key.clone() };
    let signed = SetDocument { author: "ops".to_owned(), ..slo.clone() };
    for command in [SetDocument { key, ..slo }, signed].map(SetDocument::into_command) {
        let mut state = catalog_with_open_logs(1);
        apply(&mut state, &raise(8));
        assert!(matches!(refusal(&mut state, &command), CommandError::NotYet { .. }));
        apply(&mut state, &raise(9));
        assert_eq!(apply(&mut state, &command), CommandOutcome::TenantSet);
    }
}

#[test]
fn a_change_does_not_overwrite_a_version_that_it_has_not_seen() {
    // An empty text stands for no setting.
    let slo = |from: &str, to: &str| {
        let replaces = Some(SettingVersion::of_document(from));
        SetDocument { replaces, ..set_slo(tenant(0), "a", to) }.into_command()
    };
    let sampling = |from: &str, to: &str| {
        let replaces = Some(match from {
            "" => SettingVersion::UNSET,
            _ => SettingVersion::of_sampling(&[from.to_owned()], None),
        });
        let rules = TenantSampling { rules: vec![to.to_owned()], ..Default::default() };
        let sampling = (!to.is_empty()).then_some(rules);
        SetSampling { tenant: tenant(0), sampling, replaces }.into_command()
    };
    for change in [&slo as &dyn Fn(&str, &str) -> CatalogCommand, &sampling] {
        let mut state = catalog_with_open_logs(1);
        apply(&mut state, &raise(8));
        assert!(matches!(refusal(&mut state, &change("", "a")), CommandError::NotYet { .. }));
        apply(&mut state, &raise(9));
        let (set, outdated) =
            (CommandOutcome::TenantSet, CommandOutcome::Refused(CommandError::Outdated));
        for (from, to, expected) in [
            ("", "a", &set),
            ("", "a", &set),
            ("", "b", &outdated),
            ("a", "b", &set),
            ("a", "c", &outdated),
            ("a", "", &outdated),
            ("b", "", &set),
            ("b", "c", &outdated),
        ] {
            assert_eq!(&apply(&mut state, &change(from, to)), expected, "{from:?} to {to:?}");
        }
    }
}

#[test]
fn sampling_rules_stay_until_they_or_their_tenant_are_removed() {
    let mut state = catalog_with_open_logs(1);
    let rules = |rule: &str| TenantSampling { rules: vec![rule.to_owned()], ..Default::default() };
    let set = |sampling: Option<TenantSampling>| {
        SetSampling { tenant: tenant(0), sampling, replaces: None }.into_command()
    };
    let known = |state: &CatalogState| -> Vec<TenantSampling> {
        reopened(state).sampling().map(|(_, own)| own.clone()).collect()
    };
    assert!(matches!(
        refusal(&mut state, &set(Some(rules("keep all")))),
        CommandError::NotYet { .. }
    ));
    apply(&mut state, &raise(4));
    // An empty list of rules is an override too, and differs from having none.
    for sampling in [rules("keep all"), TenantSampling::default()] {
        assert_eq!(apply(&mut state, &set(Some(sampling.clone()))), CommandOutcome::TenantSet);
        assert_eq!(known(&state), [sampling]);
    }
    let descending = [2, 1].map(std::time::Duration::from_secs).to_vec();
    for invalid in [
        rules(&"x".repeat(SAMPLING_BYTES_MAX + 1)),
        TenantSampling { ages: descending, ..Default::default() },
    ] {
        assert!(matches!(refusal(&mut state, &set(Some(invalid))), CommandError::Invalid { .. }));
    }
    apply(&mut state, &set(None));
    assert!(known(&state).is_empty());
    apply(&mut state, &set(Some(rules("keep all"))));
    remove_tenant(&mut state);
    assert!(known(&state).is_empty());
}

#[test]
fn records_of_slos_are_bounded_and_go_with_their_tenant() {
    let mut state = catalog_with_open_logs(1);
    let revision = state.revision();
    let record = |key: u64, bytes: usize| {
        let (tenant, record) = (tenant(0), vec![1; bytes]);
        CatalogCommand::RecordSlo(RecordSlo { tenant, key, record, revision })
    };
    let keys = |state: &CatalogState| -> Vec<u64> {
        reopened(state).slo_records(&tenant(0)).map(|(key, _)| key).collect()
    };
    assert!(matches!(refusal(&mut state, &record(0, 1)), CommandError::NotYet { .. }));
    apply(&mut state, &raise(4));
    assert!(matches!(
        refusal(&mut state, &record(0, SLO_RECORD_BYTES_MAX + 1)),
        CommandError::Invalid { .. }
    ));
    for key in 0..DocumentLimits::of(DocumentKind::Slo).per_tenant as u64 {
        assert_eq!(apply(&mut state, &record(key, 1)), CommandOutcome::TenantSet);
    }
    assert!(matches!(refusal(&mut state, &record(999, 1)), CommandError::Full { .. }));
    // Later, a record that is no longer written is evicted.
    for key in [0, 999] {
        let later = record(key, 1).encode(UnixNanos::from_seconds(2_000_000_000));
        assert_eq!(state.apply(state.revision() + 1, &later), CommandOutcome::TenantSet);
    }
    assert_eq!(keys(&state)[..2], [0, 2]);
    remove_tenant(&mut state);
    // What was counted before the removal does not come back.
    apply(&mut state, &record(0, 1));
    assert!(keys(&state).is_empty());
}
