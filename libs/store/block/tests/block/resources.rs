//! Conditions on resources find the same rows, whether few, many or all of them pass.

use std::collections::BTreeSet;

use clew_traceql::plan::{AttributeScope, FieldCondition, Prefilter, ScopedField, ValuePredicate};
use clew_traceql::value::Static;

use crate::rare::{numbers, span};
use crate::round_trip::{OPTIONS, build_table, flush, open};
use crate::spans::{AttributeValue, Batch, traces_data};

const PODS: u64 = 300;

fn pod(n: u64) -> Batch {
    let labels = [("service.name", n % 50), ("zone", n % 3), ("region", 0), ("pod", n)];
    let text =
        |(name, value): (&str, u64)| (name.to_owned(), AttributeValue::Text(value.to_string()));
    Batch { resource: labels.map(text).into(), spans: vec![span(n)], ..Batch::default() }
}

fn equals(name: &str, text: &str) -> Prefilter {
    Prefilter::Condition(FieldCondition {
        field: ScopedField::Attribute(AttributeScope::Resource, name.into()),
        test: ValuePredicate::Equals(Static::String(text.into())),
    })
}

#[test]
fn conditions_are_combined_for_each_resource() {
    let table = build_table(&[traces_data(&Vec::from_iter((0..PODS).map(pod)))]);
    let block = open(&flush(&table, &OPTIONS)).unwrap().search;
    let check = |conditions: &[&Prefilter], passes: fn(&u64) -> bool, exact: bool| {
        let found = block.lookup_resources(conditions).unwrap();
        let pods = numbers(&found.rows, |row| block.row_start_end(row).unwrap().0);
        assert_eq!((pods, found.exact), (BTreeSet::from_iter((0..PODS).filter(passes)), exact));
        let visible = table.lookup_resources(conditions, 200).unwrap().rows;
        assert!(visible.iter().map(u64::from).eq((0..200).filter(passes)));
    };
    let (service, zone) = (equals("service.name", "1"), equals("zone", "1"));
    check(&[&equals("region", "0")], |_| true, true);
    check(&[&zone], |n| n % 3 == 1, true);
    check(&[&zone, &service], |n| n % 150 == 1, true);
    check(&[&equals("service.name", "50"), &zone], |_| false, true);
    let doubtful = Prefilter::And(vec![Prefilter::All, service.clone()]);
    let either = Prefilter::Or(vec![doubtful, zone.clone()]);
    check(&[&either], |n| n % 50 == 1 || n % 3 == 1, false);
    check(&[&either, &zone], |n| n % 3 == 1, true);
    check(&[&service, &either], |n| n % 50 == 1, false);
    let named = |name| equals("service.name", name);
    let in_zone = Prefilter::And(vec![zone.clone(), named("2")]);
    let listed =
        Prefilter::Or(vec![named("1"), in_zone, named("50"), named("1"), equals("pod", "7")]);
    check(&[&listed], |n| n % 50 == 1 || n % 150 == 52 || *n == 7, true);
    check(&[&listed, &zone], |n| [1, 52].contains(&(n % 150)) || *n == 7, true);
}
