//! Turns the attributes of spans and resources into peers and dimensions.
//!
//! An index and a decoded trace each have their own way to read attributes. Both fill
//! [`AttributeColumns`] with the [fields](RollupBuilder::fields) that the builder lists, so a span
//! counts the same wherever it comes from.

use std::sync::Arc;

use clew_model::otlp::view::ScopeView;
use clew_model::otlp::{AnyValueView, resource_weight, sender_weight, weight_from_attribute};
use clew_model::semconv::{
    CountingRules, PEER_ATTRIBUTES, PeerName, PeerRole, ResourceAttributes, SpanPurpose,
    TEMPORARY_QUEUE, is_rejection_text,
};
use clew_traceql::{AttributeScope, Static};

use super::RollupBuilder;
use super::dimension_cache::{DimensionCache, InternedValue};
use crate::dimensions::{DEFAULT_DIMENSIONS, encode_value, put_entry, put_weight, split_weight};
use crate::families::SeriesFamily;
use crate::ids::stored_pattern;
use crate::selection::service_hash;
use crate::series::ConnectionType;
use crate::span::{CLIENT, RollupSpan, SERVER, ServiceId, StringId, UninstrumentedPeer};

/// The columns after those for peers. The dimensions come last.
const TRACE_STATE_WEIGHT: usize = PEER_ATTRIBUTES.len();
const ATTRIBUTE_WEIGHT: usize = TRACE_STATE_WEIGHT + 1;
const FIRST_DIMENSION: usize = ATTRIBUTE_WEIGHT + 1;

/// Something that the builder needs to know of each span.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RollupField {
    column: usize,
    /// The name of the span attribute, or `None` for the sampling weight in the trace state.
    pub attribute: Option<Arc<str>>,
}

impl RollupField {
    /// Whether it is one of the [`PEER_ATTRIBUTES`].
    pub const fn names_peer(&self) -> bool {
        self.column < TRACE_STATE_WEIGHT
    }

    /// Its role, if it is one of the [`PEER_ATTRIBUTES`].
    #[inline]
    pub fn role(&self) -> Option<PeerRole> {
        PEER_ATTRIBUTES.get(self.column).map(|attribute| attribute.role)
    }

    /// Whether it matters for spans of a kind, as a number of OTLP.
    #[inline]
    pub fn applies_to(&self, kind: u32) -> bool {
        self.role().is_none_or(|role| match role.is_of_server() {
            true => kind == u32::from(SERVER),
            false => RollupSpan::kind_has_peer(kind),
        })
    }
}

/// The values of fields for some spans, which are numbered from zero.
#[derive(Debug, Default)]
pub struct AttributeColumns {
    spans: usize,
    /// Empty for fields that no span has.
    columns: Vec<Vec<InternedValue>>,
    /// See [`SpanTraits::library`](crate::SpanTraits::library).
    libraries: Vec<u32>,
}

impl AttributeColumns {
    pub const fn new(spans: usize) -> AttributeColumns {
        AttributeColumns { spans, columns: Vec::new(), libraries: Vec::new() }
    }

    /// Whether a field can matter for a span of this name, once the fields before it are set.
    /// Setting it anyway does no harm.
    #[inline]
    pub fn needs(&self, field: &RollupField, span: usize, name: StringId) -> bool {
        let has = |role| self.first(role, CountingRules::LATEST, span).is_some();
        match field.role() {
            Some(PeerRole::Statement) => self.is_named_after_database(span, name),
            role => role.is_none_or(|role| role.is_needed(has)),
        }
    }

    /// The conventions give a span this name if its statement has no command.
    #[inline]
    fn is_named_after_database(&self, span: usize, name: StringId) -> bool {
        self.first(PeerRole::Database, CountingRules::LATEST, span) == Some(name)
    }

    /// Records the encoded instrumentation scope of some spans.
    pub fn set_scope(&mut self, scope: &[u8], spans: impl IntoIterator<Item = usize>) {
        let name = ScopeView::parse(scope).map_or("", |scope| scope.name);
        if name.is_empty() {
            return;
        }
        let library = service_hash(name);
        self.libraries.resize(self.spans, 0);
        for span in spans {
            if let Some(cell) = self.libraries.get_mut(span) {
                *cell = library;
            }
        }
    }

    #[inline]
    fn first(&self, role: PeerRole, rules: CountingRules, span: usize) -> Option<StringId> {
        role.positions(rules).find_map(|column| self.get(column, span).text())
    }

    /// Records a value. Of several strings for a peer or weight, the smallest counts.
    #[inline]
    pub fn set(
        &mut self,
        field: &RollupField,
        span: usize,
        value: InternedValue,
        builder: &RollupBuilder,
    ) {
        if self.columns.len() <= field.column {
            self.columns.resize(field.column + 1, Vec::new());
        }
        let column = &mut self.columns[field.column];
        if column.is_empty() {
            column.resize(self.spans, InternedValue::ABSENT);
        }
        let Some(cell) = column.get_mut(span) else { return };
        let text = |value: &InternedValue| value.text().map(|text| builder.resolve_text(text));
        *cell = match *cell {
            InternedValue::ABSENT => value,
            earlier if earlier == value => value,
            _ if field.column >= FIRST_DIMENSION => InternedValue::UNKNOWN,
            earlier => std::cmp::min_by_key(earlier, value, text),
        };
    }

    #[inline]
    fn get(&self, column: usize, span: usize) -> InternedValue {
        let value = self.columns.get(column).and_then(|column| column.get(span));
        value.copied().unwrap_or(InternedValue::ABSENT)
    }
}

/// What the spans of one resource have in common.
#[derive(Debug, Clone, Copy)]
pub struct RollupResource {
    pub service: ServiceId,
    /// The dimensions of the resource alone, and of a span that has no attributes.
    dimensions: Option<(StringId, StringId)>,
}

impl RollupBuilder {
    /// The fields that [`RollupBuilder::complete_span`] reads, those for peers first.
    pub fn fields(&self) -> Vec<RollupField> {
        let field = |column, name: &str| RollupField { column, attribute: Some(name.into()) };
        let mut fields = Vec::new();
        if self.is_selected(SeriesFamily::Calls)
            || self.is_selected(SeriesFamily::Gaps)
            || self.reads_traits()
        {
            // Span trees store the values of all fields, and those of V0 always had the fields of V1.
            let rules = self.options.rules.max(CountingRules::V1);
            let read = PEER_ATTRIBUTES.iter().enumerate().filter(|(_, of)| of.since <= rules);
            fields.extend(read.map(|(at, attribute)| field(at, attribute.name)));
        }
        if self.reads_weights() {
            fields.push(RollupField { column: TRACE_STATE_WEIGHT, attribute: None });
            fields.extend(
                self.options.weight_attribute.iter().map(|name| field(ATTRIBUTE_WEIGHT, name)),
            );
        }
        fields.extend(self.span_dimensions().map(|(column, name)| field(column, name)));
        fields
    }

    /// Whether spans get [traits](RollupSpan::traits), for which their
    /// [scopes](AttributeColumns::set_scope) are needed.
    pub fn reads_traits(&self) -> bool {
        self.options.rules >= CountingRules::V2 && !self.selection.is_span_local()
    }

    /// Stored rollups count [repeats](crate::SeriesStats::repeated) for each weight by itself. To
    /// agree with them, visits and gaps need weights even if the result is to have none.
    fn reads_weights(&self) -> bool {
        let has_repeats = self.options.rules >= CountingRules::V2
            && (self.is_selected(SeriesFamily::OwnTimes) || self.is_selected(SeriesFamily::Gaps));
        has_repeats || (self.selection.weights && !self.options.is_legacy())
    }

    fn is_selected_dimension(&self, name: &str) -> bool {
        let selected = self.selection.dimensions.as_ref();
        selected.is_none_or(|names| names.iter().any(|selected| **selected == *name))
    }

    fn span_dimensions(&self) -> impl Iterator<Item = (usize, &str)> {
        let all = (FIRST_DIMENSION..).zip(self.options.dimensions.iter().map(|name| &**name));
        all.filter(|(_, name)| self.is_selected_dimension(name))
    }

    /// Prepares a value for [`AttributeColumns::set`], or returns `None` if it is of no use. `value`
    /// is `None` if it is not a scalar.
    pub fn attribute_value(
        &mut self,
        field: &RollupField,
        value: Option<&Static>,
    ) -> Option<InternedValue> {
        let read = if self.options.rules >= CountingRules::V5 {
            weight_from_attribute
        } else {
            sender_weight
        };
        let weight = |value: f64| read(value).unwrap_or(1.0).to_string();
        let text = match (field.column, value) {
            (FIRST_DIMENSION.., _) => match value.and_then(encode_value) {
                Some(text) => self.intern_whole(&text),
                None => return Some(InternedValue::UNKNOWN),
            },
            (TRACE_STATE_WEIGHT.., Some(Static::Int(number))) => {
                self.intern_whole(&weight(*number as f64))
            }
            (TRACE_STATE_WEIGHT.., Some(Static::Float(number))) if number.is_finite() => {
                self.intern_whole(&weight(*number))
            }
            (TRACE_STATE_WEIGHT.., _) => return None,
            (column, value) => {
                let value = match value? {
                    Static::Int(number) => AnyValueView::Int(*number),
                    Static::Float(number) => AnyValueView::Double(*number),
                    Static::Bool(truth) => AnyValueView::Bool(*truth),
                    Static::String(text) => AnyValueView::String(text),
                    _ => return None,
                };
                self.intern_text(&PEER_ATTRIBUTES[column].text(value)?)
            }
        };
        Some(InternedValue(text.0))
    }

    /// Reads an encoded resource. If a key is repeated, the first one counts.
    pub fn resource(&mut self, message: &[u8]) -> RollupResource {
        let resource = ResourceAttributes::read(message);
        let environment = resource.environment().unwrap_or_default();
        let service = self.service_in(resource.service(), resource.namespace(), environment);
        if self.options.is_legacy() {
            return RollupResource { service, dimensions: None };
        }
        let listed = self.options.dimensions.iter().map(|name| &**name);
        let listed = listed.filter(|name| !DEFAULT_DIMENSIONS.contains(name));
        let mut entries = String::new();
        let all = DEFAULT_DIMENSIONS.into_iter().chain(listed);
        for name in all.filter(|name| self.is_selected_dimension(name)) {
            let value = resource.get(name).map_or(Some(Static::Nil), RollupBuilder::scalar);
            if let Some(value) = value.as_ref().and_then(encode_value) {
                put_entry(&mut entries, AttributeScope::Resource, name, &value);
            }
        }
        if self.options.rules >= CountingRules::V5
            && self.reads_weights()
            && let Some(name) = &self.options.weight_attribute
            && let Some(weight) = resource_weight(&resource, name)
        {
            put_weight(&mut entries, &weight.to_string());
        }
        let own = self.intern_whole(&entries);
        let plain = self.compose_dimensions(own, &AttributeColumns::default(), 0);
        RollupResource { service, dimensions: Some((own, plain)) }
    }

    /// The value for [`RollupBuilder::attribute_value`] of a decoded attribute.
    pub fn scalar(value: AnyValueView<'_>) -> Option<Static> {
        match value {
            AnyValueView::String(text) => Some(Static::string(text)),
            AnyValueView::Bool(truth) => Some(Static::Bool(truth)),
            AnyValueView::Int(number) => Some(Static::Int(number)),
            AnyValueView::Double(number) => Some(Static::Float(number)),
            _ => None,
        }
    }

    /// Sets the peer, the traits and the dimensions of the span with this number in `attributes`.
    #[inline]
    pub fn complete_span(
        &mut self,
        span: &mut RollupSpan,
        resource: RollupResource,
        attributes: &AttributeColumns,
        number: usize,
    ) {
        let has_peer = match self.options.is_legacy() {
            true => span.is_call(),
            false => RollupSpan::kind_has_peer(span.kind.into()),
        };
        if has_peer && !attributes.columns.is_empty() {
            span.peer = self.peer(span.service, attributes, number);
        }
        if self.options.rules >= CountingRules::V2 && !attributes.columns.is_empty() {
            self.set_traits(span, attributes, number);
        }
        span.dimensions = resource.dimensions.map(|(own, plain)| match attributes.columns.len() {
            ..=TRACE_STATE_WEIGHT => plain,
            _ => self.cached_dimensions(own, attributes, number),
        });
    }

    #[inline]
    fn set_traits(&self, span: &mut RollupSpan, attributes: &AttributeColumns, number: usize) {
        let (rules, traits) = (self.options.rules, &mut span.traits);
        let columns = PeerRole::STATUS_CODES.into_iter().flat_map(|role| role.positions(rules));
        let mut codes = columns.filter_map(|column| attributes.get(column, number).text());
        traits.is_rejected = matches!(span.kind, SERVER | CLIENT)
            && codes.any(|code| is_rejection_text(self.resolve_text(code), rules))
            && attributes.first(PeerRole::FailureRule, rules, number).is_none();
        match span.peer.map(|peer| peer.connection) {
            Some(ConnectionType::Database) => {
                traits.library = attributes.libraries.get(number).copied().unwrap_or(0);
                // The result must be the same whether or not IDs in the name were replaced.
                let has_no_ids = |name: &str| !name.contains('*') && stored_pattern(name) == name;
                if attributes.is_named_after_database(number, span.name)
                    && attributes.first(PeerRole::Statement, rules, number).is_some()
                    && has_no_ids(self.resolve_text(span.name))
                {
                    traits.purpose = SpanPurpose::Validation;
                }
            }
            Some(ConnectionType::Messaging) => {
                let text =
                    |column| Some(&**self.resolve_text(attributes.get(column, number).text()?));
                traits.purpose = SpanPurpose::from_messaging(text, span.kind == CLIENT, rules);
            }
            Some(ConnectionType::Virtual) if span.kind == CLIENT && rules >= CountingRules::V5 => {
                traits.library = attributes.libraries.get(number).copied().unwrap_or(0);
            }
            None if span.kind == SERVER => {
                traits.route = attributes.first(PeerRole::Route, rules, number);
                if traits.route.is_none()
                    && attributes.first(PeerRole::Path, rules, number).is_some()
                {
                    traits.purpose = SpanPurpose::HealthCheck;
                }
            }
            _ => {}
        }
    }

    fn peer(
        &mut self,
        service: ServiceId,
        attributes: &AttributeColumns,
        span: usize,
    ) -> Option<UninstrumentedPeer> {
        let value = |column: usize| attributes.get(column, span).text();
        let text = |column: usize| value(column).map(|text| &**self.resolve_text(text));
        let service = self.resolve_text(self.service_names(service).0);
        let (kind, name) = self.options.peer_naming().choose(text, service)?;
        let name = match name {
            PeerName::Attribute(column) => value(column)?,
            PeerName::Derived(name) => self.intern_text(&name),
            PeerName::TemporaryQueue => self.intern_text(TEMPORARY_QUEUE),
        };
        Some(UninstrumentedPeer { connection: kind.into(), name })
    }

    fn cached_dimensions(
        &mut self,
        of_resource: StringId,
        attributes: &AttributeColumns,
        span: usize,
    ) -> StringId {
        let DimensionCache { of_spans, key, .. } = &mut self.dimensions;
        key.clear();
        key.push(InternedValue(of_resource.0));
        key.extend(
            (TRACE_STATE_WEIGHT..attributes.columns.len()).map(|at| attributes.get(at, span)),
        );
        if let Some(known) = of_spans.get(&*key) {
            return *known;
        }
        let key = key.clone();
        let dimensions = self.compose_dimensions(of_resource, attributes, span);
        self.dimensions.of_spans.insert(key, dimensions);
        dimensions
    }

    fn compose_dimensions(
        &mut self,
        of_resource: StringId,
        attributes: &AttributeColumns,
        span: usize,
    ) -> StringId {
        let text =
            |column| attributes.get(column, span).text().map(|text| &**self.resolve_text(text));
        let (mut entries, inherited_weight) = split_weight(self.resolve_text(of_resource));
        for (column, name) in self.span_dimensions() {
            if attributes.get(column, span) != InternedValue::UNKNOWN {
                put_entry(
                    &mut entries,
                    AttributeScope::Span,
                    name,
                    text(column).unwrap_or_default(),
                );
            }
        }
        if let Some(weight) =
            text(ATTRIBUTE_WEIGHT).or(inherited_weight).or(text(TRACE_STATE_WEIGHT))
            && weight != "1"
        {
            put_weight(&mut entries, weight);
        }
        self.intern_whole(&entries)
    }
}
