//! Which requests of two groups have which attribute values.

use std::collections::BTreeMap;

use super::attributes::AttributeValue;
use super::observation::SpanObservation;
use super::sample::share;
use crate::stats::{ContingencyTable, p_value, to_f64};

/// A value on fewer requests cannot be significant, so it does not count as tried.
const REQUESTS_MIN: usize = 3;

/// A value on a smaller share of the cases is not part of any finding.
const COVERAGE_MIN: f64 = 0.15;

/// A value, with an entry for each request of the table.
pub(super) struct ValueColumn<'a> {
    pub(super) value: &'a AttributeValue,
    /// `None` for a control that lacks the span with this attribute.
    has: Vec<Option<bool>>,
}

/// How much more often cases have some values than controls.
#[derive(Debug, Clone, Copy)]
pub(super) struct AttributeAssociation {
    /// The share of the cases.
    pub(super) coverage: f64,
    /// The share of the controls, with strata weighted like the cases.
    pub(super) control_share: f64,
    /// The probability of such a difference by chance.
    pub(super) p_value: f64,
}

impl AttributeAssociation {
    pub(super) fn lift(&self) -> f64 {
        self.coverage - self.control_share
    }
}

pub(super) struct ContrastTable<'a> {
    /// The number of the stratum of each request. The cases come first.
    strata: Vec<usize>,
    stratum_count: usize,
    cases: usize,
    /// The values that are common enough among the cases.
    pub(super) columns: Vec<ValueColumn<'a>>,
    /// The number of values that could have been significant.
    pub(super) tried: f64,
}

impl<'a> ContrastTable<'a> {
    /// A request may occur only once in `cases`, and once in `controls`.
    pub(super) fn new(
        cases: &[&'a SpanObservation],
        controls: &[&'a SpanObservation],
        is_stratified: bool,
        keep: &dyn Fn(&AttributeValue) -> bool,
    ) -> ContrastTable<'a> {
        let rows = || cases.iter().chain(controls).copied();
        let (mut numbers, mut strata) = (BTreeMap::new(), Vec::new());
        // For each value, the number of cases and of all requests with it.
        let mut counts: BTreeMap<&AttributeValue, (usize, usize)> = BTreeMap::new();
        for (at, row) in rows().enumerate() {
            let next = numbers.len();
            strata.push(*numbers.entry(is_stratified.then_some(&row.stratum)).or_insert(next));
            for value in &row.attributes {
                let count = counts.entry(value).or_default();
                *count = (count.0 + usize::from(at < cases.len()), count.1 + 1);
            }
        }
        counts.retain(|value, (_, all)| (REQUESTS_MIN..strata.len()).contains(all) && keep(value));
        let column = |value: &'a AttributeValue| {
            let entry = |(at, row): (usize, &SpanObservation)| {
                let has = row.has(value);
                (has || at < cases.len() || row.could_have(value)).then_some(has)
            };
            ValueColumn { value, has: rows().enumerate().map(entry).collect() }
        };
        let common =
            counts.iter().filter(|(_, (with, _))| share(*with, cases.len()) >= COVERAGE_MIN);
        ContrastTable {
            columns: common.map(|(value, _)| column(value)).collect(),
            tried: to_f64(counts.len().max(2) as u64),
            strata,
            stratum_count: numbers.len(),
            cases: cases.len(),
        }
    }

    /// Rates having all of the `values`, among the requests that have `given`.
    pub(super) fn associate(
        &self,
        values: &[&ValueColumn<'_>],
        given: Option<&ValueColumn<'_>>,
    ) -> AttributeAssociation {
        let mut tables = vec![ContingencyTable::default(); self.stratum_count];
        for (at, stratum) in self.strata.iter().enumerate() {
            let has = values.iter().try_fold(true, |all, column| Some(column.has[at]? && all));
            let is_given = given.is_none_or(|given| given.has[at] == Some(true));
            let (Some(has), true, table) = (has, is_given, &mut tables[*stratum]) else { continue };
            let (all, with) = match at < self.cases {
                true => (&mut table.cases, &mut table.cases_with),
                false => (&mut table.controls, &mut table.controls_with),
            };
            (*all, *with) = (*all + 1, *with + usize::from(has));
        }
        let cases = tables.iter().map(|table| table.cases).sum();
        let coverage = share(tables.iter().map(|table| table.cases_with).sum(), cases);
        let expected = |table: &ContingencyTable| {
            share(table.controls_with, table.controls) * to_f64(table.cases as u64)
        };
        tables.retain(|table| table.controls > 0 && table.cases > 0);
        let compared: usize = tables.iter().map(|table| table.cases).sum();
        let control_share = match compared {
            0 => coverage,
            _ => tables.iter().map(expected).sum::<f64>() / to_f64(compared as u64),
        };
        let p_value = if coverage > control_share { p_value(tables) } else { 1.0 };
        AttributeAssociation { coverage, control_share, p_value }
    }
}
