//! What the shapes, constants, resources and scopes of typed batches are in one span table. With that, only the first span
//! that has a constant checks and hashes it.

use crate::page::shapes::SpanShapesBuilder;
use crate::term::store::TermOrdinal;
use crate::typed_batch::TypedSpan;

/// Marks an entry that is not known yet.
const UNKNOWN: u32 = u32::MAX;

#[derive(Debug, Default)]
pub(super) struct TypeCache {
    /// The ID of the type store by whose ordinals the lists are indexed.
    store: u64,
    shapes: Vec<u32>,
    /// For each envelope, its ordinal as a resource and then as a scope.
    records: Vec<u32>,
    /// For each constant, a field and its term in that field.
    terms: Vec<(u32, TermOrdinal)>,
}

fn set<T: Copy>(all: &mut Vec<T>, at: u32, value: T, unknown: T) {
    if all.len() <= at as usize {
        all.resize(at as usize + 1, unknown);
    }
    all[at as usize] = value;
}

impl TypeCache {
    #[inline]
    fn use_store(&mut self, store: u64) {
        if self.store != store {
            *self = TypeCache { store, ..TypeCache::default() };
        }
    }

    /// The table's ordinals of the resource and the scope of a run. `intern` finds them the first time.
    #[inline]
    pub(super) fn records(
        &mut self,
        (store, [resource, scope]): (u64, [u32; 2]),
        intern: impl FnOnce() -> [u32; 2],
    ) -> [u32; 2] {
        self.use_store(store);
        let places = [2 * resource, 2 * scope + 1];
        let mut ordinals =
            places.map(|at| self.records.get(at as usize).copied().unwrap_or(UNKNOWN));
        if ordinals.contains(&UNKNOWN) {
            ordinals = intern();
            places
                .into_iter()
                .zip(ordinals)
                .for_each(|(at, it)| set(&mut self.records, at, it, UNKNOWN));
        }
        ordinals
    }

    /// The table's ordinal of the span's shape, unless there is no room for it. This must be called first
    /// for each span.
    #[inline]
    pub(super) fn shape(
        &mut self,
        span: TypedSpan<'_>,
        shapes: &mut SpanShapesBuilder,
    ) -> Option<u32> {
        self.use_store(span.store_id());
        let known = self.shapes.get(span.shape() as usize).copied().filter(|it| *it != UNKNOWN);
        known.or_else(|| self.add_shape(span, shapes))
    }

    #[cold]
    fn add_shape(&mut self, span: TypedSpan<'_>, shapes: &mut SpanShapesBuilder) -> Option<u32> {
        let mut steps = Vec::new();
        for field in span.fields() {
            let before = steps.last().copied().unwrap_or(0);
            steps.push(shapes.field(before, field.encoding, field.in_event, &field.name)?);
        }
        let shape = shapes.shape(&steps)?;
        set(&mut self.shapes, span.shape(), shape, UNKNOWN);
        Some(shape)
    }

    #[inline]
    pub(super) fn term(&self, constant: u32, field: u32) -> Option<TermOrdinal> {
        self.terms.get(constant as usize).filter(|known| known.0 == field).map(|known| known.1)
    }

    pub(super) fn set_term(&mut self, constant: u32, field: u32, term: TermOrdinal) {
        set(&mut self.terms, constant, (field, term), (UNKNOWN, 0));
    }

    pub(super) fn memory_bytes(&self) -> usize {
        (self.shapes.capacity() + self.records.capacity()) * 4 + self.terms.capacity() * 8
    }
}
