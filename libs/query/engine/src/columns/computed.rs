//! The columns of computed fields.

use clew_block::{BlockError, RowSet};
use clew_model::otlp::view::resource_attributes;
use clew_model::semconv::genai::usage_attributes;
use clew_traceql::{AttributeScope, FieldCondition, FieldRef, ScopedField, Static, ValuePredicate};

use super::{DictionaryColumn, SelectedRows, ValueInterner};

impl SelectedRows<'_> {
    /// Applies the functions of a field once to each distinct value of their argument.
    pub(super) fn function_column(
        &self,
        field: &FieldRef,
    ) -> Result<Option<DictionaryColumn>, BlockError> {
        let argument = field.innermost();
        if self.may_hide_maps(argument) {
            return Ok(None);
        }
        let Some(mut column) = self.dictionary_column(argument)? else { return Ok(None) };
        let values = std::mem::take(&mut column.names).values.into_iter();
        let codes =
            Vec::from_iter(values.map(|of| column.names.intern(&field.apply_functions(of.0))));
        let none = column.names.intern(&Static::Nil);
        for code in &mut column.codes {
            *code = codes.get(*code as usize).copied().unwrap_or(none);
        }
        if field.is_event() {
            // The column has the first event with the attribute, but a later one may have the path.
            let several = self.index.rows_with_several_events()?;
            let rows = self.rows.iter().zip(&column.codes);
            let without = rows.filter(|(row, code)| **code == none && several.contains(**row));
            column.unknown.union_with(&without.map(|(row, _)| *row).collect());
        }
        Ok(Some(column))
    }

    /// The column of an attribute of spans or events has maps as unknown. Others have them as absent.
    fn may_hide_maps(&self, field: &FieldRef) -> bool {
        let (FieldRef::Attribute { scope: None | Some(AttributeScope::Resource), name, .. }
        | FieldRef::AnySpan(name)) = field
        else {
            return matches!(
                field,
                FieldRef::Attribute { scope: Some(AttributeScope::Instrumentation), .. }
            );
        };
        let resources =
            (0..self.columns.resource_count()).map(|at| self.columns.resource_message(at));
        let mut pairs = resources.flat_map(resource_attributes).filter_map(Result::ok);
        pairs.any(|pair| pair.key == &**name && Static::from_scalar(&pair.value).is_none())
    }

    /// An index only tells which spans have no call.
    pub(super) fn model_call_column(&self) -> Result<DictionaryColumn, BlockError> {
        let (mut names, mut unknown) = (ValueInterner::default(), RowSet::new());
        for name in usage_attributes() {
            let field = ScopedField::Attribute(AttributeScope::Span, name.into());
            let with_key =
                self.index.lookup(&FieldCondition { field, test: ValuePredicate::Exists })?;
            unknown.union_with(&with_key.rows);
        }
        let codes = vec![names.intern(&Static::Nil); self.rows.len()];
        Ok(DictionaryColumn { codes, names, unknown })
    }
}
