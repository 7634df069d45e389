//! The fields of a span as a filter sees them before the rest of its trace is there.

use std::borrow::Cow;
use std::cell::OnceCell;

use clew_model::otlp::plain_json::format_value;
use clew_model::otlp::view::{ScopeView, array_elements};
use clew_model::otlp::{AnyValueView, EventView, KeyValueView, SpanView};
use clew_model::wire::WireError;
use clew_traceql::eval::EventLinkCursor;
use clew_traceql::{
    AttributeScope, FieldRef, Intrinsic, ScopedField, SpanKind, SpanStatus, SpanValues, Static,
};

pub(crate) fn is_known_on_arrival(field: &ScopedField) -> bool {
    use Intrinsic::*;
    match field {
        ScopedField::Attribute(scope, _) => *scope != AttributeScope::Link,
        ScopedField::Intrinsic(intrinsic) => {
            [Name, Kind, Status, StatusMessage, Duration, EventName].contains(intrinsic)
                || [InstrumentationName, InstrumentationVersion].contains(intrinsic)
        }
    }
}

/// The valid ones. The request is checked afterwards.
pub(crate) fn valid<T>(items: impl Iterator<Item = Result<T, WireError>>) -> Vec<T> {
    items.filter_map(Result::ok).collect()
}

pub(crate) struct ArrivingSpan<'a> {
    pub(crate) view: SpanView<'a>,
    pub(crate) resource: &'a [KeyValueView<'a>],
    pub(crate) scope: Option<ScopeView<'a>>,
    // Most rules rule out most spans by their service, so these two are parsed on first use.
    pub(crate) attributes: OnceCell<Vec<KeyValueView<'a>>>,
    pub(crate) events: OnceCell<Vec<EventView<'a>>>,
}

impl<'a> ArrivingSpan<'a> {
    /// Unknown codes count as unset.
    pub(crate) fn status(view: &SpanView<'_>) -> SpanStatus {
        by_code(&SpanStatus::ALL, view.status_code)
    }

    fn events(&self) -> &[EventView<'a>] {
        self.events.get_or_init(|| valid(self.view.events()))
    }

    /// The attributes of a scope. `index` selects the event.
    fn pairs(&self, scope: AttributeScope, index: usize) -> Cow<'_, [KeyValueView<'a>]> {
        let own = || valid(self.view.attributes());
        let events = || self.events().get(index).into_iter();
        match scope {
            AttributeScope::Span => self.attributes.get_or_init(own).into(),
            AttributeScope::Resource => self.resource.into(),
            AttributeScope::Instrumentation => {
                valid(self.scope.iter().flat_map(ScopeView::attributes)).into()
            }
            AttributeScope::Event => valid(events().flat_map(EventView::attributes)).into(),
            AttributeScope::Link => Cow::default(),
        }
    }

    fn find(&self, scope: AttributeScope, index: usize, name: &str) -> Option<AnyValueView<'a>> {
        Some(self.pairs(scope, index).iter().find(|pair| pair.key == name)?.value)
    }
}

fn by_code<T: Copy>(all: &[T], code: i32) -> T {
    *usize::try_from(code).ok().and_then(|at| all.get(at)).unwrap_or(&all[0])
}

/// As in a search, bytes and maps exist, but equal nothing.
fn to_static(value: AnyValueView<'_>) -> Option<Static> {
    match value {
        AnyValueView::Array(raw) => {
            let elements = array_elements(raw).filter_map(|of| Static::from_scalar(&of.ok()?));
            Some(Static::Array(elements.collect()))
        }
        AnyValueView::KeyValueList(_) | AnyValueView::Bytes(_) => Some(Static::Array(Vec::new())),
        _ => Static::from_scalar(&value),
    }
}

impl SpanValues for ArrivingSpan<'_> {
    fn attribute(&self, scope: AttributeScope, name: &str) -> Option<Static> {
        to_static(self.find(scope, 0, name)?)
    }

    fn intrinsic(&self, intrinsic: Intrinsic) -> Option<Static> {
        Some(match intrinsic {
            Intrinsic::Name => Static::string(self.view.name),
            Intrinsic::Kind => Static::Kind(by_code(&SpanKind::ALL, self.view.kind)),
            Intrinsic::Status => Static::Status(ArrivingSpan::status(&self.view)),
            Intrinsic::StatusMessage => Static::string(self.view.status_message),
            Intrinsic::Duration => Static::duration(self.view.duration_nanos()),
            Intrinsic::InstrumentationName => Static::string(self.scope?.name),
            Intrinsic::InstrumentationVersion => Static::string(self.scope?.version),
            _ => return None,
        })
    }

    fn computed(&self, field: &FieldRef, cursor: EventLinkCursor) -> Option<Static> {
        let event = cursor.event.unwrap_or_default();
        let argument = field.innermost().fields().iter().find_map(|field| match field {
            ScopedField::Intrinsic(of) => self.intrinsic(*of).or(self.event_intrinsic(event, *of)),
            ScopedField::Attribute(scope, name) => match self.find(*scope, event, name)? {
                AnyValueView::Empty | AnyValueView::Bytes(_) => None,
                // Functions get maps and arrays as JSON text.
                value => Static::from_scalar(&value)
                    .or_else(|| Some(Static::string(&format_value(value).ok()?))),
            },
        });
        Some(field.apply_functions(argument?))
    }

    fn event_count(&self) -> usize {
        self.events().len()
    }

    fn event_attribute(&self, event: usize, name: &str) -> Option<Static> {
        to_static(self.find(AttributeScope::Event, event, name)?)
    }

    fn event_intrinsic(&self, event: usize, intrinsic: Intrinsic) -> Option<Static> {
        let event = self.events().get(event).filter(|_| intrinsic == Intrinsic::EventName)?;
        Some(Static::string(event.name))
    }

    fn link_count(&self) -> usize {
        0
    }

    fn link_attribute(&self, _: usize, _: &str) -> Option<Static> {
        None
    }

    fn link_intrinsic(&self, _: usize, _: Intrinsic) -> Option<Static> {
        None
    }

    fn parent_attribute(&self, _: AttributeScope, _: &str) -> Option<Static> {
        None
    }

    fn visit_attributes(
        &self,
        scope: AttributeScope,
        index: usize,
        visit: &mut dyn FnMut(&str, Static),
    ) {
        for pair in self.pairs(scope, index).iter() {
            to_static(pair.value).into_iter().for_each(|value| visit(pair.key, value));
        }
    }
}
