//! Finds the few places in an encoded request where `mask tokens` or `mask url-passwords` may find
//! a secret, without parsing it.
//!
//! Running the presets on every key and value takes as long as all the rest of ingest. A SIMD search
//! for their keywords (Teddy, in `aho-corasick`) takes a fraction of a nanosecond per byte. Ordinary
//! spans have keywords, too, so a regular expression then checks the bytes that follow each.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::LazyLock;

use aho_corasick::{AhoCorasick, MatchKind};
use regex::bytes::Regex;

use crate::matcher::PrefilterTrigger;
use crate::presets::{NAME_TRIGGERS, TOKENS, URL_PASSWORDS};

/// Teddy is case-sensitive, so it searches a copy in lower case. A chunk fits into the L1 cache.
const CHUNK_BYTES: usize = 16 << 10;

/// How many bytes are checked from the start of a keyword. The limit keeps the time linear.
const TRIGGER_BYTES_MAX: usize = 128;

/// Teddy compares this many bytes at once, but only if no keyword is shorter. So the short ones have
/// a searcher of their own.
const FINGERPRINT_BYTES: usize = 4;

/// The resolution of a [`TriggerMap`].
const CELL_BYTES: usize = 8;

static PREFILTER: LazyLock<Prefilter> = LazyLock::new(Prefilter::new);

struct Prefilter {
    searchers: [AhoCorasick; 2],
    /// Matches bytes that begin with any trigger.
    triggers: Regex,
}

fn all_triggers() -> impl Iterator<Item = &'static PrefilterTrigger> {
    let patterns = TOKENS.iter().chain(URL_PASSWORDS);
    patterns.flat_map(|pattern| pattern.triggers).chain(NAME_TRIGGERS)
}

fn all_keywords() -> BTreeSet<&'static str> {
    all_triggers().flat_map(|trigger| trigger.keywords.split(' ')).collect()
}

impl Prefilter {
    #[allow(clippy::expect_used, reason = "triggers are constants, which tests compile")]
    fn new() -> Prefilter {
        let (short, long): (Vec<&str>, Vec<&str>) =
            all_keywords().into_iter().partition(|keyword| keyword.len() < FINGERPRINT_BYTES);
        // The default kind of match does not use Teddy.
        let searchers = [short, long].map(|keywords| {
            let built = AhoCorasick::builder().match_kind(MatchKind::LeftmostFirst).build(keywords);
            built.expect("few and short keywords")
        });
        let alternatives = BTreeSet::from_iter(all_triggers().map(|trigger| {
            let keywords = Vec::from_iter(trigger.keywords.split(' ').map(regex::escape));
            format!("(?i:{})(?:{})", keywords.join("|"), trigger.then)
        }));
        let expression = format!("(?-u)^(?:{})", Vec::from_iter(alternatives).join("|"));
        Prefilter { searchers, triggers: Regex::new(&expression).expect("a valid expression") }
    }
}

/// Where the triggers of a request begin. The default one has scanned nothing.
#[derive(Debug, Default)]
pub(crate) struct TriggerMap<'a> {
    body: &'a [u8],
    /// 1 for each cell of the body in which a trigger begins. It ends with the last such cell.
    cells: Vec<u8>,
}

impl<'a> TriggerMap<'a> {
    pub(crate) fn scan(body: &'a [u8]) -> TriggerMap<'a> {
        let Prefilter { searchers, triggers } = &*PREFILTER;
        let up_to = |start: usize, length: usize| &body[start..body.len().min(start + length)];
        let (mut cells, mut lower_case) = (Vec::new(), Vec::<u8>::new());
        for chunk_start in (0..body.len()).step_by(CHUNK_BYTES) {
            // Chunks overlap, because a keyword may begin in one and end in the next.
            let chunk = up_to(chunk_start, CHUNK_BYTES + TRIGGER_BYTES_MAX);
            lower_case.clear();
            lower_case.extend(chunk.iter().map(u8::to_ascii_lowercase));
            for searcher in searchers {
                let mut from = 0;
                while let Some(keyword) = searcher.find(&lower_case[from..]) {
                    let start = chunk_start + from + keyword.start();
                    if triggers.is_match(up_to(start, TRIGGER_BYTES_MAX)) {
                        let cell = start / CELL_BYTES;
                        cells.resize(cells.len().max(cell + 1), 0);
                        cells[cell] = 1;
                    }
                    // Keywords may overlap as well.
                    from += keyword.start() + 1;
                }
            }
        }
        TriggerMap { body, cells }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.cells.is_empty()
    }

    /// False only if `part` is a slice of the scanned body, and has no trigger. Nothing is known
    /// about a copy.
    pub(crate) fn may_be_in(&self, part: &[u8]) -> bool {
        let Some(start) = part.as_ptr().addr().checked_sub(self.body.as_ptr().addr()) else {
            return true;
        };
        let end = start + part.len();
        let cells = start / CELL_BYTES..end.div_ceil(CELL_BYTES).min(self.cells.len());
        end > self.body.len() || self.cells.get(cells).is_some_and(|cells| cells.contains(&1))
    }
}
