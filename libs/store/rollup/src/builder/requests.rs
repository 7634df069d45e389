//! Names the requests of a trace.

use clew_model::semconv::{CountingRules, SpanPurpose, is_health_check_pattern};

use super::RollupBuilder;
use super::names::NameCategory;
use super::walker::RequestClassId;
use crate::identity::RequestKind;
use crate::series::{ConnectionType, LONG_SPAN_NANOS};
use crate::span::{
    CLIENT, CONSUMER, INTERNAL, PRODUCER, RollupParent, RollupSpan, SERVER, ServiceId, StringId,
    ancestors,
};

/// What there is below a root.
#[derive(Clone, Copy, Default)]
struct RootDescendants {
    /// Whether a service handles a request, or sends or consumes a message.
    has_work: bool,
    /// Whether there is a client span. Only known for an internal root.
    has_calls: bool,
    /// Whether the root calls its own service, and only that. `None` without work.
    calls_itself: Option<bool>,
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
        let (mut descendants, is_v4) = (None, self.trace_rules >= CountingRules::V4);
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
                let is_alone = !below.has_work || is_v4 && below.calls_itself == Some(true);
                let is_polling = root.kind == CLIENT && is_alone && !sends;
                let kind = if is_polling { RequestKind::Polling } else { self.kind_of(root) };
                self.class_named_by(routed.map_or(root, |(_, at)| &spans[at]), kind)
            } else if root.kind == INTERNAL
                && self.name_category(root.name) == NameCategory::Connect
            {
                self.class_named_by(root, RequestKind::Polling)
            } else if root.kind == INTERNAL && is_v4 {
                let below = descendants.get_or_insert_with(|| self.find_descendants(spans))[at];
                let is_alone = !below.has_work && !below.has_calls;
                self.class_named_by(
                    root,
                    if is_alone { RequestKind::Internal } else { RequestKind::User },
                )
            } else {
                self.class_named_by(root, self.kind_of(root))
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

    /// The kind of a request that does real work. One that hangs until it fails stays a user's.
    fn kind_of(&self, root: &RollupSpan) -> RequestKind {
        let is_long_running = self.trace_rules >= CountingRules::V4
            && matches!(root.kind, SERVER | CLIENT)
            && root.nanos > LONG_SPAN_NANOS
            && !root.failed();
        if is_long_running { RequestKind::LongRunning } else { RequestKind::User }
    }

    fn is_health_check(&mut self, span: &RollupSpan) -> bool {
        let mut names = span.traits.route.into_iter().chain([span.name]);
        span.traits.purpose == SpanPurpose::HealthCheck
            || names.any(|name| {
                self.name_category(name) == NameCategory::HealthCheck
                    || self.trace_rules >= CountingRules::V4
                        && is_health_check_pattern(self.resolve_text(name))
            })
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
    fn find_descendants(&mut self, spans: &[RollupSpan]) -> Vec<RootDescendants> {
        let mut found = vec![RootDescendants::default(); spans.len()];
        let is_v4 = self.trace_rules >= CountingRules::V4;
        // Calls are most of the spans, and only matter below an internal root.
        let needs_calls =
            spans.iter().any(|of| of.kind == INTERNAL && of.parent == RollupParent::Root);
        for (at, span) in spans.iter().enumerate() {
            if !(matches!(span.kind, SERVER | PRODUCER | CONSUMER)
                || span.kind == CLIENT && needs_calls)
            {
                continue;
            }
            let (mut top, mut depth, mut is_awaited) = (at, 0, true);
            for above in ancestors(spans, at) {
                depth += usize::from(spans[above].kind == SERVER);
                is_awaited &= !matches!(spans[above].kind, PRODUCER | CONSUMER);
                top = above;
            }
            if span.kind == CLIENT {
                found[top].has_calls = true;
                continue;
            }
            let RootDescendants { has_work, first_route, calls_itself, .. } = &mut found[top];
            *has_work = true;
            if depth == 0 {
                let is_own = span.kind == SERVER && span.service == spans[top].service;
                *calls_itself = Some(is_own && calls_itself.unwrap_or(true));
            }
            // A probe often has a path, but no route.
            let is_probe = is_v4 && span.kind == SERVER && depth == 0 && self.is_health_check(span);
            // Clocks differ between hosts, so the depth decides first.
            let rank = |(depth, at): &(usize, usize)| {
                let RollupSpan { start, service, name, traits, .. } = spans[*at];
                let route = traits.route.map(|route| self.resolve_text(route));
                (*depth, start, self.sort_key(service, name), route, traits.purpose as u8)
            };
            if is_awaited && (span.traits.route.is_some() || is_probe) {
                *first_route = first_route.iter().copied().chain([(depth, at)]).min_by_key(rank);
            }
        }
        found
    }

    fn class_named_by(&mut self, span: &RollupSpan, kind: RequestKind) -> RequestClassId {
        let (of_name, route) = (self.name_category(span.name), span.traits.route);
        let is_health_check = self.is_health_check(span);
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
