//! Names the requests of a trace.

use clew_model::semconv::{CountingRules, SpanPurpose};

use super::RollupBuilder;
use super::names::NameCategory;
use super::walker::RequestClassId;
use crate::identity::RequestKind;
use crate::series::ConnectionType;
use crate::span::{
    CLIENT, CONSUMER, INTERNAL, PRODUCER, RollupParent, RollupSpan, SERVER, ServiceId, StringId,
    ancestors,
};

/// What there is below a root.
#[derive(Clone, Copy, Default)]
struct RootDescendants {
    /// Whether a service handles a request, or sends or consumes a message.
    has_work: bool,
    /// The number of server spans above the first one with a route, and its position.
    first_route: Option<(usize, usize)>,
}

impl RollupBuilder {
    /// Lists the roots with their classes. Returns the class of the spans that no root leads to:
    /// that of the first root.
    pub(super) fn classify_requests(
        &mut self,
        spans: &[RollupSpan],
        roots: &mut Vec<(usize, RequestClassId)>,
    ) -> RequestClassId {
        roots.clear();
        let mut descendants = None;
        for (at, root) in
            spans.iter().enumerate().filter(|(_, span)| span.parent == RollupParent::Root)
        {
            let class = if self.trace_rules < CountingRules::V2 {
                self.class(root.service, root.name, RequestKind::Unclassified)
            } else if root.kind == CLIENT || root.kind == SERVER && !self.tells_endpoint(root) {
                let below = descendants.get_or_insert_with(|| self.find_descendants(spans))[at];
                let routed = below.first_route.filter(|_| !self.tells_endpoint(root));
                let sends = root.has_connection(ConnectionType::Messaging)
                    && !matches!(
                        root.traits.purpose,
                        SpanPurpose::Receive | SpanPurpose::Auxiliary
                    );
                let is_polling = root.kind == CLIENT && !below.has_work && !sends;
                let kind = if is_polling { RequestKind::Polling } else { RequestKind::User };
                self.class_named_by(routed.map_or(root, |(_, at)| &spans[at]), kind)
            } else if root.kind == INTERNAL
                && self.name_category(root.name) == NameCategory::Connect
            {
                self.class_named_by(root, RequestKind::Polling)
            } else {
                self.class_named_by(root, RequestKind::User)
            };
            roots.push((at, class));
        }
        let rank = |(at, class): &(usize, RequestClassId)| {
            let (service, operation, kind) = self.classes[class.0];
            (spans[*at].start, self.sort_key(service, operation), kind)
        };
        if let Some((_, class)) = roots.iter().min_by(|a, b| rank(a).cmp(&rank(b))) {
            return *class;
        }
        let (service, operation) = (self.service("", ""), self.intern_text(""));
        let is_classified = self.trace_rules >= CountingRules::V2;
        self.class(
            service,
            operation,
            if is_classified { RequestKind::User } else { RequestKind::Unclassified },
        )
    }

    /// Breaks ties by names, because their numbers differ between builders.
    fn sort_key(&self, service: ServiceId, operation: StringId) -> [&str; 3] {
        let (name, qualifier) = self.service_names(service);
        [name, operation, qualifier].map(|text| &**self.resolve_text(text))
    }

    fn tells_endpoint(&mut self, span: &RollupSpan) -> bool {
        span.traits.route.is_some()
            || matches!(
                self.name_category(span.name),
                NameCategory::Endpoint | NameCategory::HealthCheck
            )
    }

    /// By the position of the root.
    fn find_descendants(&self, spans: &[RollupSpan]) -> Vec<RootDescendants> {
        let mut found = vec![RootDescendants::default(); spans.len()];
        // Clocks differ between hosts, so the depth decides first.
        let rank = |(depth, at): &(usize, usize)| {
            let RollupSpan { start, service, name, traits, .. } = spans[*at];
            (
                *depth,
                start,
                self.sort_key(service, name),
                traits.route.map(|route| self.resolve_text(route)),
            )
        };
        for (at, span) in spans.iter().enumerate() {
            if !matches!(span.kind, SERVER | PRODUCER | CONSUMER) {
                continue;
            }
            let (mut top, mut depth, mut is_awaited) = (at, 0, true);
            for above in ancestors(spans, at) {
                depth += usize::from(spans[above].kind == SERVER);
                is_awaited &= !matches!(spans[above].kind, PRODUCER | CONSUMER);
                top = above;
            }
            let RootDescendants { has_work, first_route } = &mut found[top];
            *has_work = true;
            if is_awaited && span.traits.route.is_some() {
                *first_route = first_route.iter().copied().chain([(depth, at)]).min_by_key(rank);
            }
        }
        found
    }

    fn class_named_by(&mut self, span: &RollupSpan, kind: RequestKind) -> RequestClassId {
        let (of_name, route) = (self.name_category(span.name), span.traits.route);
        let is_health_check = span.traits.purpose == SpanPurpose::HealthCheck
            || of_name == NameCategory::HealthCheck
            || route.is_some_and(|route| self.name_category(route) == NameCategory::HealthCheck);
        let operation = match route.filter(|_| of_name == NameCategory::HttpMethod) {
            Some(route) => self.operation(&format!(
                "{} {}",
                self.resolve_text(span.name),
                self.resolve_text(route)
            )),
            None => span.name,
        };
        self.class(
            span.service,
            operation,
            if is_health_check { RequestKind::HealthCheck } else { kind },
        )
    }

    fn class(
        &mut self,
        mut service: ServiceId,
        operation: StringId,
        kind: RequestKind,
    ) -> RequestClassId {
        if kind == RequestKind::Unclassified {
            let name_alone = (self.service_names(service).0, self.intern_text(""));
            service = self.intern_service(name_alone);
        }
        RequestClassId(self.classes.intern((service, operation, kind)))
    }
}

#[cfg(test)]
mod tests;
