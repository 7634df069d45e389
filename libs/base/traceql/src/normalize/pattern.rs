//! Recognizes the regular expressions that dashboards write for *All* and for lists of values.

use regex_syntax::hir::{Class, Hir, HirKind, Look};

use crate::pattern::RegexPattern;

/// For a longer list, one pass over the terms is cheaper than a lookup for each text.
const TEXTS_MAX: usize = 32;

/// The texts that an expression matches.
#[derive(Debug, PartialEq)]
pub(super) enum PatternClass {
    AnyText,
    NonEmptyText,
    OneOf(Vec<String>),
    Other,
}

impl PatternClass {
    pub(super) fn of(pattern: &RegexPattern) -> PatternClass {
        let Ok(hir) = regex_syntax::parse(pattern.regex().as_str()) else {
            return PatternClass::Other;
        };
        let parts = unanchored(&hir);
        match parts {
            [only] if matches_any_text_from(only, 0) => PatternClass::AnyText,
            [only] if matches_any_text_from(only, 1) => PatternClass::NonEmptyText,
            _ => match concatenations(parts) {
                Some(texts) if !texts.is_empty() => PatternClass::OneOf(texts),
                _ => PatternClass::Other,
            },
        }
    }
}

/// The parts of an expression between the anchors at its ends.
fn unanchored(hir: &Hir) -> &[Hir] {
    let mut parts = match hir.kind() {
        HirKind::Concat(parts) => parts.as_slice(),
        _ => std::slice::from_ref(hir),
    };
    let is = |hir: &Hir, look| *hir.kind() == HirKind::Look(look);
    while let [first, rest @ ..] = parts
        && is(first, Look::Start)
    {
        parts = rest;
    }
    while let [rest @ .., last] = parts
        && is(last, Look::End)
    {
        parts = rest;
    }
    parts
}

/// Whether it matches exactly the texts with at least `length` characters, which is 0 or 1.
fn matches_any_text_from(hir: &Hir, length: u32) -> bool {
    match hir.kind() {
        HirKind::Capture(group) => matches_any_text_from(&group.sub, length),
        HirKind::Alternation(branches) if length == 0 => {
            branches.iter().any(|branch| matches_any_text_from(branch, 0))
        }
        HirKind::Repetition(repetition) => {
            (repetition.min, repetition.max) == (length, None)
                && *repetition.sub == Hir::dot(regex_syntax::hir::Dot::AnyChar)
        }
        _ => false,
    }
}

/// All texts that an expression matches, or `None` if there are more than [`TEXTS_MAX`].
fn texts(hir: &Hir) -> Option<Vec<String>> {
    let all = match hir.kind() {
        HirKind::Empty => vec![String::new()],
        HirKind::Literal(literal) => vec![String::from_utf8(literal.0.to_vec()).ok()?],
        HirKind::Class(Class::Unicode(class)) => {
            let characters = class.iter().flat_map(|range| range.start()..=range.end());
            characters.take(TEXTS_MAX + 1).map(String::from).collect()
        }
        HirKind::Capture(group) => texts(&group.sub)?,
        HirKind::Concat(parts) => concatenations(parts)?,
        HirKind::Alternation(branches) => {
            branches.iter().map(texts).collect::<Option<Vec<_>>>()?.concat()
        }
        HirKind::Class(Class::Bytes(_)) | HirKind::Look(_) | HirKind::Repetition(_) => return None,
    };
    (all.len() <= TEXTS_MAX).then_some(all)
}

fn concatenations(parts: &[Hir]) -> Option<Vec<String>> {
    parts.iter().try_fold(vec![String::new()], |prefixes, part| {
        let suffixes = texts(part)?;
        let extend = |prefix| suffixes.iter().map(move |suffix| format!("{prefix}{suffix}"));
        (prefixes.len() * suffixes.len() <= TEXTS_MAX)
            .then(|| prefixes.iter().flat_map(extend).collect())
    })
}
