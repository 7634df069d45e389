//! Finds the documents that contain phrases, from tantivy's dictionary and posting lists.
//!
//! tantivy's own phrase queries cannot tell which of a token's terms matched, and that decides
//! whether a match is certain.

use std::collections::BTreeMap;
use std::io;

use tantivy::postings::{Postings, TermInfo};
use tantivy::schema::IndexRecordOption;
use tantivy::termdict::TermDictionary;
use tantivy::{DocId, DocSet, InvertedIndexReader, TERMINATED};

use crate::text::MatchCertainty;
use crate::text::budget::{BudgetExhausted, LookupBudget};
use crate::text::phrase::TokenPhrase;
use crate::text::query::TextQuery;
use crate::text::segment::postings_range;
use crate::text::tokenizer::{KEY_PREFIX_BYTES, key_prefix};

/// A token that fits more terms is left out of its phrase, unless it is the most selective one.
const TERMS_PER_TOKEN_MAX: usize = 1024;

/// What it costs to go to the next term of the dictionary, or to open its lists.
const STEPS_PER_TERM: usize = 4;

/// Opening a list copies it, this many bytes in the time of a step.
const COPIED_BYTES_PER_STEP: usize = 128;

/// Why a lookup has no result.
#[derive(Debug, thiserror::Error)]
pub(super) enum LookupError {
    #[error(transparent)]
    Unreadable(#[from] io::Error),
    #[error("the texts have to be scanned instead")]
    TooExpensive(#[from] BudgetExhausted),
}

pub(super) type LookupOutcome<T> = Result<T, LookupError>;

pub(super) type DocumentMatches = BTreeMap<DocId, MatchCertainty>;

/// The terms that fit one token of a phrase.
pub(super) struct TokenTerms {
    /// The token's position in the phrase.
    offset: u32,
    terms: Vec<(TermInfo, MatchCertainty)>,
}

/// A [`TextQuery`] whose tokens were looked up in a dictionary.
pub(super) enum TermQuery {
    /// The most selective token is the first.
    Phrase {
        tokens: Vec<TokenTerms>,
        certainty: MatchCertainty,
    },
    And(Vec<TermQuery>),
    Or(Vec<TermQuery>),
}

/// Where a phrase may begin: a document and a position in it.
type PhraseStart = ((DocId, u32), MatchCertainty);

impl TermQuery {
    /// `None` if the dictionary shows that no document of the key matches.
    pub(super) fn resolve(
        query: &TextQuery,
        dictionary: &TermDictionary,
        key: u32,
        budget: &mut LookupBudget,
    ) -> LookupOutcome<Option<TermQuery>> {
        let mut tokens = find_terms(&query.phrases(), dictionary, key, budget)?.into_iter();
        Ok(TermQuery::from_terms(query, &mut tokens))
    }

    /// Takes the tokens of each of the query's [phrases](TextQuery::phrases) from `tokens`.
    fn from_terms(
        query: &TextQuery,
        tokens: &mut impl Iterator<Item = Vec<TokenTerms>>,
    ) -> Option<TermQuery> {
        let mut convert_all = |parts: &[TextQuery]| {
            Vec::from_iter(parts.iter().filter_map(|part| TermQuery::from_terms(part, tokens)))
        };
        match query {
            TextQuery::Phrase(phrase) => plan_phrase(phrase, tokens.next()?),
            TextQuery::And(parts) => Some(convert_all(parts))
                .filter(|found| found.len() == parts.len())
                .map(TermQuery::And),
            TextQuery::Or(parts) => {
                Some(convert_all(parts)).filter(|found| !found.is_empty()).map(TermQuery::Or)
            }
        }
    }

    /// Visits the terms whose lists the query reads, and says whether it reads their positions.
    pub(super) fn visit_terms(&self, visit: &mut dyn FnMut(&TermInfo, bool)) {
        match self {
            TermQuery::Phrase { tokens, .. } => {
                let terms = tokens.iter().flat_map(|token| &token.terms);
                terms.for_each(|(term, _)| visit(term, tokens.len() > 1));
            }
            TermQuery::And(parts) | TermQuery::Or(parts) => {
                parts.iter().for_each(|part| part.visit_terms(visit));
            }
        }
    }

    pub(super) fn matches(
        &self,
        index: &InvertedIndexReader,
        budget: &mut LookupBudget,
    ) -> LookupOutcome<DocumentMatches> {
        let mut matches = DocumentMatches::new();
        let mut unite = |document, certainty: MatchCertainty| {
            let best = matches.entry(document).or_insert(certainty);
            *best = certainty.max(*best);
        };
        match self {
            TermQuery::Phrase { tokens, certainty } => {
                for ((document, _), own) in phrase_starts(tokens, index, budget)? {
                    unite(document, own.min(*certainty));
                }
            }
            TermQuery::Or(parts) => {
                for part in parts {
                    part.matches(index, budget)?.into_iter().for_each(|(at, own)| unite(at, own));
                }
            }
            TermQuery::And(parts) => {
                let mut parts = parts.iter().map(|part| part.matches(index, budget));
                matches = parts.next().transpose()?.unwrap_or_default();
                for part in parts {
                    let part = part?;
                    matches.retain(|document, all| {
                        part.get(document).inspect(|own| *all = (**own).min(*all)).is_some()
                    });
                }
            }
        }
        Ok(matches)
    }
}

/// The terms for the tokens of each phrase. This walks all terms of the key, because a token may be
/// any part of a word, in any case.
fn find_terms(
    phrases: &[&TokenPhrase],
    dictionary: &TermDictionary,
    key: u32,
    budget: &mut LookupBudget,
) -> LookupOutcome<Vec<Vec<TokenTerms>>> {
    let empty = |(offset, _)| TokenTerms { offset, terms: Vec::new() };
    let mut found: Vec<Vec<TokenTerms>> =
        phrases.iter().map(|phrase| (0..).zip(&phrase.tokens).map(empty).collect()).collect();
    let patterns = Vec::from_iter(phrases.iter().flat_map(|phrase| &phrase.tokens));
    let range = dictionary.range().ge(key_prefix(key)).lt(key_prefix(key.saturating_add(1)));
    let mut stream = range.into_stream()?;
    while stream.advance() {
        let text = stream.key().get(KEY_PREFIX_BYTES..).unwrap_or_default();
        let text = std::str::from_utf8(text).map_err(io::Error::other)?;
        // The index does not record the size of the texts, but is hardly larger.
        budget.add_text(text.len() + posting_list_bytes(stream.value()));
        budget.spend(STEPS_PER_TERM + patterns.len())?;
        for (pattern, token) in patterns.iter().zip(found.iter_mut().flatten()) {
            token.terms.extend(pattern.test(text).map(|fit| (stream.value().clone(), fit)));
        }
    }
    Ok(found)
}

fn posting_list_bytes(term: &TermInfo) -> usize {
    postings_range(term).len() + term.positions_range.len()
}

/// Orders the tokens of a phrase by their cost. `None` if one of them has no term.
fn plan_phrase(phrase: &TokenPhrase, mut tokens: Vec<TokenTerms>) -> Option<TermQuery> {
    if tokens.iter().any(|token| token.terms.is_empty()) {
        return None;
    }
    let bytes = |(term, _): &(TermInfo, _)| posting_list_bytes(term);
    tokens.sort_by_cached_key(|token| token.terms.iter().map(bytes).sum::<usize>());
    let first = tokens.first().map(|token| token.offset);
    tokens.retain(|token| Some(token.offset) == first || token.terms.len() <= TERMS_PER_TOKEN_MAX);
    let is_whole = tokens.len() == phrase.tokens.len();
    let certainty = if is_whole { phrase.certainty } else { MatchCertainty::Possible };
    Some(TermQuery::Phrase { tokens, certainty })
}

/// Where all tokens follow each other, in ascending order. For a single token, positions are 0.
fn phrase_starts(
    tokens: &[TokenTerms],
    index: &InvertedIndexReader,
    budget: &mut LookupBudget,
) -> LookupOutcome<Vec<PhraseStart>> {
    if let [token] = tokens {
        return token_documents(token, index, budget);
    }
    let mut starts = None;
    for token in tokens {
        starts = Some(token_starts(token, starts.as_deref(), index, budget)?);
    }
    Ok(starts.unwrap_or_default())
}

fn token_documents(
    token: &TokenTerms,
    index: &InvertedIndexReader,
    budget: &mut LookupBudget,
) -> LookupOutcome<Vec<PhraseStart>> {
    let mut starts = Vec::new();
    for (term, certainty) in &token.terms {
        budget.spend(STEPS_PER_TERM + term.doc_freq as usize)?;
        let mut postings = index.read_postings_from_terminfo(term, IndexRecordOption::Basic)?;
        while postings.doc() != TERMINATED {
            starts.push(((postings.doc(), 0), *certainty));
            postings.advance();
        }
    }
    Ok(starts)
}

/// Where a phrase would begin according to one token. If other tokens have left `candidates`, only
/// these are considered.
fn token_starts(
    token: &TokenTerms,
    candidates: Option<&[PhraseStart]>,
    index: &InvertedIndexReader,
    budget: &mut LookupBudget,
) -> LookupOutcome<Vec<PhraseStart>> {
    let (mut starts, mut positions) = (Vec::new(), Vec::new());
    for (term, certainty) in &token.terms {
        budget.spend(STEPS_PER_TERM + posting_list_bytes(term) / COPIED_BYTES_PER_STEP)?;
        let option = IndexRecordOption::WithFreqsAndPositions;
        let mut postings = index.read_postings_from_terminfo(term, option)?;
        while postings.doc() != TERMINATED {
            let document = postings.doc();
            let rest = candidates.map(|all| &all[all.partition_point(|at| at.0.0 < document)..]);
            match rest {
                Some([]) => break,
                Some([((next, _), _), ..]) if *next > document => {
                    budget.spend(1)?;
                    postings.seek(*next);
                    continue;
                }
                _ => budget.spend(postings.term_freq() as usize)?,
            }
            postings.positions(&mut positions);
            for position in positions.iter().filter_map(|at| at.checked_sub(token.offset)) {
                let start = (document, position);
                let others = rest.map_or(Some(MatchCertainty::Certain), |rest| {
                    rest.binary_search_by_key(&start, |at| at.0).ok().map(|at| rest[at].1)
                });
                starts.extend(others.map(|others| (start, others.min(*certainty))));
            }
            postings.advance();
        }
    }
    starts.sort_unstable();
    Ok(starts)
}
