//! Compares a search with the attributes that are stored, to explain why it finds nothing.

use std::collections::{BTreeMap, BTreeSet};

use clew_model::semconv::{ENVIRONMENT_ATTRIBUTES, SERVICE_NAME};
use clew_traceql::{AttributeScope, CompareOp, FieldExpr, FieldRef, Static};

const SUGGESTIONS_MAX: usize = 3;

/// Below this Jaro-Winkler similarity, names have little more in common than some letters.
const SIMILARITY_MIN: f64 = 0.85;

/// Longer names are not compared, which would take quadratic time.
const NAME_BYTES_MAX: usize = 128;

/// The names of the attributes in some spans, each with its scopes.
#[derive(Debug, Clone, Default)]
pub struct AttributeNames(BTreeMap<String, BTreeSet<AttributeScope>>);

impl FromIterator<(AttributeScope, String)> for AttributeNames {
    fn from_iter<T: IntoIterator<Item = (AttributeScope, String)>>(names: T) -> AttributeNames {
        let mut all = AttributeNames::default();
        for (scope, name) in names {
            all.0.entry(name).or_default().insert(scope);
        }
        all
    }
}

impl AttributeNames {
    /// Whether some span may have the field.
    pub(crate) fn has_field(&self, field: &FieldRef) -> bool {
        let (scope, name) = match field.innermost() {
            FieldRef::Attribute { scope, name, .. } => (*scope, name),
            FieldRef::AnySpan(name) => (None, name),
            _ => return true,
        };
        let scopes = self.0.get(&**name);
        scopes.is_some_and(|scopes| {
            AttributeScope::expand(scope).any(|scope| scopes.contains(&scope))
        })
    }

    /// The fields that a key may mean. If no span has any of them, but one has an attribute with which
    /// they begin, they are paths into that: `app.order.plan` is `json(.app.order, "plan")`.
    pub(crate) fn resolve_paths(&self, fields: Vec<FieldRef>) -> Vec<FieldRef> {
        let inside = |field: &FieldRef| {
            let name = field.key();
            name.rmatch_indices('.').filter(|(at, _)| *at <= NAME_BYTES_MAX).find_map(|(at, _)| {
                let outer = match field {
                    &FieldRef::Attribute { parent, scope, .. } => {
                        FieldRef::Attribute { parent, scope, name: name[..at].into() }
                    }
                    _ => FieldRef::AnySpan(name[..at].into()),
                };
                self.has_field(&outer).then(|| outer.json(&name[at + 1..]))
            })
        };
        if fields.iter().any(|field| self.has_field(field)) {
            return fields;
        }
        let paths = Vec::from_iter(fields.iter().filter(|of| may_be_path(of)).filter_map(inside));
        if paths.is_empty() { fields } else { paths }
    }

    /// A sentence for each condition of a filter whose attribute no span has.
    pub fn suggest_keys(&self, filter: &FieldExpr) -> Vec<String> {
        let unknown = filter.conjuncts().iter().filter_map(|term| {
            let mut fields = Vec::new();
            collect_required_fields(term, &mut fields)?;
            fields.first().copied().filter(|_| !fields.iter().any(|field| self.has_field(field)))
        });
        unknown.take(SUGGESTIONS_MAX).map(|field| self.describe_unknown(field)).collect()
    }

    fn describe_unknown(&self, field: &FieldRef) -> String {
        let field = field.innermost();
        let name = field.key();
        if let Some(scope) = self.0.get(name).and_then(BTreeSet::first) {
            let meant = FieldRef::attribute(Some(*scope), name);
            return format!("No span has {field} in this time range. Did you mean {meant}?");
        }
        let scored = self.0.keys().map(|known| (similarity(name, known), known.as_str()));
        let mut similar = Vec::from_iter(scored.filter(|(score, _)| *score >= SIMILARITY_MIN));
        similar.sort_by(|a, b| b.0.total_cmp(&a.0));
        let names = Vec::from_iter(similar.into_iter().take(SUGGESTIONS_MAX).map(|(_, name)| name));
        let sentence = format!("No span has the attribute {name} in this time range.");
        if names.is_empty() {
            sentence
        } else {
            format!("{sentence} Did you mean {}?", names.join(" or "))
        }
    }
}

/// Whether the end of a field's name may be a path into another attribute.
pub(crate) fn may_be_path(field: &FieldRef) -> bool {
    matches!(field, FieldRef::Attribute { name, .. } | FieldRef::AnySpan(name) if name.contains('.'))
}

/// `userId` is like `user.id`, and `status_code` like `http.response.status_code`.
fn similarity(wanted: &str, known: &str) -> f64 {
    if wanted.len().max(known.len()) > NAME_BYTES_MAX {
        return 0.0;
    }
    let [wanted, known] = [wanted, known]
        .map(|name| String::from_iter(name.to_lowercase().chars().filter(|c| c.is_alphanumeric())));
    let is_part = wanted.len() >= 4 && known.contains(&wanted);
    strsim::jaro_winkler(&wanted, &known).max(if is_part { SIMILARITY_MIN } else { 0.0 })
}

/// The service that all spans of a filter must have.
pub fn required_service(filter: &FieldExpr) -> Option<&str> {
    filter.conjuncts().iter().find_map(|term| required_text(term, &[SERVICE_NAME]))
}

/// The environment that all spans of a filter must have.
pub fn required_environment(filter: &FieldExpr) -> Option<&str> {
    filter.conjuncts().iter().find_map(|term| required_text(term, &ENVIRONMENT_ATTRIBUTES[..]))
}

/// The text that the most likely reading of a term asks for in one of these attributes.
fn required_text<'a>(term: &'a FieldExpr, names: &[&str]) -> Option<&'a str> {
    match term {
        FieldExpr::Or(readings) => required_text(readings.first()?, names),
        FieldExpr::Compare { op: CompareOp::Eq, left, right } => match (&**left, &**right) {
            (FieldExpr::Field(field), FieldExpr::Literal(Static::String(text))) => {
                names.contains(&field.key()).then_some(text)
            }
            _ => None,
        },
        _ => None,
    }
}

/// Adds fields of which a span needs one to pass. `None` if it can pass without any. A phrase beside
/// them is the reading of `key:value` as text, and does not count.
fn collect_required_fields<'a>(term: &'a FieldExpr, fields: &mut Vec<&'a FieldRef>) -> Option<()> {
    match term {
        FieldExpr::And(terms) | FieldExpr::Or(terms) => {
            terms.iter().try_for_each(|term| collect_required_fields(term, fields))
        }
        FieldExpr::Compare { op: CompareOp::Eq, right, .. } if matches!(&**right, FieldExpr::Literal(value) if value.is_nil()) => {
            None
        }
        FieldExpr::Compare { left: value, .. } | FieldExpr::Match { value, .. } => {
            collect_required_fields(value, fields)
        }
        FieldExpr::Field(field) => {
            fields.push(field);
            Some(())
        }
        FieldExpr::Phrase(_) => Some(()),
        _ => None,
    }
}
