//! Probes for `!=` and `!~`, which admit all other terms of a comparable type.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use clew_traceql::value::Static;
use regex::Regex;

use super::{
    EXACT_MAX, ProbeCollector, ProbePlan, ProbeValues, TermProbe, probe_float_range,
    probe_int_range,
};
use crate::term::{STRING_BYTES_MAX, code, encode_float};

pub(super) fn plan_not_equals(literal: &Static) -> ProbePlan {
    let mut probes = ProbeCollector::default();
    match literal {
        Static::String(text) => {
            other_values(code::STRING, text.as_bytes())
                .into_iter()
                .for_each(|probe| probes.push(probe));
            probes.add(code::LONG_STRING, ProbeValues::ALL, text.len() <= STRING_BYTES_MAX);
        }
        Static::Bool(truth) => {
            probes.add(code::BOOL, ProbeValues::One(vec![u8::from(!truth)]), true)
        }
        #[allow(clippy::cast_precision_loss, reason = "a rounded number excludes nothing")]
        Static::Int(number) | Static::Duration(number) => {
            probe_other_numbers(&mut probes, *number as f64)
        }
        Static::Float(number) => probe_other_numbers(&mut probes, *number),
        // No attribute holds a status or a kind.
        Static::Status(_) | Static::Kind(_) => {}
        Static::Nil | Static::Array(_) => return ProbePlan::Unknown,
    }
    with_inexact_arrays(probes)
}

pub(super) fn plan_not_matches(regex: &Arc<Regex>) -> ProbePlan {
    let mut probes = ProbeCollector::default();
    let excluded = Some(Arc::clone(regex));
    probes.push(TermProbe { excluded, ..TermProbe::new(code::STRING, ProbeValues::ALL, true) });
    probes.add(code::LONG_STRING, ProbeValues::ALL, false);
    with_inexact_arrays(probes)
}

/// Probes for the terms of one type below and above a value.
pub(crate) fn other_values(code: u8, value: &[u8]) -> [TermProbe; 2] {
    [(Unbounded, Excluded(value.to_vec())), (Excluded(value.to_vec()), Unbounded)]
        .map(|(low, high)| TermProbe::new(code, ProbeValues::Between(low, high), true))
}

fn probe_other_numbers(probes: &mut ProbeCollector, number: f64) {
    if number.abs() < EXACT_MAX {
        for (low, high) in [(Unbounded, Excluded(number)), (Excluded(number), Unbounded)] {
            probe_int_range(probes, low, high);
            probe_float_range(probes, low, high);
        }
        // NaN is in neither range.
        probes.add(code::FLOAT, ProbeValues::One(encode_float(f64::NAN).to_vec()), false);
    } else {
        probes.add(code::INT, ProbeValues::ALL, false);
        probes.add(code::FLOAT, ProbeValues::ALL, false);
    }
}

/// Marks the probes for array elements as inexact: `!= "a"` finds `["a", "b"]` through the term `b`,
/// although that array does not match.
fn with_inexact_arrays(ProbeCollector(mut probes): ProbeCollector) -> ProbePlan {
    probes.iter_mut().for_each(|probe| probe.exact &= probe.code & code::ARRAY == 0);
    ProbePlan::Probes(probes)
}
