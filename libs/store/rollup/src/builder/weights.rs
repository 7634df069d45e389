//! The dimensions and the sampling weight under which an event counts.

use clew_model::semconv::CountingRules;

use super::RollupBuilder;
use crate::dimensions::{self, Dimensions};
use crate::span::{RollupSpan, StringId};

impl RollupBuilder {
    /// The [dimensions](RollupSpan::dimensions) of a span that has only a sampling weight.
    pub fn dimensions_for_weight(&mut self, weight: f64) -> StringId {
        self.intern_whole(&Dimensions::new([], weight).0)
    }

    /// A server's span with the weight of the call to it. Two services may sample at different rates.
    /// A client's span also counts if the server's was dropped, so its weight is that of all calls.
    /// Without one, a call is only seen if both sides were kept.
    #[inline]
    pub(super) fn weigh_as_call(&mut self, caller: &RollupSpan, served: &RollupSpan) -> RollupSpan {
        let [of_caller, of_server] = [caller, served].map(|span| self.weight_dimension(span));
        if of_caller == of_server || self.trace_rules < CountingRules::V4 {
            return *served;
        }
        let weight = |text: StringId| Dimensions(self.resolve_text(text).clone()).weight();
        if !caller.is_call() && weight(of_caller) < weight(of_server) {
            return *served;
        }
        let own = self.operation_dimensions(served);
        let entries = dimensions::retain(self.resolve_text(own), |_| true, false)
            + self.resolve_text(of_caller);
        RollupSpan { dimensions: Some(self.intern_whole(&entries)), ..*served }
    }

    #[inline]
    pub(super) fn operation_dimensions(&mut self, span: &RollupSpan) -> StringId {
        span.dimensions.or(self.dimensions.empty).unwrap_or_else(|| {
            let empty = self.intern_whole("");
            *self.dimensions.empty.insert(empty)
        })
    }

    #[inline]
    pub(super) fn call_dimensions(&mut self, span: &RollupSpan) -> StringId {
        let all = self.operation_dimensions(span);
        if self.trace_rules >= CountingRules::V2 {
            return all;
        }
        StringId(self.dimensions.unweighted.get(all.0, || {
            let unweighted = dimensions::retain(&self.texts[all.0], |_| true, false);
            self.texts.intern(unweighted.into())
        }))
    }

    /// The dimensions of requests, visits and gaps.
    #[inline]
    pub(super) fn weight_dimension(&mut self, span: &RollupSpan) -> StringId {
        let dimensions = span.dimensions.filter(|_| self.trace_rules >= CountingRules::V2);
        let all = self.operation_dimensions(&RollupSpan { dimensions, ..*span });
        StringId(self.dimensions.weights.get(all.0, || {
            let weight = dimensions::retain(&self.texts[all.0], |_| false, true);
            self.texts.intern(weight.into())
        }))
    }
}
