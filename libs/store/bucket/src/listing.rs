//! Follows the continuation tokens of a listing, and notices if they lead nowhere.

use std::collections::BTreeSet;

use crate::backend::ListingPage;
use crate::error::BucketError;

/// The most empty pages in a row. Stores send some while they skip deleted objects.
const EMPTY_PAGES_MAX: usize = 10_000;

/// The position in a listing. The default is its start.
#[derive(Debug, Default)]
pub(crate) struct ListingCursor {
    pub(crate) token: Option<String>,
    seen_tokens: BTreeSet<String>,
    empty_pages: usize,
}

impl ListingCursor {
    /// The position after `page`, or `None` if that is the last one.
    pub(crate) fn advance(mut self, page: &ListingPage) -> Result<Option<Self>, BucketError> {
        // Some stores end a listing with an empty token.
        let Some(token) = page.next.clone().filter(|token| !token.trim().is_empty()) else {
            return Ok(None);
        };
        let endless = |why: &str| BucketError::Refused {
            reason: format!("the object store does not finish a listing: {why}"),
        };
        if !self.seen_tokens.insert(token.clone()) {
            return Err(endless("it repeats a continuation token"));
        }
        self.empty_pages = if page.objects.is_empty() { self.empty_pages + 1 } else { 0 };
        if self.empty_pages > EMPTY_PAGES_MAX {
            return Err(endless("it keeps sending empty pages"));
        }
        Ok(Some(ListingCursor { token: Some(token), ..self }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endless_empty_pages_are_refused() {
        let listed = (0..=EMPTY_PAGES_MAX).try_fold(ListingCursor::default(), |cursor, number| {
            let page = ListingPage { objects: Vec::new(), next: Some(number.to_string()) };
            cursor.advance(&page).map(Option::unwrap)
        });
        assert!(listed.unwrap_err().to_string().ends_with("empty pages"));
    }
}
