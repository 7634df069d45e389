//! From the syntax tree to what is evaluated: constants folded, literals on the right, tests on one
//! field joined.

use std::collections::HashMap;
use std::sync::Arc;

use super::{FieldSlot, Predicate, ValueExpr, ValueTest, arithmetic, matches_regex};
use crate::ast::FieldExpr;
use crate::plan::ScopedField;
use crate::value::{CompareOp, Static, compare_any};

/// The expression as a condition: true where its value is the boolean true.
pub(crate) fn node(expr: &FieldExpr) -> Predicate {
    match expr {
        FieldExpr::Literal(value) => Predicate::Const(*value == Static::Bool(true)),
        FieldExpr::Field(field) => test(FieldSlot::from_field(field), ValueTest::Is(true)),
        FieldExpr::Negate(_) | FieldExpr::Arithmetic { .. } => Predicate::Const(false),
        FieldExpr::Not(inner) => negated(inner),
        FieldExpr::Compare { op, left, right } => comparison(*op, left, right),
        FieldExpr::Match { negated, value, pattern } => {
            let regex = Arc::clone(pattern.regex());
            match self::value(value) {
                ValueExpr::Literal(text) => {
                    Predicate::Const(matches_regex(*negated, &regex, &text))
                }
                ValueExpr::Field(slot) => test(slot, ValueTest::Match { negated: *negated, regex }),
                value => Predicate::Match { negated: *negated, value, regex },
            }
        }
        FieldExpr::And(terms) => joined(terms, true),
        FieldExpr::Or(terms) => joined(terms, false),
    }
}

/// `!inner`, true where the value of `inner` is the boolean false.
fn negated(inner: &FieldExpr) -> Predicate {
    match inner {
        FieldExpr::Literal(value) => Predicate::Const(*value == Static::Bool(false)),
        FieldExpr::Field(field) => test(FieldSlot::from_field(field), ValueTest::Is(false)),
        FieldExpr::Negate(_) | FieldExpr::Arithmetic { .. } => Predicate::Const(false),
        // `!!x` is true exactly where x is.
        FieldExpr::Not(twice) => node(twice),
        _ => match node(inner) {
            Predicate::Const(value) => Predicate::Const(!value),
            other => Predicate::Not(Box::new(other)),
        },
    }
}

fn test(slot: FieldSlot, test: ValueTest) -> Predicate {
    Predicate::Tests { slot, all: true, tests: vec![test] }
}

/// The expression as a value.
pub(crate) fn value(expr: &FieldExpr) -> ValueExpr {
    match expr {
        FieldExpr::Literal(value) => ValueExpr::Literal(value.clone()),
        FieldExpr::Field(field) => ValueExpr::Field(FieldSlot::from_field(field)),
        FieldExpr::Not(inner) => match value(inner) {
            ValueExpr::Literal(Static::Bool(value)) => ValueExpr::Literal(Static::Bool(!value)),
            other => ValueExpr::Not(Box::new(other)),
        },
        FieldExpr::Negate(inner) => match value(inner) {
            ValueExpr::Literal(literal) => folded(arithmetic::negate(&literal), || {
                ValueExpr::Negate(Box::new(ValueExpr::Literal(literal.clone())))
            }),
            other => ValueExpr::Negate(Box::new(other)),
        },
        FieldExpr::Arithmetic { op, left, right } => match (value(left), value(right)) {
            (ValueExpr::Literal(left), ValueExpr::Literal(right)) => {
                folded(arithmetic::apply(*op, &left, &right), || ValueExpr::Arithmetic {
                    op: *op,
                    left: Box::new(ValueExpr::Literal(left.clone())),
                    right: Box::new(ValueExpr::Literal(right.clone())),
                })
            }
            (left, right) => {
                ValueExpr::Arithmetic { op: *op, left: Box::new(left), right: Box::new(right) }
            }
        },
        _ => match node(expr) {
            Predicate::Const(value) => ValueExpr::Literal(Static::Bool(value)),
            other => ValueExpr::Bool(Box::new(other)),
        },
    }
}

/// A constant's value, or the expression itself if it is an error: then every span shows it.
fn folded<E>(result: Result<Static, E>, unfolded: impl FnOnce() -> ValueExpr) -> ValueExpr {
    result.map_or_else(|_| unfolded(), ValueExpr::Literal)
}

fn comparison(op: CompareOp, left: &FieldExpr, right: &FieldExpr) -> Predicate {
    match (left, right) {
        (FieldExpr::Field(field), FieldExpr::Literal(Static::Nil))
        | (FieldExpr::Literal(Static::Nil), FieldExpr::Field(field)) => {
            let presence = match op {
                CompareOp::Eq => ValueTest::Absent,
                CompareOp::Ne => ValueTest::Present,
                _ => return Predicate::Const(false),
            };
            return test(FieldSlot::from_field(field), presence);
        }
        _ => {}
    }
    match (value(left), value(right)) {
        (ValueExpr::Literal(left), ValueExpr::Literal(right)) => {
            Predicate::Const(compare_any(op, &left, &right))
        }
        (ValueExpr::Field(slot), ValueExpr::Literal(literal)) => against(slot, op, literal),
        (ValueExpr::Literal(literal), ValueExpr::Field(slot)) => {
            against(slot, op.flipped(), literal)
        }
        (left, right) => Predicate::Compare { op, left, right },
    }
}

fn against(slot: FieldSlot, op: CompareOp, literal: Static) -> Predicate {
    if literal.is_nil() {
        // A constant expression without a value, such as 1.0 / 0.
        return Predicate::Const(false);
    }
    let literal = padded(&slot, literal);
    test(slot, ValueTest::Compare(op, literal))
}

/// Identifiers compare as hex digits at full width, so a literal may leave out leading zeros or
/// have too many, and may be in upper case. An empty one stays empty.
fn padded(slot: &FieldSlot, literal: Static) -> Static {
    let (FieldSlot::At(ScopedField::Intrinsic(intrinsic)), Static::String(text)) = (slot, &literal)
    else {
        return literal;
    };
    match intrinsic.hex_digits() {
        Some(digits) if !text.is_empty() => {
            let significant = text.trim_start_matches('0').to_ascii_lowercase();
            Static::string(&format!("{significant:0>digits$}"))
        }
        _ => literal,
    }
}

fn joined(terms: &[FieldExpr], all: bool) -> Predicate {
    let mut nodes: Vec<Predicate> = Vec::new();
    let mut places: HashMap<FieldSlot, usize> = HashMap::new();
    for term in terms {
        match node(term) {
            Predicate::Const(value) if value == all => {}
            Predicate::Const(_) => return Predicate::Const(!all),
            Predicate::Tests { slot, all: inner_all, tests }
                if tests.len() == 1 || inner_all == all =>
            {
                // Tests cannot fail, so an earlier place changes no outcome but an error's.
                match places.get(&slot).and_then(|place| nodes.get_mut(*place)) {
                    Some(Predicate::Tests { tests: earlier, .. }) => earlier.extend(tests),
                    _ => {
                        places.insert(slot.clone(), nodes.len());
                        nodes.push(Predicate::Tests { slot, all, tests });
                    }
                }
            }
            other => nodes.push(other),
        }
    }
    match nodes.pop() {
        None => Predicate::Const(all),
        Some(only) if nodes.is_empty() => only,
        Some(last) => {
            nodes.push(last);
            if all { Predicate::All(nodes) } else { Predicate::Any(nodes) }
        }
    }
}
