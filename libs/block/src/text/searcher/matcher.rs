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
use crate::text::phrase::TokenPhrase;
use crate::text::query::TextQuery;
use crate::text::segment::postings_range;
use crate::text::tokenizer::{KEY_PREFIX_BYTES, key_prefix};

/// A token that fits more terms is left out of its phrase, unless it is the most selective one.
const TERMS_PER_TOKEN_MAX: usize = 1024;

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
    ) -> io::Result<Option<TermQuery>> {
        let resolve = |part| TermQuery::resolve(part, dictionary, key);
        Ok(match query {
            TextQuery::Phrase(phrase) => resolve_phrase(phrase, dictionary, key)?,
            TextQuery::And(parts) => {
                parts.iter().map(resolve).collect::<io::Result<Option<_>>>()?.map(TermQuery::And)
            }
            TextQuery::Or(parts) => {
                let parts = parts.iter().filter_map(|part| resolve(part).transpose());
                let parts = parts.collect::<io::Result<Vec<_>>>()?;
                (!parts.is_empty()).then_some(TermQuery::Or(parts))
            }
        })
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

    pub(super) fn matches(&self, index: &InvertedIndexReader) -> io::Result<DocumentMatches> {
        let mut matches = DocumentMatches::new();
        let mut unite = |document, certainty: MatchCertainty| {
            let best = matches.entry(document).or_insert(certainty);
            *best = certainty.max(*best);
        };
        match self {
            TermQuery::Phrase { tokens, certainty } => {
                for ((document, _), own) in phrase_starts(tokens, index)? {
                    unite(document, own.min(*certainty));
                }
            }
            TermQuery::Or(parts) => {
                for part in parts {
                    part.matches(index)?.into_iter().for_each(|(at, own)| unite(at, own));
                }
            }
            TermQuery::And(parts) => {
                let mut parts = parts.iter().map(|part| part.matches(index));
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

/// Walks all terms of the key, because a token may be any part of a word, in any case.
fn resolve_phrase(
    phrase: &TokenPhrase,
    dictionary: &TermDictionary,
    key: u32,
) -> io::Result<Option<TermQuery>> {
    let empty = |(offset, _)| TokenTerms { offset, terms: Vec::new() };
    let mut tokens: Vec<TokenTerms> = (0..).zip(&phrase.tokens).map(empty).collect();
    let range = dictionary.range().ge(key_prefix(key)).lt(key_prefix(key.saturating_add(1)));
    let mut stream = range.into_stream()?;
    while stream.advance() {
        let text = stream.key().get(KEY_PREFIX_BYTES..).unwrap_or_default();
        let text = std::str::from_utf8(text).map_err(io::Error::other)?;
        for (pattern, token) in phrase.tokens.iter().zip(&mut tokens) {
            token.terms.extend(pattern.test(text).map(|fit| (stream.value().clone(), fit)));
        }
    }
    if tokens.iter().any(|token| token.terms.is_empty()) {
        return Ok(None);
    }
    let bytes = |(term, _): &(TermInfo, _)| postings_range(term).len() + term.positions_range.len();
    tokens.sort_by_cached_key(|token| token.terms.iter().map(bytes).sum::<usize>());
    let first = tokens.first().map(|token| token.offset);
    tokens.retain(|token| Some(token.offset) == first || token.terms.len() <= TERMS_PER_TOKEN_MAX);
    let is_whole = tokens.len() == phrase.tokens.len();
    let certainty = if is_whole { phrase.certainty } else { MatchCertainty::Possible };
    Ok(Some(TermQuery::Phrase { tokens, certainty }))
}

/// Where all tokens follow each other, in ascending order. For a single token, positions are 0.
fn phrase_starts(
    tokens: &[TokenTerms],
    index: &InvertedIndexReader,
) -> io::Result<Vec<PhraseStart>> {
    if let [token] = tokens {
        return token_documents(token, index);
    }
    let mut starts = None;
    for token in tokens {
        starts = Some(token_starts(token, starts.as_deref(), index)?);
    }
    Ok(starts.unwrap_or_default())
}

fn token_documents(
    token: &TokenTerms,
    index: &InvertedIndexReader,
) -> io::Result<Vec<PhraseStart>> {
    let mut starts = Vec::new();
    for (term, certainty) in &token.terms {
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
) -> io::Result<Vec<PhraseStart>> {
    let (mut starts, mut positions) = (Vec::new(), Vec::new());
    for (term, certainty) in &token.terms {
        let option = IndexRecordOption::WithFreqsAndPositions;
        let mut postings = index.read_postings_from_terminfo(term, option)?;
        while postings.doc() != TERMINATED {
            let document = postings.doc();
            let rest = candidates.map(|all| &all[all.partition_point(|at| at.0.0 < document)..]);
            match rest {
                Some([]) => break,
                Some([((next, _), _), ..]) if *next > document => {
                    postings.seek(*next);
                    continue;
                }
                _ => postings.positions(&mut positions),
            }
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
