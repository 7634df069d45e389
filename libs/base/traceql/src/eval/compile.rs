//! Compiles a syntax tree to a predicate: folds constants, moves literals to the right, and joins
//! tests on the same field.

use std::collections::HashMap;
use std::sync::Arc;

use super::arithmetic;
use super::predicate::{FieldSlot, Predicate, ValueExpr, ValueTest, matches_regex};
use crate::ast::FieldExpr;
use crate::plan::ScopedField;
use crate::value::{CompareOp, Static, compare_any};

/// The expression as a condition: true where its value is the boolean true.
pub(crate) fn compile_predicate(expr: &FieldExpr) -> Predicate {
    match expr {
        FieldExpr::Literal(value) => Predicate::Const(*value == Static::Bool(true)),
        FieldExpr::Field(field) => field_test(FieldSlot::from_field(field), ValueTest::Is(true)),
        FieldExpr::Phrase(phrase) => Predicate::Phrase(phrase.clone()),
        FieldExpr::Wildcard(_) | FieldExpr::Negate(_) | FieldExpr::Arithmetic { .. } => {
            Predicate::Const(false)
        }
        FieldExpr::Not(inner) => compile_not(inner),
        FieldExpr::Compare { op, left, right } => compile_comparison(*op, left, right),
        FieldExpr::Match { negated, value, pattern } => {
            let regex = Arc::clone(pattern.regex());
            match self::compile_value(value) {
                ValueExpr::Literal(text) => {
                    Predicate::Const(matches_regex(*negated, &regex, &text))
                }
                ValueExpr::Field(slot) => {
                    field_test(slot, ValueTest::Match { negated: *negated, regex })
                }
                value => Predicate::Match { negated: *negated, value, regex },
            }
        }
        FieldExpr::And(terms) => compile_junction(terms, true),
        FieldExpr::Or(terms) => compile_junction(terms, false),
    }
}

/// `!inner`, true where the value of `inner` is the boolean false.
fn compile_not(inner: &FieldExpr) -> Predicate {
    match inner {
        FieldExpr::Literal(value) => Predicate::Const(*value == Static::Bool(false)),
        FieldExpr::Field(field) => field_test(FieldSlot::from_field(field), ValueTest::Is(false)),
        FieldExpr::Negate(_) | FieldExpr::Arithmetic { .. } => Predicate::Const(false),
        // `!!x` is true exactly where x is.
        FieldExpr::Not(twice) => compile_predicate(twice),
        _ => match compile_predicate(inner) {
            Predicate::Const(value) => Predicate::Const(!value),
            other => Predicate::Not(Box::new(other)),
        },
    }
}

fn field_test(slot: FieldSlot, test: ValueTest) -> Predicate {
    Predicate::Tests { slot, all: true, tests: vec![test] }
}

/// The expression as a value.
pub(crate) fn compile_value(expr: &FieldExpr) -> ValueExpr {
    match expr {
        FieldExpr::Literal(value) => ValueExpr::Literal(value.clone()),
        FieldExpr::Field(field) => ValueExpr::Field(FieldSlot::from_field(field)),
        FieldExpr::Wildcard(scope) => ValueExpr::Field(FieldSlot::Wildcard(*scope)),
        FieldExpr::Not(inner) => match compile_value(inner) {
            ValueExpr::Literal(Static::Bool(value)) => ValueExpr::Literal(Static::Bool(!value)),
            other => ValueExpr::Not(Box::new(other)),
        },
        // A constant expression that fails stays unfolded, so that evaluation reports the error.
        FieldExpr::Negate(inner) => {
            let inner = compile_value(inner);
            if let ValueExpr::Literal(value) = &inner
                && let Ok(folded) = arithmetic::negate(value)
            {
                return ValueExpr::Literal(folded);
            }
            ValueExpr::Negate(Box::new(inner))
        }
        FieldExpr::Arithmetic { op, left, right } => {
            let (left, right) = (compile_value(left), compile_value(right));
            if let (ValueExpr::Literal(left), ValueExpr::Literal(right)) = (&left, &right)
                && let Ok(folded) = arithmetic::calculate(*op, left, right)
            {
                return ValueExpr::Literal(folded);
            }
            ValueExpr::Arithmetic { op: *op, left: Box::new(left), right: Box::new(right) }
        }
        _ => match compile_predicate(expr) {
            Predicate::Const(value) => ValueExpr::Literal(Static::Bool(value)),
            other => ValueExpr::Bool(Box::new(other)),
        },
    }
}

fn compile_comparison(op: CompareOp, left: &FieldExpr, right: &FieldExpr) -> Predicate {
    match (left, right) {
        (FieldExpr::Field(field), FieldExpr::Literal(Static::Nil))
        | (FieldExpr::Literal(Static::Nil), FieldExpr::Field(field)) => {
            let presence = match op {
                CompareOp::Eq => ValueTest::Absent,
                CompareOp::Ne => ValueTest::Present,
                _ => return Predicate::Const(false),
            };
            return field_test(FieldSlot::from_field(field), presence);
        }
        _ => {}
    }
    match (compile_value(left), compile_value(right)) {
        (ValueExpr::Literal(left), ValueExpr::Literal(right)) => {
            Predicate::Const(compare_any(op, &left, &right))
        }
        (ValueExpr::Field(slot), ValueExpr::Literal(literal)) => {
            compare_with_literal(slot, op, literal)
        }
        (ValueExpr::Literal(literal), ValueExpr::Field(slot)) => {
            compare_with_literal(slot, op.flipped(), literal)
        }
        (left, right) => Predicate::Compare { op, left, right },
    }
}

fn compare_with_literal(slot: FieldSlot, op: CompareOp, literal: Static) -> Predicate {
    if literal.is_nil() {
        // A constant expression without a value, such as 1.0 / 0.
        return Predicate::Const(false);
    }
    let literal = pad_id_literal(&slot, literal);
    field_test(slot, ValueTest::Compare(op, literal))
}

/// Identifiers compare as hex digits at full width, so a literal may leave out leading zeros or
/// have too many, and may be in upper case. An empty one stays empty.
fn pad_id_literal(slot: &FieldSlot, literal: Static) -> Static {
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

fn compile_junction(terms: &[FieldExpr], all: bool) -> Predicate {
    let mut nodes: Vec<Predicate> = Vec::new();
    let mut positions: HashMap<FieldSlot, usize> = HashMap::new();
    for term in terms {
        match compile_predicate(term) {
            Predicate::Const(value) if value == all => {}
            Predicate::Const(_) => return Predicate::Const(!all),
            Predicate::Tests { slot, all: inner_all, tests }
                if tests.len() == 1 || inner_all == all =>
            {
                // Tests cannot fail, so moving one earlier can only avoid an error of another term.
                match positions.get(&slot).and_then(|position| nodes.get_mut(*position)) {
                    Some(Predicate::Tests { tests: earlier, .. }) => earlier.extend(tests),
                    _ => {
                        positions.insert(slot.clone(), nodes.len());
                        nodes.push(Predicate::Tests { slot, all, tests });
                    }
                }
            }
            other => nodes.push(other),
        }
    }
    match nodes.len() {
        0 | 1 => nodes.pop().unwrap_or(Predicate::Const(all)),
        _ if all => Predicate::All(nodes),
        _ => Predicate::Any(nodes),
    }
}
